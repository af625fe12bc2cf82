import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// The schedule of a node's checks of its free disk space.
struct SpaceCheckSchedule: Sendable {
  private static let interval: UInt64 = 1_000_000_000
  private(set) var next = Instant.zero

  func isDue(_ now: Instant) -> Bool { now >= next }
  mutating func scheduleNext(_ now: Instant) { next = now.next(multipleOf: SpaceCheckSchedule.interval) }
  /// Stops the node's own checks, because its driver performs them.
  mutating func handOver() { next = Instant(nanoseconds: .max) }
}

// The disk space of deleted data is reclaimed promptly, especially when the disk is nearly full.
//
// A discard is an ordinary log record, so its page takes space until its chunk is coalesced. Three rules ensure that
// this happens soon:
// - A chunk whose discards free more than its own size is sealed early, because an idle node would never fill it.
// - On a nearly full disk, coalescing is never deferred, and the log releases the space of its free slots.
// - On such a disk, the log also leaves the space of one chunk unused while there is something to coalesce, so that
//   coalescing can write its pages. The pages of a chunk take about as much space as the chunk. The chunk is freed
//   afterward, which provides the space for the pages of the next chunk.
extension StorageNode {
  mutating func checkSpace(now: Instant) {
    space.scheduleNext(now)
    updateSpace(freeBytes: store.log.backend.freeBytes)
  }

  /// The disk space that compression currently saves, which the pages may need again when they are rewritten.
  ///
  /// It must not be given to new data. Otherwise, updating existing pages could fill the disk although the database
  /// does not grow.
  package var reservedBytes: UInt64 {
    UInt64(max(0, store.pages.kept.pages * store.pages.pageSize - store.pages.kept.bytes) + store.log.savedBytes)
  }

  /// Stops the node from querying its free space, which can block.
  ///
  /// The caller must then call `updateSpace` about once a second.
  package mutating func handOverSpaceChecks() { space.handOver() }

  /// Updates the node's space management with the disk's free bytes, which are nil if unknown.
  package mutating func updateSpace(freeBytes: ByteCount?) {
    let free = freeBytes?.value ?? .max
    let chunk = UInt64(store.log.chunkSize)
    // The disk counts as full when less than one chunk is free. It then stays so until two chunks are free, so that the
    // writes that have been waiting do not fill it again at once.
    let isNone = free < chunk || (store.log.freeSpace == .none && free < 2 * chunk)
    store.log.freeSpace = isNone ? .none : free < configuration.logLimit / 2 ? .little : .enough
    store.log.freeBytes = free
    let pageBytes: UInt64 = UInt64(store.pages.table.pageCount * store.pages.pageSize)
    store.log.isVolumeLarge = pageBytes / max(1, configuration.logLimit) >= configuration.limits.largeVolumeLogs
    store.pages.isDiskNearlyFull = store.log.freeSpace != .enough
    store.log.checkBulkLoad()
    if store.log.isQuiet || store.log.freeSpace != .enough { store.closeSparsePack() }
    coalescer.cleaner.resume()
    // Only an idle node seals a chunk early for its discards, because under load the chunk fills up soon anyway.
    if coalescer.pace.appendPressure + coalescer.pace.appendedBytes <= configuration.busyBytes {
      store.log.endChunkForDiscards()
    }
  }
}
