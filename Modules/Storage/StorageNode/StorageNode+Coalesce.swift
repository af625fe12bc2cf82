import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Folding the log into pages, and giving its chunks back (protocol §11).

/// A chunk of the log that is being folded into pages, over several jobs.
struct Fold: Sendable {
  /// The sequence of a fold that only raises a gcPoint for a peer, whichever chunks hold the records.
  static let noChunk: UInt64 = 0

  var sequence: UInt64
  var cursor = 0
  /// For each group: up to where its pages are brought.
  ///
  /// Every record of the chunk is at or below, and so may be records of younger chunks that came out of order: they are
  /// folded too, because gcPoint says that all is.
  ///
  /// `reach`: up to where a page is brought at once where it may go so far, which spares the chunks to come the work.
  var points: [(group: ProtectionGroupID, through: LSN, reach: LSN)]
  /// How far those strays have been looked for: which of `points`, and up to which record.
  var stray = (point: 0, after: LSN.zero)
  /// Whether the chunk goes when its pages are installed.
  ///
  /// Not so where tail segments still need its records: then only gcPoints rise, so that tail segments elsewhere can
  /// drop theirs.
  var retires = true
  /// Whether all pages are staged or installed, and the chunk goes with the next job.
  var isRetiring = false
  /// Whether all pages are staged, of a chunk that stays.
  var isStaged = false
  /// Whether the chunk is of a load, so that an image may follow whatever record a page has in it.
  var isOfLoad = false
}

extension StorageNode {
  /// The LSN at or below which no version is needed any more besides the newest and the pinned ones.
  func coalescePoint(_ i: Int, now: Instant) -> LSN {
    let bug = configuration.plantedBug
    let ignoresReaders = bug == .coalesceAboveMinReadPoint || bug == .collectIgnoringReadPoint
    var point = min(knownVDL, segments[i].scl)
    if !ignoresReaders { point = min(point, segments[i].minReadPoint) }
    point = min(point, retention.floor)
    if segments[i].kind == .tail, bug != .tailDropsUnheldRecords {
      let hasRoom = store.log.fullness < StorageNodeLimits.tailRoom
      point = min(point, segments[i].tailDropPoint(node: id, truncationEpoch: truncation.epoch, hasRoom: hasRoom))
    }
    return min(point, segments[i].heldBaseline(now: now))
  }

  /// The next chunk to fold, and whether it may be retired too.
  ///
  /// Normally the oldest sealed one, whole. Where tail segments of this node still need its records, the first that has
  /// something to fold for the full ones: else nodes that are full for one group and tail for another would wait for
  /// each other for ever.
  mutating func chunkToFold(now: Instant) -> (chunk: ChunkSummary, retires: Bool)? {
    guard configuration.isCoalescing, diskTrouble == nil, let oldest = store.log.oldestSealed else { return nil }
    guard mayFold(oldest, now: now) else { return nil }
    if mayDropTails(oldest, now: now) { return (oldest, true) }
    for chunk in store.log.sealedChunks where hasPagesToFold(chunk) {
      return mayFold(chunk, now: now) ? (chunk, false) : nil
    }
    return nil
  }

  /// A segment that can raise its gcPoint to the baseline that a peer's copy needs.
  ///
  /// The records may be in the active chunk, which an idle volume never fills. The copy does not wait for
  /// `keepsLogForBackup`, which lasts for as long as a reader holds a read point from before the last recovery.
  func segmentToFoldForPeer(now: Instant) -> Int? {
    guard configuration.isCoalescing, diskTrouble == nil else { return nil }
    return segments.indices.first { i in
      guard segments[i].wantedGCPoint > segments[i].gcPoint else { return false }
      let segment = segments[i]
      return segment.kind == .full && !segment.isHydrating && !segment.needsRebuild
        && isCurrent(segment.readPointEpoch, segment) && segment.wantedGCPoint <= coalescePoint(i, now: now)
    }
  }

  /// Whether everything of the full segments in the chunk may be folded.
  private func mayFold(_ chunk: ChunkSummary, now: Instant) -> Bool {
    for span in chunk.groups {
      guard let i = index(of: span.group) else { continue }
      if segments[i].isHydrating || segments[i].needsRebuild { return false }
      // Not of the epoch promised: what is at or below PGMRPL is settled as of the epoch that PGMRPL is of.
      guard isCurrent(segments[i].readPointEpoch, segments[i]) else { return false }
      if keepsLogForBackup(i) { return false }
      guard segments[i].kind == .full else { continue }
      if end(of: span, i) > max(coalescePoint(i, now: now), segments[i].gcPoint) { return false }
    }
    return true
  }
  /// Whether a segment postpones coalescing so that a new writer can archive the log that the previous one held.
  ///
  /// A recovery raises PGMRPL above that log. While there is room, the log stays until the new writer has moved PGMRPL
  /// beyond its recovery, which it does once its backup has caught up.
  private func keepsLogForBackup(_ i: Int) -> Bool {
    // A segment that is catching up may need the space, and its source has the log too.
    guard mayFoldLater, segments[i].catchUps.isEmpty, segments[i].pull == nil else { return false }
    guard isCurrent(volumeEpoch, segments[i]) else {
      // The recovery may be waiting for a peer that has no room for this log, and can only copy coalesced pages.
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
  /// Up to where the records of a segment in a chunk may go.
  ///
  /// Where the chunk's last ones are void, the span says only where the void begins. In a group that nobody has written
  /// to since, that is above SCL, and will stay so.
  private func end(of span: ChunkGroup, _ i: Int) -> LSN { min(span.maxLSN, segments[i].chain.highest) }
  /// Says yes where an index that would tell is not there.
  private mutating func hasPagesToFold(_ chunk: ChunkSummary) -> Bool {
    for span in chunk.groups {
      guard let i = index(of: span.group), segments[i].kind == .full, end(of: span, i) > segments[i].gcPoint else {
        continue
      }
      // The last record itself: gcPoint will not go beyond, and the chunk would be folded again and again.
      do throws(StorageBackendError) {
        let last = try store.log.last(of: span.group, atOrBelow: span.maxLSN, from: &fetched)
        if fetched.isLacking || last?.lsn ?? .zero > segments[i].gcPoint { return true }
      } catch { return true }
    }
    return false
  }

  /// Stages as much of a fold as one job may write.
  mutating func foldStep(now: Instant) {
    canFold = false
    guard !letsCommitsGoFirst else { return }
    if fold == nil, !reads.isReading(for: .folding) { beginCleaning(isFoldDue: true) }
    guard cleaning == nil else { return cleanStep() }
    if fold == nil {
      attempt(.folding) { $0.beginFold(now: now) }
      canFold = fold == nil && reads.isReading(for: .folding)
    }
    guard let current = fold, !current.isRetiring else { return }
    // A copy of pages has begun meanwhile: what is folded stays, and nothing more may come between.
    if current.points.contains(where: { point in index(of: point.group).map { segments[$0].isHydrating } ?? false }) {
      fold = nil
      return
    }
    if current.isStaged {
      // All its pages are installed when none waits (they may have to, for a full disk) and no job has failed.
      guard !store.pages.hasStaged, store.pages.flight == nil else { return }
      fold = nil
      raiseGCPoints(current)
      canFold = chunkToFold(now: now) != nil
      return
    }
    var highest = LSN.zero
    for point in current.points {
      if let i = index(of: point.group) { highest = max(highest, coalescePoint(i, now: now)) }
    }
    attempt(.folding, horizon: highest) { $0.stageFold(now: now) }
  }

  /// Stages the next pages of the fold, and its end where none is left.
  private mutating func stageFold(now: Instant) {
    guard var current = fold else { return }
    var budget = StorageNodeLimits.coalescePages * (mayFoldLater ? 1 : StorageNodeLimits.coalesceHaste)
    let start = current.cursor
    var progress = current.sequence == Fold.noChunk ? .finished : foldChunk(&current, &budget, now: now)
    foldCredit = max(foldCredit - (current.cursor - start), -StorageNodeLimits.foldCreditMax)
    if progress == .finished { progress = foldStrays(&current, &budget) }
    switch progress {
    case .finished: endFold(current, now: now)
    case .paused: fold = current
    case .failed: fold = nil  // tried again when what is damaged is repaired
    }
  }

  /// How a part of a step of folding has ended.
  private enum FoldProgress {
    /// All its pages are staged.
    case finished
    /// The job is full, or bytes are lacking: the next step goes on where the fold's cursors stand.
    case paused
    /// Something cannot be read.
    case failed
  }

  /// Folds the pages that have records in the fold's chunk.
  private mutating func foldChunk(_ current: inout Fold, _ budget: inout Int, now: Instant) -> FoldProgress {
    var passes = StorageNodeLimits.foldedPages
    // From the first page that lacks bytes on, only this cursor moves: the pages behind it just name their places.
    var cursor = current.cursor
    while true {
      if !fetched.isLacking { current.cursor = cursor }
      do throws(StorageBackendError) {
        guard try store.log.nextPage(ofChunk: current.sequence, cursor: &cursor, into: &foldEntries, from: &fetched)
        else { break }
      } catch { return .failed }
      guard budget > 0, passes > 0 else { return .paused }
      guard let first = foldEntries.first, let i = index(of: first.group), segments[i].kind == .full,
        let point = current.points.first(where: { $0.group == first.group })
      else { continue }
      if isFolded(foldEntries) {
        passes -= 1
        continue
      }
      // An image that can stay in place costs no write now. If its page is removed in a later chunk, it never does.
      let stays = store.log.diskRoom == .enough && foldEntries.last.flatMap { store.log.placeToKeep($0) } != nil
      let newest = stays ? point.through : max(point.through, min(point.reach, coalescePoint(i, now: now), horizon))
      let isWhole = foldEntries.last?.kind != .delta || current.isOfLoad
      switch foldPage(i, first.page, through: newest, chunk: current.sequence, mayBeWhole: isWhole) {
      case .noted: passes -= StorageNodeLimits.foldedPages / StorageNodeLimits.notedPages
      case .done: budget -= 1 + entries.count / StorageNodeLimits.recordsPerPage
      case .noRoom: return .paused
      case .failed: return .failed
      }
    }
    guard !fetched.isLacking else { return .paused }
    current.cursor = cursor
    return .finished
  }

  /// All pages of a fold are staged: has its chunk go with them, where it may.
  private mutating func endFold(_ finished: Fold, now: Instant) {
    var current = finished
    guard current.sequence != Fold.noChunk else {
      current.isStaged = true
      return fold = current
    }
    // A peer may have begun to copy a baseline meanwhile: what is folded stays, the chunk too.
    let next = chunkToFold(now: now)
    guard !fetched.isLacking else { return fold = current }
    guard let (chunk, retires) = next, chunk.sequence == current.sequence else {
      fold = nil
      return
    }
    guard current.retires, retires else {
      current.retires = false
      current.isStaged = true
      fold = current
      return
    }
    store.stageRetire(current.sequence)
    current.isRetiring = true
    fold = current
  }

  /// What segments must remember with the pages of a fold, both or neither.
  ///
  /// Of a page that goes no version is left to say that a read point is too old. PGMRPL says so, and a restart must not
  /// forget it: a reader that has expired would be shown zeros.
  ///
  /// With the chunk goes what gcPoint is then, so that neither SCL rests on records that are gone nor gcPoint promises
  /// records that are gone.
  func factsOfFold() -> [JournalFact] {
    var result: [JournalFact] = []
    for group in discarding {
      if let i = index(of: group) { result.append(.segment(facts(of: segments[i]))) }
    }
    guard let fold, fold.isRetiring else { return result }
    for point in fold.points {
      guard let i = index(of: point.group) else { continue }
      var facts = facts(of: segments[i])
      facts.gcPoint = max(facts.gcPoint, point.through)
      result.append(.segment(facts))
    }
    return result
  }

  /// Begins with the next chunk, where there is one.
  private mutating func beginFold(now: Instant) {
    guard let (chunk, retires) = chunkToFold(now: now) else {
      guard !fetched.isLacking, let i = segmentToFoldForPeer(now: now) else { return }
      let wanted = segments[i].wantedGCPoint
      return fold = Fold(sequence: Fold.noChunk, points: [(segments[i].group, wanted, wanted)], retires: false)
    }
    var points: [(group: ProtectionGroupID, through: LSN, reach: LSN)] = []
    for span in chunk.groups {
      guard let i = index(of: span.group) else { continue }
      // The last record, not the highest LSN: the gcPoint to come is a link of the chain.
      let last: RecordEntry?
      do throws(StorageBackendError) {
        last = try store.log.last(of: span.group, atOrBelow: span.maxLSN, from: &fetched)
      } catch { return }
      let through = max(last?.lsn ?? .zero, segments[i].gcPoint)
      points.append((span.group, through, store.log.reach(of: span.group, from: chunk.sequence)))
    }
    guard !fetched.isLacking else { return }
    let isOfLoad = store.log.chunks.contains { $0.sequence == chunk.sequence && $0.isCold }
    fold = Fold(sequence: chunk.sequence, points: points, retires: retires, isOfLoad: isOfLoad)
  }

  /// Folds the pages of records at or below the fold's points that stand in other chunks.
  private mutating func foldStrays(_ current: inout Fold, _ budget: inout Int) -> FoldProgress {
    while current.stray.point < current.points.count {
      let (group, through, _) = current.points[current.stray.point]
      foldEntries.removeAll(keepingCapacity: true)
      if let i = index(of: group), segments[i].kind == .full,
        store.log.hasRecords(of: group, atOrBelow: through, outside: current.sequence)
      {
        do throws(StorageBackendError) {
          try store.log.records(
            of: group, after: max(segments[i].gcPoint, current.stray.after), through: through,
            limit: StorageNodeLimits.strayRecords, into: &foldEntries, from: &fetched)
        } catch { return .failed }
        for k in foldEntries.indices {
          let entry = foldEntries[k]
          if !store.log.isIn(entry, chunk: current.sequence), !isFolded(entry) {
            guard budget > 0 else { return .paused }
            switch foldPage(i, entry.page, through: through, chunk: current.sequence, mayBeWhole: false) {
            case .done, .noted: budget -= 1
            case .noRoom: return .paused
            case .failed: return .failed
            }
            if !fetched.isLacking { foldCredit = max(foldCredit - 1, -StorageNodeLimits.foldCreditMax) }
          }
          if !fetched.isLacking { current.stray.after = entry.lsn }
        }
      }
      guard !fetched.isLacking else { return .paused }
      if foldEntries.count < StorageNodeLimits.strayRecords {
        current.stray = (current.stray.point + 1, .zero)
      }
    }
    return .finished
  }

  /// Whether a record's page was brought beyond it before, when another chunk was folded.
  ///
  /// Never so for a discard: with its last record the page may go altogether.
  private func isFolded(_ entry: RecordEntry) -> Bool {
    guard entry.kind != .discard, let version = store.pages.version(entry.group, entry.page) else { return false }
    return version >= entry.lsn
  }

  /// Whether a page was brought beyond all its records in a chunk.
  private func isFolded(_ records: [RecordEntry]) -> Bool {
    guard let last = records.last, isFolded(last) else { return false }
    return !records.contains { $0.kind == .discard }
  }

  /// What a fold has brought into pages is no longer needed from the log; of a chunk that stays, the tail segments' is.
  private mutating func raiseGCPoints(_ fold: Fold) {
    for point in fold.points {
      guard let i = index(of: point.group), point.through > segments[i].gcPoint else { continue }
      guard fold.retires || segments[i].kind == .full else { continue }
      segments[i].gcPoint = point.through
      recordFacts(i)
    }
  }

  /// A background job has ended.
  mutating func ended(_ outcome: BackgroundOutcome, now: Instant, into out: inout [Outgoing]) {
    guard outcome.kind == .pages else { return }
    discarding.removeAll(keepingCapacity: true)
    let installed = incoming.isEmpty ? 0 : incoming[0].jobEnded(succeeded: outcome.succeeded)
    counters.baselinePagesInstalled += UInt64(installed)
    damages.jobEnded(succeeded: outcome.succeeded)
    if !outcome.succeeded {
      (fold, cleaning, mayClean) = (nil, nil, false)
    } else if let current = fold, current.isRetiring, outcome.retired.contains(current.sequence) {
      fold = nil
      counters.chunksRetired += 1
      for point in current.points {
        guard let i = index(of: point.group), point.through > segments[i].gcPoint else { continue }
        segments[i].gcPoint = point.through
      }
      canFold = chunkToFold(now: now) != nil
    }
    continueHydration(now: now, into: &out)
  }
}

extension LogStore {
  /// Whether another chunk than `sequence` spans LSNs of the group at or below `bound`; cheap, may say yes for nothing.
  func hasRecords(of group: ProtectionGroupID, atOrBelow bound: LSN, outside sequence: UInt64) -> Bool {
    for chunk in chunks where chunk.sequence != sequence {
      if let part = chunk.group(group), part.minLSN <= bound { return true }
    }
    guard let run = index.run(of: group) else { return false }
    return index.runs[run].minLSN <= bound
  }
  /// Whether the record stands in that chunk.
  func isIn(_ entry: RecordEntry, chunk sequence: UInt64) -> Bool {
    let slot = Int(entry.position / UInt64(chunkSize))
    return slot < slotSequence.count && slotSequence[slot] == sequence
  }
}
