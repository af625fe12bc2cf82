import BorealisCore
import BorealisStorageBackend

/// One step of a `FilePass`, which a read job performs on the device.
struct FileInspection: Sendable {
  enum Subject: Sendable {
    /// The names and lengths of the files, and the backend's own data, of which it has rewritten `repaired` blocks.
    case backend(repaired: Int)
    case journal(JournalInspection)
    case blocks(BlockInspection)
    case index(IndexRead)
    case unusedSlots(UnusedSlotInspection)
  }

  private(set) var subject: Subject
  /// The approximate number of bytes to read.
  private let bytes: Int
  /// Whether the files are lost, or a failure has left it unknown whether the subject is intact.
  var hasFailed: Bool = false

  init(_ subject: Subject, bytes: Int) { (self.subject, self.bytes) = (subject, bytes) }

  mutating func perform(on backend: any StorageBackend) {
    do throws(StorageBackendError) {
      switch subject {
      case .backend:
        if let loss = backend.findLoss() { throw loss }
        subject = .backend(repaired: try backend.repairOwnData())
      case .journal(var journal):
        try journal.readNext(bytes: bytes, from: backend)
        subject = .journal(journal)
      case .blocks(var blocks):
        try blocks.readNext(bytes: bytes, from: backend)
        subject = .blocks(blocks)
      case .index(var read):
        read.perform(on: backend)
        subject = .index(read)
      case .unusedSlots(var slots):
        try slots.read(from: backend)
        subject = .unusedSlots(slots)
      }
    } catch { hasFailed = true }
  }
}

/// One traversal of everything that a start depends on, apart from the records and the page versions.
///
/// It covers the backend's files, the journal, the flush blocks of unsealed chunks, the indexes of sealed chunks and
/// the unused slots of the log. The node keeps writing meanwhile. What it writes after the pass has begun need not be
/// read, but must not be mistaken for damage.
struct FilePass: Sendable {
  private enum Stage: Sendable {
    /// Waits for the writes that were in progress at the start, because later stages see only completed ones.
    case writes(PendingWrites)
    /// Waits for a compaction of this generation to end, because its file becomes the journal.
    case compaction(generation: UInt64)
    case journal(JournalInspection)
    /// The next subject is the first chunk from this sequence number on.
    case chunks(from: UInt64)
    case blocks(BlockInspection)
    /// The blocks of this chunk are verified, and it may have received its index meanwhile.
    case index(UInt64)
    case unusedSlots(from: UInt32)
    case done
  }
  /// The number of bytes of a step that the first sector of one slot counts as.
  private static let bytesPerSlot: Int = 16 << 10

  private var stage: Stage
  private let lastChunk: UInt64
  /// The read job in progress.
  var job: UInt64?

  var isDone: Bool { if case .done = stage { true } else { false } }

  init(_ store: borrowing NodeStore) {
    stage = .writes(PendingWrites(store))
    // A flush in progress has already taken its sequence number.
    lastChunk = store.log.nextSequence - 1
  }

  /// Returns the next step, or nil if the pass has to wait or is done.
  mutating func next(_ store: borrowing NodeStore) -> FileInspection? {
    let bytes: Int = max(512, store.configuration.limits.scrubStepBytes)
    return job == nil ? nextSubject(bytes: bytes, store).map { FileInspection($0, bytes: bytes) } : nil
  }

  private mutating func nextSubject(bytes: Int, _ store: borrowing NodeStore) -> FileInspection.Subject? {
    while true {
      switch stage {
      case .writes(let writes): return writes.haveEnded(store) ? .backend(repaired: 0) : nil
      case .compaction(let generation):
        // The second compaction from now on has begun after this pass, and has written everything again.
        if store.journal.generation > generation + 1 || store.configuration.plantedBug == .scrubOmitsJournal {
          stage = .chunks(from: 0)
        } else if store.journal.isCompacting {
          return nil
        } else {
          stage = .journal(JournalInspection(store.journal))
        }
      case .journal(let journal): return .journal(journal)
      case .chunks(let first): stage = stageOfChunk(from: first, store.log)
      case .blocks(let blocks): return .blocks(blocks)
      case .index(let sequence):
        if let i = store.log.chunks.firstIndex(where: { $0.sequence == sequence }) {
          let phase: LogStore.SealPhase = store.log.chunks[i].phase
          if phase == .writing || phase == .written { return nil }
          if phase == .durable || store.log.chunks[i].isSealed { return .index(store.log.indexRead(i, [.all])) }
        }
        stage = .chunks(from: sequence + 1)
      case .unusedSlots(let first):
        let count: Int = max(1, bytes / Self.bytesPerSlot)
        if let slots = UnusedSlotInspection(
          from: first, count: count, of: store.log, lastSealed: store.state.lastSealed)
        {
          return .unusedSlots(slots)
        }
        stage = .done
      case .done: return nil
      }
    }
  }

  private func stageOfChunk(from first: UInt64, _ log: borrowing LogStore) -> Stage {
    if let chunk = log.chunks.first(where: { $0.sequence >= first && $0.sequence <= lastChunk }) {
      guard !chunk.isSealed else { return .index(chunk.sequence) }
      return .blocks(
        BlockInspection(sequence: chunk.sequence, slot: chunk.slot, used: chunk.used, flushes: chunk.flushes, of: log))
    }
    guard let active = log.active, active.sequence >= first, active.sequence <= lastChunk, active.flushes > 0 else {
      return .unusedSlots(from: 0)
    }
    return .blocks(
      BlockInspection(sequence: active.sequence, slot: active.slot, used: active.used, flushes: active.flushes, of: log)
    )
  }

  /// Advances past a step, and returns the damage that it has found; the result is nil if the step has failed.
  mutating func take(_ inspection: FileInspection, _ store: inout NodeStore) -> [FileDamage]? {
    job = nil
    var found: [FileDamage] = []
    switch inspection.subject {
    case .backend:
      stage = .compaction(generation: store.journal.generation)
      if store.log.hasMissingChunks(after: store.state.lastSealed) { found = [.missingChunks] }
    case .journal(let journal):
      if journal.hasFoundDamage(in: store.journal) { found = [.journal(generation: store.journal.generation)] }
      let hasEnded: Bool = inspection.hasFailed || !found.isEmpty || journal.isDone(in: store.journal)
      stage = hasEnded ? .chunks(from: 0) : .journal(journal)
    case .blocks(let blocks):
      // Once a chunk is sealed, a start no longer reads its blocks, and its slot may even have been reused.
      let isNeeded: Bool = blocks.sequence > store.state.lastSealed
      if blocks.isDamaged, isNeeded { found = [.blocks(chunk: blocks.sequence)] }
      stage = inspection.hasFailed || blocks.isDone || !isNeeded ? .index(blocks.sequence) : .blocks(blocks)
    case .index(let read):
      stage = .chunks(from: read.sequence + 1)
      switch store.log.takeScrubbed(read) {
      case .intact: break
      case .replaceable: found = [.index(chunk: read.sequence)]
      case .unknown: return nil
      }
    case .unusedSlots(let slots):
      found = slots.damagedSlots(in: store.log, lastSealed: store.state.lastSealed).map { .unusedSlot($0) }
      store.log.slotRepair.releaseWhenUnused(slots.unreadableSlots(in: store.log))
      stage = inspection.hasFailed ? .done : .unusedSlots(from: slots.next)
    }
    return inspection.hasFailed ? nil : found
  }
}

/// The writes that were in progress at one moment, each as the number of jobs of its kind that had ended before.
private struct PendingWrites: Sendable {
  private let (flush, background, pack): (UInt64?, UInt64?, UInt64?)

  init(_ store: borrowing NodeStore) {
    flush = store.log.flight == nil ? nil : store.log.flushesEnded
    background = store.job == nil ? nil : store.jobsEnded
    pack = store.pack.phase == .open ? nil : store.pack.jobsEnded
  }

  func haveEnded(_ store: borrowing NodeStore) -> Bool {
    // A pack cannot be installed while the disk rejects writes, which must not keep the rest from being verified.
    let isPackDone: Bool = pack != store.pack.jobsEnded || store.health.backgroundFailure != nil
    return flush != store.log.flushesEnded && background != store.jobsEnded && isPackDone
  }
}
