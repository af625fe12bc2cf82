import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// The state of adding one protection group to the volume.
///
/// The new group's configuration is first stored on a write quorum of its members. The number of groups (`geometry`) in
/// the configuration of group 0 is then increased. Only after that may the new group receive records.
struct Growth: Sendable {
  enum Phase: Sendable, Equatable {
    case idle
    /// The new group's configuration is being sent to its members.
    case configuring
    /// The new group's configuration is decided, and the new geometry has yet to be proposed.
    case configured
    /// The new geometry has been proposed to group 0.
    case recording
  }
  var phase = Phase.idle
  /// Whether a commit has found no group with free space.
  var isNeeded = false
  /// The new group.
  var proposal: GroupConfiguration?
  /// Nodes that have made the new group's configuration durable.
  var answered: [NodeID] = []
  var begun = Instant.zero
  var lastSent = Instant.zero
  /// Whether the event about unresponsive members has been reported.
  var isDelayReported = false
  /// Whether the new group could not be placed, which is reported once and retried when the topology changes.
  var isStalled = false

  /// Whether the new group's configuration is on a write quorum of its members.
  var isDecided: Bool {
    guard let proposal else { return false }
    var set = MemberSet()
    for node in answered {
      if let member = proposal.index(of: node) { set.insert(MemberSet(member: member)) }
    }
    return proposal.isWriteQuorum(set)
  }
}

extension VolumeWriter {
  /// Starts adding a group if the last one is nearly full or a commit needs space.
  mutating func considerGrowth(now: Instant, into e: inout VolumeEffects) {
    guard growth.phase == .idle, !fenced, loader.phase == .done, !growth.isStalled,
      growth.isNeeded || catalog.needsGrowth(groupCount: groups.count)
    else { return }
    let group = ProtectionGroupID(UInt32(groups.count))
    guard !configuration.topology.isEmpty else {
      stall(group, reason: "no storage nodes are available for a new protection group", into: &e)
      return
    }
    do throws(ReplicationPolicyError) {
      growth.proposal = try firstConfiguration(of: group, now: now)
    } catch {
      stall(group, reason: error.description, into: &e)
      return
    }
    growth.phase = .configuring
    growth.begun = now
    growth.answered.removeAll()
    sendGrowth(now: now, into: &e)
  }
  /// Places a new group, preferably on nodes that are up, because a write quorum of its members must respond.
  ///
  /// If too few are up, the candidates also include the nodes that are down but still members of some group, and as a
  /// last resort all nodes. A writer without automatic repair does not track which nodes are up, and always chooses
  /// among all nodes. Nodes that were declared lost are used only in a zone that has too few others.
  ///
  /// `isUp` means that a node has not been silent for a certain time, so it is at first true for every node on a new
  /// writer. A node that is in no group may have failed and been replaced long ago, so it counts as up here only if it
  /// has also responded to this writer.
  private func firstConfiguration(
    of group: ProtectionGroupID, now: Instant
  ) throws(ReplicationPolicyError) -> GroupConfiguration {
    let (topology, policy) = (nodesForNewGroups, configuration.policy)
    if let nodes = repair?.nodes {
      func isMember(_ node: NodeID) -> Bool { memberNodes.group(of: node, from: 0) != nil }
      let known = topology.filter { isMember($0.node) || nodes.hasResponded($0.node) && nodes.isUp($0.node, now: now) }
      let up = known.filter { nodes.isUp($0.node, now: now) && !lostNodes.contains($0.node) }
      // The first attempt also leaves out the nodes of machines that are full or being drained.
      let avoided = machines.filter { !$0.acceptsSegments }.flatMap(\.nodes)
      for some in [up.filter { !avoided.contains($0) }, up, known] {
        // If the policy cannot place the group, the next larger set is tried. Only the attempt on all nodes throws.
        if let found = try? policy.firstConfiguration(group: group, over: some, proposedBy: epoch) { return found }
      }
    }
    return try policy.firstConfiguration(group: group, over: topology, proposedBy: epoch)
  }
  /// The topology without the lost nodes, except for those that a zone needs to fill the policy's slots.
  private var nodesForNewGroups: [NodePlacement] {
    let slots: [Int] = configuration.policy.slots.map(\.zone)
    let slotsPerZone: Int = slots.map { zone in slots.count { $0 == zone } }.max() ?? 0
    var nodes: [NodePlacement] = configuration.topology.filter { !lostNodes.contains($0.node) }
    for lost in configuration.topology where lostNodes.contains(lost.node) {
      if nodes.count(where: { $0.zone == lost.zone }) < slotsPerZone { nodes.append(lost) }
    }
    return nodes
  }
  private mutating func stall(_ group: ProtectionGroupID, reason: String, into e: inout VolumeEffects) {
    growth.isStalled = true
    e.events.append(.growthStalled(group, reason: reason))
  }
  /// Sends the new group's configuration to the members that have not answered.
  private mutating func sendGrowth(now: Instant, into e: inout VolumeEffects) {
    growth.lastSent = now
    guard let proposal = growth.proposal else { return }
    var header = envelope(Int(proposal.group.value))
    header.membershipEpoch = proposal.epoch
    let bytes = Message.configure(proposal).encoded(header)
    for member in proposal.members where !growth.answered.contains(member.node) {
      e.sends.append(Outgoing(to: .node(member.node), bytes: bytes))
    }
  }
  mutating func tickGrowth(now: Instant, into e: inout VolumeEffects) {
    considerGrowth(now: now, into: &e)
    guard growth.phase != .idle, now.nanoseconds(since: growth.lastSent) >= configuration.resendAfter else { return }
    switch growth.phase {
    case .idle: return
    case .configuring:
      sendGrowth(now: now, into: &e)
      reportUnresponsiveMembers(now: now, into: &e)
    case .configured: recordGeometry(now: now, into: &e)
    // In this phase, the `GroupMembership` of group 0 resends the proposed geometry.
    case .recording: return
    }
  }
  private mutating func reportUnresponsiveMembers(now: Instant, into e: inout VolumeEffects) {
    guard let proposal = growth.proposal, !growth.isDelayReported,
      now.nanoseconds(since: growth.begun) >= VolumeWriter.growthWarningAfter
    else { return }
    growth.isDelayReported = true
    let silent = proposal.members.map(\.node).filter { !growth.answered.contains($0) }
    let names = silent.map(\.description).joined(separator: ", ")
    // This writer cannot choose other nodes: a second configuration would have the same ballot as the one already sent,
    // so a recovery could not tell which one is valid. The next writer has a higher ballot.
    let reason = "no response from \(names); start these nodes, or fail over to place the new group on others"
    e.events.append(.growthStalled(proposal.group, reason: reason))
  }
  /// The time in nanoseconds after which unresponsive members of a new group are reported.
  private static var growthWarningAfter: UInt64 { 10_000_000_000 }
  /// Records that a member of the new group holds its configuration durably.
  mutating func receiveGrowth(
    _ configured: GroupConfiguration, from node: NodeID, now: Instant, into e: inout VolumeEffects
  ) {
    guard let proposal = growth.proposal, growth.phase == .configuring, configured == proposal else { return }
    if !growth.answered.contains(node) { growth.answered.append(node) }
    guard growth.isDecided else { return }
    growth.phase = .configured
    recordGeometry(now: now, into: &e)
  }
  /// Proposes the new geometry to group 0; if that group has an undecided proposal, a later tick tries again.
  private mutating func recordGeometry(now: Instant, into e: inout VolumeEffects) {
    growth.lastSent = now
    let proposed: Void? = try? groups[0].membership.propose(
      geometry: UInt32(groups.count + 1), envelope: envelope(0), now: now, into: &e.sends)
    guard proposed != nil else { return }
    growth.phase = .recording
    adoptCounted(0, now: now, into: &e)
  }
  /// Completes the growth if the decided configuration of group 0 now includes the new group.
  mutating func considerEndOfGrowth(now: Instant, into e: inout VolumeEffects) {
    guard growth.phase == .recording, let proposal = growth.proposal,
      groups[0].membership.decided.geometry > proposal.group.value
    else { return }
    finishGrowth(proposal, now: now, into: &e)
  }
  private mutating func finishGrowth(_ proposal: GroupConfiguration, now: Instant, into e: inout VolumeEffects) {
    growth = Growth()
    // A new group has no void records, so its members do not need the truncation list, and `truncationEpoch` is zero.
    groups.append(
      WriterGroup(
        OpenedGroup(configuration: proposal, tail: .zero, scls: []), epoch: epoch, truncationEpoch: .zero,
        now: now, plantedBug: configuration.plantedBug))
    activeGroups.append(groups.count - 1)
    memberNodes.update(groups.count - 1, from: nil, to: proposal)
    repair?.reviewAllGroups()
    if !machines.isEmpty { repair?.reviewAllGroups() }
    e.events.append(.grown(proposal.group))
    notifyReaders([groups[0].configuration, proposal], into: &e)
    if isBlocked {
      isBlocked = false
      e.hasSpace = true
    }
  }
}
