import BorealisCore
import BorealisVolume
import BorealisWire

/// Puts a volume's durable records into their order, for an archiver or for another Region.
///
/// A pure machine. The writer hands it each batch that it forgets. What it misses, after a crash or beside a slow
/// receiver, it pulls from the storage nodes. It follows the volume's chain, so it leaves no record out and notices a
/// hole.
package struct DurableLog: Sendable {
  /// Bytes that wait behind a hole, at most; what comes beyond them is pulled later.
  private static let waitingMax = 64 << 20
  /// Nanoseconds without progress after which nodes are asked, and the length of a round.
  private static let pullAfter: UInt64 = 50_000_000
  /// Rounds without progress after which the records count as lost: if nodes refuse, and in any case.
  private static let (refusedRounds, silentRounds) = (40, 1200)
  /// The requests that must precede that verdict, so that each of six members has been asked.
  private static let requestsMin = 7
  /// The most rounds for which a reply is awaited before another node is asked.
  private static let patienceMax = 40

  private let envelope: MessageHeader
  private let truncation: TruncationList
  private var stream = StreamBuffer()
  /// The last record that a pull has brought, by group.
  private var pulled: [ProtectionGroupID: LSN] = [:]
  /// The last record of the chain when nodes were asked last, and when they are asked next.
  private var stalledAt: LSN?
  private var nextPull = Instant.zero
  private var isPulling = false
  private var rounds = 0
  private var refusals = 0
  /// The requests since the last progress, and the round of the latest one.
  private var (requests, requestRound) = (0, 0)
  /// The rounds for which a reply is awaited, so that one that is still arriving over a slow link is not repeated.
  private var patience = 1
  /// Selects the member that is asked; it changes only when a member does not help.
  private var turn = 0
  var plantedBug: PlantedBug?

  /// Goes on after `lsn`, under the name `envelope.sender`.
  package init(after lsn: LSN, truncation: TruncationList, envelope: MessageHeader) {
    (self.envelope, self.truncation) = (envelope, truncation)
    // An empty buffer has nothing that could fail to decode.
    try? stream.start(after: lsn, epoch: .zero)
  }

  /// The last record that it has in order, taken or not.
  package var reached: LSN { stream.chainEnd }
  /// Bytes that it holds.
  package var bytes: Int { stream.bytes }
  /// Whether the records after `reached` cannot be had any more.
  package var isLost: Bool {
    requests >= Self.requestsMin && rounds >= (refusals > 0 ? Self.refusedRounds : Self.silentRounds)
  }

  /// Takes a batch of the writer, all of whose records are durable.
  package mutating func add(_ batch: RecordBatch) {
    guard stream.bytes < Self.waitingMax else { return }
    // A batch that cannot be read leaves a hole, which is pulled.
    try? stream.add(batch, epoch: .zero)
  }

  /// Takes a node's answer to a pull.
  package mutating func receive(_ bytes: [UInt8], vdl: LSN) {
    guard let (header, message) = try? Message.decode(bytes), header.volume == envelope.volume else { return }
    if case .reject(_, .belowGCPoint, _) = message { (refusals, patience) = (refusals + 1, 1) }
    guard case .records(_, let batch) = message else { return }
    // A node that was away may still have void records below VDL.
    var (kept, last): ([UInt8], LSN) = ([], .zero)
    try? batch.forEach { record, bytes in
      guard record.lsn <= vdl || plantedBug == .archiveAboveVDL else { return }
      guard !truncation.isVoid(record.lsn) || plantedBug == .archiveVoidRecord else { return }
      kept.append(contentsOf: bytes)
      last = record.lsn
    }
    guard (try? stream.add(RecordBatch(kept), epoch: .zero)) != nil else { return }
    pulled[header.group] = max(last, pulled[header.group] ?? .zero)
  }

  /// Asks nodes for what is durable and has not come; to be called some times a second, and after each answer.
  package mutating func pull(upTo vdl: LSN, from groups: [GroupConfiguration], now: Instant, into out: inout [Outgoing])
  {
    guard reached < vdl else {
      (stalledAt, isPulling, rounds, refusals, requests, patience) = (nil, false, 0, 0, 0, 1)
      return
    }
    if stalledAt != reached {
      // Only the reply to a single request shows how long a reply takes.
      if requests == 1 { patience = min(Self.patienceMax, max(patience - 1, 2 * (rounds - requestRound) + 1)) }
      // The writer's batches come by themselves. After a pull has helped, the next one follows at once.
      (stalledAt, rounds, refusals, requests) = (reached, 0, 0, 0)
      nextPull = isPulling ? now : now.advanced(byNanoseconds: Self.pullAfter)
    }
    guard now >= nextPull, stream.readyCount == 0 else { return }
    (nextPull, isPulling) = (now.advanced(byNanoseconds: Self.pullAfter), true)
    rounds += 1
    if requests > 0 {
      guard rounds - requestRound >= patience else { return }
      (patience, turn) = (min(Self.patienceMax, 2 * patience), turn + 1)
    }
    (requests, requestRound) = (requests + 1, rounds)
    for group in groups where pulled[group.group] ?? .zero <= reached {
      var header = envelope
      header.group = group.group
      let member = group.members[turn % group.members.count].node
      let pull = Message.pull(after: reached, through: plantedBug == .archiveAboveVDL ? .max : vdl, limit: 4 << 20)
      out.append(Outgoing(to: .node(member), bytes: pull.encoded(header)))
    }
  }

  /// The message that holds the next record, and where in it the record begins; nil where none is at hand.
  package func first() -> (bytes: [UInt8], offset: Int)? { stream.first() }
  /// Lets go of the next record.
  package mutating func removeFirst() { stream.removeFirst() }
}
