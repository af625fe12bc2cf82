import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// Drives repair: asks the nodes how they are, asks the planner what to do, and begins it, about once a second.
///
/// Members of groups are heard of anyway, by their acks to records and heartbeats. What is asked besides, once a check:
/// each member node for the status of one of its groups in turn (is it damaged?), and of each group that it said was
/// damaged; a node in no group for its inventory, so that a spare is known to be up, and so that one that was left out
/// while it was away hears of it.
///
/// The planner reads all groups, so it is not asked while the last review found every group healthy and nothing has
/// changed since.
struct VolumeRepair: Sendable {
  typealias Question = (message: Message, group: Int, node: NodeID)

  private enum NodeState { case down, returning, up }

  /// How long a group is left alone after it refused a change.
  static let refusalChecks: UInt64 = 10
  /// Groups with damage that are asked for in one check.
  static let damagedAsked = 64

  var planner: RepairPlanner
  var nodes: NodeHealthTracker
  private var nextCheck: Instant
  /// The states of the nodes at the last review, if that found every group healthy and is still valid.
  private var healthyWith: [NodeState]?
  /// The next group to ask each node for, by place of the node.
  private var cursors: [UInt32]
  /// Groups that refused a change, and until when they are left alone.
  private var postponed: [(group: ProtectionGroupID, until: Instant)] = []

  init(_ settings: RepairPlanner.Settings, policy: any ReplicationPolicy, topology: [NodePlacement], now: Instant) {
    planner = RepairPlanner(policy: policy, settings: settings)
    nodes = NodeHealthTracker(topology, downAfter: settings.downAfter, now: now)
    nextCheck = now
    cursors = [UInt32](repeating: 0, count: nodes.count)
  }

  /// Whether it is time to look; then the next time is set.
  mutating func isCheckDue(now: Instant) -> Bool {
    nodes.tick(now: now)
    guard now >= nextCheck else { return false }
    nextCheck = now.advanced(byNanoseconds: max(1, planner.settings.checkEvery))
    postponed.removeAll { $0.until <= now }
    return true
  }

  /// When the next tick is needed; `NodeHealthTracker` takes a longer gap for a pause of this process.
  var nextTick: Instant { min(nextCheck, nodes.lastTick.advanced(byNanoseconds: planner.settings.downAfter / 8)) }

  /// Makes the next check review all groups.
  mutating func reviewAllGroups() { healthyWith = nil }
  /// Returns whether the planner has to be asked in this check.
  mutating func needsReview(_ groups: [WriterGroup], active: [Int], now: Instant) -> Bool {
    let states = nodes.health(now: now).map { node -> NodeState in
      guard nodes.isUp(node.node, now: now) else { return .down }
      return now.nanoseconds(since: node.upSince) >= planner.settings.backAfter ? .up : .returning
    }
    if states == healthyWith, active.allSatisfy({ isHealthy(groups[$0], now: now) }) { return false }
    healthyWith = groups.allSatisfy { isHealthy($0, now: now) } ? states : nil
    return true
  }
  private func isHealthy(_ group: WriterGroup, now: Instant) -> Bool {
    group.membership.phase == .stable && group.members.count == planner.policy.copies
      && group.members.indices.allSatisfy {
        !group.members[$0].isDamaged && group.lag(of: $0) <= planner.settings.lagMax
          && nodes.isUp(group.configuration.members[$0].node, now: now)
      }
  }

  /// Says what is to be done now, and notes in the groups since when their members are ailing.
  func actions(for groups: inout [WriterGroup], now: Instant) -> [RepairPlanner.Action] {
    var known: [RepairPlanner.GroupHealth] = []
    known.reserveCapacity(groups.count)
    for i in groups.indices {
      groups[i].noteAiling(lagMax: planner.settings.lagMax, now: now) { nodes.isUp($0, now: now) }
      var health = groups[i].health(now: now)
      if postponed.contains(where: { $0.group == health.configuration.group }) { health.isProposing = true }
      known.append(health)
    }
    return planner.plan(groups: known, nodes: nodes.health(now: now), now: now)
  }
  /// Leaves a group alone for a while, because it has refused a change.
  mutating func postpone(_ group: ProtectionGroupID, now: Instant) {
    reviewAllGroups()
    postponed.append((group, now.advanced(byNanoseconds: VolumeRepair.refusalChecks * planner.settings.checkEvery)))
  }

  /// Returns one question for each node, and more only for what is known to be damaged.
  mutating func questions(about groups: [WriterGroup], _ memberNodes: MemberNodes) -> [Question] {
    var damaged: [(group: Int, node: NodeID)] = []
    for i in healthyWith == nil ? groups.indices : 0..<0 {
      for k in groups[i].members.indices where groups[i].members[k].isDamaged {
        let node = groups[i].configuration.members[k].node
        if nodes.index(of: node) != nil, damaged.count < VolumeRepair.damagedAsked { damaged.append((i, node)) }
      }
    }
    var questions: [Question] = []
    for at in 0..<nodes.count {
      let node = nodes.node(at: at)
      guard let group = memberNodes.group(of: node, from: Int(cursors[at])) else {
        questions.append((.inventoryRequest, 0, node))
        continue
      }
      cursors[at] = UInt32(group + 1)
      questions.append((.statusRequest, group, node))
      damaged.removeAll { $0.group == group && $0.node == node }
    }
    for (group, node) in damaged { questions.append((.statusRequest, group, node)) }
    return questions
  }
}

extension WriterGroup {
  /// Remembers since when members are ailing; one that is down has time to mend itself when it is back.
  mutating func noteAiling(lagMax: UInt64, now: Instant, isUp: (NodeID) -> Bool) {
    if membership.phase == .stable { isRepair = false }
    for i in members.indices {
      let isAiling = members[i].isDamaged || lag(of: i) > lagMax
      if !isAiling || !isUp(configuration.members[i].node) {
        members[i].ailingSince = nil
      } else if members[i].ailingSince == nil {
        members[i].ailingSince = now
      }
    }
  }
  /// What the planner wants to know.
  func health(now: Instant) -> RepairPlanner.GroupHealth {
    // A proposal that ends the transition is as good as decided: nothing is to be taken back any more.
    let ending = membership.proposed.flatMap { $0.pending == nil ? $0 : nil }
    if let ending { return RepairPlanner.GroupHealth(configuration: ending, isProposing: true) }
    return RepairPlanner.GroupHealth(
      configuration: configuration, isProposing: membership.phase == .proposing, isRepair: isRepair,
      members: members.indices.map { i in
        RepairPlanner.MemberHealth(
          lag: lag(of: i), isDamaged: members[i].isDamaged,
          ailingFor: members[i].ailingSince.map { now.nanoseconds(since: $0) } ?? 0)
      })
  }
  fileprivate func lag(of member: Int) -> UInt64 {
    scls[member] < pgcl ? pgcl.value - scls[member].value : 0
  }
}

extension VolumeWriter {
  /// Sets `RepairPlanner.keepsLostZones` until the topology changes.
  package mutating func keepLostZones(_ keeps: Bool) { repair?.planner.keepsLostZones = keeps }

  /// Goes on with other nodes to choose from: those that are new become spares, and the others count as down.
  package mutating func setTopology(_ topology: [NodePlacement], now: Instant) {
    guard topology != configuration.topology else { return }
    configuration.topology = topology
    repair = configuration.repair.map { VolumeRepair($0, policy: configuration.policy, topology: topology, now: now) }
  }
}
