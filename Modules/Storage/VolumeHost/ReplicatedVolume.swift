import BorealisArchive
import BorealisCore
import BorealisGlobal
import BorealisMetadataStore
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisWire

/// Adapts an open volume for replication between Regions.
///
/// *Shared* objects are replicated, and all others are local to a Region. A secondary *mirrors* the log when it stores
/// the primary's records with their original LSNs. Only the replication thread may use this object.
package final class ReplicatedVolume: RegionVolume {
  /// The cache size of `reader`, through which page comparisons read so that they do not fill the writer's cache.
  private static let cacheBytes = ByteCount.mebibytes(16)

  private var volume: Volume
  /// Stops the readers of this process, and returns whether other processes may have readers at this epoch.
  private let onStopReaders: (VolumeEpoch) -> Bool
  /// Whether other processes may have readers, which must be fenced by reopening the volume before the next commit.
  ///
  /// Their caches may hold outdated pages, such as those with a former primary's changes that the new primary lacks.
  private var hasOtherReaders = false
  private let onReopen: () throws(VolumeError) -> Volume
  /// The reader for page comparisons, and the time of its last use.
  private var reader: (host: VolumeReaderHost, usedAt: Instant)?
  private var logs: [() -> Log?] = []
  /// The shared objects that had pages when the last comparison began.
  private var objects: [ObjectID]?

  package init(
    _ volume: Volume, stoppingReadersBy stop: @escaping (VolumeEpoch) -> Bool,
    reopeningBy open: @escaping () throws(VolumeError) -> Volume
  ) {
    (self.volume, onStopReaders, onReopen) = (volume, stop, open)
  }

  package var pageSize: Int { volume.pageSize }
  package var vdl: LSN { volume.vdl }
  package var voided: [LSNRange] { volume.truncation.ranges }
  /// Whether the volume inherits pages from a backup, which are not in its log and must be copied before replication.
  package var inherits: Bool { volume.inheritedReader != nil }
  package func extent(of page: PageID) -> Range<UInt64> { volume.driver.withWriter { $0.extent(of: page) } }
  package func holdLog(after lsns: [LSN]) { volume.driver.withWriter { $0.holdLogForRegions(after: lsns) } }
  package func stopReaders() { hasOtherReaders = onStopReaders(volume.epoch) }

  package func span(from page: PageID) -> PageSpan? {
    // The list of objects is refreshed only when a page comparison begins, at the first page of object 1. That
    // suffices, because all pages of an object created during a comparison reach the secondary through the log.
    if objects == nil || page <= PageID(object: ObjectID(1), index: 0) { objects = volume.objects.filter(\.isShared) }
    let all = objects ?? []
    for object in all[partitionPoint(all.count) { all[$0] >= page.object }...] {
      guard let range = volume.rawPagesInUse(of: object, from: object == page.object ? page.index : 0) else { continue }
      return PageSpan(first: PageID(object: object, index: range.lowerBound), count: min(256, range.count))
    }
    return nil
  }
  package func read(_ span: PageSpan, notBefore lsn: LSN, _ body: (PageID, UnsafeRawBufferPointer) -> Void)
    throws(VolumeError)
  {
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: pageSize, alignment: 16)
    defer { buffer.deallocate() }
    // A page that is local to this Region can be read directly from the writer. Its latest version is durable, because
    // only this thread writes such pages, and it waits for each commit.
    guard span.first.object.isShared else {
      for page in span.pages {
        _ = try volume.driver.read(page, at: nil, into: buffer)
        body(page, UnsafeRawBufferPointer(buffer))
      }
      return
    }
    let host =
      if let reader { reader.host } else {
        try VolumeReaderHost(
          rawOn: volume.access, following: volume.epoch, cacheBytes: Self.cacheBytes, timeoutMilliseconds: 10_000)
      }
    reader = (host, SystemClock.now)
    guard host.waitUntilApplied(lsn) else {
      throw VolumeError(.unavailable, operation: "read", lsn: lsn, detail: "the log stream did not reach this LSN")
    }
    for page in span.pages {
      try host.read(page, into: buffer)
      body(page, UnsafeRawBufferPointer(buffer))
    }
  }

  package func commit(_ transaction: borrowing MiniTransaction, afterGap gap: UInt64, isWhole: Bool) throws(VolumeError)
  {
    if hasOtherReaders { try reopenVolume() }
    // The backup must not offer a commit as a restore point if it applies only part of a change from the primary.
    volume.gate?.hidesCommits = !isWhole
    let lsn = try volume.driver.issue { [volume] writer, now, effects throws(VolumeError) in
      try writer.commit(
        transaction, afterGap: gap, isAwaited: true, timestamp: volume.driver.timestamp, now: now, into: &effects)
    }
    try volume.waitUntilStored(lsn)
  }
  package func resetGaps() { volume.driver.withWriter { $0.resetGaps() } }
  package func release(_ object: ObjectID, within pages: Range<UInt64>) throws(VolumeError) {
    _ = try volume.discardRaw(object, within: pages)
  }

  // MARK: Mirroring

  package var lastRecord: LSN { volume.driver.withWriter { $0.lastRecord } }
  package var nextLSN: LSN { volume.driver.withWriter { $0.nextLSN } }
  package var allocationLimit: UInt64 { volume.metadata.allocationLimit }
  package var transactionBytesMax: Int { volume.driver.withWriter { $0.transactionBytesMax } }
  package func isMapped(_ page: PageID) -> Bool { volume.driver.withWriter { $0.isMapped(page) } }
  package var waitingWrite: PageWrite? { volume.gapWrite.current }
  package func noteWritten(_ write: PageWrite) { volume.gapWrite.complete(write) }

  package func mirror(_ transaction: borrowing MirroredTransaction) throws(VolumeError) -> Bool {
    let isIssued = try volume.driver.issue { writer, now, effects throws(VolumeError) in
      try writer.mirror(transaction, now: now, into: &effects)
    }
    // Mirrored commits are restorable, and the next recovery must not void LSNs that the primary has yet to send.
    if isIssued, let gate = volume.gate { (gate.hidesCommits, gate.voidsAll) = (false, false) }
    return isIssued
  }
  package func flush() throws(VolumeError) { try volume.waitUntilStored(lastRecord) }
  package func commitInGap(_ transaction: borrowing MiniTransaction, recordsMax: Int, mapsOnly: Bool)
    throws(VolumeError)
  {
    let lsn = try volume.driver.issue { writer, now, effects throws(VolumeError) in
      try writer.commitInGap(transaction, recordsMax: recordsMax, mapsOnly: mapsOnly, now: now, into: &effects)
    }
    try volume.waitUntilStored(lsn)
  }
  package func reopenVolume() throws(VolumeError) {
    // This makes the recovery void all LSNs up to VDL + LAL, even if the volume is mirroring.
    volume.gate?.voidsAll = true
    (reader, logs) = (nil, [])
    volume = try onReopen()
    hasOtherReaders = false
  }

  // MARK: The log

  package func log(after lsn: LSN) -> (any RegionLog)? {
    guard lsn <= vdl, !volume.truncation.isVoid(lsn), !inherits else { return nil }
    let log = Log(volume, after: lsn)
    logs.append { [weak log] in log }
    tick()
    return log
  }
  /// Passes newly durable batches to each open `Log` and closes an idle reader; call it before each replication step.
  package func tick() {
    logs.removeAll { $0() == nil }
    let batches = volume.driver.withWriter { $0.takeBatchesForRegions(wantingMore: !logs.isEmpty) }
    for log in logs { log()?.add(batches) }
    if let reader, SystemClock.now > reader.usedAt.advanced(byMilliseconds: 5000) { self.reader = nil }
  }

  private final class Log: RegionLog {
    private let volume: Volume
    private let inbox = Inbox()
    private let peer: PeerID
    private var log: DurableLog
    private var isDamaged = false

    init(_ volume: Volume, after lsn: LSN) {
      (self.volume, peer) = (volume, volume.access.newPeer())
      let envelope = MessageHeader(volume: volume.access.volume, sender: peer, volumeEpoch: volume.epoch)
      log = DurableLog(after: lsn, truncation: volume.truncation, envelope: envelope)
      volume.access.transport.register(peer, inbox)
    }
    deinit { volume.access.transport.unregister(peer) }

    var isLost: Bool { log.isLost || isDamaged }
    func add(_ batches: [RecordBatch]) { for batch in batches { log.add(batch) } }
    func read(_ body: (RecordHeader, UnsafeRawBufferPointer) -> Bool) {
      let vdl = volume.vdl
      for answer in inbox.take() { log.receive(answer, vdl: vdl) }
      var wantsMore = true
      while wantsMore, !isDamaged, let (bytes, offset) = log.first() {
        bytes.withUnsafeBytes { raw in
          guard let record = try? RecordHeader.decode(raw, at: offset, verifying: false) else {
            return isDamaged = true
          }
          wantsMore = body(
            record, .init(rebasing: raw[(offset + RecordHeader.encodedSize)..<(offset + record.encodedSize)]))
        }
        log.removeFirst()
      }
      var out: [Outgoing] = []
      log.pull(upTo: vdl, from: log.reached < vdl ? volume.configurations : [], now: SystemClock.now, into: &out)
      if !out.isEmpty { volume.access.transport.send(out) }
    }
  }
}
