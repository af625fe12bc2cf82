import BorealisCore
import BorealisWire

extension VolumeWriter {
  /// Copies the latest version of a page from memory and returns its LSN, or returns nil if `read` is needed.
  ///
  /// `buffer` must hold a whole page. The version may be above the VDL, because the writer sees its own changes
  /// immediately.
  @usableFromInline package mutating func readCached(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) -> LSN?
  {
    guard isOpen, buffer.count >= configuration.pageSize else { return nil }
    if let lsn = pages.readCached(page, head: vdl, into: buffer) {
      ensure(lsn < nextLSN || configuration.plantedBug != nil, "the cache has a page with an LSN that was never issued")
      return lsn
    }
    guard catalog.isKnownZero(page) else { return nil }
    UnsafeMutableRawBufferPointer(rebasing: buffer[..<configuration.pageSize])
      .initializeMemory(as: UInt8.self, repeating: 0)
    return .zero
  }
  /// Whether the last change of a page is neither cached nor durable, so that reading its latest version must wait.
  package func isHeadOutOfReach(_ page: PageID) -> Bool {
    pages.needed(for: page) > vdl && !pages.cache.contains(page)
  }

  /// Returns the first page range of `object`, from `index` on, that may hold data now or at any open read point.
  package func pagesInUse(of object: ObjectID, from index: UInt64) -> Range<UInt64>? {
    catalog.pagesInUse(of: object, from: index)
  }

  /// Starts a read of a page at `readPoint`, or of its latest version if that is nil.
  ///
  /// The result is delivered in `VolumeEffects.reads`, possibly by this call. A page that was never written reads as
  /// zeros with LSN 0. The errors are `.unavailable` after the timeout, `.invalidArgument` for a read point above the
  /// VDL, `.readPointTooOld`, `.damaged`, `.fenced` and `.closed`.
  @usableFromInline package mutating func read(
    _ page: PageID, at readPoint: LSN?, id: ReadID, now: Instant, into e: inout VolumeEffects
  ) {
    do throws(VolumeError) {
      try checkUsable("read")
      if let readPoint { try check(readPoint, page: page) }
    } catch {
      return e.fail(id, with: error)
    }
    if pages.finishFromCache(id, page, at: readPoint, head: vdl, into: &e) { return }
    guard let group = catalog.group(of: page), !catalog.isKnownZero(page) else {
      return e.finish(id, with: pages.zeros)
    }
    pages.cacheMisses += 1
    if let readPoint {
      return pages.ask(page, group: group, at: readPoint, purpose: .point(id), groups: groups, now: now, into: &e)
    }
    if pages.pending.join(page, id: id) {
      pages.joinedReads += 1
      // This read now waits for an earlier request for the same page. That request may be a prefetch with which a
      // sequential scan has caught up, so prefetch further pages if any are due.
      _ = readAhead(now: now, into: &e)
      return
    }
    let needed = pages.needed(for: page)
    pages.pending.begin(page, group: group, needed: needed, askedAt: needed <= vdl ? vdl : nil, id: id, now: now)
    guard needed <= vdl else { return }
    if let run = pages.ahead.follows(page) {
      askForRun(run, isFirstPending: true, now: now, into: &e)
    } else {
      pages.ask(page, group: group, at: vdl, purpose: .head, groups: groups, now: now, into: &e)
    }
  }
  private func check(_ readPoint: LSN, page: PageID) throws(VolumeError) {
    if readPoint > vdl {
      throw VolumeError(
        .invalidArgument, operation: "read", lsn: readPoint, page: page, detail: "the read point is above VDL \(vdl)")
    }
    if readPoint < minReadPoint { throw VolumeError(.readPointTooOld, operation: "read", lsn: readPoint, page: page) }
  }

  /// Returns true once each time a sequential scan needs more pages prefetched.
  ///
  /// The driver then calls `readAhead` on a thread other than that of the scan.
  @usableFromInline package mutating func takeReadAheadWish() -> Bool { pages.ahead.takePrefetchDue() }

  /// Requests the next run of pages to prefetch, and returns whether more may be due.
  package mutating func readAhead(now: Instant, into e: inout VolumeEffects) -> Bool {
    guard let run = pages.nextRun(isOpen: isOpen) else { return false }
    askForRun(run, isFirstPending: false, now: now, into: &e)
    return true
  }
  private mutating func askForRun(_ run: Range<PageID>, isFirstPending: Bool, now: Instant, into e: inout VolumeEffects)
  {
    let failed = pages.askForRun(run, isFirstPending: isFirstPending, of: storage, now: now, into: &e)
    if let failed { complete(failed, now: now, into: &e) }
  }

  var storage: PageReads.Storage<WriterGroup> {
    PageReads.Storage(catalog: catalog, groups: groups, head: vdl, knowsUntouched: true)
  }
  /// Requests the pending pages whose last change has become durable.
  ///
  /// Storage serves pages only up to the VDL, so the read of an uncached page with a later change has had to wait.
  mutating func issueWaitingReads(now: Instant, into e: inout VolumeEffects) {
    var cursor = 0
    while let waiting = pages.pending.nextReady(vdl: vdl, askingAt: vdl, from: &cursor) {
      pages.ask(waiting.page, group: waiting.group, at: vdl, purpose: .head, groups: groups, now: now, into: &e)
    }
  }
  mutating func tickReads(now: Instant, into e: inout VolumeEffects) {
    for read in pages.tick(groups: groups, now: now, into: &e) { complete(.page(read), now: now, into: &e) }
    while let run = pages.segments.takeExpiredRun(now: now) { complete(.run(run), now: now, into: &e) }
    pages.failUnasked("the latest change of the page is not durable", now: now, into: &e)
  }

  /// Handles the result of a request to storage, and closes the read point that the request kept open.
  mutating func complete(_ answer: PageReads.Answer, now: Instant, into e: inout VolumeEffects) {
    let leftover = pages.complete(answer, of: storage, now: now, into: &e)
    switch leftover {
    case .catalog(let read): completeCatalog(read, now: now, into: &e)
    case .headTooOld(let page, let readPoint): retryRead(page, askedAt: readPoint, now: now, into: &e)
    case nil: break
    }
    updateMinReadPoint()
  }
  /// Retries a read at the current VDL after storage has rejected its read point as too old.
  private mutating func retryRead(_ page: PageID, askedAt readPoint: LSN, now: Instant, into e: inout VolumeEffects) {
    guard pages.pending.isAwaited(page, at: readPoint) else { return }
    if let group = catalog.group(of: page) {
      pages.askAgain(page, group: group, of: storage, now: now, into: &e)
    } else {
      // The page's extent was discarded in the meantime, so the page now reads as zeros.
      for id in pages.pending.take(page)?.ids ?? [] { read(page, at: nil, id: id, now: now, into: &e) }
    }
  }
  /// Completes the waiting reads of the pages that the last mini-transaction has put in the cache.
  mutating func completeOverwrittenReads(now: Instant, into e: inout VolumeEffects) {
    guard !overwrittenPending.isEmpty else { return }
    let waiting = overwrittenPending
    overwrittenPending.removeAll()
    for page in waiting {
      for id in page.ids { read(page.page, at: nil, id: id, now: now, into: &e) }
    }
  }

  // MARK: Catalog

  /// Writes the catalog of a new volume: its first mini-transaction.
  mutating func createCatalog(now: Instant, into e: inout VolumeEffects) {
    loader.finish()
    emitSuperblock(now: now, into: &e)
    finishTransaction(timestamp: 0, now: now, into: &e)
  }
  private mutating func completeCatalog(
    _ completion: SegmentReads.Completion, now: Instant, into e: inout VolumeEffects
  ) {
    guard case .success(let (lsn, image)) = completion.result else {
      // The read can be retried indefinitely at the same read point, the recovered VDL. That read point cannot become
      // too old, because the PGMRPL stays there until the volume is open.
      if !fenced { pages.askCatalog(completion.page, at: completion.readPoint, groups: groups, now: now, into: &e) }
      return
    }
    loader.receive(completion.page, lsn: lsn, image: image, into: &catalog)
    // The catalog is absent if the volume's first writer stopped before the catalog was durable.
    if loader.phase == .absent { createCatalog(now: now, into: &e) }
    while let page = loader.next(parallelMax: pages.limits.catalogReads) {
      pages.askCatalog(page, at: loader.readPoint, groups: groups, now: now, into: &e)
    }
    if loader.phase == .done { considerGrowth(now: now, into: &e) }
  }
}
