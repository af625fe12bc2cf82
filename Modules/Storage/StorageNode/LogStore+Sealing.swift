import BorealisCore
import BorealisStorageBackend
import BorealisWire

extension LogStore {
  /// The next chunk to seal; sealing writes the chunk's index, syncs it, and then records the chunk in the journal.
  ///
  /// Chunks are sealed in order, because a restart looks for unsealed chunks only above the highest sealed sequence
  /// number.
  private var firstUnsealed: Int? { chunks.firstIndex { !$0.isSealed } }
  /// Returns that chunk if it is in `phase`, or else a sealed chunk whose damaged index is being replaced.
  private func nextChunk(in phase: SealPhase) -> Int? {
    if let i = firstUnsealed, chunks[i].phase == phase { return i }
    return chunks.firstIndex { $0.isIndexDamaged && $0.isSealed && $0.phase == phase }
  }
  /// The chunk whose index is to be written.
  var chunkToSeal: Int? { nextChunk(in: .none) }
  /// The chunk whose index is durable but whose journal entry has not been written.
  var chunkToJournal: Int? { nextChunk(in: .durable) }
  /// Chunks whose index a sync would make durable.
  var writtenChunks: [UInt64] {
    var result: [UInt64] = []
    for chunk in chunks where chunk.phase == .written { result.append(chunk.sequence) }
    return result
  }
  var hasWrittenChunks: Bool {
    for chunk in chunks where chunk.phase == .written { return true }
    return false
  }

  /// Returns the operation that writes the index of `chunks[i]` at the end of its slot.
  mutating func beginIndexWrite(_ i: Int) -> [StorageOperation] {
    guard let entries = chunks[i].open?.sorted() ?? chunks[i].loaded?.entries else {
      preconditionFailure("an index is written from memory")
    }
    // An index that was rebuilt from the records can have another number of entries than the one that it replaces.
    chunks[i].recordCount = entries.count
    let filter = PageFilter(entries)
    let offset = indexOffset(chunks[i])
    precondition(offset >= chunks[i].used, "space was reserved for the index")
    chunks[i].phase = .writing
    chunks[i].filter = filter
    chunks[i].loaded = SealedIndex(entries)
    let bytes = IndexBlock.encode(entries, filter: filter, sequence: chunks[i].sequence, identity: identity)
    return [.write(.log, at: UInt64(chunks[i].slot) * UInt64(chunkSize) + UInt64(offset), bytes)]
  }
  mutating func endIndexWrite(succeeded: Bool) {
    // If a sync has failed meanwhile, it has reset the phase, and the index will be written again.
    guard let i = chunks.firstIndex(where: { $0.phase == .writing }) else { return }
    chunks[i].phase = succeeded ? .written : .none
  }
  /// Marks the covered indexes as durable after a sync; after a failed sync, all unsynced ones must be written again.
  mutating func noteSync(covering sequences: [UInt64], succeeded: Bool) {
    for i in chunks.indices {
      if !succeeded, chunks[i].phase == .writing || chunks[i].phase == .written { chunks[i].phase = .none }
      if succeeded, chunks[i].phase == .written, sequences.contains(chunks[i].sequence) { chunks[i].phase = .durable }
    }
  }
  /// The journal entry of the chunk at `i`.
  func sealedEntry(_ i: Int) -> SealedChunk {
    let chunk = chunks[i]
    ensure(chunk.phase == .durable, "a chunk would be sealed before its index is durable")
    return SealedChunk(
      sequence: chunk.sequence, slot: chunk.slot, usedBytes: UInt32(chunk.used), flushCount: chunk.flushes,
      recordCount: UInt32(chunk.recordCount), indexOffset: UInt32(indexOffset(chunk)), groups: chunk.groups)
  }
  /// Completes sealing once the journal entry is durable, after which the chunk's index may be evicted from memory.
  mutating func endSeal(_ sequence: UInt64) {
    guard let i = chunks.firstIndex(where: { $0.sequence == sequence }) else { return }
    chunks[i].phase = .none
    if chunks[i].isSealed { (chunks[i].isIndexDamaged, chunks[i].indexWrites) = (false, chunks[i].indexWrites + 1) }
    if spareIndex == nil, var open = chunks[i].open {
      chunks[i].open = nil
      open.removeAll()
      spareIndex = open
    }
    chunks[i].open = nil
    touch(i)
    evict(keeping: i)
  }
  /// Removes a chunk whose retirement is durable, and frees its slot unless it still holds page versions.
  mutating func endRetire(_ sequence: UInt64, _ kept: KeptChunks) {
    guard let i = chunks.firstIndex(where: { $0.sequence == sequence }) else { return }
    let chunk = chunks.remove(at: i)
    ensure(chunk.isSealed, "a chunk that is not sealed was retired")
    ensure(slotSequence[Int(chunk.slot)] == sequence, "retiring a chunk would free the slot of another one")
    if kept.bytes(in: chunk.slot) > 0, configuration.plantedBug != .freeKeptChunk {
      keep(chunk.slot)
    } else if chunk.isCold {
      vacate(chunk.slot)
    } else {
      freeSlot(chunk.slot)
    }
    isBlocked = false
  }
  func isSealed(_ sequence: UInt64) -> Bool { chunks.contains { $0.sequence == sequence && $0.isSealed } }

  /// Returns the offset of the index within its chunk.
  func indexOffset(_ chunk: Chunk) -> Int { chunkSize - IndexBlock.size(chunk.recordCount) }
}
