import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// When a node looks after the room on its disk.
struct SpaceWatch: Sendable {
  private static let interval: UInt64 = 1_000_000_000
  private(set) var next = Instant.zero

  func isDue(_ now: Instant) -> Bool { now >= next }
  mutating func looked(_ now: Instant) { next = now.next(multipleOf: SpaceWatch.interval) }
  /// The host looks from now on.
  mutating func handOver() { next = Instant(nanoseconds: .max) }
}

// Removed data comes back to the disk soon, and most of all when little room is left.
//
// A discard is a record like any other: its page is there until the chunk that it stands in is folded. Three things
// bring that about where it would take long:
// - A chunk whose discards free more than it takes itself is ended before it is full. An idle node would never fill it.
// - With little room left, folding waits for nobody, and the log gives back what is free of it.
// - As long as there is something to fold, the log then leaves one chunk's room unused. When the disk is full, this is
//   what folding goes on with: the pages of a chunk take about as much as the chunk itself, which is free afterwards,
//   and helps with the next one.
extension StorageNode {
  mutating func watchSpace(now: Instant) {
    space.looked(now)
    heed(freeBytes: store.log.backend.freeBytes)
  }

  /// The disk space that compressed pages will need in addition once they are changed or copied.
  ///
  /// It must not be given to new data, or a change that makes no file grow could fill the disk.
  package var reservedBytes: UInt64 {
    UInt64(max(0, store.pages.kept.pages * store.pages.pageSize - store.pages.kept.bytes) + store.log.savedBytes)
  }

  /// From now on the node does not ask its disk for room, which may hang: the caller tells it, about once a second.
  package mutating func handOverSpaceWatch() { space.handOver() }

  /// Takes in how much room the disk has; nil where that is not known.
  package mutating func heed(freeBytes: ByteCount?) {
    let free = freeBytes?.value ?? .max
    let chunk = UInt64(store.log.chunkSize)
    // After a write that has failed for want of room there is none until there is some for what waits.
    let isNone = free < chunk || (store.log.diskRoom == .none && free < 2 * chunk)
    store.log.diskRoom = isNone ? .none : free < configuration.logLimit / 2 ? .little : .enough
    store.pages.hasLittleRoom = store.log.diskRoom != .enough
    store.log.lookAtLoad()
    if store.log.isQuiet || store.log.diskRoom != .enough { store.closeSparsePack() }
    mayClean = true
    // Under a load it is full soon.
    if appendPressure + appendedBytes <= configuration.busyBytes { store.log.endChunkForDiscards() }
  }
}
