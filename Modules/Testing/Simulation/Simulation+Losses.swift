import BorealisCore
import BorealisReplicationPolicy
import BorealisVolume
import BorealisWire

/// The outages, losses and declarations of a run.
struct LossState {
  /// Whether the volume may need an operator, after a declaration or a loss that the policy does not tolerate.
  var exceedPolicy: Bool = false
  /// The number of times that disks were lost beyond the policy.
  var count: Int = 0
  /// The end of each node's latest outage, during which its disk cannot be read.
  var awayUntil: [NodeID: Instant] = [:]
  /// The nodes that were declared lost, whether or not a record of that still exists.
  var declared: [NodeID] = []
  /// The declared nodes that each node's journal lists.
  var journals: [NodeID: [NodeID]] = [:]
  /// Whether the surviving disks have proved, at some time after the faults, that they hold every acknowledged commit.
  var wasProven: Bool = false
  /// The number of declarations that the operator has begun after the faults.
  var attempts: Int = 0
  /// The time since which the operator has been waiting for the volume to recover by itself.
  var waitingSince: Instant?
}

// Outages that last long enough for the repair planner to act, and losses of any number of disks.
extension Simulation {
  /// Whether disks may be lost beyond what the policy tolerates.
  ///
  /// A damaged disk can silently lack records that it has acknowledged, so it needs the copies that the policy keeps.
  var mayExceedPolicy: Bool { metadata.isCreated && !nodes.contains { fleet[$0.id].hasRot } }

  /// Returns a random set of nodes that are not lost: one, two, a zone, a zone and one more, or any subset.
  private func drawNodes() -> [SimulatedNode] {
    let left: [SimulatedNode] = nodes.filter { !$0.isLost }
    guard !left.isEmpty else { return [] }
    let (first, second) = (left[worldChance.index(left.count)], left[worldChance.index(left.count)])
    return switch worldChance.below(6) {
    case 0: [first]
    case 1: left.filter { $0 === first || $0 === second }
    case 2, 3: left.filter { $0.zone == first.zone }
    case 4: left.filter { $0.zone == first.zone || $0 === second }
    default: left.filter { _ in worldChance.chance(1, in: 2) }
    }
  }

  func beginLongOutage() -> Bool {
    // Outages that always overlapped would leave no time for commits.
    guard !nodes.contains(where: isAway) || worldChance.chance(1, in: 4) else { return false }
    return takeAway(drawNodes())
  }

  /// Cuts the power of nodes, for a time within which the repair planner usually reacts.
  func takeAway(_ chosen: [SimulatedNode]) -> Bool {
    guard let repair = options.world?.repair, !chosen.isEmpty else { return false }
    let time: UInt64 = worldChance.within(repair.downAfter...(2 * repair.zoneLostAfter + 400_000_000))
    story.note(now, "\(names(chosen.map(\.id))) are away for \(time / 1_000_000) ms")
    for node in chosen {
      let i: Int = Int(node.id.value) - 1
      (node.isHeldDown, losses.awayUntil[node.id]) = (true, now.advanced(byNanoseconds: time))
      crashNode(i, powerLoss: true, restartAfter: nil)
      after(time + worldChance.within(0...20_000_000)) { simulation in
        guard simulation.phase == .safety, !simulation.isAway(node) else { return }
        node.isHeldDown = false
        simulation.startNode(i)
      }
    }
    return true
  }
  func isAway(_ node: SimulatedNode) -> Bool { phase == .safety && now < losses.awayUntil[node.id] ?? .zero }

  /// Loses disks permanently, whether or not the policy tolerates that.
  func loseDisks() -> Bool {
    guard let world = options.world, mayExceedPolicy, losses.count < world.losses else { return false }
    let chosen: [SimulatedNode] = drawNodes()
    let survivors: [NodeID] = nodes.filter { node in !node.isLost && !chosen.contains { $0 === node } }.map(\.id)
    let obstacle: String? = ProofChecker.obstacle(
      survivors: survivors, stored: latestConfigurations, vdl: durability.highest, ledger: ledger, fleet: fleet)
    guard !chosen.isEmpty, obstacle == nil || world.losesProof else { return false }
    story.note(now, "the disks of \(names(chosen.map(\.id))) are lost permanently")
    var isTolerated: Bool = true
    for node in chosen {
      isTolerated = isTolerated && toleratesLoss(of: node)
      crashNode(Int(node.id.value) - 1, powerLoss: true, restartAfter: nil)
      markLost(node)
      if worldChance.chance(1, in: 2) { after(worldChance.within(0...500_000_000)) { $0.replaceDisk(of: node) } }
    }
    if !isTolerated { (losses.exceedPolicy, losses.count) = (true, losses.count + 1) }
    return true
  }

  /// Sometimes loses disks soon after a step of a membership change, when a group may tolerate less than usual.
  func loseDisksAfterChange() {
    guard options.injects("disk-loss"), phase == .safety, worldChance.chance(1, in: 8) else { return }
    after(worldChance.within(0...100_000_000)) { if $0.phase == .safety, $0.loseDisks() { $0.counts.faults += 1 } }
  }

  func markLost(_ node: SimulatedNode) {
    node.isLost = true
    fleet.update(node.id) { $0.isLost = true }
  }

  /// Puts a new node in the place of a lost one, unless that has been done.
  func replaceDisk(of node: SimulatedNode) {
    guard topology.contains(where: { $0.node == node.id }) else { return }
    topology.removeAll { $0.node == node.id }
    story.note(now, "a new node takes the place of \(node.id)")
    addSpare(in: node.zone)
  }
  func addSpare(in zone: ZoneID) {
    topology.append(NodePlacement(node: addNode(in: zone), zone: zone))
    queue.push(.nodeStart(nodes.count - 1), at: now.advanced(byMilliseconds: 1))
  }

  /// Replaces the lost disks, and returns whether the repair planner has restored the policy's copies of every group.
  func isRedundant(_ writer: SimulatedWriter) -> Bool {
    for node in nodes where node.isLost { replaceDisk(of: node) }
    for group in configurations(of: writer) {
      for (index, zone) in zones.enumerated() {
        let slots: [CopySlot] = options.policy.slots.filter { $0.zone == index }
        let members: [SegmentMember] = group.members.filter { $0.zone == zone && !fleet[$0.node].isLost }
        // A tail segment that was promoted may stay a full one.
        if members.count == slots.count,
          members.count(where: { $0.kind == .full }) >= slots.count(where: { $0.kind == .full })
        {
          continue
        }
        liveness.waitingFor = "\(group.group) does not regain its copies in zone \(zone)"
        return false
      }
    }
    return true
  }

  func names(_ ids: [NodeID]) -> String { ids.map(\.description).joined(separator: " ") }
}
