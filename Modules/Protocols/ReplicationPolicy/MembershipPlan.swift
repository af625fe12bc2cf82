import BorealisCore
public import BorealisWire

/// A change of a group's members, as asked for by an operator or by repair.
package enum MembershipPlan: Sendable, Hashable {
  /// Starts a transition that replaces a member, or that promotes a tail segment to a full one on the same node.
  case replace(NodeID, with: SegmentMember)
  /// Starts a transition that removes the members in a zone.
  case loseZone(ZoneID)
  /// Starts a transition that adds these members to restore the full number of copies.
  case returnZone([SegmentMember])
  /// Ends the transition: the pending rule takes over.
  case commit
  /// Ends the transition: the old rule stays.
  case revert
}

// A transition leaves `GroupConfiguration.rule` in force, and stores the future rule in `pending`. Every durable record
// is on a write quorum of `rule`, and recovery uses a read quorum of `rule`. No data depends on `pending`, so it can be
// replaced at any time, which is how a second failure or the loss of a zone during a transition is handled. See
// protocol §8.
extension ReplicationPolicy {
  /// The configuration that `plan` leads to, one membership epoch later.
  ///
  /// - Parameters:
  ///   - target: The current PGCL. The new members must copy at least the records up to it.
  ///   - epoch: the volume epoch of the proposing writer.
  package func configuration(
    after plan: MembershipPlan, from current: GroupConfiguration, target: LSN, by epoch: VolumeEpoch
  ) throws(ReplicationPolicyError) -> GroupConfiguration {
    switch plan {
    case .replace(let old, let new): try replacing(old, with: new, in: current, target: target, by: epoch)
    case .loseZone(let zone): try losingZone(zone, in: current, target: target, by: epoch)
    case .returnZone(let members): try returningZone(members, in: current, target: target, by: epoch)
    case .commit: try current.committing(by: epoch)
    case .revert: try current.reverting(by: epoch)
    }
  }

  /// Starts to replace the member on node `old` with `new`, or amends the pending membership during a transition.
  ///
  /// - Throws: `.notMember`, `.alreadyMember`, `.tooManyMembers`, `.unsupported`, or a validation error of the new
  ///   rule.
  package func replacing(
    _ old: NodeID, with new: SegmentMember, in current: GroupConfiguration, target: LSN, by epoch: VolumeEpoch
  ) throws(ReplicationPolicyError) -> GroupConfiguration {
    guard let index = current.index(of: old), current.targetMembers.contains(MemberSet(member: index)) else {
      throw ReplicationPolicyError(.notMember, detail: "\(old) in \(current.group)")
    }
    var next = current
    if new.kind == .full, current.members[index] == SegmentMember(node: new.node, zone: new.zone, kind: .tail) {
      next.members[index] = new
      return try begin(next, active: current.targetMembers, target: target, by: epoch, step: "promoting \(old)")
    }
    let added = try next.add(new)
    let active = current.targetMembers.subtracting(MemberSet(member: index)).union(added)
    return try begin(next, active: active, target: target, by: epoch, step: "replacing \(old) by \(new.node)")
  }

  /// Starts a transition to the policy's rule for a lost zone, without the members in `zone`.
  ///
  /// - Throws: `.notMember` if the group has no member there, or `.unsupported` if the policy has no such rule.
  package func losingZone(
    _ zone: ZoneID, in current: GroupConfiguration, target: LSN, by epoch: VolumeEpoch
  ) throws(ReplicationPolicyError) -> GroupConfiguration {
    let lost = current.targetMembers.filter(current.members) { $0.zone == zone }
    guard !lost.isEmpty else {
      throw ReplicationPolicyError(.notMember, zone: zone, detail: "no member in zone \(zone)")
    }
    return try begin(
      current, active: current.targetMembers.subtracting(lost), target: target, by: epoch, step: "zone \(zone) lost")
  }

  /// Starts a transition that restores the full number of copies by adding new or returning members.
  ///
  /// - Throws: `.alreadyMember`, or `.unsupported` if the result differs from the policy's number of copies.
  package func returningZone(
    _ members: [SegmentMember], in current: GroupConfiguration, target: LSN, by epoch: VolumeEpoch
  ) throws(ReplicationPolicyError) -> GroupConfiguration {
    var next = current
    var active = current.targetMembers
    for member in members { active.formUnion(try next.add(member)) }
    guard active.count == copies, !members.isEmpty else {
      throw ReplicationPolicyError(
        .unsupported, detail: "\(active.count) members after the return, policy \(name) has \(copies) copies")
    }
    return try begin(next, active: active, target: target, by: epoch, step: "zone returned")
  }

  /// Returns the configuration with which recovery abandons a zone when only a read quorum of the old rule remains.
  ///
  /// There is no transition, because the old write quorum is unreachable. Only recovery may use this, and only after
  /// the copies have been declared permanently lost (see `VolumeRecovery+Rebuild`).
  ///
  /// - Throws: `.notMember` if the group has no member there, or `.unsupported` if the policy has no such rule.
  package func givingUp(
    _ zone: ZoneID, in current: GroupConfiguration, by epoch: VolumeEpoch
  ) throws(ReplicationPolicyError) -> GroupConfiguration {
    let members = current.rule.members
    let lost = members.filter(current.members) { $0.zone == zone }
    guard !lost.isEmpty else {
      throw ReplicationPolicyError(.notMember, zone: zone, detail: "no member in zone \(zone)")
    }
    let kept = members.subtracting(lost)
    guard zoneLostRule(for: kept, of: current.members) != nil else {
      throw ReplicationPolicyError(
        .unsupported, step: "zone \(zone) given up", detail: "policy \(name) has no rule for \(kept.count) copies")
    }
    var next = try current.following(by: epoch)
    next.pending = nil
    next.hydrationTarget = .zero
    next.keepOnly(kept)
    guard let rule = zoneLostRule(for: .first(next.members.count), of: next.members) else {
      throw ReplicationPolicyError(.unsupported, step: "zone \(zone) given up")
    }
    next.rule = rule
    return next
  }

  /// Returns the normal rule if `active` has all copies, and otherwise the rule for a lost zone.
  func ruleInForce(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule? {
    active.count == copies ? rule(for: active, of: members) : zoneLostRule(for: active, of: members)
  }

  private func begin(
    _ current: GroupConfiguration, active: MemberSet, target: LSN, by epoch: VolumeEpoch, step: String
  ) throws(ReplicationPolicyError) -> GroupConfiguration {
    let kept = current.rule.members.union(active)
    var next = try current.following(by: epoch)
    next.keepOnly(kept)
    guard let pending = ruleInForce(for: active.compacted(keeping: kept), of: next.members) else {
      throw ReplicationPolicyError(
        .unsupported, step: step, detail: "policy \(name) has no rule for \(active.count) of \(copies) copies")
    }
    next.pending = pending
    next.hydrationTarget = current.pending == nil ? target : max(target, current.hydrationTarget)
    try checkTransition(next, expecting: active.compacted(keeping: kept), step: step)
    return next
  }
}

extension GroupConfiguration {
  /// The members of the rule in force.
  public var activeMembers: MemberSet { rule.members }
  /// The members after the transition, or the current members if there is no transition.
  public var targetMembers: MemberSet { (pending ?? rule).members }

  /// Returns the next configuration, in which the pending rule is in force and only its members remain.
  ///
  /// The caller must ensure that every new member and a write quorum of the pending rule have all records up to
  /// `hydrationTarget`. P18 §4.1 switches to the new rule in one membership epoch. In Borealis, the writer first
  /// proposes a handover, in which both rules apply, and removes the old members only afterwards. A recovery after a
  /// crash during the switch therefore still knows both the old and the new members.
  ///
  /// - Throws: `.noTransition` or `.epochExhausted`.
  package func committing(by epoch: VolumeEpoch) throws(ReplicationPolicyError) -> GroupConfiguration {
    guard let pending else { throw ReplicationPolicyError(.noTransition, detail: "commit of \(group)") }
    var next = try following(by: epoch)
    next.rule = pending
    next.pending = nil
    next.hydrationTarget = .zero
    next.keepOnly(pending.members)
    return next
  }

  /// Ends the transition with the old rule in force, one membership epoch later.
  ///
  /// This is safe at any point of a transition, because every durable record is on a write quorum of the old rule.
  ///
  /// - Throws: `.noTransition`, `.epochExhausted`.
  package func reverting(by epoch: VolumeEpoch) throws(ReplicationPolicyError) -> GroupConfiguration {
    guard pending != nil else { throw ReplicationPolicyError(.noTransition, detail: "revert of \(group)") }
    var next = try following(by: epoch)
    next.pending = nil
    next.hydrationTarget = .zero
    next.keepOnly(rule.members)
    return next
  }

  /// Returns this configuration with the next membership epoch.
  func following(by proposer: VolumeEpoch) throws(ReplicationPolicyError) -> GroupConfiguration {
    guard epoch.value < .max else { throw ReplicationPolicyError(.epochExhausted) }
    var next = self
    next.epoch = epoch.next
    next.proposedBy = proposer
    return next
  }

  /// Adds a member or reuses its existing entry.
  ///
  /// It throws if the node is among `targetMembers` or has a different entry, or if the group has too many members.
  mutating func add(_ member: SegmentMember) throws(ReplicationPolicyError) -> MemberSet {
    if let index = index(of: member.node) {
      let bit = MemberSet(member: index)
      guard members[index] == member, !targetMembers.contains(bit) else {
        throw ReplicationPolicyError(.alreadyMember, detail: "\(member.node) in \(group)")
      }
      return bit
    }
    guard members.count < Self.membersMax else { throw ReplicationPolicyError(.tooManyMembers) }
    members.append(member)
    return MemberSet(member: members.count - 1)
  }

  /// Removes all other members, and renumbers the member bits of both rules.
  mutating func keepOnly(_ kept: MemberSet) {
    members = members.indices.filter { kept.contains(MemberSet(member: $0)) }.map { members[$0] }
    rule = rule.compacted(keeping: kept)
    pending = pending.map { $0.compacted(keeping: kept) }
  }
}
