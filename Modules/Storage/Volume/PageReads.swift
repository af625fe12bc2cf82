import BorealisCore
import BorealisWire

/// Reads pages for a writer or a reader: out of the cache where they are there, and else from storage.
///
/// The *head* is the LSN at which storage is asked for the newest version of a page: a writer's VDL, a reader's applied
/// VDL. The owner changes the pages in `cache`, and queues in `pending` the changes of those that are on their way.
struct PageReads: ~Copyable, Sendable {
  /// What the owner knows of storage at this moment; it is made for one call, and never for a cached read.
  struct Storage<Group: ReadableGroup> {
    let catalog: VolumeCatalog
    let groups: [Group]
    let head: LSN
    /// Whether the catalog knows which pages of an extent were never written, as only a writer's does.
    let knowsUntouched: Bool

    /// The group to ask for a page; nil where the page does not exist.
    func group(of page: PageID) -> ProtectionGroupID? {
      catalog.group(of: page).flatMap { Int($0.value) < groups.count ? $0 : nil }
    }
  }
  /// A request to storage that has ended, well or badly.
  enum Answer {
    case page(SegmentReads.Completion)
    case run(SegmentReads.CompletedRun)
  }
  /// An answer that a writer and a reader treat differently, and that `complete` therefore leaves to them.
  enum Leftover {
    /// A page of the catalog has come, or cannot be had.
    case catalog(SegmentReads.Completion)
    /// Storage no longer serves the read point at which it was asked for the newest version of a page.
    case headTooOld(PageID, at: LSN)
  }
  private struct BlindWrite: Sendable {
    var lsn: LSN
    var page: PageID
  }

  var cache: PageCache
  var pending = PendingPages()
  var ahead: ReadAhead
  var workingSet = WorkingSet()
  var segments: SegmentReads
  /// The read points that hold back garbage collection: those of the owner's callers, and those of reads under way.
  var readPoints = ReadPoints()
  /// The last LSN of each page that was changed above the head while it was not in the cache; a reader has none.
  private var blind: [PageID: LSN] = [:]
  private var blindQueue = Ring(filler: BlindWrite(lsn: .zero, page: PageID(object: ObjectID(0), index: 0)))
  private let plantedBug: PlantedBug?

  private(set) var cacheHits: UInt64 = 0
  var cacheMisses: UInt64 = 0
  var pagesAhead: UInt64 = 0

  init(cache: consuming PageCache, readAheadPages: Int, segments: SegmentReads, plantedBug: PlantedBug?) {
    ahead = ReadAhead(window: readAheadPages, capacity: cache.capacity)
    self.cache = cache
    self.segments = segments
    self.plantedBug = plantedBug
  }

  // MARK: The cache

  /// Copies the newest version of a page into `buffer`, and returns its LSN; nil where it is not in the cache.
  mutating func readCached(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) -> LSN? {
    ahead.note(page)
    workingSet.note(page)
    guard let frame = cache.find(page) else { return nil }
    buffer.copyMemory(from: UnsafeRawBufferPointer(cache.bytes(frame)))
    cacheHits += 1
    return cache.lsn(frame)
  }
  /// Ends a read with the cached page; false where the cache has no version that is right for the read point.
  mutating func finishFromCache(_ id: ReadID, _ page: PageID, at readPoint: LSN?, into e: inout VolumeEffects) -> Bool {
    workingSet.note(page)
    guard let frame = cache.find(page) else { return false }
    let lsn = cache.lsn(frame)
    // LSN 0 is a page that storage said is absent: since when is not known.
    if let readPoint, lsn == .zero || lsn > readPoint { return false }
    cacheHits += 1
    e.finish(id, with: PageImage(lsn: lsn, bytes: Array(cache.bytes(frame))))
    return true
  }
  /// The image of a page that was never written.
  var zeros: PageImage { PageImage(lsn: .zero, bytes: [UInt8](repeating: 0, count: cache.pageSize)) }
  /// Gives a page a frame of the cache; nil where no page may leave for it.
  mutating func insert(_ page: PageID, lsn: LSN, head: LSN) -> Int? {
    cache.insert(page, lsn: lsn, vdl: head, plantedBug: plantedBug)
  }
  mutating func resizeCache(bytes: Int) {
    cache.resize(bytes: bytes)
    ahead.fit(capacity: cache.capacity)
  }
  mutating func trimCache(head: LSN) -> CacheTrim { cache.trim(vdl: head, plantedBug: plantedBug) }
  /// Takes the cache away, and leaves an empty one of the least size.
  mutating func takeCache() -> PageCache {
    var taken = PageCache(pageSize: cache.pageSize, bytes: 0)
    swap(&taken, &cache)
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

  // MARK: Asking storage

  /// Asks storage for one page, and holds the read point back until the read has ended.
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
  /// Asks storage for a page of the catalog, which lies in the first group.
  mutating func askCatalog<Group: ReadableGroup>(
    _ page: PageID, at readPoint: LSN, groups: [Group], now: Instant, into e: inout VolumeEffects
  ) {
    ask(page, group: ProtectionGroupID(0), at: readPoint, purpose: .catalog, groups: groups, now: now, into: &e)
  }
  /// Asks storage once more for a pending page, at the head as it is now.
  mutating func askAgain<Group>(
    _ page: PageID, group: ProtectionGroupID, of storage: Storage<Group>, now: Instant, into e: inout VolumeEffects
  ) {
    pending.askAgain(page, at: storage.head)
    ask(page, group: group, at: storage.head, purpose: .head, groups: storage.groups, now: now, into: &e)
  }

  // MARK: Answers

  /// Takes a node's image, run or refusal, and returns the request that it ends, which the owner is to `complete`.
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
      if let run = segments.receiveRejectedRun(request: request) { return .run(run) }
      return segments.receiveReject(
        request: request, from: node, reason: reason, now: now, groups: groups, into: &e.sends
      ).map(Answer.page)
    default: return nil
    }
  }
  /// Gives an answer to those who wait for it, and to the cache; returns what only the owner can deal with.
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
      image.withUnsafeBytes { land(waiting, lsn: lsn, $0, at: read.readPoint, head: head, into: &e) }
    }
    return nil
  }
  /// Takes a pending page out, if it waits for an image of this read point.
  ///
  /// A whole new version may have come in between. Then nobody waits, or they wait for another image.
  mutating func takeAwaited(_ page: PageID, at readPoint: LSN) -> PendingPages.Page? {
    pending.isAwaited(page, at: readPoint) ? pending.take(page) : nil
  }
  /// Applies the queued changes to an image, keeps it where the cache has room, and ends the reads that wait for it.
  mutating func land(
    _ waiting: PendingPages.Page, lsn: LSN, _ image: UnsafeRawBufferPointer, at readPoint: LSN, head: LSN,
    into e: inout VolumeEffects
  ) {
    ensure(lsn <= readPoint && readPoint <= head, "a page version that is not visible yet would be cached")
    var page = PageImage(lsn: lsn, bytes: [])
    if let frame = insert(waiting.page, lsn: lsn, head: head) {
      let target = cache.bytes(frame)
      target.copyMemory(from: image)
      UnsafeMutableRawBufferPointer(rebasing: target[image.count...]).initializeMemory(as: UInt8.self, repeating: 0)
      page.lsn = PendingPages.merge(lsn: lsn, readPoint: readPoint, changes: waiting.changes, into: target)
      cache.setLSN(frame, page.lsn)
      forgetBlindWrites(of: waiting.page)
      if !waiting.ids.isEmpty { page.bytes = Array(target) }
    } else if !waiting.ids.isEmpty {
      page.bytes = padded(Array(image))
      page.lsn = page.bytes.withUnsafeMutableBytes {
        PendingPages.merge(lsn: lsn, readPoint: readPoint, changes: waiting.changes, into: $0)
      }
    }
    for id in waiting.ids { e.finish(id, with: page) }
  }
  /// Nodes leave out the zeros at the end of a page; this puts them back.
  private func padded(_ image: [UInt8]) -> [UInt8] {
    image + [UInt8](repeating: 0, count: cache.pageSize - image.count)
  }

  // MARK: Giving up

  /// Asks again where answers are late, and returns the reads that have waited too long.
  mutating func tick<Group: ReadableGroup>(
    groups: [Group], now: Instant, into e: inout VolumeEffects
  ) -> [SegmentReads.Completion] {
    var completions: [SegmentReads.Completion] = []
    segments.tick(now: now, groups: groups, into: &e.sends, completions: &completions)
    return completions
  }
  /// Whether any read is waiting, so that ticks must check its deadlines.
  var isReading: Bool { segments.count > 0 || !segments.runs.isEmpty || !pending.isEmpty }
  /// Fails the reads for which storage could not even be asked within the time limit; `reason` says why not.
  mutating func failUnasked(_ reason: String, now: Instant, into e: inout VolumeEffects) {
    let patience = min(now.nanoseconds, segments.timeout)
    while let waiting = pending.takeExpired(begunBefore: Instant(nanoseconds: now.nanoseconds - patience)) {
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
  /// Forgets all that is known of the head, whose reads then wait to be asked anew; reads at read points go on.
  mutating func forgetHead() {
    cache.removeAll()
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
