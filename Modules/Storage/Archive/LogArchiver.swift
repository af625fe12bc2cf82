import BorealisCore
import BorealisVolume
import BorealisWire

/// Orders a volume's durable records and divides them into log files.
///
/// This is a pure state machine.
///
/// Invariant I23: a log file contains no void record and no record above the VDL, and every gap between log files was
/// reported by `isLost`.
package struct LogArchiver: Sendable {
  /// The records of one log file before it is encoded, in LSN order.
  package struct Cut: Sendable {
    fileprivate struct Record: Sendable {
      let page: PageID
      let lsn: LSN
      let kind: RecordKind
      let payload: Range<Int>
    }
    package fileprivate(set) var layer: LogLayer
    fileprivate let limits: ArchiveLimits
    fileprivate var payloads: [UInt8] = []
    fileprivate var records: [Record] = []
    package fileprivate(set) var commits: [ArchivedCommit] = []

    package var size: Int { payloads.count + 40 * records.count + 16 * commits.count }
    /// Whether the log file has reached its target size, which shows that the log is growing fast.
    package var isFull: Bool { size >= limits.layerBytes }
    package var isEmpty: Bool { layer.through.lsn == layer.after.lsn }
    /// Returns the encoded log file, in which the records are sorted by page.
    ///
    /// The sorting occupies the calling thread for milliseconds.
    package func encoded(pageSize: Int, compresses: Bool = false) -> [UInt8] {
      encoded(pageSize: pageSize, compresses: compresses, reusing: [])
    }
    /// Returns the encoded log file in the memory of `buffer`, because new memory costs a page fault for every 4 KiB.
    package func encoded(pageSize: Int, compresses: Bool, reusing buffer: consuming [UInt8]) -> [UInt8] {
      // Large files all request the same capacity, so that the buffer of one fits the next.
      let least = size >= limits.layerBytes / 8 ? limits.layerBytes / 16 * 17 : 0
      var writer = LayerWriter(
        pageSize: pageSize, capacity: max(least, size + LayerFooter.size), compresses: compresses, reusing: buffer)
      (writer.prefersSpeed, writer.frameBytes) = (isFull, limits.frameBytes)
      payloads.withUnsafeBytes { raw in
        for record in records.sorted(by: { ($0.page, $0.lsn) < ($1.page, $1.lsn) }) {
          writer.add(record.page, lsn: record.lsn, kind: record.kind, payload: .init(rebasing: raw[record.payload]))
        }
      }
      return writer.finish(commits: commits)
    }
  }
  /// The target size of a log file in production, in bytes.
  package static let layerBytes: Int = ArchiveLimits().layerBytes
  /// The largest decrease in commit time, in nanoseconds, for which the clock does not count as set back.
  ///
  /// A larger decrease starts a new log file, because the commit times within a file must not decrease.
  private static let clockJitter: UInt64 = ClockWatch.jitter

  private var log: DurableLog
  private var cut: Cut
  /// An empty buffer for the payloads of the next `Cut`.
  private var spare: [UInt8] = []
  private var isClockSetBack = false
  package var plantedBug: PlantedBug? {
    get { log.plantedBug }
    set { log.plantedBug = newValue }
  }

  /// Creates an archiver that continues after `position` and sends its requests as `envelope.sender`.
  ///
  /// - Parameter time: The time of the last commit at or before `position`, or 0 if it is unknown.
  package init(
    after position: ArchivePosition, time: UInt64, run: UInt32, truncation: TruncationList, envelope: MessageHeader,
    limits: ArchiveLimits = ArchiveLimits()
  ) {
    log = DurableLog(after: position.lsn, truncation: truncation, envelope: envelope)
    log.waitingMax = limits.waitingBytes
    let layer = LogLayer(after: position, through: .init(position.lsn, run: run), firstTime: time, lastTime: time)
    cut = Cut(layer: layer, limits: limits)
  }

  /// The LSN up to which all records have been received, whether or not `take` has returned them.
  package var reached: LSN { log.reached }
  /// The number of buffered bytes.
  package var backlog: Int { log.bytes + cut.size }
  /// Whether the records after `reached` can no longer be obtained, so the backup has a gap and needs a base backup.
  package var isLost: Bool { log.isLost }

  /// Adds a batch from the writer, all of whose records must be durable.
  package mutating func add(_ batch: RecordBatch) { log.add(batch) }
  /// Processes a storage node's reply to a request that `pull` has made.
  package mutating func receive(_ bytes: [UInt8], vdl: LSN) { log.receive(bytes, vdl: vdl) }
  /// Requests missing durable records from the nodes.
  ///
  /// Call it several times a second and after each reply.
  package mutating func pull(upTo vdl: LSN, from groups: [GroupConfiguration], now: Instant, into out: inout [Outgoing])
  {
    log.pull(upTo: vdl, from: groups, now: now, into: &out)
  }

  /// Returns the records of the next log file if it is full, if the clock was set back, or if `isDue` is true.
  ///
  /// The result is nil otherwise, and also if there are no new records.
  package mutating func take(isDue: Bool) -> Cut? {
    while cut.size < cut.limits.layerBytes, !isClockSetBack, let (bytes, offset) = log.first() {
      bytes.withUnsafeBytes { raw in
        // Decoding cannot fail, because the record was decoded when it was buffered.
        guard let record = try? RecordHeader.decode(raw, at: offset, verifying: false) else { return }
        add(record, .init(rebasing: raw[(offset + RecordHeader.encodedSize)..<(offset + record.encodedSize)]))
      }
      if !isClockSetBack { log.removeFirst() }
    }
    guard !cut.isEmpty, isDue || isClockSetBack || cut.isFull else { return nil }
    let (end, time) = (cut.layer.through, cut.layer.lastTime)
    defer {
      cut = Cut(layer: LogLayer(after: end, through: end, firstTime: time, lastTime: time), limits: cut.limits)
      isClockSetBack = false
      swap(&cut.payloads, &spare)
    }
    return cut
  }
  /// Keeps the buffer of a large `Cut` for reuse, because new memory costs a page fault for every 4 KiB.
  package mutating func recycle(_ used: consuming Cut) {
    spare = used.payloads.count >= cut.limits.layerBytes / 8 ? used.payloads : []
    _ = consume used
    spare.removeAll(keepingCapacity: true)
  }
  /// Frees the recycled buffer; call it while the volume is idle.
  package mutating func releaseMemory() {
    spare = []
    if cut.payloads.isEmpty { cut.payloads = [] }
  }
  private mutating func add(_ record: RecordHeader, _ payload: UnsafeRawBufferPointer) {
    ensure(record.previousInVolume == cut.layer.through.lsn, "the backup would skip or repeat a record of the log")
    // A commit without a timestamp, such as the one that creates the volume's catalog, is not a restore point.
    if record.isConsistencyPoint && record.timestamp > 0 || plantedBug == .cutTakenForCommit {
      let isSetBack = record.timestamp + Self.clockJitter < cut.layer.lastTime
      if isSetBack, !cut.commits.isEmpty { return isClockSetBack = true }
      // A timestamp that has decreased by at most `clockJitter` is raised to the previous one, so that the commit times
      // within a log file never decrease.
      cut.layer.lastTime = isSetBack ? record.timestamp : max(record.timestamp, cut.layer.lastTime)
      if cut.commits.isEmpty { cut.layer.firstTime = cut.layer.lastTime }
      cut.commits.append(ArchivedCommit(lsn: record.lsn, time: cut.layer.lastTime))
    }
    cut.layer.through.lsn = record.lsn
    // The catalog is not archived, because a restored volume builds its own map from extents to protection groups.
    guard record.page.object != .catalog else { return }
    if plantedBug == .archiveLosesRecord, record.kind == .discard { return }
    let start = cut.payloads.count
    CompressedImage.expanding(kind: record.kind, payload: payload) { kind, payload in
      cut.payloads.append(contentsOf: payload)
      cut.records.append(.init(page: record.page, lsn: record.lsn, kind: kind, payload: start..<cut.payloads.count))
    }
  }
}
