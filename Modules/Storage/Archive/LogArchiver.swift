import BorealisCore
import BorealisVolume
import BorealisWire

/// Puts a volume's durable records into their order and cuts them into layers.
///
/// A pure machine.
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
    package func encoded(pageSize: Int, compresses: Bool = false) -> [UInt8] {
      var writer = LayerWriter(pageSize: pageSize, capacity: size + LayerFoot.size, compresses: compresses)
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
  /// A clock that falls back by more nanoseconds than this was set back, and ends a layer.
  private static let clockJitter: UInt64 = 1_000_000_000

  private var log: DurableLog
  private var cut: Cut
  /// An empty buffer for the payloads of the next cut.
  private var spare: [UInt8] = []
  private var isClockSetBack = false
  package var plantedBug: PlantedBug? {
    get { log.plantedBug }
    set { log.plantedBug = newValue }
  }

  /// Goes on after `position`, under the name `envelope.sender`.
  ///
  /// - Parameter time: when the last commit at or before `position` was made; 0 where that is not known.
  package init(
    after position: ArchivePosition, time: UInt64, run: UInt32, truncation: TruncationList, envelope: MessageHeader
  ) {
    log = DurableLog(after: position.lsn, truncation: truncation, envelope: envelope)
    cut = Cut(layer: LogLayer(after: position, through: .init(position.lsn, run: run), firstTime: time, lastTime: time))
  }

  /// The last record that it has in order, cut or not.
  package var reached: LSN { log.reached }
  /// Bytes that it holds.
  package var backlog: Int { log.bytes + cut.size }
  /// Whether the records after `reached` cannot be had any more: the archive has a gap, and needs a new base.
  package var isLost: Bool { log.isLost }

  /// Takes a batch of the writer, all of whose records are durable.
  package mutating func add(_ batch: RecordBatch) { log.add(batch) }
  /// Takes a node's answer to a pull.
  package mutating func receive(_ bytes: [UInt8], vdl: LSN) { log.receive(bytes, vdl: vdl) }
  /// Asks nodes for what is durable and has not come; to be called some times a second, and after each answer.
  package mutating func pull(upTo vdl: LSN, from groups: [GroupConfiguration], now: Instant, into out: inout [Outgoing])
  {
    log.pull(upTo: vdl, from: groups, now: now, into: &out)
  }

  /// The next layer: one that is full, or, where `isDue`, whatever there is.
  package mutating func take(isDue: Bool) -> Cut? {
    while cut.size < Self.layerBytes, !isClockSetBack, let (bytes, offset) = log.first() {
      bytes.withUnsafeBytes { raw in
        // The buffer has decoded it before.
        guard let record = try? RecordHeader.decode(raw, at: offset, verifying: false) else { return }
        add(record, .init(rebasing: raw[(offset + RecordHeader.encodedSize)..<(offset + record.encodedSize)]))
      }
      if !isClockSetBack { log.removeFirst() }
    }
    guard !cut.isEmpty, isDue || isClockSetBack || cut.size >= Self.layerBytes else { return nil }
    let (end, time) = (cut.layer.through, cut.layer.lastTime)
    defer {
      cut = Cut(layer: LogLayer(after: end, through: end, firstTime: time, lastTime: time))
      isClockSetBack = false
      swap(&cut.payloads, &spare)
    }
    return cut
  }
  /// Takes back the memory of a large cut for a later one, because new memory costs a page fault for every 4 KiB.
  package mutating func recycle(_ used: consuming Cut) {
    spare = used.payloads.count >= Self.layerBytes / 8 ? used.payloads : []
    _ = consume used
    spare.removeAll(keepingCapacity: true)
  }
  /// Frees that memory while the volume is idle.
  package mutating func releaseMemory() {
    spare = []
    if cut.payloads.isEmpty { cut.payloads = [] }
  }
  private mutating func add(_ record: RecordHeader, _ payload: UnsafeRawBufferPointer) {
    ensure(record.previousInVolume == cut.layer.through.lsn, "the backup would skip or repeat a record of the log")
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
    CompressedImage.expanding(kind: record.kind, payload: payload) { kind, payload in
      cut.payloads.append(contentsOf: payload)
      cut.records.append(.init(page: record.page, lsn: record.lsn, kind: kind, payload: start..<cut.payloads.count))
    }
  }
}
