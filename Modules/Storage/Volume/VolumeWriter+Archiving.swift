import BorealisCore
import BorealisWire

/// Keeps durable batches for an archiver or for other Regions, from the moment at which the writer forgets them.
///
/// Nothing is copied.
struct ArchiveTap: Sendable {
  /// Bytes of memory that wait for the archiver at most.
  ///
  /// It pulls from the nodes what did not fit.
  private static let bytesMax = 64 << 20
  var isOpen = false
  /// The nodes keep the records above this LSN, as they do for a read point; nil where they need not.
  var hold: LSN?
  private var batches: [[UInt8]] = []
  private var bytes = 0

  mutating func keep(_ batch: [UInt8]) {
    guard isOpen, bytes < Self.bytesMax else { return }
    batches.append(batch)
    bytes += batch.capacity
  }
  mutating func take() -> [[UInt8]] {
    defer { (batches, bytes) = ([], 0) }
    return batches
  }
}

/// Those who are given the durable log.
struct LogTaps: Sendable {
  var archive = ArchiveTap()
  var regions = ArchiveTap()

  mutating func keep(_ batch: [UInt8]) {
    archive.keep(batch)
    regions.keep(batch)
  }
}

extension VolumeWriter {
  /// The durable batches that it has forgotten since the last call; the first call begins to keep them.
  package mutating func takeDurableBatches() -> [RecordBatch] {
    tap.archive.isOpen = true
    for group in activeGroups { groups[group].purge(vdl: vdl, into: &tap) }
    return tap.archive.take().map(Message.records(ofAppend:))
  }
  /// Has the nodes keep the records above `lsn`, which are not archived yet; nil lets them go.
  ///
  /// Invariant I22: commits win. The hold ends as a read point does, and when a node says that its disk takes nothing.
  /// Records of earlier writers are held by keeping PGMRPL at the VDL of the recovery (`StorageNode.mayFold`).
  package mutating func holdLog(after lsn: LSN?) {
    tap.archive.hold = lsn.flatMap { $0 >= minReadPoint || minReadPoint < firstLSN ? max($0, minReadPoint) : nil }
    updateMinReadPoint()
  }
  /// The same batches for other Regions; they are kept from a call that wants more to one that does not.
  package mutating func takeBatchesForRegions(wantingMore: Bool) -> [RecordBatch] {
    tap.regions.isOpen = wantingMore
    for group in activeGroups { groups[group].purge(vdl: vdl, into: &tap) }
    return tap.regions.take().map(Message.records(ofAppend:))
  }
  /// Has the nodes keep the records that other Regions lack, on the same terms: above the lowest LSN that they still
  /// can.
  package mutating func holdLogForRegions(after lsns: [LSN]) {
    tap.regions.hold = troubles.isEmpty ? lsns.filter { $0 >= max(minReadPoint, expiredBelow) }.min() : nil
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
