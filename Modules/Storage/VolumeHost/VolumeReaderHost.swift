import BorealisArchive
import BorealisMetadataStore
import BorealisCore
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisWire
import Synchronization

/// A thread-safe read replica of a volume, which shows the volume at a recent VDL of the writer.
///
/// It drives a `VolumeReader`, which follows the writer's stream and fetches uncached pages from storage.
/// Mini-transactions become visible atomically. The *main cache* holds the latest versions of pages, and `points` holds
/// older versions for open read points. A reader that misses part of the stream attaches to the writer again.
public final class VolumeReaderHost: MessageReceiver {
  /// The page size, in bytes.
  public let pageSize: Int
  private let reader: Guarded<VolumeReader>
  package let access: VolumeAccess
  private let instance: PeerID
  private let writer: PeerID
  private let inheritedSlot = InheritedReaderSlot()
  private let reads = PendingReads()
  private let readAhead = ReadAheadThread()
  private let trimmer = CacheTrimmer()
  private let points: Guarded<PointCache>
  private let isClosed = Atomic<Bool>(false)
  private let changed = ThreadSignal()
  private let ticker = Ticker()
  private let onLoss = Callback<@Sendable () -> Void>()
  let local: LocalCacheAccess = LocalCacheAccess()

  /// The time that a call waits for the reader to attach again, which equals the default read timeout.
  private static let attachMilliseconds: UInt64 = 5000
  /// The ratio of the main cache's size to the size of `points`.
  private static let pointShare = 8

  /// Attaches a new reader to the writer `volume`, and blocks until pages can be read.
  ///
  /// - Throws: `.unavailable` if the writer has stopped or does not respond before the timeout.
  public convenience init(
    of volume: Volume, cacheBytes: ByteCount = .mebibytes(64), timeoutMilliseconds: UInt64 = 10_000
  ) throws(VolumeError) {
    try self.init(
      on: volume.access, following: volume.epoch, cacheBytes: cacheBytes, timeoutMilliseconds: timeoutMilliseconds)
  }
  /// Attaches a new reader to the local or remote writer of `epoch`, and blocks until pages can be read.
  ///
  /// - Throws: `.unavailable` if the writer has stopped or does not respond before the timeout.
  public convenience init(
    on access: VolumeAccess, following epoch: VolumeEpoch, cacheBytes: ByteCount = .mebibytes(64),
    timeoutMilliseconds: UInt64 = 10_000
  ) throws(VolumeError) {
    try self.init(on: access, following: epoch, cacheBytes: cacheBytes, timeoutMilliseconds: timeoutMilliseconds) {
      true
    }
  }
  /// Attaches a new reader, but stops waiting for the writer as soon as `isWanted` returns false.
  package convenience init(
    on access: VolumeAccess, following epoch: VolumeEpoch, cacheBytes: ByteCount, timeoutMilliseconds: UInt64,
    isWanted: () -> Bool
  ) throws(VolumeError) {
    try self.init(
      rawOn: access, following: epoch, cacheBytes: cacheBytes, timeoutMilliseconds: timeoutMilliseconds,
      isWanted: isWanted)
    // The object `firstReserved` holds the header page that names the volume's origin. Without that page, nothing is
    // inherited.
    guard try pagesInUse(of: Inheritance.firstReserved, from: 0) != nil else { return }
    inheritedSlot.set(
      try InheritedPageReader.find(on: access) { page, buffer throws(VolumeError) in
        try readRaw(page, at: nil, into: buffer)
      })
  }
  /// Attaches a reader that returns pages as the storage nodes hold them, ignoring inherited pages.
  package init(
    rawOn access: VolumeAccess, following epoch: VolumeEpoch, cacheBytes: ByteCount, timeoutMilliseconds: UInt64,
    isWanted: () -> Bool = { true }
  ) throws(VolumeError) {
    self.access = access
    pageSize = access.limits.pageSize
    instance = access.peers.next()
    writer = .instance(epoch.value)
    var configuration = VolumeReaderConfiguration()
    configuration.pageSize = pageSize
    configuration.readTimeout = access.readTimeout ?? configuration.readTimeout
    configuration.reportsExpiredReadPoints = true
    configuration.idleReportInterval = 1_000_000_000
    configuration.cacheBytes = Int(clamping: cacheBytes.value)
    configuration.readAheadPages = ReadAheadThread.bytes / configuration.pageSize
    let pointBytes = configuration.cacheBytes / VolumeReaderHost.pointShare
    points = Guarded(PointCache(capacity: pointBytes / configuration.pageSize))
    reader = Guarded(
      VolumeReader(
        volume: access.volume, instance: instance, writer: writer, configuration: configuration,
        now: SystemClock.now))
    access.transport.register(instance, WeakReceiver { [weak self] in self })
    ticker.start("volume reader") { [weak self] in self?.tick() }
    step { reader, effects in reader.start(now: SystemClock.now, into: &effects) }
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    while !reader.withLock({ $0.isAttached }) {
      // If the writer has stopped, fail immediately. The calling thread may be the one that must start the next writer,
      // so waiting for the timeout would delay the failover.
      if hasWriterEnded {
        close()
        throw VolumeError(.unavailable, operation: "attach", detail: "the writer has stopped")
      }
      if SystemClock.now >= deadline || !isWanted() {
        close()
        throw VolumeError(.unavailable, operation: "attach", detail: "timed out waiting for the writer")
      }
      changed.wait(milliseconds: 5)
    }
  }

  deinit { close() }

  /// The VDL up to which this reader shows the volume.
  public var appliedVDL: LSN { reader.withLock { $0.appliedVDL } }

  /// Whether the reader is currently following the writer's stream.
  package var isAttached: Bool { reader.withLock { $0.isAttached } }
  /// Whether another writer has opened the volume, after which only pages in memory may still be readable.
  package var isFenced: Bool { reader.withLock { $0.isFenced } }
  /// Whether the writer is known to have stopped.
  package var hasWriterEnded: Bool { !access.transport.isListening(writer) }
  /// Whether `close` was called.
  package var hasEnded: Bool { isClosed.load(ordering: .acquiring) }

  /// Sets a handler that is called before a blocking read or `pagesInUse` throws an error, if the reader is fenced or
  /// closed.
  ///
  /// A file system can use it to stop its client processes before they see what looks like a disk failure.
  package func whenLost(_ body: @escaping @Sendable () -> Void) { onLoss.current = body }
  private func notifyingLoss(_ error: VolumeError) -> VolumeError {
    if hasEnded || isFenced { onLoss.current?() }
    return error
  }

  /// The reader's counters and replica lag.
  package var statistics: VolumeReaderStatistics { reader.withLock { $0.statistics } }

  /// Resizes the page cache without interrupting reads.
  ///
  /// The call returns immediately. Excess memory is released in the background, in slabs of up to 32 MiB.
  public func resizeCache(to size: ByteCount) {
    guard !hasEnded else { return }
    let bytes = Int(clamping: size.value)
    reader.withLock { $0.resizeCache(bytes: bytes) }
    points.withLock { $0 = PointCache(capacity: bytes / VolumeReaderHost.pointShare / pageSize) }
    trimmer.run { [weak self] in self?.reader.withLock { $0.trimCache() } ?? .done }
  }
  package var cacheUse: CacheUse { reader.withLock { $0.cacheUse(now: SystemClock.now) } }

  /// Blocks until the applied VDL reaches `lsn`, and returns false if the timeout expires or the reader is closed.
  public func waitUntilApplied(_ lsn: LSN, timeoutMilliseconds: UInt64 = 10_000) -> Bool {
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    while appliedVDL < lsn {
      if SystemClock.now >= deadline || isClosed.load(ordering: .acquiring) { return false }
      changed.wait(milliseconds: 5)
    }
    return true
  }

  /// Reads a whole page into `buffer` at the applied VDL or at an open read point, and returns the page's LSN.
  @discardableResult
  public func read(
    _ page: PageID, at readPoint: LSN? = nil, into buffer: UnsafeMutableRawBufferPointer
  ) throws(VolumeError) -> LSN {
    guard let base = inheritedSlot.active(at: readPoint) else { return try readRaw(page, at: readPoint, into: buffer) }
    return try base.read(page, into: buffer) { page, buffer throws(VolumeError) in
      try readRaw(page, at: readPoint, into: buffer)
    }
  }
  private func readRaw(_ page: PageID, at readPoint: LSN?, into buffer: UnsafeMutableRawBufferPointer)
    throws(VolumeError) -> LSN
  {
    // Check `points` before the main cache, so that a scan of old versions does not trigger read-ahead of the latest
    // versions.
    if let readPoint, let known = points.withLock({ $0.find(page, at: readPoint) }) {
      buffer.copyBytes(from: known.bytes)
      return known.lsn
    }
    let (cached, entry, isPrefetchDue, isChanged) = reader.withLock { reader -> (LSN?, LocalPage?, Bool, Bool) in
      if let readPoint {
        guard reader.isAttached, readPoint <= reader.appliedVDL else { return (nil, nil, false, false) }
        if reader.isChanged(page, after: readPoint) == true { return (nil, nil, false, true) }
      }
      let lsn: LSN? = reader.readCached(page, into: buffer)
      return (lsn, lsn == nil ? reader.findLocal(page) : nil, reader.takeReadAheadWish(), false)
    }
    if isPrefetchDue { readAhead.wake { [weak self] in self?.prefetch() ?? false } }
    let lsn: LSN? = cached ?? local.read(entry, of: reader, into: buffer)
    if let lsn, isSame(lsn, at: readPoint) { return lsn }
    let image: PageImage
    do throws(VolumeError) {
      if let readPoint {
        image = try read(page, at: readPoint, isNewer: lsn.map { $0 > readPoint } ?? isChanged)
      } else {
        image = try reads.wait { begin(page, nil, $0) }
      }
    } catch { throw notifyingLoss(error) }
    buffer.copyBytes(from: image.bytes)
    return image.lsn
  }
  /// Whether the latest version of a page, which has this LSN, is also its version at `readPoint`.
  ///
  /// LSN 0 marks an absent page, which may still have existed at the read point.
  private func isSame(_ lsn: LSN, at readPoint: LSN?) -> Bool { readPoint.map { lsn > .zero && lsn <= $0 } ?? true }
  /// Reads a page at a read point, when neither cache could supply that version.
  ///
  /// The latest version is tried first: most pages have not changed since the read point, and reading the latest
  /// version also fills the main cache and triggers read-ahead. That attempt is skipped if `isNewer` is set, which
  /// means that the latest version is known to be newer than the read point.
  private func read(_ page: PageID, at readPoint: LSN, isNewer: Bool) throws(VolumeError) -> PageImage {
    if !isNewer, reader.withLock({ $0.isAttached && readPoint <= $0.appliedVDL }) {
      let head = try reads.wait { begin(page, nil, $0) }
      if isSame(head.lsn, at: readPoint) { return head }
    }
    if let block = points.withLock({ $0.noteMiss(page, at: readPoint) }) {
      block.isFetched.withLock { if !exchange(&$0, with: true) { fetch(block, of: page.object, at: readPoint) } }
      if let image = points.withLock({ $0.find(page, at: readPoint) }) { return image }
    }
    let image = try reads.wait { begin(page, readPoint, $0) }
    if image.lsn > .zero { points.withLock { $0.insert(page, at: readPoint, image) } }
    return image
  }

  /// Adds the pages of a block to `points`, except those that are known to be unchanged or that cannot be read.
  private func fetch(_ block: PointCache.Block, of object: ObjectID, at readPoint: LSN) {
    let all = block.indexes.map { PageID(object: object, index: $0) }
    let missing = points.withLock { cache in all.filter { cache.find($0, at: readPoint) == nil } }
    let pages = reader.withLock { reader in missing.filter { reader.isChanged($0, after: readPoint) != false } }
    let images = reads.wait(count: pages.count) { ids in
      step { reader, effects in
        reader.read(zip(pages, ids).map { (page: $0, id: $1) }, at: readPoint, now: SystemClock.now, into: &effects)
      }
    }
    points.withLock { cache in
      for (page, image) in zip(pages, images) {
        if let image, image.lsn > .zero { cache.insert(page, at: readPoint, image) }
      }
    }
  }

  /// Announces that a few consecutive pages are about to be read, so that they are fetched together.
  package func expect(_ pages: Range<PageID>) {
    guard inheritedSlot.active() == nil else { return }
    var isLocal: Bool = false
    step { reader, effects in isLocal = reader.expect(pages, now: SystemClock.now, into: &effects) }
    if isLocal { local.file?.prefetch() }
  }

  /// Reads a page like the blocking `read`, but suspends on a cache miss.
  public func read(_ page: PageID, at readPoint: LSN? = nil) async throws(VolumeError) -> PageImage {
    if let base = inheritedSlot.active(at: readPoint) {
      return try await base.image(page) { [self] page, buffer throws(VolumeError) in
        try readRaw(page, at: readPoint, into: buffer)
      }
    }
    return try await reads.value { id in self.begin(page, readPoint, id) }
  }

  /// Calls `body` with a read point at the current applied VDL.
  ///
  /// The read point is valid until `body` returns or until later records amount to half of a storage node's log
  /// capacity (`logLimit`). After that, reads fail with `.readPointTooOld`.
  public func withReadPoint<T, E: Error>(_ body: (LSN) throws(E) -> T) throws(E) -> T {
    let point = openReadPoint()
    defer { closeReadPoint(point) }
    return try body(point)
  }
  /// Opens a read point at the applied VDL, which must be passed to `closeReadPoint` exactly once.
  ///
  /// If the reader is attaching again, the call waits up to five seconds for that, because storage may no longer retain
  /// the page versions at the reader's previous applied VDL.
  public func openReadPoint() -> LSN {
    waitUntilAttached()
    return reader.withLock { $0.openReadPoint() }
  }
  /// Blocks while the reader is attaching, for at most `attachMilliseconds`.
  private func waitUntilAttached() {
    let deadline = SystemClock.now.advanced(byMilliseconds: VolumeReaderHost.attachMilliseconds)
    while reader.withLock({ !$0.isAttached && !$0.isFenced }), SystemClock.now < deadline, !hasEnded {
      changed.wait(milliseconds: 5)
    }
  }
  /// Closes a read point that `openReadPoint` returned.
  public func closeReadPoint(_ point: LSN) { step { reader, _ in reader.closeReadPoint(point) } }

  /// Prepares a scan whose pages the storage nodes filter (Parallel Query), or returns nil if they cannot.
  package func filteredReads(at readPoint: LSN, _ filter: some PageFilter, evenIfCached: Bool) -> FilteredReads? {
    guard inheritedSlot.active(at: readPoint) == nil else { return nil }
    return FilteredReads(access, at: readPoint, filter) { [self] first, count in
      reader.withLock { $0.route(from: first, count: count, at: readPoint, evenIfCached: evenIfCached) }
    }
  }

  /// The amount of log, in bytes, after which the writer expires a read point.
  package var readPointBytes: UInt64 { access.limits.logBytes / 2 }
  /// Starts to record which pages the stream changes, for `pagesChanged(after:)`.
  ///
  /// Call it before you open the first read point, because earlier changes are not recorded.
  package func trackChanges() { reader.withLock { $0.trackChanges() } }
  /// Forgets the changes at or below the lowest open read point.
  package func forgetChanges() { reader.withLock { $0.forgetChanges() } }
  /// Returns the pages that were changed after an open read point.
  ///
  /// The list may include unchanged pages, and may omit the pages of an object that was discarded as a whole.
  ///
  /// The result is nil if the stream has had a gap since the read point, if the volume has stopped inheriting pages
  /// since the read point, or if a read fails. The call blocks.
  package func pagesChanged(after readPoint: LSN) -> [PageID]? {
    guard let changed = reader.withLock({ $0.pagesChanged(after: readPoint) }) else { return nil }
    guard let base = inheritedSlot.active(at: readPoint) else { return changed }
    func raw(_ page: PageID, at point: LSN?) throws(VolumeError) -> [UInt8] {
      try Inheritance.whole(page, size: pageSize) { page, buffer throws(VolumeError) in
        try readRaw(page, at: point, into: buffer)
      }.bytes
    }
    do throws(VolumeError) {
      // Discarding an inherited page logs no record for it. It only sets the page's bit in the bitmap (`map`) of the
      // pages that are no longer inherited, so compare the two versions of each changed bitmap.
      var owned: [PageID] = []
      for map in changed where map.object > Inheritance.firstReserved {
        owned += base.inheritance.pagesOwned(in: map, old: try raw(map, at: readPoint), new: try raw(map, at: nil))
      }
      // When the volume stops inheriting pages, the header page that names its source backup changes first, and the
      // bitmaps are removed afterwards. An unchanged header at this point therefore proves that the bitmaps above were
      // valid.
      let isSame = try raw(Inheritance.headerPage, at: readPoint) == raw(Inheritance.headerPage, at: nil)
      return isSame ? changed + owned : nil
    } catch { return nil }
  }

  /// The lowest open read point that has not expired, or the applied VDL if there is none.
  ///
  /// It holds back garbage collection.
  public var lowestReadPoint: LSN { reader.withLock { $0.lowestReadPoint } }

  /// Returns the first range of whole extents of `object`, from page `index`, that may hold data, or nil if there is
  /// none.
  ///
  /// - Throws: `.unavailable` if the reader has lost its stream and has not reloaded the catalog in time, or `.fenced`.
  public func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
    waitUntilAttached()
    let (isKnown, isFenced, found) = reader.withLock {
      $0.isAttached ? (true, false, $0.pagesInUse(of: object, from: index)) : (false, $0.isFenced, nil)
    }
    if isKnown {
      guard let base = inheritedSlot.active(at: inheritedSlot.any.map { _ in lowestReadPoint }) else { return found }
      return try base.pagesInUse(of: object, from: index, own: found)
    }
    throw notifyingLoss(
      VolumeError(
        isFenced ? .fenced : .unavailable, operation: "pagesInUse", detail: "the reader is not attached to a log stream"
      ))
  }

  /// Returns a description of each violated invariant, or an empty array if all hold.
  package func checkInvariants() -> [String] { reader.withLock { $0.checkInvariants() } }

  /// Closes the reader and notifies the writer, which releases the reader's read points.
  public func close() {
    guard !isClosed.exchange(true, ordering: .acquiringAndReleasing) else { return }
    access.transport.unregister(instance)
    ticker.request(at: .zero)
    readAhead.end()
    reads.close(VolumeError(.closed, operation: "read"))
    step { reader, effects in
      reader.close()
      reader.sendDetached(into: &effects)
    }
    points.withLock { $0 = PointCache(capacity: 0) }
    local.file?.end()
  }

  /// Handles one message from the writer or a storage node.
  public func receive(_ bytes: [UInt8]) {
    if !hasEnded { VolumeReader.deliver(bytes, by: step) }
  }

  private func prefetch() -> Bool {
    defer { local.file?.prefetch() }
    return !hasEnded && VolumeReader.prefetch(by: step)
  }

  private func begin(_ page: PageID, _ readPoint: LSN?, _ id: ReadID) {
    step { reader, effects in reader.read(page, at: readPoint, id: id, now: SystemClock.now, into: &effects) }
  }

  private func step(_ body: (inout VolumeReader, inout VolumeEffects) -> Void) {
    var effects = VolumeEffects()
    let (advanced, needsTicks) = reader.withLock { reader in
      let before = (reader.appliedVDL, reader.isAttached)
      body(&reader, &effects)
      return (before != (reader.appliedVDL, reader.isAttached), ticker.isResting && reader.restsUntil == nil)
    }
    if !effects.sends.isEmpty { access.transport.send(effects.sends) }
    if !effects.reads.isEmpty { reads.complete(effects.reads) }
    for notice in effects.notices { access.onNotice?(notice) }
    if advanced { changed.raise() }
    if needsTicks { ticker.resume() }
  }

  /// Ticks the reader, and returns the time until which it needs no tick, or nil once it is closed.
  private func tick() -> Instant? {
    guard !hasEnded else { return nil }
    step { reader, effects in reader.tick(now: SystemClock.now, into: &effects) }
    return reader.withLock { ticker.rest(until: $0.restsUntil) }
  }
}

extension VolumeReaderHost: LocalCacheFile.Owner {
  func withLocalCache<T>(_ body: (inout LocalCache) -> T) -> T { reader.withLock { $0.withLocalCache(body) } }
  func reviewLocalCache() { reader.withLock { $0.reviewLocalCache() } }
}
