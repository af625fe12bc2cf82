import BorealisArchive
import BorealisCore
import BorealisGlobal
import BorealisMetadataStore
import BorealisReplicationPolicy
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisWire
import Synchronization

/// A cluster volume that is open for writing.
public typealias Volume = VolumeWriterHost

/// A volume that is open for writing, whose pages are changed by mini-transactions and made durable on a write quorum.
///
/// Opening a volume fences any previous writer: even if that writer is still running, no further commit of it is
/// acknowledged, and it fails with `.fenced`. All methods are thread-safe. The blocking methods are for an engine's own
/// threads; tasks use the `async` methods.
///
///     let lsn = try volume.write { $0.write(page, at: 0, bytes) }   // applied, but not yet durable
///     try volume.waitUntilDurable(lsn)                              // survives the loss of a zone and one more copy
public final class VolumeWriterHost: MessageReceiver {
  /// The properties of the volume that were fixed at its creation.
  public let metadata: VolumeMetadata
  /// The page size, in bytes.
  public var pageSize: Int { metadata.pageSize }
  /// The volume epoch at which this writer opened it.
  public let epoch: VolumeEpoch
  package let access: VolumeAccess
  /// The volume's truncation ranges as of this writer's recovery.
  package let truncation: TruncationList
  let baseSlot = InheritedReaderSlot()
  let instance: PeerID
  let writer: Guarded<VolumeWriter>
  private let reads = PendingReads()
  private let readAhead = ReadAheadThread()
  private let trimmer = CacheTrimmer()
  private let waiters = CommitWaiters()
  private let blockedCommits = CommitWaiters()
  private let blockedIDs = Mutex<[WaiterID]>([])
  private let isClosed = Atomic<Bool>(false)
  private let isOpen = ThreadSignal()
  private let ticker = Ticker()
  /// The functions to call once the VDL has passed an LSN, by the name of their owner.
  private let observers = Mutex<[String: (lsn: LSN, body: @Sendable () -> Void)]>([:])
  private let eventHandler = Callback<@Sendable (VolumeEvent) -> Void>()
  private let onLoss = Callback<@Sendable () -> Void>()
  private let cacheSurvives: Bool
  let gate: CommitGate?
  /// The local write that is waiting for an LSN gap while the volume mirrors a log.
  let waitingWrite = Guarded<PageWrite?>(nil)

  /// - Parameter former: A previous writer, which is fenced and whose cache is reused.
  init(
    metadata: VolumeMetadata, opened: OpenedVolume, configuration: VolumeWriterConfiguration, instance: PeerID,
    access: VolumeAccess, deadline: Instant, options: VolumeOptions, former: Volume? = nil
  ) throws(VolumeError) {
    self.metadata = metadata
    self.epoch = opened.epoch
    self.access = access
    truncation = opened.truncation
    self.instance = instance
    (cacheSurvives, gate) = (options.cacheSurvives, options.gate)
    writer = Guarded(
      VolumeWriter(
        opened: opened, configuration: configuration, instance: instance, now: SystemClock.now,
        surviving: former?.surrenderCache(to: opened.epoch)))
    access.transport.register(instance, WeakReceiver { [weak self] in self })
    // The thread holds the volume only during a tick, so it ends when the last owner releases the volume.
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
    if former != nil { trimCache() }
    try loadInheritance()
    try refuseSecondary()
  }

  deinit { close() }

  // MARK: Writing

  /// Applies a mini-transaction atomically and returns the LSN of its consistency point.
  ///
  /// The call does not wait for durability; use `waitUntilDurable` for that. It blocks while the LSN allocation limit
  /// or the limit on bytes in flight is reached.
  ///
  /// - Throws: `.fenced` if this writer was replaced, in which case nothing was applied; `.tooLarge`,
  ///   `.invalidArgument` or `.closed`.
  public func write(_ body: (inout MiniTransaction) -> Void) throws(VolumeError) -> LSN {
    var transaction = MiniTransaction(pageSize: metadata.pageSize)
    body(&transaction)
    return try commit(transaction)
  }

  /// Applies a mini-transaction that the caller can reuse, with the same behavior and errors as `write`.
  public func commit(_ transaction: borrowing MiniTransaction) throws(VolumeError) -> LSN {
    try commit(transaction, isAwaited: true)
  }
  /// Applies a mini-transaction like `commit`, but defers sending it.
  ///
  /// It is sent when a caller waits for its LSN or a later one, or otherwise within about 25 ms. This groups
  /// consecutive commits into fewer batches and avoids waking other threads.
  public func commitLater(_ transaction: borrowing MiniTransaction) throws(VolumeError) -> LSN {
    try commit(transaction, isAwaited: false)
  }
  private func commit(_ transaction: borrowing MiniTransaction, isAwaited: Bool) throws(VolumeError) -> LSN {
    while true {
      do throws(VolumeError) { return try tryCommit(transaction, isAwaited: isAwaited) } catch {
        guard error.code == .wouldBlock else { throw error }
      }
      try waitForRoom()
    }
  }

  /// Blocks until `tryCommit` would accept the mini-transaction.
  ///
  /// Another caller may still use the capacity first.
  ///
  /// - Throws: The same errors as `commit`.
  public func waitForRoom(for transaction: borrowing MiniTransaction) throws(VolumeError) {
    while true {
      do throws(VolumeError) {
        return try writer.withLock { writer throws(VolumeError) in try writer.checkRoom(for: transaction) }
      } catch {
        guard error.code == .wouldBlock else { throw error }
      }
      try waitForRoom()
    }
  }
  /// Blocks until back-pressure may have ended, or until the next tick at the latest.
  func waitForRoom() throws(VolumeError) {
    try blockedCommits.wait { id throws(VolumeError) in
      queueBlockedCommit(id)
      return false
    }
  }

  private func queueBlockedCommit(_ id: WaiterID) {
    blockedIDs.withLock { $0.append(id) }
    if ticker.isResting { ticker.request(at: SystemClock.now.advanced(byMilliseconds: 5)) }
  }

  /// Applies a mini-transaction like the blocking `commit`, but suspends under back-pressure.
  public func commit(_ transaction: MiniTransaction) async throws(VolumeError) -> LSN {
    if baseSlot.active() != nil {
      return try await onThread(throwing: { [self] () throws(VolumeError) in try commit(transaction, isAwaited: true) })
    }
    while true {
      do throws(VolumeError) { return try tryCommit(transaction) } catch {
        guard error.code == .wouldBlock else { throw error }
      }
      try await blockedCommits.value { id in
        self.queueBlockedCommit(id)
        return .success(false)
      }
    }
  }

  /// Applies a mini-transaction without waiting under back-pressure.
  ///
  /// It behaves like `commit` if `isAwaited` is true, and like `commitLater` otherwise. On a clone or restored volume,
  /// it waits to fetch a page from the backup if it changes only part of that page.
  ///
  /// - Throws: The same errors as `commit`, or `.wouldBlock`, in which case nothing was applied and `waitForRoom` waits
  ///   until a retry can succeed.
  public func tryCommit(
    _ transaction: borrowing MiniTransaction, isAwaited: Bool = true
  ) throws(VolumeError) -> LSN {
    if let base = baseSlot.active() { return try tryCommit(transaction, isAwaited: isAwaited, as: base) }
    return try tryCommitRaw(transaction, isAwaited: isAwaited)
  }
  func tryCommitRaw(_ transaction: borrowing MiniTransaction, isAwaited: Bool) throws(VolumeError) -> LSN {
    var effects = VolumeEffects()
    let now = SystemClock.now
    // `withLock` cannot borrow a parameter that is not copyable into an escaping closure; a typed-throws closure can.
    let (lsn, wantsAhead) = try writer.withLock { writer throws(VolumeError) in
      let lsn = try writer.commit(transaction, isAwaited: isAwaited, timestamp: timestamp, now: now, into: &effects)
      return (lsn, writer.takeReadAheadWish())
    }
    perform(effects)
    if wantsAhead { readAhead.wake { [weak self] in self?.askAhead() ?? false } }
    return lsn
  }

  /// Discards all pages of an object.
  ///
  /// The pages then read as zeros, and their space is reused once no read point needs them. Each extent is a separate
  /// mini-transaction, so a crash may leave some extents in place. The call blocks until all but the last are durable.
  ///
  /// - Returns: The LSN of the last consistency point, or nil if the object has no pages.
  /// - Throws: The same errors as `commit`.
  @discardableResult
  public func discard(_ object: ObjectID) throws(VolumeError) -> LSN? {
    if let base = baseSlot.active() { return try discard(object, as: base) }
    return try discardRaw(object)
  }
  package func discardRaw(_ object: ObjectID, within pages: Range<UInt64> = 0..<UInt64.max) throws(VolumeError) -> LSN?
  {
    var last: LSN?
    while true {
      let lsn = try issue { writer, now, effects throws(VolumeError) in
        try writer.discardExtent(of: object, within: pages, timestamp: timestamp, now: now, into: &effects)
      }
      guard let lsn else { return last }
      // A commit waits for all earlier records, so limit the discards in flight that other commits queue behind.
      if let last { try waitUntilStored(last) }
      last = lsn
    }
  }
  /// Calls `body` with the writer locked and performs the effects, retrying for as long as it throws `.wouldBlock`.
  func issue<T: Sendable>(_ body: (inout VolumeWriter, Instant, inout VolumeEffects) throws(VolumeError) -> T)
    throws(VolumeError) -> T
  {
    while true {
      var effects = VolumeEffects()
      let now = SystemClock.now
      do throws(VolumeError) {
        let result = try writer.withLock { writer throws(VolumeError) in try body(&writer, now, &effects) }
        perform(effects)
        return result
      } catch {
        guard error.code == .wouldBlock else { throw error }
      }
      try waitForRoom()
    }
  }

  /// Blocks until everything up to `lsn` is durable on a write quorum of every protection group.
  ///
  /// - Throws: `.fenced` or `.closed` with the outcome `.unknown`. The next writer's recovery then determines whether
  ///   the commit is kept.
  public func waitUntilDurable(_ lsn: LSN) throws(VolumeError) {
    try waitUntilStored(lsn)
    if gate != nil { try waiters.wait { passGate(lsn, $0) } }
  }
  /// Blocks until `lsn` is durable in this Region, regardless of the lag of secondary Regions.
  package func waitUntilStored(_ lsn: LSN) throws(VolumeError) {
    try waiters.wait { id throws(VolumeError) in
      // This sends the batch. If it is the only client, the calling thread then writes and flushes the nodes' logs.
      try access.transport.flushingOnThisThread { () throws(VolumeError) in try beginWait(lsn, id) }
    }
  }

  /// Returns true if a durable commit need not wait for another Region, and otherwise registers the waiter.
  private func passGate(_ lsn: LSN, _ id: WaiterID) -> Bool {
    gate?.admit(lsn) { [waiters] in waiters.finish(id, .durable) } ?? true
  }
  /// The time of a commit that is made now, in nanoseconds since 1970.
  ///
  /// Read it under the writer's lock, or the archiver mistakes a delayed commit for a clock that was set back.
  var timestamp: UInt64 { gate?.hidesCommits == true ? 0 : SystemClock.wallClock }

  /// Returns true if `lsn` is already durable, and otherwise registers the waiter.
  private func beginWait(_ lsn: LSN, _ id: WaiterID) throws(VolumeError) -> Bool {
    var effects = VolumeEffects()
    let now = SystemClock.now
    let isDurable = try writer.withLock { writer throws(VolumeError) in
      try writer.wait(for: lsn, waiter: id, now: now, into: &effects)
    }
    perform(effects)
    return isDurable
  }

  /// Suspends until everything up to `lsn` is durable on a write quorum of every group.
  public func durable(_ lsn: LSN) async throws(VolumeError) {
    try await waiters.value { id in
      do throws(VolumeError) { return .success(try self.beginWait(lsn, id)) } catch { return .failure(error) }
    }
    if gate != nil { try await waiters.value { .success(self.passGate(lsn, $0)) } }
  }

  /// Calls `body` exactly once: with nil when everything up to `lsn` is durable, or with an error if that is unknown.
  ///
  /// `body` runs on the calling thread or on one of the volume's shared threads, and must not block.
  ///
  /// - Parameters:
  ///   - lsn: The LSN to wait for.
  ///   - mayFlush: Whether the calling thread may block to flush the logs itself when no flush is in progress, as
  ///     `waitUntilDurable` does.
  ///   - body: The completion handler.
  public func whenDurable(
    _ lsn: LSN, mayFlush: Bool = false, _ body: @escaping @Sendable (VolumeError?) -> Void
  ) {
    guard !mayFlush else { return access.transport.flushingOnThisThread { whenDurable(lsn, body) } }
    var end: @Sendable (CommitWaiters.Outcome) -> Void = { outcome in
      if case .failed(let error) = outcome { body(error) } else { body(nil) }
    }
    if gate != nil {
      end = { [self, end] outcome in
        guard case .durable = outcome else { return end(outcome) }
        waiters.call(end) { .success(passGate(lsn, $0)) }
      }
    }
    waiters.call(end) { id in
      do throws(VolumeError) { return .success(try beginWait(lsn, id)) } catch { return .failure(error) }
    }
  }

  // MARK: Reading

  /// Reads a whole page into `buffer` and returns the LSN of its last change.
  ///
  /// The call reads the latest version, or the version at an open read point. A page that was never written reads as
  /// zeros. A cache miss blocks the thread.
  @discardableResult
  public func read(
    _ page: PageID, at readPoint: LSN? = nil, into buffer: UnsafeMutableRawBufferPointer
  ) throws(VolumeError) -> LSN {
    guard let base = baseSlot.active(at: readPoint) else { return try readRaw(page, at: readPoint, into: buffer) }
    return try base.read(page, into: buffer) { page, buffer throws(VolumeError) in
      try readRaw(page, at: readPoint, into: buffer)
    }
  }
  /// Reads a page as the storage nodes hold it, ignoring inherited pages.
  func readRaw(_ page: PageID, at readPoint: LSN?, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError)
    -> LSN
  {
    if readPoint == nil {
      let (lsn, wantsAhead) = writer.withLock { ($0.readCached(page, into: buffer), $0.takeReadAheadWish()) }
      if wantsAhead { readAhead.wake { [weak self] in self?.askAhead() ?? false } }
      if let lsn { return lsn }
    }
    let image = try reads.wait { id in begin(page, readPoint, id) }
    buffer.copyBytes(from: image.bytes)
    return image.lsn
  }

  /// Reads the latest version of a page, or its version at the open `readPoint` if that avoids waiting for a commit.
  ///
  /// - Returns: The page's LSN; a value above `readPoint` means that the latest version was read.
  package func read(
    _ page: PageID, atOrAfter readPoint: LSN, into buffer: UnsafeMutableRawBufferPointer
  ) throws(VolumeError) -> LSN {
    if let base = baseSlot.active(at: readPoint) {
      let needed = [page, base.inheritance.bit(of: page).map]
      let isOutOfReach = writer.withLock { writer in needed.contains { writer.isHeadOutOfReach($0) } }
      return try read(page, at: isOutOfReach ? readPoint : nil, into: buffer)
    }
    let (lsn, wantsAhead, isOutOfReach) = writer.withLock { writer in
      let lsn = writer.readCached(page, into: buffer)
      return (lsn, writer.takeReadAheadWish(), lsn == nil && writer.isHeadOutOfReach(page))
    }
    if wantsAhead { readAhead.wake { [weak self] in self?.askAhead() ?? false } }
    if let lsn { return lsn }
    let image = try reads.wait { id in begin(page, isOutOfReach ? readPoint : nil, id) }
    buffer.copyBytes(from: image.bytes)
    return image.lsn
  }

  /// Reads a page like the blocking `read`, but suspends on a cache miss.
  public func read(_ page: PageID, at readPoint: LSN? = nil) async throws(VolumeError) -> PageImage {
    if let base = baseSlot.active(at: readPoint) {
      return try await base.image(page) { [self] page, buffer throws(VolumeError) in
        try readRaw(page, at: readPoint, into: buffer)
      }
    }
    return try await reads.value { id in self.begin(page, readPoint, id) }
  }

  private func begin(_ page: PageID, _ readPoint: LSN?, _ id: ReadID) {
    step { writer, effects in writer.read(page, at: readPoint, id: id, now: SystemClock.now, into: &effects) }
  }

  /// Calls `body` with a read point at the current volume durable LSN.
  ///
  /// The read point is valid until `body` returns or until half of the nodes' `logLimit` has been written. After that,
  /// reads fail with `.readPointTooOld`.
  public func withReadPoint<T, E: Error>(_ body: (LSN) throws(E) -> T) throws(E) -> T {
    let point = openReadPoint()
    defer { closeReadPoint(point) }
    return try body(point)
  }
  /// Opens a read point at the current volume durable LSN.
  ///
  /// Pass it to `closeReadPoint` exactly once.
  public func openReadPoint() -> LSN { writer.withLock { $0.openReadPoint() } }
  /// The oldest open read point on any instance, including expired ones, or the VDL if there is none.
  package var oldestReadPoint: LSN { writer.withLock { $0.oldestReadPoint } }
  /// Closes a read point that `openReadPoint` returned.
  public func closeReadPoint(_ point: LSN) { writer.withLock { $0.closeReadPoint(point) } }

  /// Returns the first range of whole extents of `object`, from page `index`, that may hold data, or nil if there is
  /// none.
  public func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
    let own = rawPagesInUse(of: object, from: index)
    guard let base = baseSlot.active(at: baseSlot.any.map { _ in writer.withLock { $0.minReadPoint } })
    else { return own }
    return try base.pagesInUse(of: object, from: index, own: own)
  }
  /// Returns the first page range that may hold data on the storage nodes, ignoring inherited pages.
  package func rawPagesInUse(of object: ObjectID, from index: UInt64) -> Range<UInt64>? {
    writer.withLock { $0.pagesInUse(of: object, from: index) }
  }

  // MARK: Archiving

  /// The objects of which the nodes have pages, in ascending order.
  package var objects: [ObjectID] { writer.withLock { $0.objects } }
  /// Returns the batches that have become durable since the last call; the first call enables their retention.
  package func takeDurableBatches() -> [RecordBatch] { writer.withLock { $0.takeDurableBatches() } }
  /// Makes the nodes retain the records above `lsn` unless that would block commits, or releases them if it is nil.
  package func holdLog(after lsn: LSN?) { writer.withLock { $0.holdLog(after: lsn) } }

  /// Returns the durable batches for other Regions, and retains further ones only if `wantingMore` is set.
  func takeBatchesForRegions(wantingMore: Bool) -> [RecordBatch] {
    writer.withLock { $0.takeBatchesForRegions(wantingMore: wantingMore) }
  }
  func holdLogForRegions(after lsns: [LSN]) { writer.withLock { $0.holdLogForRegions(after: lsns) } }
  func extent(of page: PageID) -> Range<UInt64> { writer.withLock { $0.extent(of: page) } }

  // MARK: Operating

  /// The volume durable LSN (VDL), at or below which everything is durable and visible.
  public var vdl: LSN { writer.withLock { $0.vdl } }

  /// Calls `body` once, from the next tick after the VDL has passed `lsn` or the writer was fenced.
  ///
  /// It replaces the earlier function of the same owner, and must not block.
  package func whenVDLPasses(_ lsn: LSN, owner: String, _ body: @escaping @Sendable () -> Void) {
    observers.withLock { $0[owner] = (lsn, body) }
  }

  /// The configurations of all protection groups.
  public var configurations: [GroupConfiguration] { writer.withLock { $0.configurations } }

  /// The writer's counters.
  public var statistics: VolumeWriterStatistics { writer.withLock { $0.statistics } }
  /// The time that each member of each protection group has taken to acknowledge batches.
  package var acknowledgementTimes: [(node: NodeID, timing: Timing)] { writer.withLock { $0.acknowledgementTimes } }

  /// Resizes the page cache without interrupting reads or commits.
  ///
  /// The call returns immediately. Excess memory is released in the background, in slabs of up to 32 MiB.
  public func resizeCache(to size: ByteCount) {
    guard !hasEnded else { return }
    writer.withLock { $0.resizeCache(bytes: Int(clamping: size.value)) }
    trimCache()
  }
  private func trimCache() {
    trimmer.run { [weak self] in
      guard let self, !hasEnded else { return .done }
      return writer.withLock { $0.isFenced ? .done : $0.trimCache() }
    }
  }
  package var cacheUse: CacheUse { writer.withLock { $0.cacheUse(now: SystemClock.now) } }

  /// Returns a description of each violated invariant, or an empty array if all hold.
  public func checkInvariants() -> [String] { writer.withLock { $0.checkInvariants() } }

  /// Whether another writer has taken over.
  public var isFenced: Bool { writer.withLock { $0.isFenced } }
  /// Whether the running nodes form a write quorum of every group.
  ///
  /// A node that is unresponsive or unreachable counts as running.
  public var hasWriteQuorum: Bool {
    configurations.allSatisfy { group in
      var running = MemberSet(rawValue: 0)
      for (i, member) in group.members.enumerated() where access.transport.isListening(.node(member.node)) {
        running.formUnion(MemberSet(member: i))
      }
      return group.isCommitQuorum(running)
    }
  }

  /// Whether `close` was called.
  package var hasEnded: Bool { isClosed.load(ordering: .acquiring) }

  /// Starts a membership change of a protection group, such as replacing a member or removing or restoring a zone.
  public func change(_ group: ProtectionGroupID, to plan: MembershipPlan) throws(VolumeError) {
    var effects = VolumeEffects()
    let now = SystemClock.now
    try writer.withLock { writer throws(VolumeError) in
      try writer.change(group, to: plan, now: now, into: &effects)
    }
    perform(effects)
  }

  /// Sets the event handler, which runs on one of the volume's threads and must not block.
  public func onEvent(_ handler: (@Sendable (VolumeEvent) -> Void)?) { eventHandler.current = handler }

  /// Sets a non-blocking handler that is called when this writer is fenced, before its waiting commits fail.
  ///
  /// A file system can use it to stop its client processes before they see what looks like a disk failure.
  package func whenLost(_ body: @escaping @Sendable () -> Void) { onLoss.current = body }

  /// Closes the volume.
  ///
  /// Commits that are not yet durable fail with `.closed` and the outcome `.unknown`. The page cache is released unless
  /// `VolumeOptions.cacheSurvives` is set.
  public func close() {
    guard !isClosed.exchange(true, ordering: .acquiringAndReleasing) else { return }
    access.transport.unregister(instance)
    ticker.request(at: .zero)
    readAhead.end()
    let error = VolumeError(.closed, operation: "commit", outcome: .unknown)
    waiters.close(error)
    blockedCommits.close(VolumeError(.closed, operation: "commit"))
    reads.close(VolumeError(.closed, operation: "read"))
    writer.withLock { $0.close(keepsCache: cacheSurvives) }
  }

  /// Fences this writer and returns its cache for the successor.
  private func surrenderCache(to successor: VolumeEpoch) -> SurvivingCache {
    var effects = VolumeEffects()
    let cache = writer.withLock { $0.surrenderCache(to: successor, into: &effects) }
    // `close` has already failed all waiters, and the owner needs no notification.
    if !isClosed.load(ordering: .acquiring) { perform(effects) }
    return cache
  }

  // MARK: Driving the state machine

  /// Handles one message from a storage node or a reader.
  public func receive(_ bytes: [UInt8]) {
    if !hasEnded { VolumeWriter.deliver(bytes, by: step) }
  }

  private func askAhead() -> Bool { !hasEnded && VolumeWriter.askAhead(by: step) }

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
    if !effects.durable.isEmpty { waiters.finish(effects.durable, .durable) }
    if let timer = effects.timer { ticker.request(at: timer) }
    if !effects.reads.isEmpty { reads.complete(effects.reads) }
    if effects.isFenced {
      onLoss.current?()
      let error = VolumeError(.fenced, operation: "commit", outcome: .unknown)
      for id in effects.failedWaiters { waiters.finish(id, .failed(error)) }
      wakeBlockedCommits()
      ticker.resume()
    }
    if effects.hasRoom { wakeBlockedCommits() }
    if !effects.events.isEmpty, let handler = eventHandler.current {
      for event in effects.events { handler(event) }
    }
    if ticker.isResting, writer.withLock({ $0.restsUntil == nil }) { ticker.resume() }
  }

  private func wakeBlockedCommits() {
    let ids = blockedIDs.withLock { queue in
      defer { queue.removeAll(keepingCapacity: true) }
      return queue
    }
    for id in ids { blockedCommits.finish(id, .durable) }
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
    }
    let (rest, vdl) = writer.withLock { (ticker.rest(until: $0.restsUntil), $0.isFenced ? LSN.max : $0.vdl) }
    // A blocked commit may have been queued just after its wake-up, so every tick lets all of them retry.
    wakeBlockedCommits()
    let due = observers.withLock { observers in
      observers.filter { $0.value.lsn < vdl }.keys.compactMap { observers.removeValue(forKey: $0)?.body }
    }
    for body in due { body() }
    return rest
  }
}
