import BorealisCore

/// Damage that a `FilePass` has found, which the node repairs from its memory.
///
/// No repair overwrites intact data that a start needs, so a crash leaves the files no worse than they were.
enum FileDamage: Sendable, Equatable {
  /// The journal of this generation is damaged; a compaction writes the next one.
  case journal(generation: UInt64)
  /// A flush block is damaged; the chunk is sealed, after which a start uses its index instead.
  ///
  /// The block's records are verified and repaired individually, like all others.
  case blocks(chunk: UInt64)
  /// A chunk's index is damaged, and is written again.
  case index(chunk: UInt64)
  /// An unused slot of the log is unreadable or looks like a chunk; its disk space is released.
  case unusedSlot(UInt32)
  /// The last start has not found some chunks; they are recorded as retired, so that the next one does not miss them.
  case missingChunks

  /// Makes the store begin the repair.
  func beginRepair(_ state: ProtocolState, _ store: inout NodeStore) {
    switch self {
    case .journal: store.journal.isDamaged = true
    case .blocks(let sequence): store.log.damagedChunk = max(store.log.damagedChunk, sequence)
    case .index(let sequence): store.log.replaceIndex(of: sequence)
    case .unusedSlot(let slot): store.log.releaseDamaged(slot)
    case .missingChunks:
      // The SCLs that the loss has lowered must be durable before the loss is forgotten. Facts are written first.
      for i in state.segments.indices { state.recordFacts(i, &store) }
      store.log.forgetsMissingChunks = true
    }
  }

  /// Returns whether the repair is durable.
  func isRepaired(_ store: borrowing NodeStore) -> Bool {
    switch self {
    case .journal(let generation): store.journal.generation > generation && !store.journal.hasOldFile
    case .blocks(let sequence): store.state.lastSealed >= sequence
    case .index(let sequence): !store.log.chunks.contains { $0.sequence == sequence && $0.isIndexDamaged }
    case .unusedSlot(let slot): !store.log.slotRepair.includes(slot)
    case .missingChunks: !store.log.hasMissingChunks(after: store.state.lastSealed)
    }
  }
}
