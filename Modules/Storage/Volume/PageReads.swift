import BorealisCore
import BorealisWire

/// The read path of a writer or a reader, which serves pages from the cache and fetches misses from storage.
///
/// The *head* is the LSN at which the latest version of a page is fetched: the VDL for a writer, and the applied VDL
/// for a reader. The *owner*, which is that writer or reader, applies changes to the pages in `cache`, and uses
/// `pending` to queue the changes to pages that are being fetched.
struct PageReads: ~Copyable, Sendable {
  /// The owner's catalog, groups and head, which it passes to each call that may have to contact storage.
  struct Storage<Group: ReadableGroup> {
    let catalog: VolumeCatalog
    let groups: [Group]
    let head: LSN
    /// Whether the catalog knows which pages of an extent were never written, as only a writer's does.
    let knowsUntouched: Bool

    /// Returns the group that stores a page, or nil if the page is not mapped.
    func group(of page: PageID) -> ProtectionGroupID? {
      catalog.group(of: page).flatMap { Int($0.value) < groups.count ? $0 : nil }
    }
  }
  /// The result of a request to storage, which may be a failure.
  enum Answer {
    case page(SegmentReads.Completion)
    case run(SegmentReads.CompletedRun)
  }
  /// An answer that a writer and a reader treat differently, and that `complete` therefore leaves to them.
  enum Leftover {
    /// The read of a catalog page has succeeded or failed.
    case catalog(SegmentReads.Completion)
    /// Storage rejected a read of a page's latest version, because the head at the time of the request is now too old.
    case headTooOld(PageID, at: LSN)
  }
  private struct BlindWrite: Sendable {
    var lsn: LSN
    var page: PageID
  }

  var cache: PageCache
  var local: LocalCache
  var pending = PendingPages()
  var ahead: ReadAhead
  var workingSet = WorkingSet()
  var segments: SegmentReads
  /// The read points whose page versions storage must keep: those that the owner's callers have opened, and one for
  /// each read in progress.
  var readPoints = ReadPoints()
  /// The last LSN of each page with a blind write, which is a change above the head to an uncached page.
  ///
  /// It is always empty in a reader.
  private var blind: [PageID: LSN] = [:]
  private var blindQueue = Ring(filler: BlindWrite(lsn: .zero, page: PageID(object: ObjectID(0), index: 0)))
  private let plantedBug: PlantedBug?

  var cacheHits: UInt64 = 0
  var cacheMisses: UInt64 = 0
  var pagesAhead: UInt64 = 0
  /// The misses that have waited for an earlier request, and so have caused no read of their own.
  var joinedReads: UInt64 = 0
  /// The number of cached pages that were dropped because they did not match their checksums.
  private(set) var damagedFrames: UInt64 = 0
  private var reportedDamagedFrames: UInt64 = 0
  let limits: VolumeLimits

  init(
    cache: consuming PageCache, readAheadPages: Int, limits: VolumeLimits, segments: SegmentReads,
    plantedBug: PlantedBug?
  ) {
    ahead = ReadAhead(window: readAheadPages, capacity: cache.capacity, limits: limits)
    self.limits = limits
    local = LocalCache(pageSize: cache.pageSize, limits: limits, plantedBug: plantedBug)
    self.cache = cache
    self.segments = segments
    self.plantedBug = plantedBug
  }

  // MARK: The cache

  /// Returns the frame of a cached page that matches its checksum; every use of a frame's contents begins here.
  ///
  /// A damaged page is dropped, and is then treated like any other uncached page. Storage has all of its changes as
  /// soon as the head has reached them, because each of them was logged before the damage or from a verified frame.
  mutating func intactFrame(of page: PageID, head: LSN) -> Int? {
    guard let frame = cache.find(page) else { return nil }
    if cache.isIntact(frame) || plantedBug == .trustCachedBase { return frame }
    if cache.lsn(frame) > head { noteBlindWrite(page, lsn: cache.lsn(frame)) }
    cache.remove(page)
    damagedFrames += 1
    return nil
  }
  /// Copies the latest version of a page into `buffer` and returns its LSN, or returns nil on a cache miss.
  mutating func readCached(_ page: PageID, head: LSN, into buffer: UnsafeMutableRawBufferPointer) -> LSN? {
    ahead.note(page)
    workingSet.note(page)
    guard let frame = intactFrame(of: page, head: head) else { return nil }
    buffer.copyMemory(from: cache.contents(frame))
    cacheHits += 1
    return cache.lsn(frame)
  }
  /// Completes a read from the cache, or returns false if no cached version is valid at the read point.
  mutating func finishFromCache(
    _ id: ReadID, _ page: PageID, at readPoint: LSN?, head: LSN, into e: inout VolumeEffects
  ) -> Bool {
    workingSet.note(page)
    guard let frame = intactFrame(of: page, head: head) else { return false }
    let lsn = cache.lsn(frame)
    // LSN 0 means that storage reported the page as absent, but it may have existed at an earlier read point.
    if let readPoint, lsn == .zero || lsn > readPoint { return false }
    cacheHits += 1
    e.finish(id, with: PageImage(lsn: lsn, bytes: Array(cache.contents(frame))))
    return true
  }
  /// The image of a page that was never written.
  var zeros: PageImage { PageImage(lsn: .zero, bytes: [UInt8](repeating: 0, count: cache.pageSize)) }
  /// Assigns a cache frame to a page, or returns nil if no page can be evicted.
  mutating func insert(_ page: PageID, lsn: LSN, head: LSN) -> Int? {
    guard let frame = cache.insert(page, lsn: lsn, vdl: head, plantedBug: plantedBug) else { return nil }
    if let evicted = cache.evicted { local.offer(evicted, cache.contents(frame)) }
    return frame
  }
  mutating func resizeCache(bytes: Int) {
    cache.resize(bytes: bytes)
    ahead.fit(capacity: cache.capacity)
  }
  mutating func trimCache(head: LSN) -> CacheTrim { cache.trim(vdl: head, plantedBug: plantedBug) }
  /// Returns the cache and replaces it with an empty one of the minimum size.
  mutating func takeCache() -> PageCache {
    var taken = PageCache(pageSize: cache.pageSize, bytes: 0)
    swap(&taken, &cache)
    taken.closeDirectory()
    local.removeAll()
    return taken
  }

  // MARK: Pages that were changed outside the cache

  /// The LSN that the head must reach before storage has the newest version of a page that is not in the cache.
  func needed(for page: PageID) -> LSN { blind[page] ?? .zero }
  mutating func noteBlindWrite(_ page: PageID, lsn: LSN) {
    blind[page] = lsn
    blindQueue.append(BlindWrite(lsn: lsn, page: page))
  }
  /// Notes that the cache has the newest version of a page now.
  mutating func forgetBlindWrites(of page: PageID) { blind[page] = nil }
  /// Notes that storage has all changes up to `head` now.
  mutating func forgetBlindWrites(upTo head: LSN) {
    while let write = blindQueue.first, write.lsn <= head {
      if blind[write.page] == write.lsn { blind[write.page] = nil }
      blindQueue.popFirst()
    }
  }

  // MARK: Requests

  /// Requests one page from storage, and keeps the read point open until the read completes.
  mutating func ask<Group: ReadableGroup>(
    _ page: PageID, group: ProtectionGroupID, at readPoint: LSN, purpose: SegmentReads.Purpose, groups: [Group],
    now: Instant, into e: inout VolumeEffects
  ) {
    readPoints.open(readPoint)
    let required = groups[Int(group.value)].tail.required(at: readPoint)
    segments.begin(
      page, group: group, at: readPoint, requiredSCL: required, purpose: purpose, now: now, groups: groups,
      into: &e.sends)
  }
  /// Requests a page of the catalog, which is stored in group 0.
  mutating func askCatalog<Group: ReadableGroup>(
    _ page: PageID, at readPoint: LSN, groups: [Group], now: Instant, into e: inout VolumeEffects
  ) {
    ask(page, group: ProtectionGroupID(0), at: readPoint, purpose: .catalog, groups: groups, now: now, into: &e)
  }
  /// Requests a pending page again at the current head.
  mutating func askAgain<Group>(
    _ page: PageID, group: ProtectionGroupID, of storage: Storage<Group>, now: Instant, into e: inout VolumeEffects
  ) {
    pending.askAgain(page, at: storage.head)
    ask(page, group: group, at: storage.head, purpose: .head, groups: storage.groups, now: now, into: &e)
  }

  // MARK: Responses

  /// Handles a node's response, and returns the result of any finished request for the owner to pass to `complete`.
  mutating func receive<Group: ReadableGroup>(
    _ message: Message, from node: NodeID, groups: [Group], now: Instant, into e: inout VolumeEffects
  ) -> Answer? {
    switch message {
    case .pageImage(let request, let lsn, let image):
      return segments.receiveImage(
        request: request, from: node, lsn: lsn, image: image, pageSize: cache.pageSize, now: now
      ).map(Answer.page)
    case .pageRun(let request, let pages):
      return segments.receiveRun(request: request, pages: pages, pageSize: cache.pageSize, now: now).map(Answer.run)
    case .reject(let request, let reason, _):
      if reason == .notComplete, segments.retryRun(request: request, into: &e.sends) { return nil }
      if let run = segments.receiveRejectedRun(request: request) { return .run(run) }
      return segments.receiveReject(
        request: request, from: node, reason: reason, now: now, groups: groups, into: &e.sends
      ).map(Answer.page)
    default: return nil
    }
  }
  /// Delivers a result to the waiting reads and the cache, and returns any case that the owner must handle.
  mutating func complete<Group>(
    _ answer: Answer, of storage: Storage<Group>, now: Instant, into e: inout VolumeEffects
  ) -> Leftover? {
    switch answer {
    case .page(let read): return complete(read, head: storage.head, into: &e)
    case .run(let run):
      complete(run, of: storage, now: now, into: &e)
      return nil
    }
  }
  private mutating func complete(_ read: SegmentReads.Completion, head: LSN, into e: inout VolumeEffects) -> Leftover? {
    readPoints.close(read.readPoint)
    switch (read.purpose, read.result) {
    case (.catalog, _): return .catalog(read)
    case (.point(let id), .failure(let error)): e.fail(id, with: error)
    case (.point(let id), .success(let (lsn, image))): e.finish(id, with: PageImage(lsn: lsn, bytes: padded(image)))
    case (.head, .failure(let error)):
      if error.code == .readPointTooOld { return .headTooOld(read.page, at: read.readPoint) }
      for id in takeAwaited(read.page, at: read.readPoint)?.ids ?? [] { e.fail(id, with: error) }
    case (.head, .success(let (lsn, image))):
      guard let waiting = takeAwaited(read.page, at: read.readPoint) else { break }
      image.withUnsafeBytes { install(waiting, lsn: lsn, $0, at: read.readPoint, head: head, into: &e) }
    }
    return nil
  }
  /// Removes and returns a pending page if it was requested at this read point.
  ///
  /// A response can be obsolete, because a writer that overwrites a whole page removes the page from `pending`. The
  /// page may even have been requested again since then, at a later read point.
  mutating func takeAwaited(_ page: PageID, at readPoint: LSN) -> PendingPages.Page? {
    pending.isAwaited(page, at: readPoint) ? pending.take(page) : nil
  }
  /// Applies the queued changes to a fetched image, caches it if a frame is available, and completes the waiting reads.
  mutating func install(
    _ waiting: PendingPages.Page, lsn: LSN, _ image: UnsafeRawBufferPointer, at readPoint: LSN, head: LSN,
    into e: inout VolumeEffects
  ) {
    ensure(lsn <= readPoint && readPoint <= head, "a page version that is not visible yet would be cached")
    var page = PageImage(lsn: lsn, bytes: [])
    if let frame = insert(waiting.page, lsn: lsn, head: head) {
      let target = cache.bytes(frame)
      target.copyMemory(from: image)
      UnsafeMutableRawBufferPointer(rebasing: target[image.count...]).initializeMemory(as: UInt8.self, repeating: 0)
      guard let last = PendingPages.merge(lsn: lsn, readPoint: readPoint, changes: waiting.changes, into: target) else {
        cache.remove(waiting.page)
        return failForWrongBase(waiting, into: &e)
      }
      page.lsn = last
      cache.noteChanged(frame, at: page.lsn)
      cache.noteRead(frame)
      forgetBlindWrites(of: waiting.page)
      if !waiting.ids.isEmpty { page.bytes = Array(target) }
    } else if !waiting.ids.isEmpty {
      page.bytes = padded(Array(image))
      let last = page.bytes.withUnsafeMutableBytes {
        PendingPages.merge(lsn: lsn, readPoint: readPoint, changes: waiting.changes, into: $0)
      }
      guard let last else { return failForWrongBase(waiting, into: &e) }
      page.lsn = last
    }
    for id in waiting.ids { e.finish(id, with: page) }
  }
  private func failForWrongBase(_ waiting: PendingPages.Page, into e: inout VolumeEffects) {
    let error = VolumeError(
      .damaged, operation: "read", page: waiting.page,
      detail: "the writer's next change does not apply to the version of the page that a storage node returned",
      advice: "repeat the read, which makes the storage nodes repair the page")
    for id in waiting.ids { e.fail(id, with: error) }
  }
  /// Restores the trailing zeros that storage nodes omit from a page image.
  private func padded(_ image: [UInt8]) -> [UInt8] {
    image + [UInt8](repeating: 0, count: cache.pageSize - image.count)
  }

  // MARK: Timeouts and failures

  /// Reports damaged frames, retries requests whose responses are late, and returns the reads that have timed out.
  mutating func tick<Group: ReadableGroup>(
    groups: [Group], now: Instant, into e: inout VolumeEffects
  ) -> [SegmentReads.Completion] {
    if exchange(&reportedDamagedFrames, with: damagedFrames) < damagedFrames { e.notices.append(.cacheDamaged) }
    var completions: [SegmentReads.Completion] = []
    segments.tick(now: now, groups: groups, into: &e.sends, completions: &completions)
    return completions
  }
  /// Whether any read is waiting, so that ticks must check its deadlines.
  var isReading: Bool { segments.count > 0 || !segments.runs.isEmpty || !pending.isEmpty }
  /// Fails the reads that timed out before a request could be sent, with `reason` as the error detail.
  ///
  /// A writer delays a request until the page's last change is durable, and a reader delays it until it is attached.
  mutating func failUnasked(_ reason: String, now: Instant, into e: inout VolumeEffects) {
    let waitMax = min(now.nanoseconds, segments.timeout)
    while let waiting = pending.takeExpired(begunBefore: Instant(nanoseconds: now.nanoseconds - waitMax)) {
      let error = VolumeError(.unavailable, operation: "read", page: waiting.page, detail: reason)
      for id in waiting.ids { e.fail(id, with: error) }
    }
  }
  /// Ends all reads with an error.
  mutating func failAll(_ code: VolumeError.Code, into e: inout VolumeEffects) {
    for point in segments.takeRuns() { readPoints.close(point) }
    for read in segments.failAll(code) {
      if case .point(let id) = read.purpose, case .failure(let error) = read.result { e.fail(id, with: error) }
    }
    for waiting in pending.takeAll() {
      for id in waiting.ids { e.fail(id, with: VolumeError(code, operation: "read", page: waiting.page)) }
    }
  }
  /// Empties the cache and cancels the requests at the head, when a reader has lost the writer's stream.
  ///
  /// The reader must send those requests again after it has attached. Reads for which the caller gave a read point
  /// continue.
  mutating func forgetHead() {
    cache.removeAll()
    if plantedBug != .keepLocalPagesAfterGap { local.removeAll() }
    for point in segments.takeRuns() { readPoints.close(point) }
    for read in segments.failAll(.unavailable, keepingPoints: true) { readPoints.close(read.readPoint) }
    pending.resetAll()
  }
}

extension VolumeEffects {
  mutating func finish(_ id: ReadID, with image: PageImage) {
    reads.append(CompletedRead(id: id, result: .success(image)))
  }
  mutating func fail(_ id: ReadID, with error: VolumeError) {
    reads.append(CompletedRead(id: id, result: .failure(error)))
  }
}
