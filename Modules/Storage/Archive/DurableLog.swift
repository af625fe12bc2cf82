import BorealisCore
import BorealisVolume
import BorealisWire

/// Delivers a volume's durable records in LSN order, to an archiver or to another Region.
///
/// This is a pure state machine. The writer passes it each durable batch that the writer no longer needs. Records that
/// are missing, after a crash or because the consumer is slow, are pulled from the storage nodes. Each record has a
/// back-link to its predecessor in the volume's log, so this type detects every gap and never skips a record.
package struct DurableLog: Sendable {
  /// The time without progress before the first pull, and the length of a retry round, in nanoseconds.
  private static let pullAfter: UInt64 = 50_000_000
  /// The numbers of retry rounds without progress after which records count as lost.
  ///
  /// The lower number applies once a node has replied that it has already discarded the records.
  private static let (refusedRounds, unansweredRounds) = (40, 1200)
  /// The minimum number of requests before records count as lost, so that each of a group's six members (by default)
  /// has been asked and has had time to reply.
  private static let requestsMin = 7
  /// The maximum number of rounds to wait for a reply before another node is asked.
  private static let waitRoundsMax = 40

  private let envelope: MessageHeader
  private let truncation: TruncationList
  private var stream = StreamBuffer()
  /// The LSN of the last record that was pulled from each group.
  private var pulled: [ProtectionGroupID: LSN] = [:]
  /// The value of `reached` when `pull` last found records missing, or nil if none was missing.
  private var stalledAt: LSN?
  private var nextPull = Instant.zero
  private var isPulling = false
  private var rounds = 0
  private var refusals = 0
  /// The requests since the last progress, and the round of the latest one.
  private var (requests, requestRound) = (0, 0)
  /// The reply timeout in rounds, which adapts so that a reply still arriving over a slow link is not requested again.
  private var waitRounds = 1
  /// Selects the member to ask; it advances only when a request brings no progress.
  private var memberIndex = 0
  /// See `ArchiveLimits.waitingBytes`.
  var waitingMax: Int = ArchiveLimits().waitingBytes
  var plantedBug: PlantedBug?

  /// Creates a log that continues after `lsn` and sends its requests as `envelope.sender`.
  package init(after lsn: LSN, truncation: TruncationList, envelope: MessageHeader) {
    (self.envelope, self.truncation) = (envelope, truncation)
    // An empty buffer has nothing that could fail to decode.
    try? stream.start(after: lsn, epoch: .zero)
  }

  /// The LSN up to which all records have been received, whether or not they have been consumed.
  package var reached: LSN { stream.chainEnd }
  /// The number of buffered bytes.
  package var bytes: Int { stream.bytes }
  /// Whether the records after `reached` count as lost, because repeated requests for them have brought no progress.
  package var isLost: Bool {
    requests >= Self.requestsMin && rounds >= (refusals > 0 ? Self.refusedRounds : Self.unansweredRounds)
  }

  /// Adds a batch from the writer, all of whose records must be durable.
  package mutating func add(_ batch: RecordBatch) {
    guard stream.bytes < waitingMax else { return }
    // The batch may have waited in memory for a long time, so its checksums are verified. One that is damaged leaves a
    // gap, whose records are then pulled.
    guard (try? batch.forEach(verifying: true) { _, _ in }) != nil else { return }
    try? stream.add(batch, epoch: .zero)
  }

  /// Processes a node's reply to a pull.
  package mutating func receive(_ bytes: [UInt8], vdl: LSN) {
    guard let (header, message) = try? Message.decode(bytes), header.volume == envelope.volume else { return }
    if case .reject(_, .belowGCPoint, _) = message { (refusals, waitRounds) = (refusals + 1, 1) }
    guard case .records(_, let batch) = message else { return }
    // A node that missed a recovery may still have void records below the VDL.
    var (kept, last): ([UInt8], LSN) = ([], .zero)
    // Records that cannot be decoded stay missing, and are requested again.
    try? batch.forEach { record, bytes in
      guard record.lsn <= vdl || plantedBug == .archiveAboveVDL else { return }
      guard !truncation.isVoid(record.lsn) || plantedBug == .archiveVoidRecord else { return }
      kept.append(contentsOf: bytes)
      last = record.lsn
    }
    guard (try? stream.add(RecordBatch(kept), epoch: .zero)) != nil else { return }
    pulled[header.group] = max(last, pulled[header.group] ?? .zero)
  }

  /// Requests missing durable records from the nodes.
  ///
  /// Call it several times a second and after each reply.
  package mutating func pull(upTo vdl: LSN, from groups: [GroupConfiguration], now: Instant, into out: inout [Outgoing])
  {
    guard reached < vdl else {
      (stalledAt, isPulling, rounds, refusals, requests, waitRounds) = (nil, false, 0, 0, 0, 1)
      return
    }
    if stalledAt != reached {
      // The reply time is measured only if one request was sent, because a reply does not show which of several
      // requests it answers.
      if requests == 1 { waitRounds = min(Self.waitRoundsMax, max(waitRounds - 1, 2 * (rounds - requestRound) + 1)) }
      // The first pull is delayed, because the missing records normally still arrive from the writer. After a pull has
      // made progress, the next one follows immediately.
      (stalledAt, rounds, refusals, requests) = (reached, 0, 0, 0)
      nextPull = isPulling ? now : now.advanced(byNanoseconds: Self.pullAfter)
    }
    guard now >= nextPull, stream.readyCount == 0 else { return }
    (nextPull, isPulling) = (now.advanced(byNanoseconds: Self.pullAfter), true)
    rounds += 1
    if requests > 0 {
      guard rounds - requestRound >= waitRounds else { return }
      (waitRounds, memberIndex) = (min(Self.waitRoundsMax, 2 * waitRounds), memberIndex + 1)
    }
    (requests, requestRound) = (requests + 1, rounds)
    // Any group may hold the next record, so all are asked, except those already pulled beyond `reached`.
    for group in groups where pulled[group.group] ?? .zero <= reached {
      var header = envelope
      header.group = group.group
      let member = group.members[memberIndex % group.members.count].node
      let pull = Message.pull(after: reached, through: plantedBug == .archiveAboveVDL ? .max : vdl, limit: 4 << 20)
      out.append(Outgoing(to: .node(member), bytes: pull.encoded(header)))
    }
  }

  /// Returns the buffer that contains the next record and the record's offset, or nil if it has not arrived.
  package func first() -> (bytes: [UInt8], offset: Int)? { stream.first() }
  /// Consumes the record that `first` returned.
  package mutating func removeFirst() { stream.removeFirst() }
}
