import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

extension VolumeWriter {
  /// Starts, changes, reverts or completes a membership change of a group.
  ///
  /// The change replaces a member, or removes or restores a zone. It proceeds automatically while reads and commits
  /// continue: the new members hydrate, and then the new rule comes into force. Automatic repair reverts its own
  /// changes when the old members recover, but not a change made by this call. If this call removes a zone whose nodes
  /// are up, however, repair later adds that zone again.
  ///
  /// - Throws: `.conflict` if another change must finish first; `.invalidArgument` if the policy rejects the plan;
  ///   `.notFound`, `.fenced` or `.closed`.
  package mutating func change(
    _ group: ProtectionGroupID, to plan: MembershipPlan, now: Instant, into e: inout VolumeEffects
  ) throws(VolumeError) {
    try begin(group, plan, now: now, into: &e)
    groups[Int(group.value)].isRepair = false
  }
  /// Proposes a membership change, for both `change` and automatic repair.
  mutating func begin(
    _ group: ProtectionGroupID, _ plan: MembershipPlan, now: Instant, into e: inout VolumeEffects
  ) throws(VolumeError) {
    try checkUsable("change")
    let number = Int(group.value)
    guard number < groups.count else { throw VolumeError(.notFound, operation: "change", group: group) }
    // After a recovery, the PGCL that this writer has computed can be too low, because the members may not have
    // acknowledged anything to this writer yet. The group's tail is a lower bound of the true PGCL: it is the group's
    // last record at or below the VDL, so a write quorum has all records up to it.
    let pgcl = max(groups[number].pgcl, groups[number].tail.current)
    try groups[number].membership.propose(
      plan, policy: configuration.policy, pgcl: pgcl, envelope: envelope(number), now: now, into: &e.sends)
    adoptCounted(number, now: now, into: &e)
    finishStep(into: &e)
  }
  /// Returns whether a membership change is in progress, or nil if the group does not exist.
  package func isChanging(_ group: ProtectionGroupID) -> Bool? {
    Int(group.value) < groups.count ? groups[Int(group.value)].membership.phase != .stable : nil
  }

  /// Handles a node's report of its durable configuration, which is either the one that this writer sent or a later
  /// one.
  mutating func receiveConfigured(
    _ configured: GroupConfiguration, from node: NodeID, _ header: MessageHeader, now: Instant,
    into e: inout VolumeEffects
  ) {
    guard header.volumeEpoch == epoch, header.opening == opening else { return }
    let number = Int(configured.group.value)
    guard number < groups.count else {
      // The report can only concern a group that is being added to the volume.
      receiveGrowth(configured, from: node, now: now, into: &e)
      return
    }
    let before = groups[number].membership.decided
    let hasChanged = groups[number].membership.configured(
      configured, by: node, envelope: envelope(number), now: now, into: &e.sends)
    guard hasChanged else { return }
    let decided = groups[number].membership.decided
    if decided != before { e.events.append(.configured(decided)) }
    adoptCounted(number, now: now, into: &e)
    // The configuration of group 0 records the number of groups, so deciding it can complete the addition of a group.
    if number == 0 { considerEndOfGrowth(now: now, into: &e) }
  }
  /// Handles a member's status, which reports corruption and the progress of hydration.
  mutating func receiveStatus(
    _ status: SegmentStatus, from node: NodeID, _ header: MessageHeader, now: Instant, into e: inout VolumeEffects
  ) {
    let number = Int(header.group.value)
    guard number < groups.count, header.volumeEpoch == epoch, header.opening == opening else { return }
    if let member = groups[number].configuration.index(of: node),
      header.membershipEpoch >= groups[number].members[member].since
    {
      groups[number].members[member].noteDamage(
        status.isDamaged, now: now, recoveryTime: repair?.planner.settings.backAfter ?? 0)
      if status.isDamaged { repair?.reviewAllGroups() }
    }
    let hasChanged = groups[number].membership.receiveStatus(
      status, from: node, at: header.membershipEpoch, envelope: envelope(number), now: now, into: &e.sends)
    if hasChanged { adoptCounted(number, now: now, into: &e) }
  }
  mutating func tickMembership(_ number: Int, now: Instant, into e: inout VolumeEffects) {
    groups[number].membership.tick(envelope: envelope(number), now: now, into: &e.sends)
    adoptCounted(number, now: now, into: &e)
  }
  /// Makes the group count acknowledgements by the configuration that its `GroupMembership` now prescribes.
  ///
  /// If the configuration has changed, it also resends the batches that members lack and notifies the readers.
  mutating func adoptCounted(_ number: Int, now: Instant, into e: inout VolumeEffects) {
    let counted = groups[number].membership.counted
    if groups[number].membership.phase != .stable { activate(number) }
    guard counted != groups[number].configuration else {
      let isOutdated = groups[number].quorum.countsAllRules != groups[number].membership.countsAllRules
      if isOutdated, groups[number].recount() { advance(now: now, into: &e) }
      return
    }
    activate(number)
    memberNodes.update(number, from: groups[number].configuration, to: counted)
    repair?.reviewAllGroups()
    let hasAdvanced = groups[number].adopt(counted)
    notifyReaders([counted], into: &e)
    for member in groups[number].members.indices
    where groups[number].scls[member] < groups[number].lastSent {
      resend(number, to: member, now: now, into: &e)
    }
    if hasAdvanced { advance(now: now, into: &e) }
  }
}
