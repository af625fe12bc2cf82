public import BorealisCore
public import BorealisWire

/// A group as a reader sees it: it knows no SCLs, so any full member may be asked.
struct ReaderGroup: ReadableGroup, Sendable {
  var configuration: GroupConfiguration
  var tail: TailHistory
  func mayServe(member: Int, upTo lsn: LSN) -> Bool { true }
}

/// A reader instance: follows the writer's stream, never ahead of durability, and reads pages from the same segments.
///
/// Invariants, checked by `checkInvariants()` (protocol §10):
/// - I8: what is visible is the volume at the *applied VDL*: a consistency point at or below the writer's VDL; whole
///   mini-transactions become visible in one step.
/// - A record for a page in the cache is applied, for a page on its way is queued, for another is dropped.
/// - The lowest read point in use is reported to the writer; where that is not heard for the deadline, reads are
///   refused and the reader attaches anew.
/// Source: P17 §4.2.4, P18 §3.3 and §3.4.
public struct VolumeReader: ~Copyable, Sendable {
  enum Phase: Sendable, Equatable {
    case idle
    /// Waits for `attached`.
    case attaching
    /// Attached; the catalog is being read.
    case loading
    case attached
    /// A newer writer has the volume: this reader has no source any more.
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
  /// The read points of the last report, and the number of reports before it that had the same ones.
  var lastReport = (lowest: LSN.zero, applied: LSN.zero, repeats: 0)
  /// Since when a hole below VDL stands in the way.
  var holeSince: Instant?

  /// VDL up to which the stream has been applied: what reads see.
  public internal(set) var appliedVDL = LSN.zero
  /// The writer's VDL as last heard.
  public internal(set) var knownVDL = LSN.zero
  var lastAppliedIsConsistencyPoint = true
  var buffer = StreamBuffer()
  /// Ready records looked at and at or below the known VDL.
  var scannedCount = 0
  /// Ready records up to the last consistency point among those.
  var applicableCount = 0

  var groups: [ReaderGroup] = []
  var catalog: VolumeCatalog
  /// Catalogs from before the reader attached anew, for read points of that time that are still open.
  var formerCatalogs = FormerCatalogs()
  var loader = CatalogLoader()
  var pages: PageReads
  var counters = VolumeReaderStatistics()
  /// Nil until `trackChanges` is called.
  var changes: ChangedPages?

  /// A reader named `instance` that will attach to `writer`.
  public init(
    volume: VolumeID, instance: PeerID, writer: PeerID, configuration: VolumeReaderConfiguration, now: Instant
  ) {
    precondition(configuration.pageSize >= 512 && configuration.pageSize <= 65536)
    precondition(configuration.pageSize & (configuration.pageSize - 1) == 0, "the page size must be a power of two")
    self.configuration = configuration
    self.volume = volume
    self.instance = instance
    self.writer = writer
    catalog = VolumeCatalog(pageSize: configuration.pageSize, extentPages: 1, groupPages: 1)
    // Apart for each life of the instance, so that a late answer to an earlier one is not mistaken.
    let segments = SegmentReads(
      envelope: MessageHeader(volume: volume, sender: instance, volumeEpoch: .zero),
      timeout: configuration.readTimeout, hedgeAfter: configuration.readHedgeAfter,
      firstRequest: (now.nanoseconds << 12) | 1)
    pages = PageReads(
      cache: PageCache(pageSize: configuration.pageSize, bytes: configuration.cacheBytes),
      readAheadPages: configuration.readAheadPages, segments: segments, plantedBug: nil)
  }

  /// Whether the stream is being followed; reads wait otherwise.
  public var isAttached: Bool { phase == .attached }
  /// Whether a newer writer has taken the volume: make a new reader for that one.
  public var isFenced: Bool { phase == .fenced }
  /// Members and rules of every group as last heard.
  public var configurations: [GroupConfiguration] { groups.map(\.configuration) }

  /// Asks the writer for its stream.
  public mutating func start(now: Instant, into e: inout VolumeEffects) {
    guard phase == .idle else { return }
    phase = .attaching
    sendAttach(now: now, into: &e)
  }

  /// Ends all use, and gives the cache's memory back: somebody may hold the instance for long after.
  public mutating func close() {
    phase = .idle
    _ = pages.takeCache()
  }

  // MARK: Read points

  /// The applied VDL as a read point, held back from garbage collection until it is closed (or the registration
  /// lapses).
  public mutating func openReadPoint() -> LSN {
    pages.readPoints.open(appliedVDL)
    return appliedVDL
  }
  /// Gives a read point back.
  public mutating func closeReadPoint(_ lsn: LSN) {
    pages.readPoints.close(lsn)
    if phase == .attached { formerCatalogs.purge(pages.readPoints) }
  }
  /// The lowest read point in use.
  public var lowestReadPoint: LSN { pages.readPoints.lowest.map { min($0, appliedVDL) } ?? appliedVDL }

  /// Records from now on which pages the stream changes, for `pagesChanged`.
  package mutating func trackChanges() {
    if changes == nil { changes = ChangedPages(since: phase == .attached ? appliedVDL : nil) }
  }
  /// Forgets the changes that no open read point precedes.
  package mutating func forgetChanges() {
    let lowest = lowestReadPoint
    changes?.forget(upTo: lowest)
  }
  /// Returns all pages that were changed after an open read point, or nil if the stream has had a gap since then.
  package mutating func pagesChanged(after readPoint: LSN) -> [PageID]? {
    forgetChanges()
    return changes?.pages(after: readPoint)
  }

  // MARK: Pages

  /// The page at the applied VDL out of memory, copied into `buffer`; nil when storage must be asked (`read`).
  public mutating func readCached(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) -> LSN? {
    guard phase == .attached, buffer.count >= configuration.pageSize else { return nil }
    return pages.readCached(page, into: buffer)
  }

  /// The first pages of `object` from `index` on that may hold data, for the applied VDL and every read point in use.
  ///
  /// Only an attached reader knows (`isAttached`).
  public func pagesInUse(of object: ObjectID, from index: UInt64) -> Range<UInt64>? {
    precondition(phase == .attached, "the catalog is not known")
    let now = catalog.pagesInUse(of: object, from: index)
    let before = formerCatalogs.pagesInUse(of: object, from: index)
    guard let now, let before else { return now ?? before }
    return now.lowerBound <= before.lowerBound ? now : before
  }

  /// Reads a page at the applied VDL (`readPoint` nil) or at a read point; ends in `VolumeEffects.reads`.
  ///
  /// While the reader is not attached a read waits, up to the time limit. Errors as for the writer.
  public mutating func read(
    _ page: PageID, at readPoint: LSN?, id: ReadID, now: Instant, into e: inout VolumeEffects
  ) {
    if let error = refusal(page, readPoint) { return e.fail(id, with: error) }
    if phase == .attached, pages.finishFromCache(id, page, at: readPoint, into: &e) { return }
    pages.cacheMisses += 1
    if let readPoint {
      // Not the catalog itself: a copy of it would be made for each page.
      let former = formerCatalogs.catalog(at: readPoint)
      let known = former == nil ? catalog.group(of: page) : former?.group(of: page)
      guard let group = known, Int(group.value) < groups.count else { return e.finish(id, with: pages.zeros) }
      return pages.ask(page, group: group, at: readPoint, purpose: .point(id), groups: groups, now: now, into: &e)
    }
    if pages.pending.join(page, id: id) {
      // Who has caught up with what was asked for ahead asks for more.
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
  private func refusal(_ page: PageID, _ readPoint: LSN?) -> VolumeError? {
    if phase == .fenced { return VolumeError(.fenced, operation: "read", page: page) }
    guard let readPoint else { return nil }
    if phase != .attached { return VolumeError(.unavailable, operation: "read", lsn: readPoint, page: page) }
    if readPoint > appliedVDL { return VolumeError(.invalidArgument, operation: "read", lsn: readPoint, page: page) }
    if readPoint < lowestReadPoint {
      return VolumeError(.readPointTooOld, operation: "read", lsn: readPoint, page: page)
    }
    return nil
  }

  /// True once when somebody who reads one page after the other wants more.
  ///
  /// The host then calls `readAhead`, on another thread than theirs.
  public mutating func takeReadAheadWish() -> Bool { pages.ahead.takeWish() }

  /// Asks storage for the next pages that are wanted ahead; returns whether there may be more.
  public mutating func readAhead(now: Instant, into e: inout VolumeEffects) -> Bool {
    guard let run = pages.nextRun(isOpen: isAttached) else { return false }
    askForRun(run, isFirstPending: false, now: now, into: &e)
    return true
  }
  private mutating func askForRun(_ run: Range<PageID>, isFirstPending: Bool, now: Instant, into e: inout VolumeEffects)
  {
    let failed = pages.askForRun(run, isFirstPending: isFirstPending, of: storage, now: now, into: &e)
    if let failed { complete(failed, now: now, into: &e) }
  }

  private var storage: PageReads.Storage<ReaderGroup> {
    PageReads.Storage(catalog: catalog, groups: groups, head: appliedVDL, knowsUntouched: false)
  }
  /// Asks storage for pages that wait: the page is registered as pending before it is asked for.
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
  /// Takes the end of a request to storage.
  mutating func complete(_ answer: PageReads.Answer, now: Instant, into e: inout VolumeEffects) {
    let leftover = pages.complete(answer, of: storage, now: now, into: &e)
    switch leftover {
    case .catalog(let read): completeCatalog(read, now: now, into: &e)
    // The writer has given this reader up, or never knew of its read point.
    case .headTooOld: lose("a read point has expired", now: now, into: &e)
    case nil: break
    }
  }
}
