import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Coalescing applies the records of sealed log chunks to the stored pages, and then retires the chunks, which frees
// their space (protocol §11).

/// The progress of one coalescing pass, which processes one log chunk over several jobs.
struct CoalescingPass: Sendable {
  /// The `sequence` of a pass that only raises a GC point for a peer, regardless of which chunks hold the records.
  static let noChunk: UInt64 = 0

  var sequence: UInt64
  var cursor = 0
  /// The target LSNs of each group.
  ///
  /// `through` becomes the group's GC point, and all records of the chunk are at or below it. Newer chunks can also
  /// have records at or below it that arrived out of order, called *strays*, which must be coalesced too.
  ///
  /// A page that has to be written anyway is advanced as far as `reach` if possible, which saves work for later chunks.
  var points: [(group: ProtectionGroupID, through: LSN, reach: LSN)]
  /// The progress of the search for strays: an index into `points`, and the last record processed.
  var stray = (point: 0, after: LSN.zero)
  /// Whether the chunk is retired when its pages are installed.
  ///
  /// It stays if a local tail segment still needs its records. The pass then only raises the GC points of the full
  /// segments, so that tail segments on other nodes can discard their records.
  var retires = true
  /// Whether all pages are staged or installed, and the next job retires the chunk.
  var isRetiring = false
  /// Whether all pages are staged, in a pass that retires no chunk.
  var isStaged = false
  /// Whether the chunk belongs to a bulk load, so that any of its pages may have a later full-page image.
  var isBulkLoad = false
}

extension StorageNode {
  /// Returns the LSN up to which a segment may coalesce, because only the newest and the pinned versions are needed.
  func coalescePoint(_ i: Int, now: Instant) -> LSN {
    let bug = configuration.plantedBug
    let ignoresReaders = bug == .coalesceAboveMinReadPoint || bug == .collectIgnoringReadPoint
    var point = min(knownVDL, segments[i].scl)
    if !ignoresReaders { point = min(point, segments[i].minReadPoint) }
    point = min(point, retention.floor)
    if segments[i].kind == .tail, bug != .tailDropsUnheldRecords {
      let hasRoom = store.log.fullness < StorageNodeLimits.tailLogFullness
      point = min(point, segments[i].tailDropPoint(node: id, truncationEpoch: truncation.epoch, hasRoom: hasRoom))
    }
    return min(point, segments[i].heldBaseline(now: now))
  }

  /// Returns the next chunk to coalesce, and whether it can also be retired.
  ///
  /// This is normally the oldest sealed chunk. If local tail segments still need its records, it is the first chunk
  /// with uncoalesced records of a full segment. Otherwise, nodes that hold a full segment of one group and a tail
  /// segment of another could deadlock.
  mutating func chunkToCoalesce(now: Instant) -> (chunk: ChunkSummary, retires: Bool)? {
    guard configuration.isCoalescing, logFailure == nil, let oldest = store.log.oldestSealed else { return nil }
    guard mayCoalesce(oldest, now: now) else { return nil }
    if mayDropTails(oldest, now: now) { return (oldest, true) }
    for chunk in store.log.sealedChunks where hasPagesToCoalesce(chunk) {
      return mayCoalesce(chunk, now: now) ? (chunk, false) : nil
    }
    return nil
  }

  /// A segment that can raise its gcPoint to the baseline that a peer's copy needs.
  ///
  /// The records may be in the active chunk, which an idle volume never fills. The copy does not wait for
  /// `keepsLogForBackup`, which lasts for as long as a reader holds a read point from before the last recovery.
  func segmentToCoalesceForPeer(now: Instant) -> Int? {
    guard configuration.isCoalescing, logFailure == nil else { return nil }
    return segments.indices.first { i in
      guard segments[i].wantedGCPoint > segments[i].gcPoint else { return false }
      let segment = segments[i]
      return segment.kind == .full && !segment.isHydrating && !segment.needsRebuild
        && isCurrent(segment.readPointEpoch, segment) && segment.wantedGCPoint <= coalescePoint(i, now: now)
    }
  }

  /// Returns whether all records of full segments in the chunk may be coalesced.
  private func mayCoalesce(_ chunk: ChunkSummary, now: Instant) -> Bool {
    for span in chunk.groups {
      guard let i = index(of: span.group) else { continue }
      if segments[i].isHydrating || segments[i].needsRebuild { return false }
      // The relevant epoch is that of the PGMRPL, not the promised one: records up to the PGMRPL are final as of it.
      guard isCurrent(segments[i].readPointEpoch, segments[i]) else { return false }
      if keepsLogForBackup(i) { return false }
      guard segments[i].kind == .full else { continue }
      if end(of: span, i) > max(coalescePoint(i, now: now), segments[i].gcPoint) { return false }
    }
    return true
  }
  /// Whether a segment postpones coalescing so that a new writer can archive the log that the previous one held.
  ///
  /// A recovery raises PGMRPL above that log. While there is free space, the log stays until the new writer has moved
  /// PGMRPL beyond its recovery, which it does once its backup has caught up.
  private func keepsLogForBackup(_ i: Int) -> Bool {
    // A segment that is catching up may need the space, and its source has the log too.
    guard mayFoldLater, segments[i].catchUps.isEmpty, segments[i].pull == nil else { return false }
    guard isCurrent(volumeEpoch, segments[i]) else {
      // The recovery may be waiting for a peer that has no space for this log, and can only copy coalesced pages.
      let scl = segments[i].scl
      return !segments[i].peers.contains { $0.scl > .zero && $0.scl < scl }
    }
    return truncation.ranges.last.map { segments[i].minReadPoint <= $0.after } ?? false
  }
  /// Whether the tail segments need none of the chunk's records.
  private func mayDropTails(_ chunk: ChunkSummary, now: Instant) -> Bool {
    for span in chunk.groups {
      guard let i = index(of: span.group), segments[i].kind == .tail else { continue }
      if end(of: span, i) > max(coalescePoint(i, now: now), segments[i].gcPoint) { return false }
    }
    return true
  }
  /// Returns an upper bound on the LSNs of a segment's valid records in a chunk.
  ///
  /// If the chunk's last records are void, the span ends at the start of the truncation range. In a group without later
  /// writes, that LSN stays above the SCL forever, so it is capped at the segment's highest record.
  private func end(of span: ChunkGroup, _ i: Int) -> LSN { min(span.maxLSN, segments[i].chain.highest) }
  /// Returns whether the chunk has uncoalesced records of a full segment, or true if the index is unavailable.
  private mutating func hasPagesToCoalesce(_ chunk: ChunkSummary) -> Bool {
    for span in chunk.groups {
      guard let i = index(of: span.group), segments[i].kind == .full, end(of: span, i) > segments[i].gcPoint else {
        continue
      }
      // Compare the actual last record. The GC point stops there, so using `maxLSN` could select the chunk forever.
      do throws(StorageBackendError) {
        let last = try store.log.last(of: span.group, atOrBelow: span.maxLSN, from: &fetched)
        if fetched.isLacking || last?.lsn ?? .zero > segments[i].gcPoint { return true }
      } catch { return true }
    }
    return false
  }

  /// Stages as many pages of the current coalescing pass as one job may write.
  mutating func coalesceStep(now: Instant) {
    canCoalesce = false
    guard !defersCoalescing else { return }
    if coalescingPass == nil, !reads.isReading(for: .folding) { beginCleaning(isCoalescingDue: true) }
    guard cleaning == nil else { return cleanStep() }
    if coalescingPass == nil {
      attempt(.folding) { $0.beginPass(now: now) }
      canCoalesce = coalescingPass == nil && reads.isReading(for: .folding)
    }
    guard let current = coalescingPass, !current.isRetiring else { return }
    // A page copy has begun meanwhile. The pages coalesced so far remain valid, but no more may be written.
    if current.points.contains(where: { point in index(of: point.group).map { segments[$0].isHydrating } ?? false }) {
      coalescingPass = nil
      return
    }
    if current.isStaged {
      // All pages are installed once none is staged or being written, because a failed job would have ended the pass.
      // On a full disk, they can stay staged for some time.
      guard !store.pages.hasStaged, store.pages.flight == nil else { return }
      coalescingPass = nil
      raiseGCPoints(current)
      canCoalesce = chunkToCoalesce(now: now) != nil
      return
    }
    var highest = LSN.zero
    for point in current.points {
      if let i = index(of: point.group) { highest = max(highest, coalescePoint(i, now: now)) }
    }
    attempt(.folding, horizon: highest) { $0.stagePass(now: now) }
  }

  /// Stages the next pages of the pass, and finishes it if none is left.
  private mutating func stagePass(now: Instant) {
    guard var current = coalescingPass else { return }
    var budget = StorageNodeLimits.coalescePages * (mayFoldLater ? 1 : StorageNodeLimits.urgentCoalesceFactor)
    let start = current.cursor
    var progress = current.sequence == CoalescingPass.noChunk ? .finished : coalesceChunk(&current, &budget, now: now)
    coalescingCredit = max(coalescingCredit - (current.cursor - start), -StorageNodeLimits.coalescingCreditMax)
    if progress == .finished { progress = coalesceStrays(&current, &budget) }
    switch progress {
    case .finished: endPass(current, now: now)
    case .paused: coalescingPass = current
    case .failed: coalescingPass = nil  // The pass is retried after the corruption has been repaired.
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
    _ current: inout CoalescingPass, _ budget: inout Int, now: Instant
  ) -> CoalescingProgress {
    var passes = StorageNodeLimits.skippedPagesMax
    // After the first page with unfetched data, only this local cursor advances, to collect the reads of later pages.
    var cursor = current.cursor
    while true {
      if !fetched.isLacking { current.cursor = cursor }
      do throws(StorageBackendError) {
        guard try store.log.nextPage(ofChunk: current.sequence, cursor: &cursor, into: &passEntries, from: &fetched)
        else { break }
      } catch { return .failed }
      guard budget > 0, passes > 0 else { return .paused }
      guard let first = passEntries.first, let i = index(of: first.group), segments[i].kind == .full,
        let point = current.points.first(where: { $0.group == first.group })
      else { continue }
      if isCoalesced(passEntries) {
        passes -= 1
        continue
      }
      // An image that can stay in place costs no write now. If its page is removed in a later chunk, it never does.
      let stays = store.log.freeSpace == .enough && passEntries.last.flatMap { store.log.placeToKeep($0) } != nil
      let newest = stays ? point.through : max(point.through, min(point.reach, coalescePoint(i, now: now), horizon))
      let isWhole = passEntries.last?.kind != .delta || current.isBulkLoad
      switch coalescePage(i, first.page, through: newest, chunk: current.sequence, mayBeWhole: isWhole) {
      case .noted: passes -= StorageNodeLimits.skippedPagesMax / StorageNodeLimits.notedPages
      case .done: budget -= 1 + entries.count / StorageNodeLimits.recordsPerPage
      case .noRoom: return .paused
      case .failed: return .failed
      }
    }
    guard !fetched.isLacking else { return .paused }
    current.cursor = cursor
    return .finished
  }

  /// Stages the retirement of the chunk, if that is allowed, after all pages of the pass have been staged.
  private mutating func endPass(_ finished: CoalescingPass, now: Instant) {
    var current = finished
    guard current.sequence != CoalescingPass.noChunk else {
      current.isStaged = true
      return coalescingPass = current
    }
    // A peer may have begun a page copy meanwhile. The coalesced pages then remain valid, but the chunk must stay.
    let next = chunkToCoalesce(now: now)
    guard !fetched.isLacking else { return coalescingPass = current }
    guard let (chunk, retires) = next, chunk.sequence == current.sequence else {
      coalescingPass = nil
      return
    }
    guard current.retires, retires else {
      current.retires = false
      current.isStaged = true
      coalescingPass = current
      return
    }
    store.stageRetire(current.sequence)
    current.isRetiring = true
    coalescingPass = current
  }

  /// Returns the segment state that must become durable atomically with the coalesced pages.
  ///
  /// A removed page leaves no version that would show a read point to be too old. Only the PGMRPL shows that, so it
  /// must survive a restart, or an expired reader would be served a page of zeros.
  ///
  /// The new GC point is recorded with the retirement of the chunk, so that after a crash neither the SCL nor the GC
  /// point implies the presence of records that are gone.
  func factsOfCoalescing() -> [JournalFact] {
    var result: [JournalFact] = []
    for group in discarding {
      if let i = index(of: group) { result.append(.segment(facts(of: segments[i]))) }
    }
    guard let coalescingPass, coalescingPass.isRetiring else { return result }
    for point in coalescingPass.points {
      guard let i = index(of: point.group) else { continue }
      var facts = facts(of: segments[i])
      facts.gcPoint = max(facts.gcPoint, point.through)
      result.append(.segment(facts))
    }
    return result
  }

  /// Starts a pass over the next chunk, or one that a peer's page copy needs.
  private mutating func beginPass(now: Instant) {
    guard let (chunk, retires) = chunkToCoalesce(now: now) else {
      guard !fetched.isLacking, let i = segmentToCoalesceForPeer(now: now) else { return }
      let wanted = segments[i].wantedGCPoint
      return coalescingPass = CoalescingPass(
        sequence: CoalescingPass.noChunk, points: [(segments[i].group, wanted, wanted)], retires: false)
    }
    var points: [(group: ProtectionGroupID, through: LSN, reach: LSN)] = []
    for span in chunk.groups {
      guard let i = index(of: span.group) else { continue }
      // The new GC point must be the LSN of an actual record, because the next record links back to it.
      let last: RecordEntry?
      do throws(StorageBackendError) {
        last = try store.log.last(of: span.group, atOrBelow: span.maxLSN, from: &fetched)
      } catch { return }
      let through = max(last?.lsn ?? .zero, segments[i].gcPoint)
      points.append((span.group, through, store.log.reach(of: span.group, from: chunk.sequence)))
    }
    guard !fetched.isLacking else { return }
    let isBulkLoad = store.log.chunks.contains { $0.sequence == chunk.sequence && $0.isCold }
    coalescingPass = CoalescingPass(sequence: chunk.sequence, points: points, retires: retires, isBulkLoad: isBulkLoad)
  }

  /// Coalesces the pages that have records at or below the target LSNs in other chunks.
  private mutating func coalesceStrays(_ current: inout CoalescingPass, _ budget: inout Int) -> CoalescingProgress {
    while current.stray.point < current.points.count {
      let (group, through, _) = current.points[current.stray.point]
      passEntries.removeAll(keepingCapacity: true)
      if let i = index(of: group), segments[i].kind == .full,
        store.log.hasRecords(of: group, atOrBelow: through, outside: current.sequence)
      {
        do throws(StorageBackendError) {
          try store.log.records(
            of: group, after: max(segments[i].gcPoint, current.stray.after), through: through,
            limit: StorageNodeLimits.strayRecords, into: &passEntries, from: &fetched)
        } catch { return .failed }
        for k in passEntries.indices {
          let entry = passEntries[k]
          if !store.log.isIn(entry, chunk: current.sequence), !isCoalesced(entry) {
            guard budget > 0 else { return .paused }
            switch coalescePage(i, entry.page, through: through, chunk: current.sequence, mayBeWhole: false) {
            case .done, .noted: budget -= 1
            case .noRoom: return .paused
            case .failed: return .failed
            }
            if !fetched.isLacking {
              coalescingCredit = max(coalescingCredit - 1, -StorageNodeLimits.coalescingCreditMax)
            }
          }
          if !fetched.isLacking { current.stray.after = entry.lsn }
        }
      }
      guard !fetched.isLacking else { return .paused }
      if passEntries.count < StorageNodeLimits.strayRecords {
        current.stray = (current.stray.point + 1, .zero)
      }
    }
    return .finished
  }

  /// Returns whether the stored page already includes the record, as a result of coalescing another chunk.
  ///
  /// The result is always false for a discard record, because the page's tombstone may now be removable.
  private func isCoalesced(_ entry: RecordEntry) -> Bool {
    guard entry.kind != .discard, let version = store.pages.version(entry.group, entry.page) else { return false }
    return version >= entry.lsn
  }

  /// Returns whether the stored page already includes all of its records in a chunk.
  private func isCoalesced(_ records: [RecordEntry]) -> Bool {
    guard let last = records.last, isCoalesced(last) else { return false }
    return !records.contains { $0.kind == .discard }
  }

  /// Raises the GC points to the targets of the pass, except those of tail segments if the chunk is not retired.
  private mutating func raiseGCPoints(_ coalescingPass: CoalescingPass) {
    for point in coalescingPass.points {
      guard let i = index(of: point.group), point.through > segments[i].gcPoint else { continue }
      guard coalescingPass.retires || segments[i].kind == .full else { continue }
      segments[i].gcPoint = point.through
      recordFacts(i)
    }
  }

  /// Updates coalescing, page copies and repairs after a background job.
  mutating func ended(_ outcome: BackgroundOutcome, now: Instant, into out: inout [Outgoing]) {
    guard outcome.kind == .pages else { return }
    discarding.removeAll(keepingCapacity: true)
    let installed = incoming.isEmpty ? 0 : incoming[0].jobEnded(succeeded: outcome.succeeded)
    counters.baselinePagesInstalled += UInt64(installed)
    damages.jobEnded(succeeded: outcome.succeeded)
    if !outcome.succeeded {
      (coalescingPass, cleaning, mayClean) = (nil, nil, false)
    } else if let current = coalescingPass, current.isRetiring, outcome.retired.contains(current.sequence) {
      coalescingPass = nil
      counters.chunksRetired += 1
      for point in current.points {
        guard let i = index(of: point.group), point.through > segments[i].gcPoint else { continue }
        segments[i].gcPoint = point.through
      }
      canCoalesce = chunkToCoalesce(now: now) != nil
    }
    continueHydration(now: now, into: &out)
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
