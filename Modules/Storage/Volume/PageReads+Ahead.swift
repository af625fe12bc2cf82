import BorealisCore
import BorealisWire

// Read-ahead requests *runs* of consecutive pages before they are needed; `ahead` detects scans and chooses the pages.
// Each page is registered in `pending`, so that changes made while it is being fetched are applied when it arrives.
extension PageReads {
  /// Returns the next pages to prefetch, or nil if there are none or no request can be sent now.
  mutating func nextRun(isOpen: Bool) -> Range<PageID>? {
    guard isOpen, segments.runs.count < limits.runsInFlight else {
      ahead.postpone()
      return nil
    }
    ahead.fit(latency: segments.shortestLatency)
    return ahead.next()
  }

  /// Requests the first run in `pages` whose pages are in neither cache and are not pending.
  ///
  /// A run stays within one protection group. It also excludes pages that are known to be zero, and pages whose last
  /// change is not durable yet. The pages after the run are given back to `ahead`, so that a later call of `nextRun`
  /// returns them.
  ///
  /// - Parameter isFirstPending: Whether the caller has already registered the first page for a waiting read.
  /// - Returns: A failed run if no node can serve it, which the caller must pass to `complete`.
  mutating func askForRun<Group>(
    _ pages: Range<PageID>, isFirstPending: Bool, of storage: Storage<Group>, now: Instant, into e: inout VolumeEffects
  ) -> Answer? {
    let (object, end, head) = (pages.lowerBound.object, pages.upperBound.index, storage.head)
    var index = pages.lowerBound.index
    local.expect(pages)
    while !isFirstPending, index < end, !canBeAsked(PageID(object: object, index: index), of: storage) { index += 1 }
    let first = PageID(object: object, index: index)
    guard index < end, let group = storage.group(of: first) else { return nil }
    var count = 0
    while index < end {
      let page = PageID(object: object, index: index)
      if index > first.index || !isFirstPending {
        guard canBeAsked(page, of: storage), storage.group(of: page) == group else { break }
        pending.beginAhead(page, group: group, askedAt: head, now: now)
      }
      count += 1
      index += 1
    }
    if index < end { ahead.giveBack(object, from: index) }
    pagesAhead += UInt64(isFirstPending ? count - 1 : count)
    readPoints.open(head)
    let required = storage.groups[Int(group.value)].tail.required(at: head)
    let isAsked = segments.beginRun(
      first, count: count, group: group, at: head, requiredSCL: required, now: now, groups: storage.groups,
      into: &e.sends)
    return isAsked ? nil : .run(SegmentReads.CompletedRun(first: first, count: count, readPoint: head, pages: nil))
  }
  func canBeAsked<Group>(_ page: PageID, of storage: Storage<Group>) -> Bool {
    if cache.contains(page) || pending.contains(page) || local.find(page) != nil { return false }
    if storage.knowsUntouched, storage.catalog.isKnownZero(page) { return false }
    return needed(for: page) <= storage.head
  }

  /// Caches the pages of a run, and individually requests each missing page for which a read is waiting.
  mutating func complete<Group>(
    _ run: SegmentReads.CompletedRun, of storage: Storage<Group>, now: Instant, into e: inout VolumeEffects
  ) {
    readPoints.close(run.readPoint)
    run.pages?.forEach { number, lsn, image in
      guard let waiting = takeAwaited(run.page(number), at: run.readPoint) else { return }
      // LSN 0 means that storage has no such page. Its zeros are cached only if a read is waiting for them.
      if lsn == .zero, waiting.ids.isEmpty { return }
      install(waiting, lsn: lsn, image, at: run.readPoint, head: storage.head, into: &e)
    }
    for number in (run.pages?.count ?? 0)..<run.count {
      let page = run.page(number)
      guard pending.isAwaited(page, at: run.readPoint) else { continue }
      if pending.hasCallers(page), let group = storage.group(of: page) {
        askAgain(page, group: group, of: storage, now: now, into: &e)
      } else {
        // If no read is waiting, the page is only removed from `pending`. Otherwise, the page has no group because its
        // extent was discarded, so the reads get zeros.
        for id in pending.take(page)?.ids ?? [] { e.finish(id, with: zeros) }
      }
    }
  }
}

extension VolumeCatalog {
  /// Whether a page is certainly all zero because it was never written, which only a writer's catalog can tell.
  ///
  /// The writer tracks the highest written page of each extent that it has assigned to a protection group. Readers do
  /// not track this.
  func isKnownZero(_ page: PageID) -> Bool {
    guard page.object != .catalog else { return false }
    guard let entry = entry(of: page) else { return true }
    return isUntouched(page, entry: entry)
  }
}
