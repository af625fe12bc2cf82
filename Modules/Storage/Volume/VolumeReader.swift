import BorealisCore
import BorealisWire

/// A reader's state for a protection group; readers do not learn SCLs, so they may try any full segment for a read.
struct ReaderGroup: ReadableGroup, Sendable {
  var configuration: GroupConfiguration
  var tail: TailHistory
  func mayServe(member: Int, upTo lsn: LSN) -> Bool { true }
}

/// The state machine of a read replica, which applies the durable part of the writer's stream to its cache.
///
/// It fetches uncached pages from the same segments as the writer. It follows these rules (protocol §10; see also
/// `checkInvariants()`):
///
/// - I8: Reads see the volume at the *applied VDL*, a consistency point at or below the writer's VDL. Each
///   mini-transaction becomes visible atomically.
/// - A record is applied if its page is cached, queued if its page is being fetched, and dropped otherwise.
/// - The lowest open read point is reported to the writer, which holds back garbage collection for it. That protection
///   ends if the reports stop, or if too much log has been written since the read point. Afterwards, storage may reject
///   reads at old read points, and the reader attaches again.
///
/// Source: P17 §4.2.4, P18 §3.3 and §3.4.
@usableFromInline package struct VolumeReader: ~Copyable, Sendable {
  enum Phase: Sendable, Equatable {
    case idle
    /// The reader is waiting for the writer's `attached` message.
    case attaching
    /// The writer has responded, and the catalog is being loaded.
    case loading
    case attached
    /// A newer writer has opened the volume, so this reader's stream has ended permanently.
    case fenced
  }
  let configuration: VolumeReaderConfiguration
  let volume: VolumeID
  let instance: PeerID
  let writer: PeerID

  var phase = Phase.idle
  var epoch = VolumeEpoch.zero
  var opening = OpeningID.none
  var attachSentAt = Instant.zero
  var reportedAt = Instant.zero
  /// The read points that were last reported to the writer, and how many times in a row that report was repeated.
  ///
  /// After two repetitions, the reader counts as idle and can report less often.
  var lastReport = (lowest: LSN.zero, applied: LSN.zero, repeats: 0)
  /// The time since which a missing record at or below the VDL has blocked progress.
  var holeSince: Instant?

  /// The LSN up to which the stream has been applied, at which reads see the volume.
  package internal(set) var appliedVDL = LSN.zero
  /// The latest VDL received from the writer.
  package internal(set) var knownVDL = LSN.zero
  var lastAppliedIsConsistencyPoint = true
  var buffer = StreamBuffer()
  /// The number of records at the front of `buffer` that have been found to be at or below `knownVDL`.
  var scannedCount = 0
  /// The number of scanned records up to and including the last consistency point.
  var applicableCount = 0

  var groups: [ReaderGroup] = []
  var catalog: VolumeCatalog
  /// The catalogs that the reader had before it attached to the writer again, kept for read points that are still open.
  var formerCatalogs = FormerCatalogs()
  var loader = CatalogLoader()
  var pages: PageReads
  var counters = VolumeReaderStatistics()
  /// The pages that the stream has changed, or nil until `trackChanges` is called.
  var changes: ChangedPages?
  /// The runs at read points that await their responses.
  var pointRuns: [PointRun] = []

  /// A reader named `instance` that will attach to `writer`.
  package init(
    volume: VolumeID, instance: PeerID, writer: PeerID, configuration: VolumeReaderConfiguration, now: Instant
  ) {
    precondition(configuration.pageSize >= 512 && configuration.pageSize <= 65536)
    precondition(configuration.pageSize & (configuration.pageSize - 1) == 0, "the page size must be a power of two")
    self.configuration = configuration
    self.volume = volume
    self.instance = instance
    self.writer = writer
    catalog = VolumeCatalog(pageSize: configuration.pageSize, extentPages: 1, groupPages: 1)
    // Request numbers derive from the start time, so that a late response to an earlier instance matches no request.
    let segments = SegmentReads(
      envelope: MessageHeader(volume: volume, sender: instance, volumeEpoch: .zero),
      timeout: configuration.readTimeout, hedgeAfter: configuration.readHedgeAfter,
      firstRequest: (now.nanoseconds << 12) | 1)
    pages = PageReads(
      cache: PageCache(pageSize: configuration.pageSize, bytes: configuration.cacheBytes, limits: configuration.limits),
      readAheadPages: configuration.readAheadPages, limits: configuration.limits, segments: segments,
      plantedBug: configuration.plantedBug == .keepLocalPagesAfterGap ? .keepLocalPagesAfterGap : nil)
  }

  /// Whether the stream is being followed; reads wait otherwise.
  @usableFromInline package var isAttached: Bool { phase == .attached }
  /// Whether a newer writer has opened the volume; following that writer requires a new reader.
  @usableFromInline package var isFenced: Bool { phase == .fenced }
  /// The latest known configuration of every group.
  package var configurations: [GroupConfiguration] { groups.map(\.configuration) }

  /// Asks the writer for its stream.
  package mutating func start(now: Instant, into e: inout VolumeEffects) {
    guard phase == .idle else { return }
    phase = .attaching
    sendAttach(now: now, into: &e)
  }

  /// Stops the reader.
  ///
  /// The cache is freed now, because the driver may keep a closed reader allocated for a long time.
  package mutating func close() {
    phase = .idle
    _ = pages.takeCache()
  }

  // MARK: Read points

  /// Opens a read point at the applied VDL, which holds back garbage collection until it is closed or expires.
  @usableFromInline package mutating func openReadPoint() -> LSN {
    pages.readPoints.open(appliedVDL)
    return appliedVDL
  }
  /// Closes a read point that `openReadPoint` returned.
  @usableFromInline package mutating func closeReadPoint(_ lsn: LSN) {
    pages.readPoints.close(lsn)
    if phase == .attached { formerCatalogs.purge(pages.readPoints) }
  }
  /// The lowest read point in use.
  package var lowestReadPoint: LSN { pages.readPoints.lowest.map { min($0, appliedVDL) } ?? appliedVDL }

  /// Records from now on which pages the stream changes, for `pagesChanged`.
  package mutating func trackChanges() {
    if changes == nil { changes = ChangedPages(since: phase == .attached ? appliedVDL : nil) }
  }
  /// Forgets the recorded changes at or below the lowest open read point.
  package mutating func forgetChanges() {
    let lowest = lowestReadPoint
    changes?.forget(upTo: lowest)
  }
  /// Returns all pages that were changed after an open read point, or nil if those changes are not all known.
  package mutating func pagesChanged(after readPoint: LSN) -> [PageID]? {
    forgetChanges()
    return changes?.pages(after: readPoint)
  }
  /// Returns whether a page was changed after an open read point, or nil if that is not known.
  package func isChanged(_ page: PageID, after readPoint: LSN) -> Bool? { changes?.contains(page, after: readPoint) }

  // MARK: Pages

  /// Copies a cached page at the applied VDL into `buffer` and returns its LSN, or returns nil if `read` is needed.
  @usableFromInline package mutating func readCached(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) -> LSN?
  {
    guard phase == .attached, buffer.count >= configuration.pageSize else { return nil }
    return pages.readCached(page, head: appliedVDL, into: buffer)
  }

  /// Returns the first page range of `object`, from `index` on, that may hold data now or at any open read point.
  ///
  /// The reader must be attached (`isAttached`).
  package func pagesInUse(of object: ObjectID, from index: UInt64) -> Range<UInt64>? {
    precondition(phase == .attached, "the catalog is not known")
    let now = catalog.pagesInUse(of: object, from: index)
    let before = formerCatalogs.pagesInUse(of: object, from: index)
    guard let now, let before else { return now ?? before }
    return now.lowerBound <= before.lowerBound ? now : before
  }

  /// Starts a page read at `readPoint`, or at the applied VDL if that is nil.
  ///
  /// The result is delivered in `VolumeEffects.reads`, and has the same errors as that of `VolumeWriter.read`. While
  /// the reader is not attached, a read at the applied VDL waits until the timeout, and a read at a read point fails
  /// immediately.
  @usableFromInline package mutating func read(
    _ page: PageID, at readPoint: LSN?, id: ReadID, now: Instant, into e: inout VolumeEffects
  ) {
    if let error = refusal(page, readPoint) { return e.fail(id, with: error) }
    if phase == .attached, pages.finishFromCache(id, page, at: readPoint, head: appliedVDL, into: &e) { return }
    pages.cacheMisses += 1
    if let readPoint {
      guard let group = group(of: page, at: readPoint) else { return e.finish(id, with: pages.zeros) }
      return pages.ask(page, group: group, at: readPoint, purpose: .point(id), groups: groups, now: now, into: &e)
    }
    if pages.pending.join(page, id: id) {
      pages.joinedReads += 1
      // The page is already being fetched. A sequential scan may have caught up with the read-ahead, so prefetch more
      // pages.
      _ = readAhead(now: now, into: &e)
      return
    }
    if phase == .attached, storage.group(of: page) != nil, let run = pages.ahead.follows(page) {
      pages.pending.begin(page, group: ProtectionGroupID(0), needed: .zero, askedAt: appliedVDL, id: id, now: now)
      askForRun(run, isFirstPending: true, now: now, into: &e)
      return
    }
    pages.pending.begin(page, group: ProtectionGroupID(0), needed: .zero, askedAt: nil, id: id, now: now)
    issueWaitingReads(now: now, into: &e)
  }
  func group(of page: PageID, at readPoint: LSN) -> ProtectionGroupID? {
    // The shorter `(former ?? catalog).group(of:)` is avoided, because it would copy the catalog for every page read.
    let former = formerCatalogs.catalog(at: readPoint)
    let known = former == nil ? catalog.group(of: page) : former?.group(of: page)
    guard let known, Int(known.value) < groups.count else { return nil }
    return known
  }
  func refusal(_ page: PageID, _ readPoint: LSN?) -> VolumeError? {
    if phase == .fenced { return VolumeError(.fenced, operation: "read", page: page) }
    guard let readPoint else { return nil }
    if phase != .attached { return VolumeError(.unavailable, operation: "read", lsn: readPoint, page: page) }
    if readPoint > appliedVDL { return VolumeError(.invalidArgument, operation: "read", lsn: readPoint, page: page) }
    if readPoint < lowestReadPoint {
      return VolumeError(.readPointTooOld, operation: "read", lsn: readPoint, page: page)
    }
    return nil
  }

  /// Returns true once each time a sequential scan needs more pages prefetched.
  ///
  /// The driver then calls `readAhead` on a thread other than that of the scan.
  @usableFromInline package mutating func takeReadAheadWish() -> Bool { pages.ahead.takePrefetchDue() }

  /// Requests the next range of consecutive pages to prefetch, and returns whether more may be due.
  package mutating func readAhead(now: Instant, into e: inout VolumeEffects) -> Bool {
    guard let run = pages.nextRun(isOpen: isAttached) else { return false }
    askForRun(run, isFirstPending: false, now: now, into: &e)
    return true
  }
  private mutating func askForRun(_ run: Range<PageID>, isFirstPending: Bool, now: Instant, into e: inout VolumeEffects)
  {
    let failed = pages.askForRun(run, isFirstPending: isFirstPending, of: storage, now: now, into: &e)
    if let failed { complete(failed, now: now, into: &e) }
  }

  var storage: PageReads.Storage<ReaderGroup> {
    PageReads.Storage(catalog: catalog, groups: groups, head: appliedVDL, knowsUntouched: false)
  }
  /// Requests the pending pages that have not been requested yet.
  mutating func issueWaitingReads(now: Instant, into e: inout VolumeEffects) {
    guard phase == .attached else { return }
    var cursor = 0
    while let waiting = pages.pending.nextReady(vdl: .max, askingAt: appliedVDL, from: &cursor) {
      if let group = storage.group(of: waiting.page) {
        pages.ask(waiting.page, group: group, at: appliedVDL, purpose: .head, groups: groups, now: now, into: &e)
      } else {
        for id in pages.pending.take(waiting.page)?.ids ?? [] { e.finish(id, with: pages.zeros) }
      }
    }
  }
  /// Handles the result of a request to storage.
  mutating func complete(_ answer: PageReads.Answer, now: Instant, into e: inout VolumeEffects) {
    if case .run(let run) = answer, completePointRun(run, now: now, into: &e) { return }
    let leftover = pages.complete(answer, of: storage, now: now, into: &e)
    switch leftover {
    case .catalog(let read): completeCatalog(read, now: now, into: &e)
    // The storage nodes no longer serve reads at the applied VDL. This shows that the writer has stopped holding back
    // garbage collection for this reader, which must therefore attach again.
    case .headTooOld: lose("a read point has expired", now: now, into: &e)
    case nil: break
    }
  }
}
