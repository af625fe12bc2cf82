import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// Chooses the members with which a protection group regains a write quorum after some of its nodes were declared lost.
///
/// The result is a transition to one of the policy's own rules, with as many members in each zone as before. A lost
/// member that no node can replace stays a member, until `RepairPlanner` finds a spare for it. The safety of the data
/// does not depend on the choice of members.
struct RebuildPlanner {
  var policy: any ReplicationPolicy
  /// All nodes, including the lost ones.
  var topology: [NodePlacement]
  /// The nodes that respond.
  var running: [NodeID]
  var surviving: SurvivingCopies
  /// The full copies that have confirmed that they are complete; there is at least one.
  var pageSources: [NodeID]
  var epoch: VolumeEpoch
  var plantedBug: PlantedBug?

  /// Returns whether the responding members can commit once they have caught up.
  func canCommit(under configuration: GroupConfiguration) -> Bool {
    // A segment copies pages only from a member of its group.
    configuration.isCommitQuorum(configuration.set { surviving[$0] != nil })
      && configuration.members.contains { $0.kind == .full && pageSources.contains($0.node) }
  }

  /// Returns whether `configuration` is a transition whose new rule has a write quorum and the group's pages.
  func canFinish(_ configuration: GroupConfiguration) -> Bool {
    guard configuration.isHydrating, let pending = configuration.pending else { return false }
    return pending.isWriteQuorum(configuration.set(where: running.contains))
      && targets(of: configuration).contains { $0.kind == .full && pageSources.contains($0.node) }
  }

  /// Returns a transition that can finish, or nil if there are too few nodes; `stable` has no transition in progress.
  func transition(from stable: GroupConfiguration) -> GroupConfiguration? {
    // The removal of a lost zone comes first, because the volume then opens without waiting for a new copy.
    if let next = withoutLostZone(stable), canFinish(next) { return next }
    guard plantedBug != .rebuildOnlyWithoutZone else { return nil }
    var replaced = stable
    for zone in zones(of: stable.members) {
      let lost = stable.members.filter { $0.zone == zone && !running.contains($0.node) }
      let new = choose(lost.map(\.kind), in: zone, for: replaced)
      replaced = replacing(fullFirst(lost), with: new, in: replaced)
    }
    for base in [withAllCopies(replaced), replaced] {
      guard let next = base.map({ withPageSource(withLostZoneMoved($0)) }) else { continue }
      if let reduced = withoutLostZone(next), canFinish(reduced) { return reduced }
      if canFinish(next) { return next }
    }
    return nil
  }

  /// Returns the zones in which another node would get a copy.
  func zonesWithoutSpare(for stable: GroupConfiguration) -> [ZoneID] {
    zones(of: stable.members + topology.map { SegmentMember(node: $0.node, zone: $0.zone) }).filter { zone in
      let members = stable.members.filter { $0.zone == zone }
      return members.isEmpty || members.count { !running.contains($0.node) } > spares(in: zone, for: stable).count
    }
  }

  // MARK: Changes

  private func withoutLostZone(_ configuration: GroupConfiguration) -> GroupConfiguration? {
    guard let zone = lostZone(of: configuration) else { return nil }
    return try? policy.losingZone(zone, in: configuration, target: surviving.tail, by: epoch)
  }

  /// Adds a zone to a group that has given one up, or returns nil if there is no such zone with a running node.
  private func withAllCopies(_ configuration: GroupConfiguration) -> GroupConfiguration? {
    var kinds = policy.kinds
    for member in targets(of: configuration) where !kinds.isEmpty {
      // A promoted segment occupies the slot of a tail segment, and a full one must remain for the added zone.
      let isPromoted = member.kind == .full && kinds.count { $0 == .full } == 1 && kinds.contains(.tail)
      kinds.remove(at: kinds.firstIndex(of: isPromoted ? .tail : member.kind) ?? 0)
    }
    guard !kinds.isEmpty, let members = membersInUnusedZone(kinds, for: configuration) else { return nil }
    return try? policy.returningZone(members, in: configuration, target: surviving.tail, by: epoch)
  }

  /// Moves the copies of a zone without a running node to a zone that the group does not use, if there is one.
  private func withLostZoneMoved(_ configuration: GroupConfiguration) -> GroupConfiguration {
    guard let zone = lostZone(of: configuration) else { return configuration }
    let lost = fullFirst(targets(of: configuration).filter { $0.zone == zone })
    return replacing(lost, with: membersInUnusedZone(lost.map(\.kind), for: configuration) ?? [], in: configuration)
  }

  /// Adds the former member that has the only complete full copy, in the place of the least useful member.
  private func withPageSource(_ configuration: GroupConfiguration) -> GroupConfiguration {
    let members = targets(of: configuration)
    guard !members.contains(where: { pageSources.contains($0.node) }),
      let source = topology.first(where: { pageSources.contains($0.node) })
    else { return configuration }
    func usefulness(_ member: SegmentMember) -> (Int, Int, Int) {
      (member.zone == source.zone ? 0 : 1, running.contains(member.node) ? 1 : 0, member.kind == .full ? 0 : 1)
    }
    guard let old = members.min(by: { usefulness($0) < usefulness($1) }) else { return configuration }
    return replacing([old], with: [SegmentMember(node: source.node, zone: source.zone)], in: configuration)
  }

  /// Replaces as many of `old` as there are `new` members, and skips a replacement that the policy rejects.
  private func replacing(
    _ old: [SegmentMember], with new: [SegmentMember], in configuration: GroupConfiguration
  ) -> GroupConfiguration {
    zip(old, new).reduce(configuration) { current, pair in
      (try? policy.replacing(pair.0.node, with: pair.1, in: current, target: surviving.tail, by: epoch)) ?? current
    }
  }

  // MARK: Nodes

  /// Chooses members for all `kinds` in the unused zone with the most running nodes, completed with its lost nodes.
  private func membersInUnusedZone(_ kinds: [SegmentKind], for configuration: GroupConfiguration) -> [SegmentMember]? {
    let used = zones(of: targets(of: configuration))
    var best: (members: [SegmentMember], rank: (Int, Int))?
    for zone in zones(of: topology.map { SegmentMember(node: $0.node, zone: $0.zone) }) where !used.contains(zone) {
      var members = choose(kinds, in: zone, for: configuration)
      let rank = (members.count { pageSources.contains($0.node) }, members.count)
      let lost = topology.filter { $0.zone == zone && !running.contains($0.node) }
      for (kind, place) in zip(fullFirst(kinds).dropFirst(members.count), lost) {
        members.append(SegmentMember(node: place.node, zone: zone, kind: kind))
      }
      if members.count == kinds.count, rank > best?.rank ?? (0, 0) { best = (members, rank) }
    }
    return best?.members
  }

  /// Chooses running nodes of a zone for as many of `kinds` as possible, and for the full segments first.
  private func choose(_ kinds: [SegmentKind], in zone: ZoneID, for configuration: GroupConfiguration) -> [SegmentMember]
  {
    var (free, members): ([NodeID], [SegmentMember]) = (spares(in: zone, for: configuration), [])
    for kind in fullFirst(kinds) {
      guard let node = free.min(by: { cost(of: $0, as: kind) < cost(of: $1, as: kind) }) else { break }
      free.removeAll { $0 == node }
      // A former member keeps its pages.
      members.append(SegmentMember(node: node, zone: zone, kind: surviving[node]?.isFull == true ? .full : kind))
    }
    return members
  }

  /// Ranks a node for a segment: a copy that needs only log, then an empty node, and last a copy that must be converted
  /// or whose pages must be replaced.
  private func cost(of node: NodeID, as kind: SegmentKind) -> Int {
    guard let copy = surviving[node] else { return 2 }
    guard copy.isFull == (kind == .full) else { return 4 }
    if pageSources.contains(node) { return 0 }
    return !copy.isFull || surviving.canCatchUpFromLogs(copy) ? 1 : 3
  }

  /// Returns the zone's running nodes outside the group; the order depends on the group, which spreads the copies.
  private func spares(in zone: ZoneID, for configuration: GroupConfiguration) -> [NodeID] {
    let free = topology.filter { $0.zone == zone }.map(\.node)
      .filter { running.contains($0) && configuration.index(of: $0) == nil && !mustKeepPages($0) }
    return free.indices.map { free[($0 + Int(configuration.group.value)) % free.count] }
  }

  /// Returns whether a node has older pages that a page copy would overwrite while only one full copy is current.
  private func mustKeepPages(_ node: NodeID) -> Bool {
    guard let copy = surviving[node], copy.isFull, copy.completeness > .zero else { return false }
    return !surviving.canCatchUpFromLogs(copy) && surviving.completableFullCopies.count < 2
  }

  private func lostZone(of configuration: GroupConfiguration) -> ZoneID? {
    let members = targets(of: configuration)
    return zones(of: members).first { zone in !members.contains { $0.zone == zone && running.contains($0.node) } }
  }

  private func targets(of configuration: GroupConfiguration) -> [SegmentMember] {
    configuration.members(in: configuration.targetMembers)
  }

  private func zones(of members: [SegmentMember]) -> [ZoneID] {
    members.map(\.zone).sorted().reduce(into: []) { if $0.last != $1 { $0.append($1) } }
  }

  private func fullFirst(_ kinds: [SegmentKind]) -> [SegmentKind] {
    kinds.filter { $0 == .full } + kinds.filter { $0 == .tail }
  }

  private func fullFirst(_ members: [SegmentMember]) -> [SegmentMember] {
    members.filter { $0.kind == .full } + members.filter { $0.kind == .tail }
  }
}
