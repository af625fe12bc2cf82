import BorealisCore
import BorealisStorageBackend

// The log's part in the repair of `FileDamage`.

/// The damaged unused slots, which are repaired once their space is released and the log file has been synced.
struct SlotRepair: Sendable {
  /// The slots in use whose first sector is unreadable, which a start needs only once they are unused.
  fileprivate var postponed: [UInt32] = []
  /// The slots whose release has not ended.
  fileprivate var releasing: [UInt32] = []
  /// The slots that wait for a sync to begin, and those that wait for it to end.
  private var (released, syncing): ([UInt32], [UInt32]) = ([], [])

  var wantsSync: Bool { !released.isEmpty }
  mutating func releaseWhenUnused(_ slots: [UInt32]) {
    for slot in slots where !postponed.contains(slot) { postponed.append(slot) }
  }
  func includes(_ slot: UInt32) -> Bool { (releasing + released + syncing).contains(slot) }

  fileprivate mutating func releaseEnded(of slot: UInt32) {
    releasing.removeAll { $0 == slot }
    released.append(slot)
  }
  mutating func syncBegan() { if wantsSync { (released, syncing) = ([], released) } }
  /// Ends the repairs even after a failure, because the next pass finds whatever damage remains.
  mutating func syncEnded() { if !syncing.isEmpty { syncing = [] } }
}

extension LogStore {
  /// What the scrubber has learned about the index of a chunk.
  enum IndexCondition {
    case intact
    /// The index is damaged on the device, and its entries are now in memory.
    case replaceable
    /// The index could not be read, or could not be rebuilt.
    case unknown
  }

  /// Evaluates the scrubber's read of an index; an intact one is not cached, because no lookup has asked for it.
  mutating func takeScrubbed(_ read: IndexRead) -> IndexCondition {
    guard let i = chunks.firstIndex(where: { $0.sequence == read.sequence }) else { return .intact }
    if chunks[i].isIndexDamaged { return .replaceable }
    if read.failure == nil, !read.isRebuilt { return .intact }
    if case .failed(let error) = read.failure, error.code != .inputOutput { return .unknown }
    guard chunks[i].indexWrites == read.indexWrites else { return .unknown }
    // The cached index is preferred, because it also lists the records that are damaged.
    if chunks[i].loaded == nil { take(read) }
    return chunks[i].loaded == nil ? .unknown : .replaceable
  }

  /// Schedules a chunk's index to be written again from the cache, which keeps it until then.
  mutating func replaceIndex(of sequence: UInt64) {
    guard let i = chunks.firstIndex(where: { $0.sequence == sequence }), let index = chunks[i].loaded,
      chunkSize - IndexBlock.size(index.entries.count) >= chunks[i].used
    else { return }
    (chunks[i].isIndexDamaged, chunks[i].isUnreadable) = (true, false)
    // The cached entries are now authoritative, so what other reads conclude from the damaged index is ignored.
    chunks[i].indexWrites += 1
    losses.removeAll { $0.sequence == sequence }
  }

  /// Whether the active chunk has a damaged block and can be closed, which needs a slot for the next chunk.
  var leavesDamagedChunk: Bool { active?.sequence == damagedChunk && chunks.count + 2 <= slotsMax }

  /// Whether a damaged slot is unused, and its release has not ended yet.
  var hasSlotToRelease: Bool {
    !slotRepair.releasing.isEmpty || slotRepair.postponed.contains { slotSequence[Int($0)] == 0 }
  }

  /// Releases the disk space of an unused slot, so that it reads as zeros.
  mutating func releaseDamaged(_ slot: UInt32) {
    if freeSlots.contains(slot) || loads.hollow.contains(slot) {
      freeSlots.removeAll { $0 == slot }
      emptied.removeAll { $0 == slot }
      loads.hollow.removeAll { $0 == slot }
      loads.vacated.append(slot)
    }
    slotRepair.releasing.append(slot)
  }

  /// Continues the repairs that wait for a job of the log to end.
  mutating func continueRepairs() {
    if flight == nil, leavesDamagedChunk { closeActive() }
    for slot in slotRepair.postponed where slotSequence[Int(slot)] == 0 {
      slotRepair.postponed.removeAll { $0 == slot }
      releaseDamaged(slot)
    }
    for slot in slotRepair.releasing
    where !loads.vacated.contains(slot) && !loads.releasing.contains(slot) && !emptying.contains(slot) {
      slotRepair.releaseEnded(of: slot)
    }
  }

  /// Returns whether a chunk above `lastSealed` does not exist, which every start would report as damage.
  func hasMissingChunks(after lastSealed: UInt64) -> Bool {
    let unsealed: Int = chunks.count { !$0.isSealed } + (active == nil ? 0 : 1)
    return lastSealed + UInt64(unsealed) + 1 < nextSequence
  }
  /// Returns the last of the missing chunks that directly follow `lastSealed`, if they are to be recorded as retired.
  func missingChunkToForget(after lastSealed: UInt64) -> UInt64? {
    guard forgetsMissingChunks else { return nil }
    let next: UInt64 = chunks.first { !$0.isSealed }?.sequence ?? active?.sequence ?? nextSequence
    return next - 1 > lastSealed ? next - 1 : nil
  }
}
