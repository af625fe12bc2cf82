import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The scrubber reads all slots and records in turn, so that corruption is found before a read needs them.

extension StorageNode {
  /// The scrubber's state is saved after this fraction of `scrubPeriod` (one minute), and then ten times less often.
  static let firstScrubSaveDivisor: UInt64 = 7 * 24 * 60

  /// Verifies the next slots and records, and frees versions that are no longer needed.
  mutating func scrub(now: Instant) {
    if scrubState.pagesBeganAt == 0 { scrubState.pagesBeganAt = wallClockSeconds }
    let slotCount = store.pages.slotCount
    let elapsed = Double(wallClockSeconds) - Double(scrubState.pagesBeganAt)
    let isLate = Double(scrubState.slot) < Double(slotCount) * elapsed * 1e9 / Double(configuration.plannedScrubTime)
    scrubPace = ScrubPace(slotCount: slotCount, logBytes: store.log.usedBytes, isLate: isLate, configuration)
    nextScrub = now.next(multipleOf: scrubPace.interval)
    verifyNextPlaces()
    if now >= nextScrubSave, backgroundFailure == nil, logFailure == nil, store.log.freeSpace != .none {
      nextScrubSave = now.advanced(byNanoseconds: configuration.scrubPeriod / Self.firstScrubSaveDivisor * 10)
      _ = store.record(.segment(scrubState.facts))
    }
    guard backgroundJob == nil else { return }
    let gcPoints = segments.map { (group: $0.group.ahead, lsn: $0.gcPoint) }
    store.pages.stagePrune(
      pins: retention.pins, ahead: gcPoints, cursor: &pruneCursor,
      limit: max(StorageNodeLimits.prunesPerTick, scrubPace.slots))
  }

  /// Verifies the next slots and records, and moves on once their bytes have been read.
  mutating func verifyNextPlaces() {
    attempt(.scrub) { node in
      var state = node.scrubState
      let count = node.scrubPages(&state) + node.scrubLog(&state)
      guard !node.fetched.isLacking else { return }
      node.scrubState = state
      node.counters.scrubbed += UInt64(count)
    }
  }

  /// Returns the number of slots that it has checked.
  private mutating func scrubPages(_ state: inout ScrubState) -> Int {
    for count in 0..<scrubPace.slots {
      guard let result = try? store.pages.scrub(&state.slot, from: &fetched) else { return count }
      switch result {
      case .good: break
      case .damaged(let group, let page, let lsn):
        if index(of: group) != nil { foundDamage(page: page, lsn: lsn, group: group) }
        if group.isAhead { replaceVersionAhead(PageStore.Key(group: group.ofAhead, page: page), lsn: lsn) }
      case .end:
        (state.slot, state.pagesBeganAt, state.pagesEndedAt) = (0, wallClockSeconds, wallClockSeconds)
        if !fetched.isLacking { store.log.retryUnreadable() }
        return count + 1
      }
    }
    return scrubPace.slots
  }

  /// Returns the number of records that it has checked.
  private mutating func scrubLog(_ state: inout ScrubState) -> Int {
    entries.removeAll(keepingCapacity: true)
    if state.segment < segments.count {
      let i = state.segment
      let last = min(state.lastRecord ?? .max, segments[i].scl)
      let after = max(state.record, segments[i].gcPoint)
      if after < last {
        do throws(StorageBackendError) {
          try store.log.records(
            of: segments[i].group, after: after, through: last, limit: scrubPace.records, into: &entries,
            from: &fetched)
        } catch {
          // The pass continues, so that one unreadable index does not leave the other segments unverified.
          state.hasSkippedRecords = true
        }
      }
      (state.record, state.lastRecord) = (entries.last?.lsn ?? .zero, entries.isEmpty ? nil : last)
      if entries.isEmpty { state.segment += 1 }
    }
    if state.segment >= segments.count {
      if !state.hasSkippedRecords { state.logEndedAt = wallClockSeconds }
      (state.segment, state.record, state.lastRecord, state.hasSkippedRecords) = (0, .zero, nil, false)
    }
    for k in entries.indices { _ = readRecord(entries[k]) }
    return entries.count
  }

  /// The age and the progress of the pass, over the pages or over the log, that ended longer ago.
  var scrubReport: ScrubReport? {
    guard configuration.scrubInterval > 0 else { return nil }
    let state = scrubState
    var part = Double(state.slot) / Double(max(1, store.pages.slotCount))
    if state.logEndedAt < state.pagesEndedAt, state.segment < segments.count {
      let (first, last) = (segments[state.segment].gcPoint, state.lastRecord ?? segments[state.segment].scl)
      let within =
        state.record > first && last > first
        ? Double(state.record.value - first.value) / Double(last.value - first.value) : 0
      part = (Double(state.segment) + min(1, within)) / Double(segments.count)
    }
    let ended = min(state.pagesEndedAt, state.logEndedAt)
    return ScrubReport(
      percent: Int(min(0.99, part) * 100), ageSeconds: ended == 0 ? nil : UInt64(max(wallClockSeconds, ended) - ended))
  }
}
