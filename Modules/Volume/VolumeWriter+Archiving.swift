import BorealisCore
import BorealisWire

/// Keeps durable batches for an archiver, from the moment at which the writer forgets them.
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

extension VolumeWriter {
  /// The durable batches that it has forgotten since the last call; the first call begins to keep them.
  package mutating func takeDurableBatches() -> [RecordBatch] {
    tap.isOpen = true
    for group in groups.indices { groups[group].purge(vdl: vdl, into: &tap) }
    return tap.take().map(Message.records(ofAppend:))
  }
  /// Has the nodes keep the records above `lsn`, which are not archived yet; nil lets them go.
  ///
  /// Invariant I22: commits win. The hold ends as a read point does, and when a node says that its disk takes nothing.
  package mutating func holdLog(after lsn: LSN?) {
    tap.hold = lsn.flatMap { $0 >= minReadPoint ? $0 : nil }
    updateMinReadPoint()
  }
  /// The objects that have pages, in ascending order.
  package var objects: [ObjectID] { catalog.objects }
}
