import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The log during a bulk load, in which large flushes contain full-page images, as in a restore or a table rewrite.
//
// Small commits go to slots of the log file that were filled with zeros in advance and are recycled. For a bulk load,
// writing the zeros and copying each page out of the log would be wasted I/O. Its chunks therefore take *cold* slots,
// which need no preallocation, and coalescing leaves their images in place as the stored page versions. Such a chunk is
// *kept* when it is retired. When its last version is removed, its disk space is released, and its slot is *hollow* (a
// hole in the file) until a bulk load, a pack (`NodeStore+Packs`) or the log needs it.

/// The state of bulk load detection, and the slots of the log file that are not currently part of the log.
struct LoadSlots: Sendable {
  /// The value in `slotSequence` that marks a kept chunk.
  static let keptSequence = UInt64.max

  var isLoading = false
  /// The number of consecutive calls of `checkBulkLoad`, about one per second, that found few or no appends.
  var idleChecks = 0
  /// The amount flushed since the last check.
  var recent = (bytes: 0, flushes: 0)
  var keptCount = 0
  /// The slots whose disk space is to be released, and those whose space is being released.
  var (vacated, releasing): ([UInt32], [UInt32]) = ([], [])
  var hollow: [UInt32] = []

  var count: Int { keptCount + vacated.count + releasing.count + hollow.count }
}

extension LogStore {
  /// The number of slots that hold chunks of the log or are free for them.
  var ownSlots: Int { slotCount - loads.count }

  private func areLarge(flushes: Int, bytes: Int) -> Bool { flushes > 0 && bytes / flushes >= chunkSize / 512 }
  /// Returns whether a chunk has the large flushes and large records of a bulk load.
  func isBulkLoad(used: Int, flushes: UInt32, records: Int) -> Bool {
    areLarge(flushes: Int(flushes), bytes: used) && used >= chunkSize / 2
      && used / max(1, records) >= configuration.pageSize / 3
  }
  /// Decides from the chunk that has just filled up whether the next one belongs to a bulk load.
  mutating func noteFull(_ chunk: Active) {
    loads.isLoading =
      freeSpace == .enough && isBulkLoad(used: chunk.used, flushes: chunk.flushes, records: chunk.written)
      && index.entries.reduce(0) { $0 + ($1.kind == .image ? Int($1.length) : 0) } >= chunk.used / 2
  }
  /// The bytes by which the compressed images in the log are smaller than their pages.
  var savedBytes: Int { chunks.reduce(index.savedBytes(pageSize: configuration.pageSize)) { $0 + $1.savedBytes } }
  /// Checks whether a bulk load has ended and whether the log is idle; it is called about once a second.
  mutating func checkBulkLoad() {
    if freeSpace != .enough || !areLarge(flushes: loads.recent.flushes, bytes: loads.recent.bytes) {
      loads.isLoading = false
    }
    loads.idleChecks = loads.recent.bytes < chunkSize / 64 ? loads.idleChecks + 1 : 0
    loads.recent = (0, 0)
    // An idle log releases the disk space of its free slots. It keeps one, so that the next commits do not wait for
    // preallocation.
    while isQuiet, freeSpace == .enough, freeSlots.count > 1 {
      let slot = freeSlots.removeFirst()
      emptied.removeAll { $0 == slot }
      loads.vacated.append(slot)
    }
  }
  /// Whether the node has been nearly idle for five checks.
  var isQuiet: Bool { loads.idleChecks >= 5 }
  /// Whether to close a cold chunk early after a bulk load, because each small commit to it would allocate disk space.
  var leavesColdSlot: Bool {
    guard let active, active.isCold, active.flushes > 0 else { return false }
    return !loads.isLoading && !freeSlots.isEmpty && fullness < configuration.limits.urgentLogFullness
  }

  /// Returns a slot for the next chunk of a bulk load, or nil if the chunk should take an ordinary slot.
  mutating func takeColdSlot() -> UInt32? {
    guard loads.isLoading, chunks.count < slotsMax else { return nil }
    return loads.vacated.popLast() ?? takeHollowSlot()
  }
  /// Returns a hollow slot or adds a slot to the file, or returns nil if a pending preallocation prevents adding one.
  mutating func takeHollowSlot() -> UInt32? {
    if let slot = loads.hollow.popLast() { return slot }
    // Preallocation starts at the end of the file, so it would skip a slot that still awaits preallocation if a write
    // to a later slot extended the file first.
    guard reserving == nil, reservedSlots >= slotCount else { return nil }
    slotCount += 1
    reservedSlots = slotCount
    slotSequence.append(0)
    return UInt32(slotCount - 1)
  }
  /// Returns the location of a record that can stay in place as its page's version, or nil if it must be copied.
  func placeToKeep(_ entry: RecordEntry) -> RecordPlace? {
    let payload = Int(entry.length) - RecordHeader.encodedSize
    let least = entry.isCompressed ? 0 : configuration.pageSize / 4
    guard entry.kind == .image, (least...configuration.pageSize).contains(payload) else {
      return nil
    }
    let sequence = chunk(at: entry.position)
    guard let i = chunks.firstIndex(where: { $0.sequence == sequence }), chunks[i].isCold, chunks[i].isSealed else {
      return nil
    }
    return RecordPlace(position: entry.position, length: entry.length)
  }

  func isKept(_ slot: UInt32) -> Bool { slotSequence[Int(slot)] == LoadSlots.keptSequence }
  mutating func keep(_ slot: UInt32) {
    slotSequence[Int(slot)] = LoadSlots.keptSequence
    loads.keptCount += 1
  }
  /// Frees a cold or kept slot whose contents are no longer needed.
  mutating func vacate(_ slot: UInt32) {
    if isKept(slot) { loads.keptCount -= 1 }
    slotSequence[Int(slot)] = 0
    // On a nearly full disk, a log with at most four slots reuses the slot without releasing its disk space, because
    // the log may be unable to allocate space for another slot.
    guard freeSpace == .enough || ownSlots > 4 else { return freeSlot(slot) }
    loads.vacated.append(slot)
  }

  /// Whether vacated slots should release their disk space; during a bulk load, a few are held back for reuse.
  var wantsHollowing: Bool { loads.vacated.count > (loads.isLoading ? 2 * configuration.limits.releasesMax : 0) }
  mutating func beginHollowing() -> [StorageOperation] {
    guard wantsHollowing else { return [] }
    loads.releasing = loads.vacated.suffix(configuration.limits.releasesMax)
    loads.vacated.removeLast(loads.releasing.count)
    ensure(
      loads.releasing.allSatisfy { slotSequence[Int($0)] == 0 }, "the space of a chunk that is in use would be released"
    )
    return loads.releasing.map { .release(.log, from: UInt64($0) * UInt64(chunkSize), length: UInt64(chunkSize)) }
  }
  /// Marks the released slots as hollow, even if the release has failed.
  ///
  /// A failure needs no retry: the slot merely keeps its disk space, which the next chunk in that slot uses.
  mutating func endHollowing() {
    loads.hollow += loads.releasing
    loads.releasing = []
  }
}
