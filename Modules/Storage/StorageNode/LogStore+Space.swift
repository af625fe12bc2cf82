import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// The level of free space on a node's disk.
enum FreeSpaceLevel: Sendable {
  case enough
  /// The free space is less than half of `logLimit`.
  case little
  /// Writes that need space fail, or soon will.
  case none
}

extension LogStore {
  /// Whether the disk has so much free space that the node may use more of it in order to write less.
  var hasAmpleSpace: Bool { freeSpace == .enough && freeBytes / 4 >= configuration.logLimit }

  /// Closes the active chunk early if coalescing its discard records would free at least one chunk's worth of pages.
  ///
  /// A chunk can be coalesced only once it is closed to appends. It stays open if the log is at least half full,
  /// because such a log is coalesced soon anyway. It also stays open if there is no free slot for the next chunk.
  mutating func endChunkForDiscards() {
    guard flight == nil, let active, active.flushes > 0, !freeSlots.isEmpty,
      fullness < configuration.limits.urgentLogFullness
    else { return }
    // Only the records added since the last call are counted.
    if discards.chunk != active.sequence { discards = (active.sequence, 0, 0) }
    for i in discards.scanned..<max(discards.scanned, index.entries.count) where index.entries[i].kind == .discard {
      discards.count += 1
    }
    discards.scanned = index.entries.count
    guard discards.count * configuration.pageSize >= chunkSize else { return }
    closeActive()
  }

  /// The number of free slots that keep their disk space when the other free slots release theirs.
  private var slotsKept: Int { freeSpace == .little ? 1 : 0 }
  /// Whether free slots should release their disk space, which is called *emptying* them.
  var wantsEmptying: Bool { freeSpace != .enough && emptying.isEmpty && !slotsToEmpty.isEmpty }
  private var slotsToEmpty: [UInt32] {
    // `freeSlots` is in descending order, so the lowest slots keep their space; new chunks use those first.
    Array(freeSlots.filter { !emptied.contains($0) }.dropLast(slotsKept))
  }
  mutating func beginEmptying() -> [StorageOperation] {
    guard wantsEmptying else { return [] }
    emptying = slotsToEmpty
    ensure(emptying.allSatisfy { slotSequence[Int($0)] == 0 }, "the space of a chunk that is in use would be released")
    freeSlots.removeAll { emptying.contains($0) }
    return emptying.map { .release(.log, from: UInt64($0) * UInt64(chunkSize), length: UInt64(chunkSize)) }
  }
  mutating func endEmptying(succeeded: Bool) {
    guard !emptying.isEmpty else { return }
    for slot in emptying { freeSlot(slot) }
    // The slots count as emptied even if releasing their disk space has failed, so the release is not retried. That
    // space is not lost, because the next chunk in such a slot uses it.
    emptied += emptying
    emptying = []
    isBlocked = false
  }

  /// Whether the remaining disk space is reserved for coalescing.
  ///
  /// No space is reserved while nothing can be coalesced. The log may then hold the beginning of a large
  /// mini-transaction, which cannot be coalesced until the rest of it has been appended.
  var reservesSpace: Bool { freeSpace != .enough && isBeingCoalesced }
  /// The number of slots that appends may use now.
  ///
  /// While space is reserved for coalescing, the log must not take more of the disk. The usual limit,
  /// `slotsForAppends`, is then kept below the number of the log's slots that already have disk space. It never falls
  /// below four, which is the minimum for any log.
  var slotsForAppendsNow: Int {
    reservesSpace ? min(slotsForAppends, max(4, ownSlots - emptied.count - emptying.count - 1)) : slotsForAppends
  }
}
