public import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// Plans the membership changes that replace failed members, remove a lost zone and restore a zone that has returned.
///
/// The plan is a pure function of its inputs. The caller runs it about once per second and passes the actions to
/// `VolumeWriter.change`. The safety of the data does not depend on the plan: a wrong decision only causes needless
/// copying and can be reverted.
///
/// - Groups with the fewest healthy copies come first, and among them those without a reachable write quorum.
/// - I18: A member that is up is replaced only if all other members are healthy and the group has no change in
///   progress. A member that is down is replaced as soon as its zone has a recovered node outside the group, provided
///   that the group has a write quorum and is waiting for neither a proposal nor a handover.
/// - If only one full segment is up and no spare can receive another, a tail segment is promoted to a full one. Tail
///   segments keep each record until two full segments have it, so their logs would otherwise fill and stop commits.
/// - A node counts as down after `downAfter` without a response, and as recovered only after `backAfter` of uptime.
/// - Each node receives at most `concurrentRepairsMax` new copies at a time, so a volume with more nodes is repaired
///   faster. Groups that are already in a transition are exempt from this limit.
public struct RepairPlanner: Sendable {
  /// The thresholds and limits of repair, with times in nanoseconds.
  public struct Settings: Sendable, Hashable {
    /// The time without a response after which a node counts as down.
    public var downAfter: UInt64 = 10_000_000_000
    /// The time without a response from any of its nodes after which a zone counts as lost.
    ///
    /// It is longer than `downAfter` because most zone outages are transient.
    public var zoneLostAfter: UInt64 = 60_000_000_000
    /// The uptime after which a node counts as recovered, and the time without damage after which a member does.
    public var backAfter: UInt64 = 5_000_000_000
    /// The number of LSNs by which a healthy member may lag behind the PGCL.
    public var lagMax: UInt64 = 1_000_000
    /// The number of new copies that one node may receive at a time.
    public var concurrentRepairsMax = 4
    /// The time for which a reachable member must be continuously damaged or lagging before it is replaced.
    ///
    /// Such a member usually repairs itself from its peers within seconds.
    public var ailingAfter: UInt64 = 60_000_000_000
    /// The interval between health checks and planning runs, which should be well below the other times.
    public var checkEvery: UInt64 = 1_000_000_000
    /// Creates the default settings.
    public init() {}
  }
  /// The observed health of a storage node.
  package struct NodeHealth: Sendable, Hashable {
    /// The node.
    package var node: NodeID
    /// The node's zone.
    package var zone: ZoneID
    /// The time of the node's last message.
    package var lastMessageAt: Instant
    /// The time since which the node has responded without a gap of `downAfter`.
    package var upSince: Instant
    /// Creates the health record of a node.
    package init(node: NodeID, zone: ZoneID, lastMessageAt: Instant, upSince: Instant) {
      self.node = node
      self.zone = zone
      self.lastMessageAt = lastMessageAt
      self.upSince = upSince
    }
  }
  /// The observed health of one member of a group.
  package struct MemberHealth: Sendable, Hashable {
    /// The number of LSNs by which the member's SCL is behind the PGCL, or 0 if it is not behind.
    package var lag: UInt64
    /// Whether the member has reported corruption that it has not yet repaired.
    package var isDamaged: Bool
    /// How long the member has been damaged or lagging, in nanoseconds; ignored for a healthy member.
    package var ailingFor: UInt64
    /// Creates the health record of a member.
    package init(lag: UInt64 = 0, isDamaged: Bool = false, ailingFor: UInt64 = .max) {
      self.lag = lag
      self.isDamaged = isDamaged
      self.ailingFor = ailingFor
    }
  }
  /// The observed health of one protection group.
  package struct GroupHealth: Sendable, Hashable {
    /// The configuration by which the writer counts acknowledgements.
    package var configuration: GroupConfiguration
    /// Whether a proposal is undecided, in which case only a revert may be proposed.
    package var isProposing: Bool
    /// Whether automatic repair started the change in progress.
    ///
    /// A change that an operator requested is not reverted merely because the members that it removes are healthy.
    package var isRepair: Bool
    /// The health of each member, by its index in the configuration.
    package var members: [MemberHealth]
    /// Creates the health record of a group, in which omitted members count as healthy.
    package init(
      configuration: GroupConfiguration, isProposing: Bool = false, isRepair: Bool = true, members: [MemberHealth] = []
    ) {
      self.configuration = configuration
      self.isProposing = isProposing
      self.isRepair = isRepair
      let missing = max(0, configuration.members.count - members.count)
      self.members = members + [MemberHealth](repeating: MemberHealth(), count: missing)
    }
  }
  /// A membership change for the writer to perform.
  public struct Action: Sendable, Hashable {
    /// The group to change.
    public var group: ProtectionGroupID
    /// The change to make.
    package var plan: MembershipPlan
    /// The reason for the change, as text for operators.
    public var reason: String
    /// The number of the group's copies that are currently healthy.
    public var healthyCopies: Int
  }

  /// The thresholds and limits.
  package var settings: Settings
  /// The replication policy, which determines the number of copies, the quorum rules and the placement.
  package var policy: any ReplicationPolicy
  /// Whether groups keep their members in a lost zone; the writer sets it if each zone is one machine.
  ///
  /// Removing a zone normally changes the write quorum from four of six to three of four, which tolerates one more
  /// failed copy. That gains nothing if the two copies of each zone fail together, and the returning machine would not
  /// count toward quorums until it had been added again.
  package var keepsLostZones = false

  /// Creates a planner for a replication policy.
  package init(policy: any ReplicationPolicy, settings: Settings = Settings()) {
    self.policy = policy
    self.settings = settings
  }

  /// The changes to make now, the most urgent first.
  ///
  /// Nodes that are not listed in `nodes` count as down.
  package func plan(groups: [GroupHealth], nodes: [NodeHealth], now: Instant) -> [Action] {
    let view = View(settings: settings, nodes: nodes.sorted { $0.node < $1.node }, now: now)
    var load = [Int](repeating: 0, count: view.nodes.count)
    var copying = [Int](repeating: 0, count: view.nodes.count)
    func countCopy(to node: NodeID) {
      guard let at = view.index(of: node) else { return }
      copying[at] += 1
      // A node at its limit is the last choice for further copies.
      if copying[at] == settings.concurrentRepairsMax { load[at] += groups.count }
    }
    var urgency: [(healthy: Int, canWrite: Bool, index: Int)] = []
    for (index, group) in groups.enumerated() {
      let healthy = view.healthyMembers(of: group)
      for member in group.configuration.members {
        if let at = view.index(of: member.node) { load[at] += 1 }
      }
      for node in group.configuration.copyingNodes { countCopy(to: node) }
      urgency.append((healthy.count, group.configuration.isWriteQuorum(view.upMembers(of: group)), index))
    }
    urgency.sort { a, b in
      if a.healthy != b.healthy { return a.healthy < b.healthy }
      if a.canWrite != b.canWrite { return !a.canWrite }
      return groups[a.index].configuration.group < groups[b.index].configuration.group
    }
    var actions: [Action] = []
    for entry in urgency {
      let group = groups[entry.index]
      guard let (plan, reason) = decide(group, view, load: load) else { continue }
      // A group in a transition is exempt from `concurrentRepairsMax`, because the transition may be unable to finish
      // until a failed new member is replaced.
      let isBelowLimit = plan.added.allSatisfy { node in
        view.index(of: node).map { copying[$0] < settings.concurrentRepairsMax } ?? true
      }
      guard isBelowLimit || group.configuration.isHydrating else { continue }
      for node in plan.added {
        if let at = view.index(of: node) { load[at] += 1 }
        countCopy(to: node)
      }
      actions.append(
        Action(
          group: group.configuration.group, plan: plan, reason: reason, healthyCopies: entry.healthy))
    }
    return actions
  }

  /// Returns the change that a group needs and its reason, or nil if none is needed or possible.
  ///
  /// `load` has the number of copies on each node of `view`, plus a penalty for a node at `concurrentRepairsMax`.
  private func decide(_ group: GroupHealth, _ view: View, load: [Int]) -> (MembershipPlan, String)? {
    let configuration = group.configuration
    if configuration.isHandedOver { return nil }
    let up = view.upMembers(of: group)
    if let pending = configuration.pending {
      if let taken = reasonToRevert(group, pending, up: up, view) { return (.revert, taken) }
    }
    if group.isProposing { return nil }
    // No proposal can be decided without a write quorum of the rule in force.
    guard configuration.rule.isWriteQuorum(up) else { return nil }
    let target = configuration.targetMembers
    if target.count == policy.copies, !keepsLostZones, let lost = lostZone(group, up: up, view) {
      // The zone failed again while its members were being added back.
      if let pending = configuration.pending,
        pending.members.subtracting(configuration.rule.members) == zone(lost, of: configuration)
      {
        return (.revert, "zone \(lost) is unavailable again")
      }
      return (.loseZone(lost), "zone \(lost) is unavailable")
    }
    // Each call replaces at most one member that is down, which may be a new member that failed during hydration.
    for (i, member) in configuration.members.enumerated()
    where target.contains(MemberSet(member: i)) && !up.contains(MemberSet(member: i)) {
      if let spare = view.spare(in: member.zone, for: configuration, load: load) {
        let new = SegmentMember(node: spare, zone: member.zone, kind: usualKind(of: i, among: target, configuration))
        return (.replace(member.node, with: new), "\(member.node) is down")
      }
    }
    if isWaitingForFailedMember(configuration, view) { return (.revert, "the new members are not responding") }
    guard configuration.pending == nil else { return nil }
    if target.count < policy.copies {
      return returnZone(group, view, load: load) ?? completeZones(group, view, load: load) ?? promotion(group, view)
    }
    if let promotion = promotion(group, view) { return promotion }
    // I18: A member that is up is replaced only if all other members are healthy.
    let healthy = view.healthyMembers(of: group)
    let unhealthy = target.subtracting(healthy)
    guard unhealthy.count == 1,
      let i = configuration.members.indices.first(where: { unhealthy.contains(MemberSet(member: $0)) }),
      up.contains(MemberSet(member: i)), group.members[i].ailingFor >= settings.ailingAfter
    else { return nil }
    let member = configuration.members[i]
    guard let spare = view.spare(in: member.zone, for: configuration, load: load) else { return nil }
    return (
      .replace(member.node, with: SegmentMember(node: spare, zone: member.zone, kind: member.kind)),
      group.members[i].isDamaged ? "\(member.node) is damaged" : "\(member.node) is \(group.members[i].lag) LSNs behind"
    )
  }

  /// Returns whether a new member is down, and the transition is removing a healthy node of the same zone.
  ///
  /// Without a spare, such a transition could never finish, and would keep the group's other repairs from finishing.
  private func isWaitingForFailedMember(_ configuration: GroupConfiguration, _ view: View) -> Bool {
    let (old, new) = (configuration.rule.members, configuration.targetMembers)
    let leaving: [SegmentMember] = configuration.members(in: old.subtracting(new))
    return configuration.members(in: new.subtracting(old)).contains { member in
      !view.isUp(member.node) && leaving.contains { $0.zone == member.zone && view.isBack($0.node) }
    }
  }

  /// Plans to promote a tail segment if only one of several full segments is up, preferably in another zone.
  private func promotion(_ group: GroupHealth, _ view: View) -> (MembershipPlan, String)? {
    let (members, healthy) = (group.configuration.members, view.healthyMembers(of: group))
    let full = members.filter { $0.kind == .full }
    let running = full.filter { view.isUp($0.node) }
    guard full.count > 1, running.count == 1 else { return nil }
    let tails = members.indices.filter { healthy.contains(MemberSet(member: $0)) }.map { members[$0] }
      .filter { $0.kind == .tail }
    guard let tail = tails.first(where: { $0.zone != running[0].zone }) ?? tails.first else { return nil }
    return (
      .replace(tail.node, with: SegmentMember(node: tail.node, zone: tail.zone, kind: .full)),
      "\(running[0].node) has the only available full copy"
    )
  }

  /// Returns a member's kind, or `.tail` if a promotion has given its zone more full segments than the policy requires.
  private func usualKind(of index: Int, among set: MemberSet, _ configuration: GroupConfiguration) -> SegmentKind {
    let member = configuration.members[index]
    guard policy.kinds.contains(.tail) else { return member.kind }
    let required = (0..<policy.zones).map { zone in policy.slots.count { $0 == CopySlot(zone: zone) } }.max() ?? 0
    let full = set.filter(configuration.members) { $0.zone == member.zone && $0.kind == .full }
    return full.count > required ? .tail : member.kind
  }

  /// Returns the reason to revert a transition, or nil if the transition should continue.
  ///
  /// An automatic repair is reverted if its outgoing members recover, unless it has new members that have all caught
  /// up. Any transition is reverted if the members that are up form a write quorum of the old rule but not of the new
  /// one.
  private func reasonToRevert(_ group: GroupHealth, _ pending: QuorumRule, up: MemberSet, _ view: View) -> String? {
    let configuration = group.configuration
    let leaving = configuration.rule.members.subtracting(pending.members)
    let coming = pending.members.subtracting(configuration.rule.members)
    func all(_ set: MemberSet, _ holds: (Int) -> Bool) -> Bool {
      configuration.members.indices.allSatisfy { !set.contains(MemberSet(member: $0)) || holds($0) }
    }
    let areLeavingBack =
      !leaving.isEmpty
      && all(leaving) { i in
        view.isBack(configuration.members[i].node) && !group.members[i].isDamaged
          && group.members[i].lag <= settings.lagMax
      }
    let isStillCopying = coming.isEmpty || !all(coming) { i in group.members[i].lag == 0 }
    if areLeavingBack, isStillCopying, group.isRepair {
      return "the members that were being replaced are available again"
    }
    // The transition cannot finish without a write quorum of the new rule, whereas the old rule still has one.
    if !pending.isWriteQuorum(up), configuration.rule.isWriteQuorum(up) { return "the new members are not responding" }
    return nil
  }

  /// Returns the members in `zone` that the group will have after any transition in progress.
  private func zone(_ zone: ZoneID, of configuration: GroupConfiguration) -> MemberSet {
    configuration.targetMembers.filter(configuration.members) { $0.zone == zone }
  }

  private func lostZone(_ group: GroupHealth, up: MemberSet, _ view: View) -> ZoneID? {
    let configuration = group.configuration
    for (i, member) in configuration.members.enumerated()
    where configuration.targetMembers.contains(MemberSet(member: i)) && view.isLost(member.zone) {
      let survivors = configuration.targetMembers.subtracting(zone(member.zone, of: configuration))
      // The change itself needs a write quorum of the rule in force, all of it from the survivors.
      guard configuration.rule.isWriteQuorum(survivors.intersection(up)),
        policy.zoneLostRule(for: survivors, of: configuration.members) != nil
      else { continue }
      return member.zone
    }
    return nil
  }

  /// Plans to restore a group's missing copies once nodes of the lost zone have recovered.
  ///
  /// It prefers the nodes that the policy's placement would choose, because they probably still hold an old copy.
  private func returnZone(_ group: GroupHealth, _ view: View, load: [Int]) -> (MembershipPlan, String)? {
    let configuration = group.configuration
    let present = configuration.targetMembers.filter(configuration.members) { _ in true }
    let presentZones = configuration.members.indices.filter { present.contains(MemberSet(member: $0)) }.map {
      configuration.members[$0].zone
    }
    var kinds = policy.kinds
    for i in configuration.members.indices where present.contains(MemberSet(member: i)) {
      // Only the members up to this one are counted, so that one of two full segments in a zone takes the tail's slot.
      let kind = usualKind(of: i, among: present.intersection(.first(i + 1)), configuration)
      if let at = kinds.firstIndex(of: kind) { kinds.remove(at: at) }
    }
    let topology = view.nodes.map { NodePlacement(node: $0.node, zone: $0.zone) }
    // The placement is only a preference. If it fails, the least loaded nodes are chosen.
    let placed = (try? policy.place(group: configuration.group, over: topology)) ?? []
    let preferred = placed.map(\.node)
    var candidates = view.nodes.indices.filter { i in
      view.isBack(view.nodes[i].node) && !presentZones.contains(view.nodes[i].zone)
        && !configuration.members.contains { $0.node == view.nodes[i].node }
    }
    candidates.sort { a, b in
      let (x, y) = (preferred.contains(view.nodes[a].node), preferred.contains(view.nodes[b].node))
      if x != y { return x }
      return load[a] == load[b] ? view.nodes[a].node < view.nodes[b].node : load[a] < load[b]
    }
    guard candidates.count >= kinds.count, let first = candidates.first else { return nil }
    // The missing copies were all in one zone, so all replacements come from the zone of the best candidate.
    let zone = view.nodes[first].zone
    let chosen = candidates.filter { view.nodes[$0].zone == zone }.prefix(kinds.count)
    guard chosen.count == kinds.count, !kinds.isEmpty else { return nil }
    // Give each node the segment kind of its original placement, because it may still have the pages.
    var members: [SegmentMember] = []
    for i in chosen {
      let node = view.nodes[i].node
      let usual = placed.first { $0.node == node }.flatMap { kinds.firstIndex(of: $0.kind) }
      members.append(SegmentMember(node: node, zone: zone, kind: kinds.remove(at: usual ?? 0)))
    }
    return (.returnZone(members), "zone \(zone) is available again")
  }

  /// Plans to restore the missing copies of a group that already has a member in each of the policy's zones.
  ///
  /// A declaration of lost nodes leaves such a group if the only complete full copy was in a zone that it had given up.
  private func completeZones(_ group: GroupHealth, _ view: View, load: [Int]) -> (MembershipPlan, String)? {
    var configuration: GroupConfiguration = group.configuration
    let present: [SegmentMember] = configuration.members(in: configuration.targetMembers)
    let zones: [ZoneID] = Set(present.map(\.zone)).sorted()
    guard zones.count == policy.zones else { return nil }
    var added: [SegmentMember] = []
    for (index, zone) in zones.enumerated() {
      var kinds: [SegmentKind] = policy.slots.filter { $0.zone == index }.map(\.kind)
      for member in present where member.zone == zone && !kinds.isEmpty {
        kinds.remove(at: kinds.firstIndex(of: member.kind) ?? 0)
      }
      for kind in kinds {
        guard let spare = view.spare(in: zone, for: configuration, load: load) else { return nil }
        added.append(SegmentMember(node: spare, zone: zone, kind: kind))
        configuration.members.append(added[added.count - 1])
      }
    }
    guard present.count + added.count == policy.copies else { return nil }
    return (.returnZone(added), "the group has only \(present.count) of its \(policy.copies) copies")
  }
}

extension MembershipPlan {
  /// The nodes that get a new copy.
  fileprivate var added: [NodeID] {
    switch self {
    case .replace(_, let member): [member.node]
    case .returnZone(let members): members.map(\.node)
    case .loseZone, .commit, .revert: []
    }
  }
}

/// The health of all nodes at one instant.
private struct View {
  let settings: RepairPlanner.Settings
  /// The nodes, sorted by ID.
  let nodes: [RepairPlanner.NodeHealth]
  let now: Instant

  func index(of node: NodeID) -> Int? {
    var (low, high) = (0, nodes.count)
    while low < high {
      let middle = (low + high) / 2
      if nodes[middle].node < node { low = middle + 1 } else { high = middle }
    }
    return low < nodes.count && nodes[low].node == node ? low : nil
  }
  func isUp(_ node: NodeID) -> Bool {
    guard let at = index(of: node) else { return false }
    return now.nanoseconds(since: nodes[at].lastMessageAt) < settings.downAfter
  }
  func isBack(_ node: NodeID) -> Bool {
    guard isUp(node), let at = index(of: node) else { return false }
    return now.nanoseconds(since: nodes[at].upSince) >= settings.backAfter
  }
  /// Whether all nodes of the zone have been unreachable for `zoneLostAfter`, and most other nodes are up.
  ///
  /// If the other nodes are unreachable too, the cause may be the writer's own network instead of this zone.
  func isLost(_ zone: ZoneID) -> Bool {
    let inside = nodes.filter { $0.zone == zone }
    let outside = nodes.filter { $0.zone != zone }
    return inside.allSatisfy { now.nanoseconds(since: $0.lastMessageAt) >= settings.zoneLostAfter } && !inside.isEmpty
      && outside.count { isUp($0.node) } * 2 > outside.count
  }
  func upMembers(of group: RepairPlanner.GroupHealth) -> MemberSet {
    MemberSet.first(group.configuration.members.count).filter(group.configuration.members) { isUp($0.node) }
  }
  /// Returns the members that are up, undamaged and within `lagMax` of the PGCL, except those that a transition is
  /// removing.
  func healthyMembers(of group: RepairPlanner.GroupHealth) -> MemberSet {
    var set = MemberSet()
    for (i, member) in group.configuration.members.enumerated()
    where isUp(member.node) && !group.members[i].isDamaged && group.members[i].lag <= settings.lagMax {
      set.insert(MemberSet(member: i))
    }
    return set.intersection(group.configuration.targetMembers)
  }
  /// Returns the zone's least loaded node that has been up for `backAfter` and is not a member.
  func spare(in zone: ZoneID, for configuration: GroupConfiguration, load: [Int]) -> NodeID? {
    var best: Int?
    for i in nodes.indices where nodes[i].zone == zone && isBack(nodes[i].node) {
      if configuration.index(of: nodes[i].node) != nil { continue }
      if best.map({ load[i] < load[$0] }) ?? true { best = i }
    }
    return best.map { nodes[$0].node }
  }
}
