public import BorealisCore
import BorealisWire

extension VolumeWriter {
  /// The newest version of a page out of memory, copied into `buffer`; nil when storage must be asked (`read`).
  ///
  /// `buffer` must hold a whole page. The version may be above VDL: the writer sees its own changes at once.
  public mutating func readCached(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) -> LSN? {
    guard isOpen, buffer.count >= configuration.pageSize else { return nil }
    if let lsn = pages.readCached(page, into: buffer) {
      ensure(lsn < nextLSN || configuration.plantedBug != nil, "the cache has a page with an LSN that was never issued")
      return lsn
    }
    guard catalog.isKnownZero(page) else { return nil }
    UnsafeMutableRawBufferPointer(rebasing: buffer[..<configuration.pageSize])
      .initializeMemory(as: UInt8.self, repeating: 0)
    return .zero
  }
  /// Whether the last change of a page is neither in memory nor durable: then a read of the head waits until it is.
  public func isHeadOutOfReach(_ page: PageID) -> Bool {
    pages.needed(for: page) > vdl && !pages.cache.contains(page)
  }

  /// The first pages of `object` from `index` on that may hold data, for the head and every read point in use.
  public func pagesInUse(of object: ObjectID, from index: UInt64) -> Range<UInt64>? {
    catalog.pagesInUse(of: object, from: index)
  }

  /// Reads a page at the head (`readPoint` nil) or at a read point; ends in `VolumeEffects.reads`, maybe at once.
  ///
  /// Errors: `.unavailable` after the time limit, `.readPointTooOld`, `.damaged`, `.invalidArgument` for a read point
  /// above VDL, `.fenced`, `.closed`. Pages that were never written read as zeros with LSN 0.
  public mutating func read(
    _ page: PageID, at readPoint: LSN?, id: ReadID, now: Instant, into e: inout VolumeEffects
  ) {
    do throws(VolumeError) {
      try checkUsable("read")
      if let readPoint { try check(readPoint, page: page) }
    } catch {
      return e.fail(id, with: error)
    }
    if pages.finishFromCache(id, page, at: readPoint, into: &e) { return }
    guard let group = catalog.group(of: page), !catalog.isKnownZero(page) else {
      return e.finish(id, with: pages.zeros)
    }
    pages.cacheMisses += 1
    if let readPoint {
      return pages.ask(page, group: group, at: readPoint, purpose: .point(id), groups: groups, now: now, into: &e)
    }
    if pages.pending.join(page, id: id) {
      // Who has caught up with what was asked for ahead asks for more.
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

  /// True once when somebody who reads one page after the other wants more.
  ///
  /// The host then calls `readAhead`, on another thread than theirs.
  public mutating func takeReadAheadWish() -> Bool { pages.ahead.takeWish() }

  /// Asks storage for the next pages that are wanted ahead; returns whether there may be more.
  public mutating func readAhead(now: Instant, into e: inout VolumeEffects) -> Bool {
    guard let run = pages.nextRun(isOpen: isOpen) else { return false }
    askForRun(run, isFirstPending: false, now: now, into: &e)
    return true
  }
  private mutating func askForRun(_ run: Range<PageID>, isFirstPending: Bool, now: Instant, into e: inout VolumeEffects)
  {
    let failed = pages.askForRun(run, isFirstPending: isFirstPending, of: storage, now: now, into: &e)
    if let failed { complete(failed, now: now, into: &e) }
  }

  private var storage: PageReads.Storage<WriterGroup> {
    PageReads.Storage(catalog: catalog, groups: groups, head: vdl, knowsUntouched: true)
  }
  /// Asks storage for the pages whose last change VDL has reached.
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

  /// Takes the end of a request to storage, whose read point then holds nothing back any more.
  mutating func complete(_ answer: PageReads.Answer, now: Instant, into e: inout VolumeEffects) {
    let leftover = pages.complete(answer, of: storage, now: now, into: &e)
    switch leftover {
    case .catalog(let read): completeCatalog(read, now: now, into: &e)
    case .headTooOld(let page, let readPoint): readAnew(page, askedAt: readPoint, now: now, into: &e)
    case nil: break
    }
    updateMinReadPoint()
  }
  /// Reads a page at the present VDL, since storage no longer serves the one at which it was asked.
  private mutating func readAnew(_ page: PageID, askedAt readPoint: LSN, now: Instant, into e: inout VolumeEffects) {
    guard pages.pending.isAwaited(page, at: readPoint) else { return }
    if let group = catalog.group(of: page) {
      pages.askAgain(page, group: group, of: storage, now: now, into: &e)
    } else {
      // The page was given back meanwhile: it reads as zeros now.
      for id in pages.pending.take(page)?.ids ?? [] { read(page, at: nil, id: id, now: now, into: &e) }
    }
  }
  /// Ends the reads of pages that a mini-transaction has brought into the cache.
  mutating func completeLanded(now: Instant, into e: inout VolumeEffects) {
    guard !landed.isEmpty else { return }
    let waiting = landed
    landed.removeAll()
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
      // Opening goes on until it succeeds: at the VDL of the opening nothing is collected before it is open.
      if !fenced { pages.askCatalog(completion.page, at: completion.readPoint, groups: groups, now: now, into: &e) }
      return
    }
    loader.receive(completion.page, lsn: lsn, image: image, into: &catalog)
    // The first writer died before its catalog was durable.
    if loader.phase == .absent { createCatalog(now: now, into: &e) }
    while let page = loader.next() {
      pages.askCatalog(page, at: loader.readPoint, groups: groups, now: now, into: &e)
    }
    if loader.phase == .done { considerGrowth(now: now, into: &e) }
  }
}
