import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// Drives repair: asks the nodes how they are, asks the planner what to do, and begins it, about once a second.
///
/// Members of groups are heard of anyway, by their acks to records and heartbeats. What is asked besides, once a check:
/// each member node for the status of one of its groups in turn (is it damaged?), and of each group that it said was
/// damaged; a node in no group for its inventory, so that a spare is known to be up, and so that one that was left out
/// while it was away hears of it.
struct VolumeRepair: Sendable {
  typealias Question = (message: Message, group: Int, node: NodeID)

  /// How long a group is left alone after it refused a change.
  static let refusalChecks: UInt64 = 10
  /// Groups with damage that are asked for in one check.
  static let damagedAsked = 64

  private let planner: RepairPlanner
  var nodes: NodeHealthTracker
  private var nextCheck: Instant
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
    postponed.append((group, now.advanced(byNanoseconds: VolumeRepair.refusalChecks * planner.settings.checkEvery)))
  }

  /// Returns one question for each node, and more only for what is known to be damaged.
  mutating func questions(about groups: [WriterGroup]) -> [Question] {
    // The next group to ask for, and the first one where the round is over; by place of the node.
    var next = [Int?](repeating: nil, count: nodes.count)
    var first = [Int?](repeating: nil, count: nodes.count)
    var damaged: [(group: Int, node: NodeID)] = []
    for i in groups.indices {
      for (k, member) in groups[i].configuration.members.enumerated() {
        guard let at = nodes.index(of: member.node) else { continue }
        if first[at] == nil { first[at] = i }
        if next[at] == nil, i >= Int(cursors[at]) { next[at] = i }
        if groups[i].members[k].isDamaged, damaged.count < VolumeRepair.damagedAsked {
          damaged.append((i, member.node))
        }
      }
    }
    var questions: [Question] = []
    for at in 0..<nodes.count {
      let node = nodes.node(at: at)
      guard let group = next[at] ?? first[at] else {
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
  private func lag(of member: Int) -> UInt64 {
    scls[member] < pgcl ? pgcl.value - scls[member].value : 0
  }
}

extension VolumeWriter {
  /// Goes on with other nodes to choose from: those that are new become spares, and the others count as down.
  package mutating func setTopology(_ topology: [NodePlacement], now: Instant) {
    guard topology != configuration.topology else { return }
    configuration.topology = topology
    repair = configuration.repair.map { VolumeRepair($0, policy: configuration.policy, topology: topology, now: now) }
  }
}
