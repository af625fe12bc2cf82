import BorealisCore
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisWire
import Synchronization

/// Runs the `VolumeWriter` state machine of a `VolumeWriterHost`, with a lock, a clock, a transport and threads.
///
/// Each call, message or timer tick is one *step*: the state machine runs under the lock and returns `VolumeEffects`,
/// such as messages to send and callers to wake. The driver performs them after it has released the lock. The driver
/// reads and writes pages as the storage nodes hold them; `VolumeWriterHost` adds the pages that a clone still reads
/// from a backup.
final class WriterDriver: MessageReceiver, LocalCacheFile.Owner {
  let backPressure: BackPressure
  let observers: VDLObservers = VDLObservers()
  let local: LocalCacheAccess = LocalCacheAccess()
  private let writer: Guarded<VolumeWriter>
  private let access: VolumeAccess
  private let instance: PeerID
  private let cacheSurvives: Bool
  private let gate: CommitGate?
  private let durability: DurabilityWaits
  private let ticker: Ticker
  private let reads: PendingReads = PendingReads()
  private let readAhead: ReadAheadThread = ReadAheadThread()
  private let trimmer: CacheTrimmer = CacheTrimmer()
  private let isClosed: Atomic<Bool> = Atomic(false)
  private let isOpen: ThreadSignal = ThreadSignal()
  private let eventHandler: Callback<@Sendable (VolumeEvent) -> Void> = Callback()
  private let onLoss: Callback<@Sendable () -> Void> = Callback()

  /// - Parameter former: The driver of a previous writer. This call fences it and takes over its cache.
  init(
    _ opened: OpenedVolume, _ configuration: VolumeWriterConfiguration, instance: PeerID, access: VolumeAccess,
    options: VolumeOptions, durability: DurabilityWaits, former: WriterDriver?
  ) {
    (self.instance, self.access, self.durability) = (instance, access, durability)
    (cacheSurvives, gate) = (options.cacheSurvives, options.gate)
    let ticker = Ticker()
    (self.ticker, backPressure) = (ticker, BackPressure(ticker: ticker))
    writer = Guarded(
      VolumeWriter(
        opened: opened, configuration: configuration, instance: instance, now: SystemClock.now,
        surviving: former?.surrenderCache(to: opened.epoch)))
  }

  // MARK: Starting and closing

  /// Starts the state machine and blocks until it has its catalog; on failure, the driver is closed.
  func start(until deadline: Instant) throws(VolumeError) {
    access.transport.register(instance, WeakReceiver { [weak self] in self })
    ticker.start("volume") { [weak self] in self?.tick() }
    step { writer, effects in writer.start(now: SystemClock.now, into: &effects) }
    while true {
      let (open, fenced, failure) = writer.withLock { ($0.isOpen, $0.isFenced, $0.openFailure) }
      if open { break }
      if let failure {
        close()
        throw failure
      }
      if fenced || SystemClock.now >= deadline {
        close()
        throw VolumeError(
          fenced ? .fenced : .unavailable, operation: "open",
          detail: fenced ? "another writer opened the volume during recovery" : "timed out reading the volume catalog")
      }
      isOpen.wait(milliseconds: 2)
    }
  }

  /// Whether `close` was called.
  var hasEnded: Bool { isClosed.load(ordering: .acquiring) }

  func close() {
    guard !isClosed.exchange(true, ordering: .acquiringAndReleasing) else { return }
    access.transport.unregister(instance)
    ticker.request(at: .zero)
    readAhead.end()
    durability.close()
    backPressure.close()
    reads.close(VolumeError(.closed, operation: "read"))
    writer.withLock { $0.close(keepsCache: cacheSurvives) }
    local.file?.end()
  }

  /// Fences this writer and returns its cache for the successor.
  private func surrenderCache(to successor: VolumeEpoch) -> SurvivingCache {
    var effects = VolumeEffects()
    let cache = writer.withLock { $0.surrenderCache(to: successor, into: &effects) }
    // The effects fail the waiters and report the fencing. A closed driver has no waiters left, and its replacement
    // needs no report.
    if !isClosed.load(ordering: .acquiring) { perform(effects) }
    return cache
  }

  func onEvent(_ handler: (@Sendable (VolumeEvent) -> Void)?) { eventHandler.current = handler }
  /// Sets the handler that is called when this writer is fenced, before its waiting commits fail.
  func whenLost(_ body: @escaping @Sendable () -> Void) { onLoss.current = body }

  // MARK: Writing

  /// The timestamp for a commit, in nanoseconds since 1970, or 0 if the backup must not offer it as a restore point.
  ///
  /// It is 0 while a secondary Region has applied only part of a change from the primary.
  ///
  /// Read this property under the writer's lock, so that timestamps rise with LSNs. The backup takes a decreasing
  /// timestamp to mean that the clock was set back.
  var timestamp: UInt64 { gate?.hidesCommits == true ? 0 : SystemClock.wallClock }

  func tryCommit(_ transaction: borrowing MiniTransaction, isAwaited: Bool) throws(VolumeError) -> LSN {
    local.loadBases(of: transaction, into: writer)
    var effects = VolumeEffects()
    let now = SystemClock.now
    let (lsn, isPrefetchDue) = try writer.withLock { writer throws(VolumeError) in
      let lsn = try writer.commit(transaction, isAwaited: isAwaited, timestamp: timestamp, now: now, into: &effects)
      return (lsn, writer.takeReadAheadWish())
    }
    perform(effects)
    if isPrefetchDue { readAhead.wake { [weak self] in self?.prefetch() ?? false } }
    return lsn
  }

  /// Throws what `tryCommit` would throw now, and applies nothing.
  func checkLimits(for transaction: borrowing MiniTransaction) throws(VolumeError) {
    try writer.withLock { writer throws(VolumeError) in try writer.checkSpace(for: transaction) }
  }
  /// Returns true if `lsn` is already durable, and otherwise registers the waiter with the state machine.
  func beginWait(_ lsn: LSN, _ id: WaiterID) throws(VolumeError) -> Bool {
    try attempt { writer, now, effects throws(VolumeError) in
      try writer.wait(for: lsn, waiter: id, now: now, into: &effects)
    }
  }

  // MARK: Reading

  /// Reads a page at a read point, or its latest version if `readPoint` is nil, and blocks on a cache miss.
  func read(_ page: PageID, at readPoint: LSN?, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError)
    -> LSN
  {
    if readPoint == nil, let lsn = readCached(page, into: buffer) { return lsn }
    let image = try reads.wait { id in begin(page, readPoint, id) }
    buffer.copyBytes(from: image.bytes)
    return image.lsn
  }
  /// Reads the latest version of a page, or the one at `readPoint` if the latest is neither cached nor durable.
  ///
  /// Storage nodes serve only durable versions, so reading the latest one would have to wait in that case.
  func read(_ page: PageID, atOrAfter readPoint: LSN, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError)
    -> LSN
  {
    if let lsn = readCached(page, into: buffer) { return lsn }
    let isOutOfReach: Bool = writer.withLock { $0.isHeadOutOfReach(page) }
    let image = try reads.wait { id in begin(page, isOutOfReach ? readPoint : nil, id) }
    buffer.copyBytes(from: image.bytes)
    return image.lsn
  }
  /// Reads the latest version of a page from the buffer pool or from the local cache.
  private func readCached(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) -> LSN? {
    let (lsn, entry, isPrefetchDue): (LSN?, LocalPage?, Bool) = writer.withLock { writer in
      let lsn: LSN? = writer.readCached(page, into: buffer)
      return (lsn, lsn == nil ? writer.findLocal(page) : nil, writer.takeReadAheadWish())
    }
    if isPrefetchDue { readAhead.wake { [weak self] in self?.prefetch() ?? false } }
    return lsn ?? local.read(entry, of: writer, into: buffer)
  }
  func expect(_ pages: Range<PageID>) {
    var isLocal: Bool = false
    var effects: VolumeEffects = VolumeEffects()
    writer.withLock { isLocal = $0.expect(pages, now: SystemClock.now, into: &effects) }
    if !effects.sends.isEmpty { perform(effects) }
    if isLocal { local.file?.prefetch() }
  }
  func image(of page: PageID, at readPoint: LSN?) async throws(VolumeError) -> PageImage {
    try await reads.value { id in self.begin(page, readPoint, id) }
  }
  private func begin(_ page: PageID, _ readPoint: LSN?, _ id: ReadID) {
    step { writer, effects in writer.read(page, at: readPoint, id: id, now: SystemClock.now, into: &effects) }
  }

  func resizeCache(to size: ByteCount) {
    guard !hasEnded else { return }
    writer.withLock { $0.resizeCache(bytes: Int(clamping: size.value)) }
    trimCache()
  }
  func trimCache() {
    trimmer.run { [weak self] in
      guard let self, !hasEnded else { return .done }
      return writer.withLock { $0.isFenced ? .done : $0.trimCache() }
    }
  }

  // MARK: Driving the state machine

  /// Handles one message from a storage node or a reader.
  func receive(_ bytes: [UInt8]) {
    if !hasEnded { VolumeWriter.deliver(bytes, by: step) }
  }

  private func prefetch() -> Bool {
    defer { local.file?.prefetch() }
    return !hasEnded && VolumeWriter.prefetch(by: step)
  }
  func withLocalCache<T>(_ body: (inout LocalCache) -> T) -> T { writer.withLock { $0.withLocalCache(body) } }
  func reviewLocalCache() { writer.withLock { $0.reviewLocalCache() } }

  /// Calls `body` with the writer locked, for operations that produce no effects.
  func withWriter<T, Failure: Error>(_ body: (inout VolumeWriter) throws(Failure) -> T) throws(Failure) -> T {
    try writer.withLock(body)
  }
  /// Calls `body` with the writer locked, and performs the effects unless it throws.
  func attempt<T>(_ body: (inout VolumeWriter, Instant, inout VolumeEffects) throws(VolumeError) -> T)
    throws(VolumeError) -> T
  {
    var effects = VolumeEffects()
    let now = SystemClock.now
    let result = try writer.withLock { writer throws(VolumeError) in try body(&writer, now, &effects) }
    perform(effects)
    return result
  }
  /// Like `attempt`, but waits and tries again for as long as `body` throws `.wouldBlock`.
  func issue<T>(_ body: (inout VolumeWriter, Instant, inout VolumeEffects) throws(VolumeError) -> T)
    throws(VolumeError) -> T
  {
    try backPressure.retry { () throws(VolumeError) in try attempt(body) }
  }

  private func step(_ body: (inout VolumeWriter, inout VolumeEffects) -> Void) {
    var effects = VolumeEffects()
    let open = writer.withLock { writer in
      body(&writer, &effects)
      return writer.isOpen
    }
    perform(effects)
    if open { isOpen.raise() }
  }

  private func perform(_ effects: VolumeEffects) {
    if !effects.sends.isEmpty { access.transport.send(effects.sends) }
    if !effects.durable.isEmpty { durability.finish(stored: effects.durable) }
    if let timer = effects.timer { ticker.request(at: timer) }
    if !effects.reads.isEmpty { reads.complete(effects.reads) }
    if effects.isFenced {
      onLoss.current?()
      durability.fail(fenced: effects.failedWaiters)
      backPressure.wakeAll()
      ticker.resume()
      local.file?.end()
    }
    if effects.hasSpace { backPressure.wakeAll() }
    if !effects.events.isEmpty, let handler = eventHandler.current {
      for event in effects.events { handler(event) }
    }
    for notice in effects.notices { access.onNotice?(notice) }
    if ticker.isResting, writer.withLock({ $0.restsUntil == nil }) { ticker.resume() }
  }

  /// Ticks the writer, and returns the time until which it needs no tick, or nil once the volume is closed.
  private func tick() -> Instant? {
    guard !hasEnded else { return nil }
    let (topology, zonesAreMachines) = (access.changingTopology?(), access.zonesAreMachines())
    let machines = access.machines()
    step { writer, effects in
      writer.machines = machines
      if let topology { writer.setTopology(topology, now: SystemClock.now) }
      writer.keepLostZones(zonesAreMachines)
      writer.tick(now: SystemClock.now, into: &effects)
      while writer.rewriteNextPage(timestamp: timestamp, now: SystemClock.now, into: &effects) != nil {}
    }
    // The VDL of a fenced writer never advances, so `.max` is reported to release all observers that wait for it.
    let (rest, vdl) = writer.withLock { (ticker.rest(until: $0.restsUntil), $0.isFenced ? LSN.max : $0.vdl) }
    // A commit that backpressure has blocked may begin to wait just after `wakeAll` was called, and so miss that call.
    // Every tick therefore lets all blocked commits retry.
    backPressure.wakeAll()
    observers.notify(vdl: vdl)
    return rest
  }
}
