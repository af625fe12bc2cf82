import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// The state of one protection group during recovery.
///
/// Recovery first collects each member's promise to reject older volume epochs. It then *repairs* the group, which here
/// means copying the recovered log to a write quorum. Finally it stores the truncation list and the group configuration
/// on the members.
struct RecoveryGroup: Sendable {
  /// The newest known configuration, or nil if none is known yet.
  var configuration: GroupConfiguration?
  /// The configuration with which a rebuild ends the group's handover, or nil if the group needs no rebuild.
  ///
  /// It is not sent to any node until the recovered log is on a write quorum of this configuration.
  var successor: GroupConfiguration?
  /// The nodes whose inventory lists the group, including former members.
  var holders: [NodeID] = []
  /// In a rebuild, the full copies that have confirmed that they are complete.
  var pageSources: [NodeID] = []
  /// In a rebuild, the members that have confirmed that they are complete as the segments that `configuration` names.
  var hydrated: [NodeID] = []
  /// Whether a rebuild waits for the members of the group's new rule.
  var isCopying: Bool = false
  /// The responses of the nodes that have promised the epoch, including non-members, in order of arrival.
  var answers: [RecoveryAnswer] = []
  /// The highest LSN up to which each node is known to be complete, indexed like `answers`.
  var completeness: [LSN] = []
  /// The nodes that hold this epoch's truncation list.
  var truncated: [NodeID] = []
  /// Nodes that hold exactly `configuration`.
  var configured: [NodeID] = []
  /// The nodes that have reported that they have no segment of the group.
  var lacking: [NodeID] = []
  /// The nodes that promised the epoch after reporting their state; only the test defect `sampleBeforeFencing` uses it.
  var fencedAfterSampling: [NodeID] = []
  /// Whether the group has the quorum that the current phase of `VolumeRecovery` needs.
  var isReady = false
  /// A counter that rotates the source from which lagging members catch up.
  var sourceTurn = 0

  /// Members whose node satisfies `predicate`.
  func members(where predicate: (NodeID) -> Bool) -> MemberSet {
    configuration?.set(where: predicate) ?? []
  }
  /// Members that have answered.
  var answered: MemberSet { members { node in answers.contains { $0.node == node } } }
  /// Members known to hold every record of the group at or below `lsn`.
  func members(completeTo lsn: LSN) -> MemberSet {
    members { node in
      for i in answers.indices where answers[i].node == node { return completeness[i] >= lsn }
      return false
    }
  }
  /// Whether the records at or below `lsn` are on a write quorum of the rule that the volume is to be opened with.
  func isRepaired(completeTo lsn: LSN) -> Bool {
    guard let target = successor ?? configuration else { return false }
    return target.rule.isWriteQuorum(
      target.set { node in
        for i in answers.indices where answers[i].node == node { return completeness[i] >= lsn }
        return false
      })
  }
  /// Returns whether a node counts toward a quorum or has a copy, and has not reported the state of its segment yet.
  func awaitsAnswer(of node: NodeID) -> Bool {
    guard let configuration, !answers.contains(where: { $0.node == node }) else { return false }
    return !members { $0 == node }.isDisjoint(with: configuration.openingMembers)
      || holders.contains(node) && !lacking.contains(node)
  }
  /// Returns whether the responding segment is a full one, by its own configuration and, for a member, by the newest.
  func isFull(_ answer: RecoveryAnswer) -> Bool {
    answer.configuration.kind(of: answer.node) == .full && configuration?.kind(of: answer.node) != .tail
  }
  /// The responses that recovery counts, which are those of `openingMembers`.
  ///
  /// A new member of a transition is excluded until the handover, because it may be only partly hydrated.
  var sample: [RecoveryAnswer] {
    guard let configuration else { return [] }
    let voters = configuration.openingMembers
    return answers.filter { answer in
      configuration.index(of: answer.node).map { voters.contains(MemberSet(member: $0)) } ?? false
    }
  }
  /// Whether the nodes form a read quorum of the rule in force, and in a handover of both rules.
  func isReadQuorum(_ nodes: [NodeID]) -> Bool {
    configuration?.isOpeningQuorum(members { nodes.contains($0) }) ?? false
  }
}

extension GroupConfiguration {
  /// Members whose node satisfies `predicate`.
  func set(where predicate: (NodeID) -> Bool) -> MemberSet {
    var set = MemberSet()
    for (i, member) in members.enumerated() where predicate(member.node) { set.insert(MemberSet(member: i)) }
    return set
  }
  func members(in set: MemberSet) -> [SegmentMember] {
    members.indices.filter { set.contains(MemberSet(member: $0)) }.map { members[$0] }
  }
  fileprivate func kind(of node: NodeID) -> SegmentKind? { index(of: node).map { members[$0].kind } }
  /// Returns the handover that follows this transition.
  func handingOver(by proposer: VolumeEpoch) -> GroupConfiguration {
    var next = self
    next.epoch = epoch.next
    next.proposedBy = proposer
    next.rule = pending ?? rule
    next.pending = rule
    next.hydrationTarget = GroupConfiguration.handedOver
    return next
  }
  /// The value of `hydrationTarget` that marks a handover, in which the new rule is in force and `pending` is the old
  /// rule.
  ///
  /// Writes must also satisfy the old rule until the next membership epoch drops it. The group never returns to the old
  /// rule alone. See `GroupMembership`.
  static var handedOver: LSN { .max }
  /// Whether this is a transition whose new rule is not in force yet.
  var isHydrating: Bool { pending != nil && hydrationTarget != GroupConfiguration.handedOver }
  /// The new members of a transition, to which the group's data is being copied.
  var copyingNodes: [NodeID] {
    guard isHydrating else { return [] }
    let new = targetMembers.subtracting(rule.members)
    return members.indices.filter { new.contains(MemberSet(member: $0)) }.map { members[$0].node }
  }
  /// Whether the new rule is in force and only the removal of the old rule remains.
  var isHandedOver: Bool { pending != nil && hydrationTarget == GroupConfiguration.handedOver }
  /// Whether these members can make commits durable: by the rule in force, and in a handover by both rules.
  package func isCommitQuorum(_ set: MemberSet) -> Bool { isHydrating ? rule.isWriteQuorum(set) : isWriteQuorum(set) }
  /// Whether the responses of these members are sufficient for recovery.
  ///
  /// They must be a read quorum of the rule in force, and in a handover of both rules. The old rule is needed because
  /// the handover may never have been decided. Another configuration may have been decided in its place, and only a
  /// read quorum of the old rule is certain to report that one.
  package func isOpeningQuorum(_ set: MemberSet) -> Bool {
    guard rule.isReadQuorum(set) else { return false }
    return isHandedOver ? pending?.isReadQuorum(set) ?? true : true
  }
  /// The members whose responses recovery counts.
  var openingMembers: MemberSet { isHandedOver ? rule.members.union(pending?.members ?? []) : rule.members }
  /// Whether `other` is the same proposal.
  func isSameProposal(as other: GroupConfiguration) -> Bool {
    epoch == other.epoch && proposedBy == other.proposedBy && group == other.group
  }
}
