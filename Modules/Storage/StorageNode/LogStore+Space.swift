import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// How much room there is on a node's disk.
enum DiskRoom: Sendable {
  case enough
  /// Less than half of what the log may take.
  case little
  /// Writes that need space fail, or soon will.
  case none
}

extension LogStore {
  /// Ends the chunk being filled where folding it gives more room back than a chunk takes.
  ///
  /// Not where the log is half full: then it is folded soon in any case. A new chunk must have its room already.
  mutating func endChunkForDiscards() {
    guard flight == nil, let active, active.flushes > 0, !freeSlots.isEmpty,
      fullness < StorageNodeLimits.foldingLogFullness
    else { return }
    // Counted once each.
    if discards.chunk != active.sequence { discards = (active.sequence, 0, 0) }
    for i in discards.looked..<max(discards.looked, index.entries.count) where index.entries[i].kind == .discard {
      discards.count += 1
    }
    discards.looked = index.entries.count
    guard discards.count * configuration.pageSize >= chunkSize else { return }
    closeActive()
  }

  /// How many free slots keep their room while there is little on the disk.
  private var slotsKept: Int { diskRoom == .little ? 1 : 0 }
  /// Whether free slots should give their room back.
  var wantsEmptying: Bool { diskRoom != .enough && emptying.isEmpty && !slotsToEmpty.isEmpty }
  private var slotsToEmpty: [UInt32] {
    // The lowest ones are taken first.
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
    for slot in emptying { giveSlot(slot) }
    // Tried once: what cannot be given back is used again.
    emptied += emptying
    emptying = []
    isBlocked = false
  }

  /// Whether what is left on the disk is for folding to go on with.
  ///
  /// Not where nothing can be folded: a great mini-transaction has to be in the log as a whole.
  var leavesRoom: Bool { diskRoom != .enough && isBeingFolded }
  /// How many slots appends may use: with little room all but one of those that have theirs, and four at least.
  var slotsForAppendsNow: Int {
    leavesRoom ? min(slotsForAppends, max(4, ownSlots - emptied.count - emptying.count - 1)) : slotsForAppends
  }
}
