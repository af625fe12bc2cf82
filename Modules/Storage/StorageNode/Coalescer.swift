import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// The progress of one coalescing pass, which processes one log chunk over several jobs.
struct CoalescingPass: Sendable {
  /// The `sequence` of a pass that is not tied to a chunk.
  ///
  /// Such a pass raises a local GC point for a peer that wants to copy pages. The local GC point becomes the baseline
  /// of the copy, and the peer cannot accept a baseline below its own GC point.
  static let noChunk: UInt64 = 0

  var sequence: UInt64
  var cursor = 0
  /// The target LSNs of each group.
  ///
  /// `through` becomes the group's GC point, and all records of the chunk are at or below it. Newer chunks can also
  /// have records at or below it that arrived out of order, called *strays*, which must be coalesced too.
  ///
  /// `reach` is the group's highest LSN in this chunk and the following ones, counting only as many chunks as can have
  /// their indexes in memory together. A page that has to be written anyway is advanced as far as `reach` if possible,
  /// so that the passes over the following chunks need not write it again.
  var points: [(group: ProtectionGroupID, through: LSN, reach: LSN)]
  /// The progress of the search for strays: an index into `points`, and the last record processed.
  var stray = (point: 0, after: LSN.zero)
  /// Whether the chunk is retired when its pages are installed.
  ///
  /// The chunk stays if a local tail segment still needs its records. The pass then only raises the GC points of the
  /// full segments. Tail segments on other nodes may be waiting for those GC points to rise before they discard their
  /// records.
  var retires = true
  /// Whether all pages are staged or installed, and the next job retires the chunk.
  var isRetiring = false
  /// Whether all pages are staged, in a pass that retires no chunk.
  var isStaged = false
  /// Whether the chunk belongs to a bulk load, so that any of its pages may have a later full-page image.
  ///
  /// The pass then looks for such an image first, because the image makes reading the stored page unnecessary.
  var isBulkLoad = false
}

/// Applies the records of sealed log chunks to the stored pages, and then retires the chunks (protocol §11).
///
/// A *pass* processes one chunk. It consists of short *steps*, each of which stages some pages for the next job.
/// Cleaning also runs in `step`, and never during a pass.
///
/// A step does not wait for disk reads. If it needs data that has not been fetched, `reader.isLacking` becomes true,
/// and the work is repeated after a read job has fetched the data. Throughout, `i` is an index into `state.segments`.
struct Coalescer: Sendable {
  var pace: CoalescingPace
  var cleaner: ChunkCleaner = ChunkCleaner()
  var pageCoalescer: PageCoalescer = PageCoalescer()
  private var pass: CoalescingPass?
  /// Whether a pass could begin when that was last checked.
  private var canCoalesce: Bool = false
  /// A reusable buffer for the records that the pass iterates over.
  private var passEntries: [RecordEntry] = []
  private(set) var chunksRetired: UInt64 = 0

  init(limits: StorageNodeLimits) { pace = CoalescingPace(creditMax: limits.coalescingCreditMax) }

  /// Whether a pass can begin, or a pass or cleaning is in progress.
  var isActive: Bool { canCoalesce || pass != nil || cleaner.isCleaning }
  /// Whether `step` has work, which is not the case while a pass only waits for its chunk to be retired.
  var hasNextStep: Bool { canCoalesce || pass?.isRetiring == false || cleaner.isCleaning }
  var hasMoreToStage: Bool { cleaner.isCleaning || pass.map { !$0.isRetiring && !$0.isStaged } ?? false }
  /// Whether the retirement of a chunk is staged or being written, so that the pass can no longer be abandoned.
  var isRetiringChunk: Bool { pass?.isRetiring == true }

  /// The sequence number of the chunk whose pages are being staged.
  var currentChunk: UInt64? { hasMoreToStage ? pass?.sequence : nil }

  func passIncludes(_ group: ProtectionGroupID) -> Bool { pass?.points.contains { $0.group == group } ?? false }
  mutating func abandonPass() { pass = nil }

  /// Checks whether a pass or cleaning can begin.
  mutating func tick(now: Instant, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader) {
    canCoalesce =
      pass == nil && !pace.defersCoalescing(store)
      && (chunkToCoalesce(now: now, state, &store, &reader) != nil
        || segmentToCoalesceForPeer(now: now, state, store) != nil)
    if pass == nil, !pace.defersCoalescing(store) { cleaner.beginCleaning(isCoalescingDue: canCoalesce, state, store) }
    store.log.isBeingCoalesced = canCoalesce || pass != nil
  }

  /// Returns the next chunk to coalesce, and whether it can also be retired.
  ///
  /// This is normally the oldest sealed chunk. If local tail segments still need its records, it is the first chunk
  /// with uncoalesced records of a full segment. Otherwise, nodes that hold a full segment of one group and a tail
  /// segment of another could deadlock, with each tail segment waiting for the other node's full segment.
  private func chunkToCoalesce(
    now: Instant, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> (chunk: ChunkSummary, retires: Bool)? {
    guard state.configuration.isCoalescing, store.health.logFailure == nil, let oldest = store.log.oldestSealed else {
      return nil
    }
    guard mayCoalesce(oldest, now: now, state, store) else { return nil }
    if mayDropTails(oldest, now: now, state, store) { return (oldest, true) }
    for chunk in store.log.sealedChunks where hasPagesToCoalesce(chunk, state, &store, &reader) {
      return mayCoalesce(chunk, now: now, state, store) ? (chunk, false) : nil
    }
    return nil
  }

  /// Returns a segment that can raise its GC point to the baseline that a peer's copy needs.
  ///
  /// The copy cannot wait for an ordinary pass, because the records may be in the active chunk, which an idle volume
  /// never fills. `keepsLogForBackup` is ignored too, because it can stay true for as long as a reader holds a read
  /// point from before the last recovery.
  private func segmentToCoalesceForPeer(now: Instant, _ state: ProtocolState, _ store: borrowing NodeStore) -> Int? {
    guard state.configuration.isCoalescing, store.health.logFailure == nil else { return nil }
    return state.segments.indices.first { i in
      guard state.segments[i].wantedGCPoint > state.segments[i].gcPoint else { return false }
      let segment = state.segments[i]
      return segment.kind == .full && !segment.isHydrating && !segment.needsRebuild
        && state.isCurrent(segment.readPointEpoch, segment)
        && segment.wantedGCPoint <= state.coalescePoint(i, now: now, store)
    }
  }

  /// Returns whether all records of full segments in the chunk may be coalesced.
  private func mayCoalesce(
    _ chunk: ChunkSummary, now: Instant, _ state: ProtocolState, _ store: borrowing NodeStore
  ) -> Bool {
    for span in chunk.groups {
      guard let i = state.index(of: span.group) else { continue }
      if state.segments[i].isHydrating || state.segments[i].needsRebuild { return false }
      // `isCurrent` checks that the node knows which records are void as of the epoch in which PGMRPL was set. That
      // suffices even if the node has promised a later epoch, because only records up to PGMRPL are coalesced, and no
      // later recovery can void them.
      guard state.isCurrent(state.segments[i].readPointEpoch, state.segments[i]) else { return false }
      if keepsLogForBackup(i, state, store) { return false }
      guard state.segments[i].kind == .full else { continue }
      if end(of: span, i, state) > max(state.coalescePoint(i, now: now, store), state.segments[i].gcPoint) {
        return false
      }
    }
    return true
  }
  /// Whether a segment postpones coalescing so that a new writer can archive the log that its predecessor left
  /// unarchived.
  ///
  /// A recovery raises PGMRPL above that log, which would allow it to be coalesced and discarded. While there is free
  /// space, the log stays until PGMRPL is above the VDL at which the recovery ended. The new writer raises PGMRPL that
  /// far once its backup has caught up.
  private func keepsLogForBackup(_ i: Int, _ state: ProtocolState, _ store: borrowing NodeStore) -> Bool {
    // A segment that is catching up may need the space, and the peer that it fetches from has the log too.
    guard store.mayDeferCoalescing, state.segments[i].catchUps.isEmpty, state.segments[i].pull == nil else {
      return false
    }
    guard state.isCurrent(state.volumeEpoch, state.segments[i]) else {
      // A recovery is in progress, and may be waiting for a lagging peer. That peer may have no space for this log, and
      // can then catch up only by copying coalesced pages, so coalescing is not postponed if a peer lags.
      let scl = state.segments[i].scl
      return !state.segments[i].peers.contains { $0.scl > .zero && $0.scl < scl }
    }
    return state.truncation.ranges.last.map { state.segments[i].minReadPoint <= $0.after } ?? false
  }
  /// Whether the tail segments need none of the chunk's records.
  private func mayDropTails(
    _ chunk: ChunkSummary, now: Instant, _ state: ProtocolState, _ store: borrowing NodeStore
  ) -> Bool {
    for span in chunk.groups {
      guard let i = state.index(of: span.group), state.segments[i].kind == .tail else { continue }
      if end(of: span, i, state) > max(state.coalescePoint(i, now: now, store), state.segments[i].gcPoint) {
        return false
      }
    }
    return true
  }
  /// Returns an upper bound on the LSNs of a segment's valid records in a chunk.
  ///
  /// If the chunk's last records are void, `span.maxLSN` can be the VDL of the recovery that voided them. In a group
  /// without later writes, that LSN stays above the SCL forever, so it is capped at the segment's highest record.
  private func end(of span: ChunkGroup, _ i: Int, _ state: ProtocolState) -> LSN {
    min(span.maxLSN, state.segments[i].chain.highest)
  }
  /// Returns whether the chunk has uncoalesced records of a full segment, or true if the index is unavailable.
  private func hasPagesToCoalesce(
    _ chunk: ChunkSummary, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> Bool {
    for span in chunk.groups {
      guard let i = state.index(of: span.group), state.segments[i].kind == .full,
        end(of: span, i, state) > state.segments[i].gcPoint
      else {
        continue
      }
      // Compare the LSN of the actual last record, which can be below `maxLSN`. A pass raises the GC point only to that
      // record, so a comparison with `maxLSN` could select the same chunk forever.
      do throws(StorageBackendError) {
        let last = try store.log.last(of: span.group, atOrBelow: span.maxLSN, from: &reader.reads.fetched)
        if reader.isLacking || last?.lsn ?? .zero > state.segments[i].gcPoint { return true }
      } catch { return true }
    }
    return false
  }

  /// Stages as many pages of the current coalescing pass as one job may write.
  mutating func step(now: Instant, _ state: inout ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader) {
    canCoalesce = false
    guard !pace.defersCoalescing(store) else { return }
    if pass == nil, !reader.reads.isReading(for: .coalescing) {
      cleaner.beginCleaning(isCoalescingDue: true, state, store)
    }
    guard !cleaner.isCleaning else { return cleaner.step(state, &store, &reader) }
    if pass == nil {
      reader.attempt(.coalescing, &store) { store, reader in beginPass(now: now, state, &store, &reader) }
      canCoalesce = pass == nil && reader.reads.isReading(for: .coalescing)
    }
    guard let current = pass, !current.isRetiring else { return }
    // End the pass if one of its segments has begun to receive a page copy. The pages coalesced so far remain valid,
    // but no more may be written.
    if current.points.contains(where: { point in
      state.index(of: point.group).map { state.segments[$0].isHydrating } ?? false
    }) {
      pass = nil
      return
    }
    if current.isStaged {
      // All pages are installed once none is staged or being written, because a failed job would have ended the pass.
      // On a full disk, they can stay staged for some time.
      guard !store.pages.hasStaged, store.pages.flight == nil else { return }
      pass = nil
      raiseGCPoints(current, &state, &store)
      canCoalesce = chunkToCoalesce(now: now, state, &store, &reader) != nil
      return
    }
    var highest = LSN.zero
    for point in current.points {
      if let i = state.index(of: point.group) { highest = max(highest, state.coalescePoint(i, now: now, store)) }
    }
    reader.attempt(.coalescing, horizon: highest, &store) { store, reader in stagePass(now: now, state, &store, &reader)
    }
  }

  /// Stages the next pages of the pass, and finishes it if none is left.
  private mutating func stagePass(
    now: Instant, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) {
    guard var current = pass else { return }
    var budget =
      state.configuration.limits.coalescePages
      * (store.mayDeferCoalescing ? 1 : state.configuration.limits.urgentCoalesceFactor)
    let start = current.cursor
    var progress =
      current.sequence == CoalescingPass.noChunk
      ? .finished : coalesceChunk(&current, &budget, now: now, state, &store, &reader)
    pace.spendCredit(records: current.cursor - start)
    if progress == .finished { progress = coalesceStrays(&current, &budget, state, &store, &reader) }
    switch progress {
    case .finished: endPass(current, now: now, state, &store, &reader)
    case .paused: pass = current
    case .failed: pass = nil  // The pass is retried after the corruption has been repaired.
    }
  }

  /// The result of one phase of a coalescing step.
  private enum CoalescingProgress {
    /// All pages of the phase are staged.
    case finished
    /// The job is full or data has yet to be fetched, and the next step continues at the cursors of the pass.
    case paused
    /// A record, a page or an index could not be read.
    case failed
  }

  /// Coalesces the pages that have records in the chunk of the pass.
  private mutating func coalesceChunk(
    _ current: inout CoalescingPass, _ budget: inout Int, now: Instant, _ state: ProtocolState,
    _ store: inout NodeStore, _ reader: inout PageReader
  ) -> CoalescingProgress {
    var skipBudget = state.configuration.limits.skippedPagesMax
    // After the first page with unfetched data, only this local cursor advances, to collect the reads of later pages.
    var cursor = current.cursor
    while true {
      if !reader.isLacking { current.cursor = cursor }
      do throws(StorageBackendError) {
        guard
          try store.log.nextPage(
            ofChunk: current.sequence, cursor: &cursor, into: &passEntries, from: &reader.reads.fetched)
        else { break }
      } catch { return .failed }
      guard budget > 0, skipBudget > 0 else { return .paused }
      guard let first = passEntries.first, let i = state.index(of: first.group), state.segments[i].kind == .full,
        let point = current.points.first(where: { $0.group == first.group })
      else { continue }
      if isCoalesced(passEntries, store) {
        skipBudget -= 1
        continue
      }
      // If the disk has enough space, a full-page image of a bulk load can stay in the log file as the page's version,
      // which costs no write. Such a page is not advanced to `reach`, because a later chunk may discard it before it
      // ever has to be written.
      let stays = store.log.freeSpace == .enough && passEntries.last.flatMap { store.log.placeToKeep($0) } != nil
      // Only a record that replaces a lost page lets the pass continue, and it can be anywhere in the log.
      let reach = reader.damages.blocksCoalescing(of: first) ? LSN.max : point.reach
      var limit = min(state.coalescePoint(i, now: now, store), reader.reads.horizon)
      if state.configuration.plantedBug == .loadCoalescesPastReaders, pace.load.isRecent {
        limit = min(state.knownVDL, state.segments[i].scl)
      }
      let newest = stays ? point.through : max(point.through, min(reach, limit))
      let isWhole = passEntries.last?.kind != .delta || current.isBulkLoad
      switch pageCoalescer.coalescePage(
        i, first.page, through: newest, chunk: current.sequence, mayBeWhole: isWhole, state, &store, &reader)
      {
      case .journalOnly:
        skipBudget -= max(1, state.configuration.limits.skippedPagesMax / state.configuration.limits.journalOnlyPages)
      case .done: budget -= 1 + reader.entries.count / state.configuration.limits.recordsPerPage
      case .jobFull: return .paused
      case .failed:
        reader.damages.coalescingFailed(at: first)
        return .failed
      }
    }
    guard !reader.isLacking else { return .paused }
    current.cursor = cursor
    return .finished
  }

  /// Stages the retirement of the chunk, if that is allowed, after all pages of the pass have been staged.
  private mutating func endPass(
    _ finished: CoalescingPass, now: Instant, _ state: ProtocolState, _ store: inout NodeStore,
    _ reader: inout PageReader
  ) {
    var current = finished
    guard current.sequence != CoalescingPass.noChunk else {
      current.isStaged = true
      return pass = current
    }
    // Check again that the chunk may be coalesced. A peer may have begun a page copy during the pass, and will need the
    // records above the copy's baseline. The coalesced pages then remain valid, but the chunk must stay.
    let next = chunkToCoalesce(now: now, state, &store, &reader)
    guard !reader.isLacking else { return pass = current }
    guard let (chunk, retires) = next, chunk.sequence == current.sequence else {
      pass = nil
      return
    }
    guard current.retires, retires else {
      current.retires = false
      current.isStaged = true
      pass = current
      return
    }
    store.stageRetire(current.sequence)
    current.isRetiring = true
    pass = current
  }

  /// Returns the segment state that must become durable atomically with the coalesced pages.
  ///
  /// A read at a read point that is too old is normally detected because the page's stored version is newer. A removed
  /// page has no version, so only the PGMRPL reveals such a read. The PGMRPL must therefore survive a restart, or a
  /// reader with an expired read point would be served a page of zeros.
  ///
  /// The new GC point is recorded with the retirement of the chunk, so that after a crash neither the SCL nor the GC
  /// point implies the presence of records that are gone.
  func factsOfCoalescing(_ state: ProtocolState, _ store: borrowing NodeStore) -> [JournalFact] {
    var result: [JournalFact] = []
    for group in pageCoalescer.discarding {
      if let i = state.index(of: group) { result.append(.segment(state.facts(of: state.segments[i], store))) }
    }
    guard let pass, pass.isRetiring else { return result }
    for point in pass.points {
      guard let i = state.index(of: point.group) else { continue }
      var facts = state.facts(of: state.segments[i], store)
      facts.gcPoint = max(facts.gcPoint, point.through)
      result.append(.segment(facts))
    }
    return result
  }

  /// Starts a pass over the next chunk, or one that a peer's page copy needs.
  private mutating func beginPass(
    now: Instant, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) {
    guard let (chunk, retires) = chunkToCoalesce(now: now, state, &store, &reader) else {
      guard !reader.isLacking, let i = segmentToCoalesceForPeer(now: now, state, store) else { return }
      let wanted = state.segments[i].wantedGCPoint
      return pass = CoalescingPass(
        sequence: CoalescingPass.noChunk, points: [(state.segments[i].group, wanted, wanted)], retires: false)
    }
    var points: [(group: ProtectionGroupID, through: LSN, reach: LSN)] = []
    for span in chunk.groups {
      guard let i = state.index(of: span.group) else { continue }
      // The new GC point must be the LSN of an actual record, because the next record links back to it.
      // If the index is unreadable, no pass begins and the chunk stays, so that a later step tries again.
      let last: RecordEntry?
      do throws(StorageBackendError) {
        last = try store.log.last(of: span.group, atOrBelow: span.maxLSN, from: &reader.reads.fetched)
      } catch { return }
      let through = max(last?.lsn ?? .zero, state.segments[i].gcPoint)
      // The last chunk of a load stays active, and can have small changes to all of the load's pages.
      let reach = store.log.reach(of: span.group, from: chunk.sequence, includesActive: pace.load.isRecent)
      points.append((span.group, through, reach))
    }
    guard !reader.isLacking else { return }
    let isBulkLoad = store.log.chunks.contains { $0.sequence == chunk.sequence && $0.isCold }
    pass = CoalescingPass(sequence: chunk.sequence, points: points, retires: retires, isBulkLoad: isBulkLoad)
  }

  /// Coalesces the pages that have records at or below the target LSNs in other chunks.
  private mutating func coalesceStrays(
    _ current: inout CoalescingPass, _ budget: inout Int, _ state: ProtocolState, _ store: inout NodeStore,
    _ reader: inout PageReader
  ) -> CoalescingProgress {
    while current.stray.point < current.points.count {
      let (group, through, _) = current.points[current.stray.point]
      passEntries.removeAll(keepingCapacity: true)
      if let i = state.index(of: group), state.segments[i].kind == .full,
        store.log.hasRecords(of: group, atOrBelow: through, outside: current.sequence)
      {
        do throws(StorageBackendError) {
          try store.log.records(
            of: group, after: max(state.segments[i].gcPoint, current.stray.after), through: through,
            limit: state.configuration.limits.strayRecords, into: &passEntries, from: &reader.reads.fetched)
        } catch { return .failed }
        for k in passEntries.indices {
          let entry = passEntries[k]
          if !store.log.isIn(entry, chunk: current.sequence), !isCoalesced(entry, store) {
            guard budget > 0 else { return .paused }
            switch pageCoalescer.coalescePage(
              i, entry.page, through: through, chunk: current.sequence, mayBeWhole: false, state, &store, &reader)
            {
            case .done, .journalOnly: budget -= 1
            case .jobFull: return .paused
            case .failed:
              reader.damages.coalescingFailed(at: entry)
              return .failed
            }
            if !reader.isLacking { pace.spendCredit(records: 1) }
          }
          if !reader.isLacking { current.stray.after = entry.lsn }
        }
      }
      guard !reader.isLacking else { return .paused }
      if passEntries.count < state.configuration.limits.strayRecords {
        current.stray = (current.stray.point + 1, .zero)
      }
    }
    return .finished
  }

  /// Returns whether the stored page already includes the record, as a result of coalescing another chunk.
  ///
  /// The result is always false for a discard record, so that the page is examined again. Its tombstone is needed only
  /// while other chunks have records of the page, and may therefore be removable now.
  private func isCoalesced(_ entry: RecordEntry, _ store: borrowing NodeStore) -> Bool {
    guard entry.kind != .discard, let version = store.pages.version(entry.group, entry.page) else { return false }
    return version >= entry.lsn
  }

  /// Returns whether the stored page already includes all of its records in a chunk.
  private func isCoalesced(_ records: [RecordEntry], _ store: borrowing NodeStore) -> Bool {
    guard let last = records.last, isCoalesced(last, store) else { return false }
    return !records.contains { $0.kind == .discard }
  }

  /// Raises the GC points to the targets of the pass, except those of tail segments if the chunk is not retired.
  private func raiseGCPoints(_ pass: CoalescingPass, _ state: inout ProtocolState, _ store: inout NodeStore) {
    for point in pass.points {
      guard let i = state.index(of: point.group), point.through > state.segments[i].gcPoint else { continue }
      guard pass.retires || state.segments[i].kind == .full else { continue }
      state.segments[i].gcPoint = point.through
      state.recordFacts(i, &store)
    }
  }

  /// Ends the pass if a page job has retired its chunk or has failed.
  mutating func jobEnded(
    _ outcome: BackgroundOutcome, now: Instant, _ state: inout ProtocolState, _ store: inout NodeStore,
    _ reader: inout PageReader
  ) {
    pageCoalescer.jobEnded()
    if !outcome.succeeded {
      pass = nil
      cleaner.suspend()
    } else if let current = pass, current.isRetiring, outcome.retired.contains(current.sequence) {
      pass = nil
      chunksRetired += 1
      for point in current.points {
        guard let i = state.index(of: point.group), point.through > state.segments[i].gcPoint else { continue }
        state.segments[i].gcPoint = point.through
      }
      canCoalesce = chunkToCoalesce(now: now, state, &store, &reader) != nil
    }
  }
}

extension LogStore {
  /// Returns whether another chunk may have records of the group at or below `bound`, without reading any index.
  func hasRecords(of group: ProtectionGroupID, atOrBelow bound: LSN, outside sequence: UInt64) -> Bool {
    for chunk in chunks where chunk.sequence != sequence {
      if let part = chunk.group(group), part.minLSN <= bound { return true }
    }
    guard let run = index.run(of: group) else { return false }
    return index.runs[run].minLSN <= bound
  }
  func isIn(_ entry: RecordEntry, chunk sequence: UInt64) -> Bool {
    let slot = Int(entry.position / UInt64(chunkSize))
    return slot < slotSequence.count && slotSequence[slot] == sequence
  }
}
