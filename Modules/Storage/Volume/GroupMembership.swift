import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// The state of a membership change of a protection group.
package enum MembershipPhase: String, Sendable, Hashable {
  /// No change is in progress.
  case stable
  /// A configuration was sent and is not decided yet.
  case proposing
  /// The group is in a transition, and its new members are copying their data.
  case hydrating
  /// The group is in a handover: the new quorum rule is in force, and the old one is about to be dropped.
  case handedOver
}

/// The state machine with which the writer changes the members of one protection group (protocol §8).
///
/// In this diagram, r is the original quorum rule and p is the proposed one. Braces show a configuration: first its
/// rule in force (`rule`), and then its other rule (`pending`), if it has one, which is the next ("then") or the former
/// ("leaving") rule:
///
///     stable       {r}            -- propose --> proposing
///     proposing                   -- decided --> what was proposed
///     hydrating    {r, then p}    -- hydrated --> proposing {p, leaving r}; another plan --> proposing {r, then p'}
///     handedOver   {p, leaving r} -- immediately --> proposing {p}
///
/// Each proposal starts a new membership epoch. While the new members copy, commits and recoveries need only the rule
/// in force, so hydration never lowers fault tolerance. In a handover they need both rules. The members that a commit
/// needs are a *commit quorum*. To *count by* a rule is to treat a record as durable only once a write quorum of that
/// rule has acknowledged it.
///
/// - M1: A proposal is *decided* when it is durable both on a write quorum of the last decided configuration's rule in
///   force and on its own commit quorum. A recovery that knows only the previous configuration therefore finds the
///   proposal, because its read quorum overlaps that write quorum.
/// - M2: When the new members have nearly caught up, acknowledgements are counted by both rules, so that commits wait
///   for the new members and the new members stop falling behind. If the handover does not follow within
///   `jointCountingMax`, only the rule in force counts again. A proposal that drops one of two rules affects the
///   counting only once it is decided.
/// - M3: The new rule comes into force only when a write quorum of it, and every new member, has the volume's
///   truncation list and all records that were counted without that rule. Otherwise a read quorum of new and lagging
///   members could miss acknowledged records or restore void ones.
/// - M4: The rule changes in two steps. After the first, the *handover*, `rule` is the new rule and `pending` is the
///   old one. With a single step, a recovery that found the change on only a few nodes could not tell on which nodes to
///   complete it, because the write quorums of the new rule need not intersect the read quorums of the old one.
/// - M5: A transition can be reverted or changed until its handover is proposed.
///
/// An undecided proposal of an earlier writer can appear at any time. Its ballot (`proposedBy`) is lower than that of
/// this writer's proposals and of the configuration that recovery wrote, so it is replaced wherever it is found.
struct GroupMembership: Sendable {
  private struct Proposal: Sendable {
    var configuration: GroupConfiguration
    /// The nodes that have stored `configuration` durably.
    var holders: [NodeID] = []
  }
  private struct MemberProgress: Sendable {
    var node: NodeID
    var scl: LSN
    var truncationEpoch: VolumeEpoch
  }

  /// The interval at which unanswered requests are resent, in nanoseconds.
  static let resendInterval: UInt64 = 50_000_000
  /// The longest time for which acknowledgements are counted by both rules before the handover (M2), in nanoseconds.
  static let jointCountingMax: UInt64 = 2_000_000_000

  /// The last decided configuration.
  private(set) var decided: GroupConfiguration
  /// The configuration by which acknowledgements are counted; the writer's requests carry its membership epoch.
  private(set) var counted: GroupConfiguration
  private var proposal: Proposal?
  /// Nodes known to hold `decided`.
  private var holders: [NodeID] = []
  /// The progress that each member has reported during the transition.
  private var reports: [MemberProgress] = []
  /// The highest LSN that was counted as durable by the rule in force alone.
  var countedAlone = LSN.zero
  /// The SCL that the new members must reach before both rules count.
  ///
  /// It starts at zero, so that only `hydrationTarget` applies. Whenever counting by both rules times out, it is raised
  /// to `countedAlone`, so that commits do not wait for the new members again until those have caught up that far.
  private var roundTarget = LSN.zero
  /// The time at which counting by both rules ends, or nil if only the rule in force counts.
  private var jointUntil: Instant?
  private let epoch: VolumeEpoch
  /// The minimum epoch of the truncation list that a member must hold to count as hydrated.
  private let truncationEpoch: VolumeEpoch
  private var nextResend = Instant.zero
  private let plantedBug: PlantedBug?

  /// Starts from the configuration that was decided by recovery or when the group was created.
  init(
    _ configuration: GroupConfiguration, epoch: VolumeEpoch, truncationEpoch: VolumeEpoch, plantedBug: PlantedBug? = nil
  ) {
    decided = configuration
    counted = configuration
    self.epoch = epoch
    self.truncationEpoch = truncationEpoch
    self.plantedBug = plantedBug
  }

  var phase: MembershipPhase {
    if proposal != nil { return .proposing }
    if decided.isHandedOver { return .handedOver }
    return decided.isHydrating ? .hydrating : .stable
  }
  /// Whether acknowledgements are counted by all rules of `counted` (M2).
  var countsAllRules: Bool { !counted.isHydrating || jointUntil != nil || plantedBug == .commitsWaitForNewMembers }
  /// The configuration that has been proposed and is not yet decided.
  var proposed: GroupConfiguration? { proposal?.configuration }

  // MARK: Inputs

  /// Starts, changes or reverts a transition.
  ///
  /// The caller must switch to the configuration in `counted` afterwards.
  ///
  /// - Throws: `.conflict` if another change must finish first, or `.invalidArgument` if the policy rejects the plan.
  mutating func propose(
    _ plan: MembershipPlan, policy: any ReplicationPolicy, pgcl: LSN, envelope: MessageHeader, now: Instant,
    into out: inout [Outgoing]
  ) throws(VolumeError) {
    let base = proposal?.configuration ?? decided
    func refuse(_ why: String) -> VolumeError {
      VolumeError(.conflict, operation: "change", group: decided.group, detail: why)
    }
    guard !base.isHandedOver else { throw refuse("the new members are already active") }
    let next: GroupConfiguration
    switch plan {
    case .commit:
      guard proposal == nil, decided.isHydrating, isHydrated else {
        throw refuse("the new members have not finished copying data")
      }
      next = handover
    case .revert, .replace, .loseZone, .returnZone:
      if case .revert = plan {} else if proposal != nil { throw refuse("another membership change is in progress") }
      do throws(ReplicationPolicyError) {
        next = try policy.configuration(after: plan, from: base, target: pgcl, by: epoch)
      } catch {
        throw VolumeError(.invalidArgument, operation: "change", group: decided.group, detail: error.description)
      }
    }
    send(proposing: next, envelope: envelope, now: now, into: &out)
  }

  /// Proposes `count` as the number of groups in the volume.
  ///
  /// Only group 0 stores this number. It must be decided before the first record of a new group is issued, because a
  /// recovery learns from this number which groups may hold records.
  mutating func propose(
    geometry count: UInt32, envelope: MessageHeader, now: Instant, into out: inout [Outgoing]
  ) throws(VolumeError) {
    guard proposal == nil else {
      throw VolumeError(
        .conflict, operation: "grow", group: decided.group, detail: "another membership change is in progress")
    }
    var next = decided
    next.geometry = count
    next.epoch = decided.epoch.next
    next.proposedBy = epoch
    send(proposing: next, envelope: envelope, now: now, into: &out)
  }

  /// Records that a node holds a configuration durably.
  ///
  /// - Returns: Whether this decided the proposal, in which case the caller must switch to the configuration in
  ///   `counted`.
  mutating func configured(
    _ configuration: GroupConfiguration, by node: NodeID, envelope: MessageHeader, now: Instant,
    into out: inout [Outgoing]
  ) -> Bool {
    guard let mine = proposal?.configuration, configuration.isSameProposal(as: mine) else {
      if configuration.isSameProposal(as: decided), !holders.contains(node) { holders.append(node) }
      return false
    }
    if proposal?.holders.contains(node) == false { proposal?.holders.append(node) }
    guard isDecided else { return false }
    decided = mine
    counted = mine
    holders = proposal?.holders ?? []
    proposal = nil
    advanceTransition(envelope: envelope, now: now, into: &out)
    return true
  }

  /// Records the status that a member reports during hydration.
  ///
  /// - Returns: Whether the counting may have changed, in which case the caller must switch to the configuration in
  ///   `counted`.
  mutating func receiveStatus(
    _ status: SegmentStatus, from node: NodeID, at membershipEpoch: MembershipEpoch, envelope: MessageHeader,
    now: Instant, into out: inout [Outgoing]
  ) -> Bool {
    guard phase == .hydrating, let index = decided.index(of: node) else { return false }
    // Ignore a new member's status from before the transition. It describes a segment from an earlier membership of
    // that node, which the node may have deleted since. That of a promoted member describes a tail segment.
    let mayHaveChanged = decided.isPromoting || newMembers.contains(MemberSet(member: index))
    guard membershipEpoch >= decided.epoch || !mayHaveChanged else { return false }
    if let i = reports.firstIndex(where: { $0.node == node }) {
      reports[i].scl = max(reports[i].scl, status.scl)
      reports[i].truncationEpoch = max(reports[i].truncationEpoch, status.truncationEpoch)
    } else {
      reports.append(MemberProgress(node: node, scl: status.scl, truncationEpoch: status.truncationEpoch))
    }
    advanceTransition(envelope: envelope, now: now, into: &out)
    return phase != .hydrating || jointUntil != nil
  }

  /// Resends unanswered requests and advances the transition, if a change is in progress.
  mutating func tick(envelope: MessageHeader, now: Instant, into out: inout [Outgoing]) {
    let phase = phase
    guard phase != .stable, now >= nextResend else { return }
    nextResend = now.advanced(byNanoseconds: GroupMembership.resendInterval)
    switch phase {
    case .stable: return
    case .proposing: sendProposal(envelope: envelope, into: &out)
    case .hydrating:
      advanceTransition(envelope: envelope, now: now, into: &out)
      guard self.phase == .hydrating else { return }
      let (request, configure) = (
        Message.statusRequest.encoded(header(envelope)), Message.configure(decided).encoded(header(envelope))
      )
      for (i, member) in decided.members.enumerated() {
        // Existing members learn a missed configuration through gossip. A new member has no segment until it is
        // configured.
        if newMembers.contains(MemberSet(member: i)), !holders.contains(member.node) {
          out.append(Outgoing(to: .node(member.node), bytes: configure))
        }
        out.append(Outgoing(to: .node(member.node), bytes: request))
      }
    case .handedOver: advanceTransition(envelope: envelope, now: now, into: &out)
    }
  }

  // MARK: Helpers

  /// M3: whether the pending rule may come into force.
  private var isHydrated: Bool { hasReached(plantedBug == .handOverUncopiedCommits ? .zero : countedAlone) }
  /// Whether all new members and a write quorum of the pending rule have caught up.
  ///
  /// Each of them must have reported the volume's truncation list, and an SCL that is at least `lsn` and at least the
  /// configuration's `hydrationTarget`.
  private func hasReached(_ lsn: LSN) -> Bool {
    guard let pending = decided.pending, decided.isHydrating else { return false }
    if plantedBug == .countUnhydratedMember { return true }
    var complete = MemberSet()
    for report in reports
    where report.scl >= max(lsn, decided.hydrationTarget) && report.truncationEpoch >= truncationEpoch {
      if let index = decided.index(of: report.node) { complete.insert(MemberSet(member: index)) }
    }
    return pending.isWriteQuorum(complete) && newMembers.isSubset(of: complete)
  }
  /// Members that only the pending rule names.
  private var newMembers: MemberSet { decided.pending?.members.subtracting(decided.rule.members) ?? [] }
  /// Whether the proposal is durable on both quorums that M1 requires.
  private var isDecided: Bool {
    guard let proposal else { return false }
    func holders(in configuration: GroupConfiguration) -> MemberSet {
      var set = MemberSet()
      for (i, member) in configuration.members.enumerated() where proposal.holders.contains(member.node) {
        set.insert(MemberSet(member: i))
      }
      return set
    }
    return decided.rule.isWriteQuorum(holders(in: decided))
      && proposal.configuration.isCommitQuorum(holders(in: proposal.configuration))
  }
  private var handover: GroupConfiguration { decided.handingOver(by: epoch) }
  /// Performs the automatic steps: the handover after hydration, and then the end of the transition.
  private mutating func advanceTransition(envelope: MessageHeader, now: Instant, into out: inout [Outgoing]) {
    switch phase {
    case .stable, .proposing: return
    case .hydrating:
      if isHydrated {
        send(proposing: handover, envelope: envelope, now: now, into: &out)
      } else if let jointUntil {
        if now >= jointUntil { (self.jointUntil, roundTarget) = (nil, countedAlone) }
      } else if hasReached(roundTarget) {
        jointUntil = now.advanced(byNanoseconds: GroupMembership.jointCountingMax)
      }
    case .handedOver:
      // Despite its name, `reverting` completes the change here: it drops `pending`, which is now the old rule. It
      // fails only if the membership epoch overflows, after 4 billion changes.
      guard let next = try? decided.reverting(by: epoch) else { return }
      send(proposing: next, envelope: envelope, now: now, into: &out)
    }
  }
  private mutating func send(
    proposing next: GroupConfiguration, envelope: MessageHeader, now: Instant, into out: inout [Outgoing]
  ) {
    proposal = Proposal(configuration: next)
    (jointUntil, roundTarget) = (nil, .zero)
    // M2: A proposal that drops one of two rules leaves `counted` unchanged until it is decided. This is safe because
    // acknowledgements are already counted by the rule that will remain.
    if next.pending != nil || counted.pending == nil { counted = next }
    if next.isHydrating { reports.removeAll(keepingCapacity: true) }
    nextResend = now.advanced(byNanoseconds: GroupMembership.resendInterval)
    sendProposal(envelope: envelope, into: &out)
  }
  /// Sends the proposal to each member of the proposed or the decided configuration that has not confirmed it yet.
  private func sendProposal(envelope: MessageHeader, into out: inout [Outgoing]) {
    guard let proposal else { return }
    var header = envelope
    header.membershipEpoch = proposal.configuration.epoch
    let bytes = Message.configure(proposal.configuration).encoded(header)
    var asked: [NodeID] = proposal.holders
    for member in proposal.configuration.members + decided.members where !asked.contains(member.node) {
      asked.append(member.node)
      out.append(Outgoing(to: .node(member.node), bytes: bytes))
    }
  }
  private func header(_ envelope: MessageHeader) -> MessageHeader {
    var header = envelope
    header.membershipEpoch = counted.epoch
    return header
  }
}
