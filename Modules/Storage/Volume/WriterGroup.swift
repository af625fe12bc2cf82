import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// A batch that takes no more records (a *closed* batch), which is retained for sending and resending until the VDL
/// reaches its last record.
struct SentBatch: Sendable {
  /// The whole message.
  var bytes: [UInt8]
  var first: LSN
  var last: LSN
  var epoch: MembershipEpoch
  var sentAt: Instant
}

/// The writer's state for one member of a group.
struct WriterMember: Sendable {
  /// The membership epoch at which the member joined; older acknowledgements refer to a previous segment on its node.
  var since: MembershipEpoch
  /// The time of the last resend to this member.
  var lastResent = Instant.zero
  /// Doublings of the resend interval, for a member that does not answer.
  var backoff = 0
  /// The number of heartbeats that the member has not answered; an acknowledgement resets it to 0.
  ///
  /// The count starts at 1, because 0 would claim that a new member has already responded.
  var unanswered = 1
  /// The time at which the member's SCL last advanced.
  ///
  /// `latency` is a decaying maximum of the time that the writer has waited for such an advance, in nanoseconds.
  var lastProgress = Instant.zero
  var latency: UInt64 = 0
  /// The batch whose acknowledgement time is being sampled; the next sample starts only after it is acknowledged.
  var timed: (last: LSN, sentAt: Instant)?
  /// The number and the total duration of the sampled acknowledgements.
  var timing = Timing()
  /// The decaying mean of the sampled acknowledgement times, in nanoseconds.
  var meanLatency: UInt64 = 0
  /// The last LSN that was sent to this member without a delay; it is maintained only with `rotatesZones`.
  var lastSent = LSN.zero
  /// The time of the last status that reported corruption, or nil once the member counts as repaired.
  var damagedAt: Instant?
  var isDamaged: Bool { damagedAt != nil }
  /// The time since which health checks have found the member damaged or lagging.
  var unhealthySince: Instant?
}

/// The writer's state for one protection group: its members, their progress, and the batches above the VDL.
struct WriterGroup: ReadableGroup, Sendable {
  /// The configuration for requests and for evaluating quorums, which `membership` chooses and `adopt` stores here.
  private(set) var configuration: GroupConfiguration
  var membership: GroupMembership
  private(set) var quorum: QuorumTable
  /// The state of each member, by its index in the configuration.
  var members: [WriterMember]
  /// SCL by member index.
  private(set) var scls: [LSN]
  /// The highest LSN up to which a write quorum is complete.
  private(set) var pgcl: LSN
  /// Last LSN issued to the group.
  var lastIssued: LSN
  var tail: TailHistory
  /// The batch being filled, as a message whose header is not final yet; empty if no batch is open.
  var open: [UInt8] = []
  var openFirst = LSN.zero
  /// The closed batches in LSN order: first those with a write quorum, then those in flight, then the queued ones.
  private(set) var batches = Ring(filler: SentBatch(bytes: [], first: .zero, last: .zero, epoch: .zero, sentAt: .zero))
  /// The number of batches at the front of `batches` that are known to have a write quorum.
  private var covered = 0
  /// The number of batches at the end of `batches` that are unsent.
  ///
  /// Batches stay unsent while they do not fit in the *send window*, which is the limit on the bytes in flight.
  private(set) var queued = 0
  /// The total size of the batches in flight.
  private var inFlightBytes = 0
  /// Last LSN sent.
  private(set) var lastSent: LSN
  var lastSentAt: Instant
  /// Whether `ZoneRotation` has withheld the last batch from a zone.
  var wasWithheld = false
  /// Size that the next batch is likely to reach.
  var batchSizeHint = 1024
  /// The VDL that was last sent to the members.
  var sentVDL = LSN.zero
  /// The PGMRPL that was last sent to the members.
  var sentReadPoint = LSN.zero
  var positionsSentAt: Instant
  /// Whether automatic repair started the membership change in progress.
  var isRepair = false
  /// Whether the group is in `VolumeWriter.activeGroups`, the groups with unfinished work.
  var isActive = true
  private let plantedBug: PlantedBug?

  init(
    _ opened: OpenedGroup, epoch: VolumeEpoch, truncationEpoch: VolumeEpoch, now: Instant, plantedBug: PlantedBug?
  ) {
    configuration = opened.configuration
    membership = GroupMembership(
      opened.configuration, epoch: epoch, truncationEpoch: truncationEpoch, plantedBug: plantedBug)
    self.plantedBug = plantedBug
    quorum = QuorumTable(opened.configuration, countsAllRules: membership.countsAllRules, plantedBug: plantedBug)
    members = opened.configuration.members.map { _ in WriterMember(since: .zero) }
    // Just after a recovery, a segment's SCL may still include void records, so it is capped at the group's tail.
    scls = opened.scls.map { min($0, opened.tail) }
    pgcl = quorum.completeLSN(scls)
    lastIssued = opened.tail
    lastSent = opened.tail
    tail = TailHistory(opened.tail)
    lastSentAt = now
    positionsSentAt = now
  }

  func mayServe(member: Int, upTo lsn: LSN) -> Bool { scls[member] >= lsn }

  /// Records an acknowledgement, and returns whether the PGCL has advanced.
  mutating func acknowledge(member: Int, scl: LSN) -> Bool {
    members[member].unanswered = 0
    var reached = min(scl, lastSent)
    if plantedBug == .countUnhydratedMember, isNew(member) { reached = lastSent }
    guard reached > scls[member] else { return false }
    members[member].backoff = 0
    scls[member] = reached
    return reached > pgcl && raisePGCL()
  }
  /// Raises PGCL to the LSN up to which a write quorum is complete, and returns whether it has advanced.
  private mutating func raisePGCL() -> Bool {
    let complete = quorum.completeLSN(scls)
    guard complete > pgcl else { return false }
    var holders = MemberSet()
    for i in scls.indices where scls[i] >= complete { holders.insert(MemberSet(member: i)) }
    ensure(quorum.isWriteQuorum(holders), "records would count as durable without a write quorum")
    pgcl = complete
    if !quorum.countsAllRules { membership.countedAlone = complete }
    return true
  }
  /// Whether the member belongs only to the pending rule of a transition.
  private func isNew(_ member: Int) -> Bool {
    configuration.isHydrating && !configuration.rule.members.contains(MemberSet(member: member))
  }
  /// Adopts a newer configuration, and returns whether the PGCL has advanced; the PGCL never decreases.
  mutating func adopt(_ new: GroupConfiguration) -> Bool {
    var newMembers: [WriterMember] = []
    var newSCLs: [LSN] = []
    for member in new.members {
      if let old = configuration.index(of: member.node) {
        newMembers.append(members[old])
        newSCLs.append(scls[old])
      } else {
        newMembers.append(WriterMember(since: new.epoch))
        newSCLs.append(.zero)
      }
    }
    configuration = new
    members = newMembers
    scls = newSCLs
    return recount()
  }
  /// Rebuilds the quorum table for the rules that `membership` now requires, and returns whether the PGCL has advanced.
  mutating func recount() -> Bool {
    quorum = QuorumTable(configuration, countsAllRules: membership.countsAllRules, plantedBug: plantedBug)
    return raisePGCL()
  }
  /// Measures how long a member has needed for an acknowledgement that advances its SCL.
  mutating func noteProgress(member: Int, now: Instant) {
    let since = max(members[member].lastProgress, sentCount > 0 ? batches[0].sentAt : now)
    members[member].latency = max(now.nanoseconds(since: since), members[member].latency / 8 * 7)
    members[member].lastProgress = now
  }
  mutating func noteResend(member: Int, now: Instant) {
    members[member].lastResent = now
    members[member].backoff = min(members[member].backoff + 1, 5)
  }
  /// Whether a member's acknowledgement is overdue, with exponential backoff for a member that does not respond.
  ///
  /// The timeout restarts with each advance of the SCL and adapts to the member's latency, so that batches still in
  /// transit on a slow link are not resent.
  func isResendDue(member: Int, now: Instant, after interval: UInt64) -> Bool {
    for i in 0..<sentCount where batches[i].last > scls[member] {
      let state = members[member]
      let since = max(batches[i].sentAt, state.lastResent, state.lastProgress)
      return now.nanoseconds(since: since)
        >= max(interval << UInt64(state.backoff), min(3 * state.latency, interval << 5))
    }
    return false
  }
  /// The number of batches at the front of `batches` that have been sent.
  var sentCount: Int { batches.count - queued }
  mutating func enqueue(_ batch: SentBatch) {
    batches.append(batch)
    queued += 1
  }
  /// Returns the index of the first queued batch if it fits in the send window or no batch is in flight.
  mutating func nextToSend(window: Int) -> Int? {
    guard queued > 0 else { return nil }
    while covered < sentCount, batches[covered].last <= pgcl {
      inFlightBytes -= batches[covered].bytes.count
      covered += 1
    }
    let next = sentCount
    return inFlightBytes == 0 || inFlightBytes + batches[next].bytes.count <= window ? next : nil
  }
  /// Sets the membership epoch of a batch, and lets `body` update its header and checksum in place.
  mutating func restamp(_ index: Int, epoch: MembershipEpoch, _ body: (inout [UInt8]) -> Void) {
    var batch = batches[index]
    // Drop the second reference to the bytes to avoid a copy-on-write.
    batches[index].bytes = []
    body(&batch.bytes)
    batch.epoch = epoch
    batches[index] = batch
  }
  /// Records that the first queued batch has been sent.
  mutating func noteSent(now: Instant) {
    let index = sentCount
    ensure(batches[index].first > lastSent, "the batches of a protection group would be sent out of order")
    batches[index].sentAt = now
    inFlightBytes += batches[index].bytes.count
    lastSent = batches[index].last
    lastSentAt = now
    queued -= 1
    for member in members.indices where members[member].timed == nil { members[member].timed = (lastSent, now) }
  }
  /// Ends the timing of a member's batch if `scl` covers it.
  mutating func timeAcknowledgement(member: Int, scl: LSN, now: Instant) {
    guard let timed = members[member].timed, scl >= timed.last else { return }
    members[member].timing += Timing(count: 1, nanoseconds: now.nanoseconds(since: timed.sentAt))
    ZoneRotation.smooth(&members[member].meanLatency, with: now.nanoseconds(since: timed.sentAt))
    members[member].timed = nil
  }
  /// Removes the batches at or below the VDL and passes them to `tap`, which keeps them for the backup and other
  /// Regions.
  mutating func purge(vdl: LSN, into tap: inout LogTaps) {
    while let first = batches.first, first.last <= vdl {
      ensure(first.last <= pgcl, "a batch would be forgotten before it has a write quorum")
      batches.popFirst()
      tap.keep(first.bytes)
      if covered > 0 { covered -= 1 } else { inFlightBytes -= first.bytes.count }
    }
  }
  /// Returns a description of any inconsistency in the accounting of the batches.
  func checkBatches() -> [String] {
    var bytes = 0
    for i in covered..<max(covered, sentCount) { bytes += batches[i].bytes.count }
    if covered > sentCount || bytes != inFlightBytes {
      return ["\(configuration.group): \(bytes) bytes of batches in flight, not \(inFlightBytes)"]
    }
    return []
  }
  /// Whether the last batch was sent less than `timeout` ago and has no write quorum yet.
  func hasBatchInFlight(now: Instant, timeout: UInt64) -> Bool {
    lastSent > pgcl && now.nanoseconds(since: lastSentAt) < timeout
  }
}
