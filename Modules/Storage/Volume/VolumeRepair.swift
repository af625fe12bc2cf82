import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// Schedules the writer's health checks of storage nodes and runs `RepairPlanner`, about once per second.
///
/// The nodes' acknowledgements of the writer's records and heartbeats already show which members are up. To detect
/// corruption, each check also asks every member node for the status of one of its groups in turn, and of the groups
/// that it has reported as damaged. A node that is in no group is asked for its inventory. The reply shows that the
/// node is up, and whether it still has segments of groups from which it was removed while it was down.
///
/// A run of the planner (a *review*) examines all groups, so it is skipped if the last one found every group healthy
/// and nothing has changed since.
struct VolumeRepair: Sendable {
  typealias Request = (message: Message, group: Int, node: NodeID)

  private enum NodeState { case down, returning, up }

  /// The number of checks for which a group is skipped after the writer has rejected the planner's change of it.
  static let refusalChecks: UInt64 = 10

  var planner: RepairPlanner
  var nodes: NodeHealthTracker
  private var nextCheck: Instant
  /// The states of the nodes at the last review, which found every group healthy.
  ///
  /// The value is nil if the last review found a problem, or if `reviewAllGroups` has been called since.
  private var healthyWith: [NodeState]?
  /// The next group whose status to request from each node, indexed like `nodes`.
  private var cursors: [UInt32]
  /// The groups for which a change was rejected, and the time until which each is skipped.
  private var postponed: [(group: ProtectionGroupID, until: Instant)] = []

  init(_ settings: RepairPlanner.Settings, policy: any ReplicationPolicy, topology: [NodePlacement], now: Instant) {
    planner = RepairPlanner(policy: policy, settings: settings)
    nodes = NodeHealthTracker(topology, downAfter: settings.downAfter, now: now)
    nextCheck = now
    cursors = [UInt32](repeating: 0, count: nodes.count)
  }

  /// Returns whether a check is due, and if so schedules the next one.
  mutating func isCheckDue(now: Instant) -> Bool {
    nodes.tick(now: now)
    guard now >= nextCheck else { return false }
    nextCheck = now.advanced(byNanoseconds: max(1, planner.settings.checkEvery))
    postponed.removeAll { $0.until <= now }
    return true
  }

  /// The time of the next required tick.
  ///
  /// It can precede the next check. `NodeHealthTracker` takes a gap of a quarter of `downAfter` between ticks to mean
  /// that this process was suspended, and extends its timeouts, so ticks must be more frequent than that.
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

  /// Updates how long each member has been unhealthy, and returns the planner's actions.
  func actions(for groups: inout [WriterGroup], now: Instant) -> [RepairPlanner.Action] {
    var known: [RepairPlanner.GroupHealth] = []
    known.reserveCapacity(groups.count)
    for i in groups.indices {
      groups[i].noteUnhealthyMembers(lagMax: planner.settings.lagMax, now: now) { nodes.isUp($0, now: now) }
      var health = groups[i].health(now: now)
      // A postponed group is reported as proposing, so that the planner starts no new change of it.
      if postponed.contains(where: { $0.group == health.configuration.group }) { health.isProposing = true }
      known.append(health)
    }
    return planner.plan(groups: known, nodes: nodes.health(now: now), now: now)
  }
  /// Skips a group for `refusalChecks` checks after a change was rejected.
  mutating func postpone(_ group: ProtectionGroupID, now: Instant) {
    reviewAllGroups()
    postponed.append((group, now.advanced(byNanoseconds: VolumeRepair.refusalChecks * planner.settings.checkEvery)))
  }

  /// Returns one health request for each node, and additional ones for segments that are known to be damaged.
  mutating func requests(about groups: [WriterGroup], _ memberNodes: MemberNodes, damagedMax: Int) -> [Request] {
    var damaged: [(group: Int, node: NodeID)] = []
    for i in healthyWith == nil ? groups.indices : 0..<0 {
      for k in groups[i].members.indices where groups[i].members[k].isDamaged {
        let node = groups[i].configuration.members[k].node
        if nodes.index(of: node) != nil, damaged.count < damagedMax { damaged.append((i, node)) }
      }
    }
    var requests: [Request] = []
    for at in 0..<nodes.count {
      let node = nodes.node(at: at)
      guard let group = memberNodes.group(of: node, from: Int(cursors[at])) else {
        requests.append((.inventoryRequest, 0, node))
        continue
      }
      cursors[at] = UInt32(group + 1)
      requests.append((.statusRequest, group, node))
      damaged.removeAll { $0.group == group && $0.node == node }
    }
    for (group, node) in damaged { requests.append((.statusRequest, group, node)) }
    return requests
  }
}

extension WriterMember {
  /// Records whether a status reports corruption; the member counts as repaired only after `recoveryTime` without any.
  ///
  /// A disk that also loses the repaired data appears undamaged between two scrubs. That must neither restart the wait
  /// for its replacement nor revert the replacement.
  mutating func noteDamage(_ isReported: Bool, now: Instant, recoveryTime: UInt64) {
    if isReported {
      damagedAt = now
    } else if let last = damagedAt, now.nanoseconds(since: last) >= recoveryTime {
      damagedAt = nil
    }
  }
}

extension WriterGroup {
  /// Records since when each member has been damaged or lagging.
  ///
  /// The time is reset while a member is down, so that after its return it has all of
  /// `RepairPlanner.Settings.ailingAfter` to recover before the planner replaces it.
  mutating func noteUnhealthyMembers(lagMax: UInt64, now: Instant, isUp: (NodeID) -> Bool) {
    if membership.phase == .stable { isRepair = false }
    for i in members.indices {
      let isUnhealthy = members[i].isDamaged || lag(of: i) > lagMax
      if !isUnhealthy || !isUp(configuration.members[i].node) {
        members[i].unhealthySince = nil
      } else if members[i].unhealthySince == nil {
        members[i].unhealthySince = now
      }
    }
  }
  /// Returns the state of the group for the planner.
  func health(now: Instant) -> RepairPlanner.GroupHealth {
    // A proposal that ends the transition can no longer be reverted, so the planner sees its result.
    let ending = membership.proposed.flatMap { $0.pending == nil ? $0 : nil }
    if let ending { return RepairPlanner.GroupHealth(configuration: ending, isProposing: true) }
    return RepairPlanner.GroupHealth(
      configuration: configuration, isProposing: membership.phase == .proposing, isRepair: isRepair,
      members: members.indices.map { i in
        RepairPlanner.MemberHealth(
          lag: lag(of: i), isDamaged: members[i].isDamaged,
          ailingFor: members[i].unhealthySince.map { now.nanoseconds(since: $0) } ?? 0)
      })
  }
  fileprivate func lag(of member: Int) -> UInt64 {
    scls[member] < pgcl ? pgcl.value - scls[member].value : 0
  }
}

extension VolumeWriter {
  /// Sets whether the segments of an unreachable zone stay members of their groups, instead of being removed by repair.
  ///
  /// A change of the topology resets this to false.
  package mutating func keepLostZones(_ keeps: Bool) { repair?.planner.keepsLostZones = keeps }

  /// Replaces the set of available nodes; added nodes become spares, and removed nodes count as down.
  package mutating func setTopology(_ topology: [NodePlacement], now: Instant) {
    guard topology != configuration.topology else { return }
    configuration.topology = topology
    growth.isStalled = false
    repair = configuration.repair.map { VolumeRepair($0, policy: configuration.policy, topology: topology, now: now) }
  }
}
