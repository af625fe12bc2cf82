import BorealisCore
import BorealisWire

/// A buffer that keeps durable batches for the archiver or for other Regions after the writer has finished with them.
///
/// The buffer shares the batches' memory instead of copying it. Its consumer can also place a *log hold*, which keeps
/// the storage nodes from discarding records that it has not processed yet.
struct ArchiveTap: Sendable {
  /// See `VolumeLimits.retainedBatchBytes`.
  var bytesMax: Int = VolumeLimits().retainedBatchBytes
  var isOpen = false
  /// The LSN above which the nodes must retain records, as they do for a read point, or nil if there is none.
  var hold: LSN?
  private var batches: [[UInt8]] = []
  private var bytes = 0

  mutating func keep(_ batch: [UInt8]) {
    guard isOpen, bytes < bytesMax else { return }
    batches.append(batch)
    bytes += batch.capacity
  }
  mutating func take() -> [[UInt8]] {
    defer { (batches, bytes) = ([], 0) }
    return batches
  }
}

/// The buffers for the two consumers of the durable log.
struct LogTaps: Sendable {
  var archive = ArchiveTap()
  var regions = ArchiveTap()

  mutating func keep(_ batch: [UInt8]) {
    archive.keep(batch)
    regions.keep(batch)
  }
}

extension VolumeWriter {
  /// Returns the batches that have become durable since the last call; the first call enables their retention.
  package mutating func takeDurableBatches() -> [RecordBatch] {
    tap.archive.isOpen = true
    for group in activeGroups { groups[group].purge(vdl: vdl, into: &tap) }
    return tap.archive.take().map(Message.records(ofAppend:))
  }
  /// Makes the nodes retain the unarchived records above `lsn`, or releases them if `lsn` is nil.
  ///
  /// Commits take priority over the backup (I22), so the hold expires after `readPointBytesMax` of further log, and
  /// also ends when a node reports a full or failed disk.
  ///
  /// The hold works by keeping the PGMRPL from advancing beyond `lsn`, so an `lsn` below the PGMRPL normally sets no
  /// hold. The exception is a PGMRPL that has not advanced since this writer's recovery, which the hold keeps where it
  /// is. Until it advances, a node with free space postpones coalescing the records of earlier writers (see
  /// `Coalescer`), so those that are still unarchived stay available.
  package mutating func holdLog(after lsn: LSN?) {
    tap.archive.hold = lsn.flatMap { $0 >= minReadPoint || minReadPoint < firstLSN ? max($0, minReadPoint) : nil }
    updateMinReadPoint()
  }
  /// Returns the durable batches for other Regions, and retains further ones only if `wantingMore` is set.
  package mutating func takeBatchesForRegions(wantingMore: Bool) -> [RecordBatch] {
    tap.regions.isOpen = wantingMore
    for group in activeGroups { groups[group].purge(vdl: vdl, into: &tap) }
    return tap.regions.take().map(Message.records(ofAppend:))
  }
  /// Makes the nodes retain the records above the lowest of `lsns` that is still available, for other Regions.
  ///
  /// The hold ends under the same conditions as that of `holdLog`.
  package mutating func holdLogForRegions(after lsns: [LSN]) {
    tap.regions.hold = diskProblems.isEmpty ? lsns.filter { $0 >= max(minReadPoint, expiredBelow) }.min() : nil
    updateMinReadPoint()
  }
  /// The pages of the extent that holds a page.
  package func extent(of page: PageID) -> Range<UInt64> {
    let extent = catalog.layout.extent(of: page.index)
    let first = catalog.layout.start(of: extent)
    return first..<first + catalog.layout.size(of: extent)
  }
  /// The objects that have pages, in ascending order.
  package var objects: [ObjectID] { catalog.objects }
}
