import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Reads all page slots and log records of a node in turn, so that corruption is found before a read needs them.
///
/// A *pass* is one traversal of all page slots or of the whole log. The two kinds advance independently.
struct Scrubber: Sendable {
  /// The divisor that turns `scrubPeriod` into the time until the progress is first saved in the journal.
  ///
  /// `scrubPeriod` is the time in which all data is to be verified once. With its default of a week, the first save
  /// comes after one minute. The interval between later saves is ten times as long.
  private static let firstScrubSaveDivisor: UInt64 = 7 * 24 * 60

  private var scrubState: ScrubState = ScrubState()
  private var pace: ScrubPace = ScrubPace()
  private var pruneCursor: Int = 0
  private(set) var nextScrub: Instant
  private var nextScrubSave: Instant
  /// The wall-clock time in seconds since 1970, which the driver keeps up to date.
  var wallClockSeconds: UInt32 = 1
  private(set) var scrubbed: UInt64 = 0

  init(configuration: StorageNodeConfiguration, durable: JournalState, now: Instant) {
    nextScrub = now.advanced(byNanoseconds: configuration.scrubInterval)
    nextScrubSave = now.advanced(byNanoseconds: configuration.scrubPeriod / Self.firstScrubSaveDivisor)
    // The journal stores the progress as the state of a segment, under a group ID that no real group has.
    if let facts = durable.segment(ScrubState.group) { scrubState = ScrubState(facts) }
  }

  /// Verifies the next slots and records, and if `mayPrune` is set, frees page versions that are no longer needed.
  mutating func step(
    mayPrune: Bool, now: Instant, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) {
    if scrubState.pagesBeganAt == 0 { scrubState.pagesBeganAt = wallClockSeconds }
    let slotCount = store.pages.slotCount
    let elapsed = Double(wallClockSeconds) - Double(scrubState.pagesBeganAt)
    let isLate =
      Double(scrubState.slot) < Double(slotCount) * elapsed * 1e9 / Double(state.configuration.plannedScrubTime)
    pace = ScrubPace(slotCount: slotCount, logBytes: store.log.usedBytes, isLate: isLate, state.configuration)
    nextScrub = now.next(multipleOf: pace.interval)
    verifyNext(state, &store, &reader)
    if now >= nextScrubSave, store.health.backgroundFailure == nil, store.health.logFailure == nil,
      store.log.freeSpace != .none
    {
      nextScrubSave = now.advanced(byNanoseconds: state.configuration.scrubPeriod / Self.firstScrubSaveDivisor * 10)
      // Nothing waits for this journal entry to become durable, because losing it only repeats some scrubbing.
      _ = store.record(.segment(scrubState.facts))
    }
    guard mayPrune else { return }
    let gcPoints = state.segments.map { (group: $0.group.ahead, lsn: $0.gcPoint) }
    store.pages.stagePrune(
      pins: state.retention.pins, ahead: gcPoints, cursor: &pruneCursor,
      limit: max(StorageNodeLimits.prunesPerTick, pace.slots))
  }

  /// Verifies the next slots and records, and advances the progress in `scrubState` past them.
  ///
  /// If some of their bytes have not been read from the disk yet, a read job is queued and the progress stays
  /// unchanged. The verification runs again when that job has completed.
  mutating func verifyNext(_ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader) {
    reader.attempt(.scrub, &store) { store, reader in
      var progress = scrubState
      let count = scrubPages(&progress, state, &store, &reader) + scrubLog(&progress, state, &store, &reader)
      guard !reader.isLacking else { return }
      scrubState = progress
      scrubbed += UInt64(count)
    }
  }

  /// Returns the number of slots that it has checked.
  private func scrubPages(
    _ progress: inout ScrubState, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> Int {
    for count in 0..<pace.slots {
      guard let result = try? store.pages.scrub(&progress.slot, from: &reader.reads.fetched) else {
        // The backend has failed without showing whether the page is intact. The next step continues after this slot.
        progress.hasSkippedPages = true
        return count
      }
      switch result {
      case .good: break
      case .damaged(let group, let page, let lsn):
        if state.index(of: group) != nil { reader.damages.foundDamage(page: page, lsn: lsn, group: group, store) }
        if group.isAhead {
          reader.replaceVersionAhead(PageStore.Key(group: group.ofAhead, page: page), lsn: lsn, &store)
        }
      case .end:
        if !progress.hasSkippedPages { progress.pagesEndedAt = wallClockSeconds }
        (progress.slot, progress.pagesBeganAt, progress.hasSkippedPages) = (0, wallClockSeconds, false)
        if !reader.isLacking { store.log.retryUnreadable() }
        return count + 1
      }
    }
    return pace.slots
  }

  /// Returns the number of records that it has checked.
  private func scrubLog(
    _ progress: inout ScrubState, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> Int {
    reader.entries.removeAll(keepingCapacity: true)
    if progress.segment < state.segments.count {
      let i = progress.segment
      let last = min(progress.lastRecord ?? .max, state.segments[i].scl)
      let after = max(progress.record, state.segments[i].gcPoint)
      if after < last {
        do throws(StorageBackendError) {
          try store.log.records(
            of: state.segments[i].group, after: after, through: last, limit: pace.records, into: &reader.entries,
            from: &reader.reads.fetched)
        } catch {
          // The pass continues, so that one unreadable index does not leave the other segments unverified.
          progress.hasSkippedRecords = true
        }
      }
      (progress.record, progress.lastRecord) = (reader.entries.last?.lsn ?? .zero, reader.entries.isEmpty ? nil : last)
      if reader.entries.isEmpty { progress.segment += 1 }
    }
    if progress.segment >= state.segments.count {
      if !progress.hasSkippedRecords { progress.logEndedAt = wallClockSeconds }
      (progress.segment, progress.record, progress.lastRecord, progress.hasSkippedRecords) = (0, .zero, nil, false)
    }
    for k in reader.entries.indices {
      let entry = reader.entries[k]
      if reader.readRecord(entry, &store) { continue }
      // The read has failed. If the record is listed in `reader.damages`, it is known to be corrupt and counts as
      // checked. Otherwise it is unknown whether the record is intact, so this pass does not count as complete.
      if !reader.damages.contains(record: entry.lsn, group: entry.group) { progress.hasSkippedRecords = true }
    }
    return reader.entries.count
  }

  /// Reports on the pass over the pages or the pass over the log, whichever was last completed longer ago.
  func report(_ state: ProtocolState, _ store: borrowing NodeStore) -> ScrubReport? {
    guard state.configuration.scrubInterval > 0 else { return nil }
    let progress = scrubState
    var part = Double(progress.slot) / Double(max(1, store.pages.slotCount))
    if progress.logEndedAt < progress.pagesEndedAt, progress.segment < state.segments.count {
      let (first, last) = (
        state.segments[progress.segment].gcPoint, progress.lastRecord ?? state.segments[progress.segment].scl
      )
      let within =
        progress.record > first && last > first
        ? Double(progress.record.value - first.value) / Double(last.value - first.value) : 0
      part = (Double(progress.segment) + min(1, within)) / Double(state.segments.count)
    }
    let ended = min(progress.pagesEndedAt, progress.logEndedAt)
    return ScrubReport(
      percent: Int(min(0.99, part) * 100), ageSeconds: ended == 0 ? nil : UInt64(max(wallClockSeconds, ended) - ended))
  }
}
