import BorealisCore
import BorealisVolume
import BorealisWire

/// Puts a volume's durable records into their order and cuts them into layers.
///
/// A pure machine.
///
/// The writer hands it each batch that it forgets. What it misses, after a crash or beside a slow sink, it pulls from
/// the storage nodes. It follows the volume's chain, so it leaves no record out and notices a hole.
///
/// Invariant I23: a layer holds no void record and none above VDL, and a hole between layers is one that `isLost` told.
package struct LogArchiver: Sendable {
  /// Records for one layer, in the volume's order.
  package struct Cut: Sendable {
    fileprivate struct Record: Sendable {
      let page: PageID
      let lsn: LSN
      let kind: RecordKind
      let payload: Range<Int>
    }
    package fileprivate(set) var layer: LogLayer
    fileprivate var payloads: [UInt8] = []
    fileprivate var records: [Record] = []
    fileprivate var commits: [ArchivedCommit] = []

    package var size: Int { payloads.count + 40 * records.count + 16 * commits.count }
    package var isEmpty: Bool { layer.through.lsn == layer.after.lsn }
    /// The layer's bytes; sorting takes milliseconds.
    package func encoded(pageSize: Int) -> [UInt8] {
      var writer = LayerWriter(pageSize: pageSize, capacity: size + LayerFoot.size)
      payloads.withUnsafeBytes { raw in
        for record in records.sorted(by: { ($0.page, $0.lsn) < ($1.page, $1.lsn) }) {
          writer.add(record.page, lsn: record.lsn, kind: record.kind, payload: .init(rebasing: raw[record.payload]))
        }
      }
      return writer.finish(commits: commits)
    }
  }
  /// Bytes of a layer, about.
  package static let layerBytes = 16 << 20
  /// Bytes that wait behind a hole, at most; what comes beyond them is pulled later.
  private static let waitingMax = 64 << 20
  /// Nanoseconds without progress after which nodes are asked, and between two questions.
  private static let pullAfter: UInt64 = 50_000_000
  /// Rounds of questions without progress after which the records count as lost: where nodes refuse, and in any case.
  private static let (refusedRounds, silentRounds) = (40, 1200)
  /// A clock that falls back by more nanoseconds than this was set back, and ends a layer.
  private static let clockJitter: UInt64 = 1_000_000_000

  private let envelope: MessageHeader
  private let truncation: TruncationList
  private var stream = StreamBuffer()
  private var cut: Cut
  private var isClockSetBack = false
  /// The last record that a pull has brought, by group.
  private var pulled: [ProtectionGroupID: LSN] = [:]
  /// The last record of the chain when nodes were asked last, and when they are asked next.
  private var stalledAt: LSN?
  private var nextPull = Instant.zero
  private var isPulling = false
  private var rounds = 0
  private var refusals = 0
  package var plantedBug: PlantedBug?

  /// Goes on after `position`, under the name `envelope.sender`.
  ///
  /// - Parameter time: when the last commit at or before `position` was made; 0 where that is not known.
  package init(
    after position: ArchivePosition, time: UInt64, run: UInt32, truncation: TruncationList, envelope: MessageHeader
  ) {
    self.envelope = envelope
    self.truncation = truncation
    cut = Cut(layer: LogLayer(after: position, through: .init(position.lsn, run: run), firstTime: time, lastTime: time))
    // An empty buffer has nothing that could fail to decode.
    try? stream.start(after: position.lsn, epoch: .zero)
  }

  /// The last record that it has in order, cut or not.
  package var reached: LSN { stream.chainEnd }
  /// Bytes that it holds.
  package var backlog: Int { stream.bytes + cut.size }
  /// Whether the records after `reached` cannot be had any more: the archive has a gap, and needs a new base.
  package var isLost: Bool { rounds >= (refusals > 0 ? Self.refusedRounds : Self.silentRounds) }

  /// Takes a batch of the writer, all of whose records are durable.
  package mutating func add(_ batch: RecordBatch) {
    guard stream.bytes < Self.waitingMax else { return }
    // A batch that cannot be read leaves a hole, which is pulled.
    try? stream.add(batch, epoch: .zero)
  }

  /// Takes a node's answer to a pull.
  package mutating func receive(_ bytes: [UInt8], vdl: LSN) {
    guard let (header, message) = try? Message.decode(bytes), header.volume == envelope.volume else { return }
    if case .reject(_, .belowGCPoint, _) = message { refusals += 1 }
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
    guard reached < vdl else { return (stalledAt, isPulling, rounds, refusals) = (nil, false, 0, 0) }
    if stalledAt != reached {
      // The writer's batches come by themselves. After a pull has helped, the next one follows at once.
      (stalledAt, rounds, refusals) = (reached, 0, 0)
      nextPull = isPulling ? now : now.advanced(byNanoseconds: Self.pullAfter)
    }
    guard now >= nextPull, stream.readyCount == 0 else { return }
    (nextPull, isPulling) = (now.advanced(byNanoseconds: Self.pullAfter), true)
    rounds += 1
    for group in groups where pulled[group.group] ?? .zero <= reached {
      var header = envelope
      header.group = group.group
      let member = group.members[(rounds - 1) % group.members.count].node
      let pull = Message.pull(after: reached, through: plantedBug == .archiveAboveVDL ? .max : vdl, limit: 4 << 20)
      out.append(Outgoing(to: .node(member), bytes: pull.encoded(header)))
    }
  }

  /// The next layer: one that is full, or, where `isDue`, whatever there is.
  package mutating func take(isDue: Bool) -> Cut? {
    while cut.size < Self.layerBytes, !isClockSetBack, let (bytes, offset) = stream.first() {
      bytes.withUnsafeBytes { raw in
        // The buffer has decoded it before.
        guard let record = try? RecordHeader.decode(raw, at: offset, verifying: false) else { return }
        add(record, .init(rebasing: raw[(offset + RecordHeader.encodedSize)..<(offset + record.encodedSize)]))
      }
      if !isClockSetBack { stream.removeFirst() }
    }
    guard !cut.isEmpty, isDue || isClockSetBack || cut.size >= Self.layerBytes else { return nil }
    let (end, time) = (cut.layer.through, cut.layer.lastTime)
    defer {
      cut = Cut(layer: LogLayer(after: end, through: end, firstTime: time, lastTime: time))
      isClockSetBack = false
    }
    return cut
  }
  private mutating func add(_ record: RecordHeader, _ payload: UnsafeRawBufferPointer) {
    // The catalog's first commit has no time.
    if record.isConsistencyPoint && record.timestamp > 0 || plantedBug == .cutTakenForCommit {
      let isSetBack = record.timestamp + Self.clockJitter < cut.layer.lastTime
      if isSetBack, !cut.commits.isEmpty { return isClockSetBack = true }
      // Threads read the clock before they take their turn.
      cut.layer.lastTime = isSetBack ? record.timestamp : max(record.timestamp, cut.layer.lastTime)
      if cut.commits.isEmpty { cut.layer.firstTime = cut.layer.lastTime }
      cut.commits.append(ArchivedCommit(lsn: record.lsn, time: cut.layer.lastTime))
    }
    cut.layer.through.lsn = record.lsn
    // Where a page lies is each volume's own matter.
    guard record.page.object != .catalog else { return }
    if plantedBug == .archiveLosesRecord, record.kind == .discard { return }
    let start = cut.payloads.count
    cut.payloads.append(contentsOf: payload)
    cut.records.append(
      .init(page: record.page, lsn: record.lsn, kind: record.kind, payload: start..<cut.payloads.count))
  }
}
