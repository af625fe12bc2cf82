import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The log under a load: whole pages in large flushes, as a restore or a rewrite makes them.
//
// Small commits go to slots that were written with zeros beforehand and are used again and again. A load would pay for
// the zeros, and for copying each page out of the log. So its chunks take *cold* slots, which have no space yet, and
// folding leaves their images where they are. Such a chunk is *kept* when it is retired. When its last version has
// gone, its space is given back, and its slot is *hollow* until a load, a pack or the log needs one.

/// The slots that loads have left, and whether one is under way.
struct LoadSlots: Sendable {
  /// What stands for the sequence of a chunk that is kept.
  static let keptSequence = UInt64.max
  /// Slots that give their space back in one job: commits wait for each of them.
  static let releasesMax = 2

  var isLoading = false
  /// The consecutive looks that have found few or no appends.
  var quietLooks = 0
  /// What was flushed since the last look.
  var recent = (bytes: 0, flushes: 0)
  var keptCount = 0
  /// Slots whose space is to be given back, and those that are giving it back.
  var (vacated, releasing): ([UInt32], [UInt32]) = ([], [])
  var hollow: [UInt32] = []

  var count: Int { keptCount + vacated.count + releasing.count + hollow.count }
}

extension LogStore {
  /// Slots that hold chunks of the log, or are free for them.
  var ownSlots: Int { slotCount - loads.count }

  private func areLarge(flushes: Int, bytes: Int) -> Bool { flushes > 0 && bytes / flushes >= chunkSize / 512 }
  /// Whether a chunk looks like one of a load.
  func isOfLoad(used: Int, flushes: UInt32, records: Int) -> Bool {
    areLarge(flushes: Int(flushes), bytes: used) && used >= chunkSize / 2
      && used / max(1, records) >= configuration.pageSize / 3
  }
  /// The chunk being filled is full: it tells what the next one will be.
  mutating func noteFull(_ chunk: Active) {
    loads.isLoading =
      diskRoom == .enough && isOfLoad(used: chunk.used, flushes: chunk.flushes, records: chunk.written)
      && index.entries.reduce(0) { $0 + ($1.kind == .image ? Int($1.length) : 0) } >= chunk.used / 2
  }
  /// The bytes by which the compressed images in the log are smaller than their pages.
  var savedBytes: Int { chunks.reduce(index.savedBytes(pageSize: configuration.pageSize)) { $0 + $1.savedBytes } }
  /// Sees whether a load has ended; called about once a second.
  mutating func lookAtLoad() {
    if diskRoom != .enough || !areLarge(flushes: loads.recent.flushes, bytes: loads.recent.bytes) {
      loads.isLoading = false
    }
    loads.quietLooks = loads.recent.bytes < chunkSize / 64 ? loads.quietLooks + 1 : 0
    loads.recent = (0, 0)
    // An idle log keeps one free slot, so that the next commits do not wait for zeros.
    while isQuiet, diskRoom == .enough, freeSlots.count > 1 {
      let slot = freeSlots.removeFirst()
      emptied.removeAll { $0 == slot }
      loads.vacated.append(slot)
    }
  }
  /// Whether the node has been nearly idle for five looks.
  var isQuiet: Bool { loads.quietLooks >= 5 }
  /// Whether small commits should not go on in the cold slot that a load has left: each would allocate space there.
  var leavesColdSlot: Bool {
    guard let active, active.isCold, active.flushes > 0 else { return false }
    return !loads.isLoading && !freeSlots.isEmpty && fullness < StorageNodeLimits.foldingLogFullness
  }

  /// A slot for the next chunk of a load; nil where it takes an ordinary one.
  mutating func takeColdSlot() -> UInt32? {
    guard loads.isLoading, chunks.count < slotsMax else { return nil }
    return loads.vacated.popLast() ?? takeHollowSlot()
  }
  /// A slot that has no space yet; nil while the end of the file is being reserved.
  mutating func takeHollowSlot() -> UInt32? {
    if let slot = loads.hollow.popLast() { return slot }
    // Space is reserved from the end of the file on: a slot before this one would never get its zeros.
    guard reserving == nil, reservedSlots >= slotCount else { return nil }
    slotCount += 1
    reservedSlots = slotCount
    slotSequence.append(0)
    return UInt32(slotCount - 1)
  }
  /// The place of a record that may stay there as its page's version; nil where folding has to copy it.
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
  /// Nothing needs a cold slot's bytes any more.
  mutating func vacate(_ slot: UInt32) {
    if isKept(slot) { loads.keptCount -= 1 }
    slotSequence[Int(slot)] = 0
    // With little room the log may not get a slot anywhere else.
    guard diskRoom == .enough || ownSlots > 4 else { return giveSlot(slot) }
    loads.vacated.append(slot)
  }

  /// Whether slots should give their space back; a load uses a few of them again instead.
  var wantsHollowing: Bool { loads.vacated.count > (loads.isLoading ? 2 * LoadSlots.releasesMax : 0) }
  mutating func beginHollowing() -> [StorageOperation] {
    guard wantsHollowing else { return [] }
    loads.releasing = loads.vacated.suffix(LoadSlots.releasesMax)
    loads.vacated.removeLast(loads.releasing.count)
    ensure(
      loads.releasing.allSatisfy { slotSequence[Int($0)] == 0 }, "the space of a chunk that is in use would be released"
    )
    return loads.releasing.map { .release(.log, from: UInt64($0) * UInt64(chunkSize), length: UInt64(chunkSize)) }
  }
  /// It is tried once: what cannot be given back is used again.
  mutating func endHollowing() {
    loads.hollow += loads.releasing
    loads.releasing = []
  }
}
