import BorealisArchive
import BorealisCore
import BorealisGlobal
import BorealisMetadataStore
import BorealisReplicationPolicy
import BorealisSystem
import BorealisTransport
import BorealisVolume
import BorealisWire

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
  let inheritedSlot = InheritedReaderSlot()
  let driver: WriterDriver
  private let durability: DurabilityWaits
  let gate: CommitGate?
  let gapWrite: PendingGapWrite = PendingGapWrite()

  /// Starts a writer on a volume that has just been created or recovered.
  ///
  /// - Parameter former: A previous writer, which is fenced and whose cache is reused.
  init(
    metadata: VolumeMetadata, opened: OpenedVolume, configuration: VolumeWriterConfiguration, instance: PeerID,
    access: VolumeAccess, deadline: Instant, options: VolumeOptions, former: Volume? = nil
  ) throws(VolumeError) {
    self.metadata = metadata
    self.epoch = opened.epoch
    self.access = access
    truncation = opened.truncation
    gate = options.gate
    let durability = DurabilityWaits(gate: options.gate)
    self.durability = durability
    driver = WriterDriver(
      opened, configuration, instance: instance, access: access, options: options, durability: durability,
      former: former?.driver)
    try driver.start(until: deadline)
    if former != nil { driver.trimCache() }
    try loadInheritance()
    try refuseSecondary()
  }

  deinit { close() }

  // MARK: Writing

  /// Applies a mini-transaction atomically and returns the LSN of its consistency point.
  ///
  /// The call does not wait for durability; use `waitUntilDurable` for that. It blocks while the LSN allocation limit
  /// or the limit on the size of records that are not yet durable is reached (*back-pressure*).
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
    try driver.backPressure.retry { () throws(VolumeError) in try tryCommit(transaction, isAwaited: isAwaited) }
  }

  /// Blocks until `tryCommit` would accept the mini-transaction.
  ///
  /// `tryCommit` can still refuse it afterwards, if another caller commits first.
  ///
  /// - Throws: The same errors as `commit`.
  public func waitForRoom(for transaction: borrowing MiniTransaction) throws(VolumeError) {
    try driver.backPressure.retry { () throws(VolumeError) in try driver.checkLimits(for: transaction) }
  }

  /// Applies a mini-transaction like the blocking `commit`, but suspends under back-pressure.
  public func commit(_ transaction: MiniTransaction) async throws(VolumeError) -> LSN {
    // On a volume that inherits pages, a commit can block to fetch a page from the backup, so it runs on a thread.
    if inheritedSlot.active() != nil {
      return try await onThread(throwing: { [self] () throws(VolumeError) in try commit(transaction, isAwaited: true) })
    }
    while true {
      do throws(VolumeError) { return try tryCommit(transaction) } catch {
        guard error.code == .wouldBlock else { throw error }
      }
      try await driver.backPressure.suspend()
    }
  }

  /// Applies a mini-transaction without waiting under back-pressure.
  ///
  /// It behaves like `commit` if `isAwaited` is true, and like `commitLater` otherwise. On a volume that inherits
  /// pages, the call can still block: if the mini-transaction changes only part of an inherited page, that page is
  /// first fetched from the backup.
  ///
  /// - Throws: The same errors as `commit`, or `.wouldBlock`, in which case nothing was applied and `waitForRoom` waits
  ///   until a retry can succeed.
  public func tryCommit(
    _ transaction: borrowing MiniTransaction, isAwaited: Bool = true
  ) throws(VolumeError) -> LSN {
    if let base = inheritedSlot.active() { return try tryCommit(transaction, isAwaited: isAwaited, as: base) }
    return try driver.tryCommit(transaction, isAwaited: isAwaited)
  }

  /// Discards all pages of an object.
  ///
  /// The pages then read as zeros, and their space is reused once no read point needs them. Each extent is discarded in
  /// a separate mini-transaction, so a crash may leave some extents in place. The call blocks until all of these
  /// mini-transactions except the last are durable.
  ///
  /// - Returns: The LSN of the last consistency point, or nil if the object has no pages.
  /// - Throws: The same errors as `commit`.
  @discardableResult
  public func discard(_ object: ObjectID) throws(VolumeError) -> LSN? {
    if let base = inheritedSlot.active() { return try discard(object, as: base) }
    return try discardRaw(object)
  }
  /// Discards an object's extents on the storage nodes like `discard`, but leaves its inherited pages unaffected.
  package func discardRaw(_ object: ObjectID, within pages: Range<UInt64> = 0..<UInt64.max) throws(VolumeError) -> LSN?
  {
    var last: LSN?
    while true {
      let lsn = try driver.issue { writer, now, effects throws(VolumeError) in
        try writer.discardExtent(of: object, within: pages, timestamp: driver.timestamp, now: now, into: &effects)
      }
      guard let lsn else { return last }
      // Wait for the previous extent's discard records before issuing more. A commit is durable only when all earlier
      // records are, so a long queue of discard records would delay other commits.
      if let last { try waitUntilStored(last) }
      last = lsn
    }
  }

  /// Blocks until everything up to `lsn` is durable on a write quorum of every protection group.
  ///
  /// In a global database, the call also waits for replication to secondary Regions if the RPO requires that.
  ///
  /// - Throws: `.fenced` or `.closed` with the outcome `.unknown`. The next writer's recovery then determines whether
  ///   the commit is kept.
  public func waitUntilDurable(_ lsn: LSN) throws(VolumeError) {
    try waitUntilStored(lsn)
    try durability.waitForGate(lsn)
  }
  /// Blocks until `lsn` is durable in this Region, regardless of the lag of secondary Regions.
  package func waitUntilStored(_ lsn: LSN) throws(VolumeError) {
    try durability.waitUntilStored { id throws(VolumeError) in
      // Beginning the wait sends any deferred batch. If storage nodes run in this process and no other commit is in
      // progress, this thread then flushes their logs itself, which saves waking other threads.
      try access.transport.flushingOnThisThread { () throws(VolumeError) in try driver.beginWait(lsn, id) }
    }
  }

  /// Suspends until everything up to `lsn` is durable on a write quorum of every group.
  public func durable(_ lsn: LSN) async throws(VolumeError) {
    try await durability.suspend(for: lsn) { id throws(VolumeError) in try self.driver.beginWait(lsn, id) }
  }

  /// Calls `body` exactly once: with nil when everything up to `lsn` is durable, or with the error that ended the wait.
  ///
  /// `body` runs on the calling thread or on one of the volume's shared threads, and must not block.
  ///
  /// - Parameters:
  ///   - lsn: The LSN to wait for.
  ///   - mayFlush: Whether the calling thread may block to flush the logs of storage nodes in this process when no
  ///     flush is in progress, as `waitUntilDurable` does.
  ///   - body: The completion handler.
  public func whenDurable(
    _ lsn: LSN, mayFlush: Bool = false, _ body: @escaping @Sendable (VolumeError?) -> Void
  ) {
    guard !mayFlush else { return access.transport.flushingOnThisThread { whenDurable(lsn, body) } }
    durability.call(body, for: lsn, retaining: self) { id throws(VolumeError) in try driver.beginWait(lsn, id) }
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
    guard let base = inheritedSlot.active(at: readPoint) else {
      return try driver.read(page, at: readPoint, into: buffer)
    }
    return try base.read(page, into: buffer) { page, buffer throws(VolumeError) in
      try driver.read(page, at: readPoint, into: buffer)
    }
  }

  /// Reads the latest version of a page, or its version at the open `readPoint` if that avoids waiting for a commit.
  ///
  /// Reading the latest version would wait if the page is not cached and its last change is not yet durable, because
  /// storage nodes serve pages only up to the VDL.
  ///
  /// - Returns: The page's LSN; a value above `readPoint` means that the latest version was read.
  package func read(
    _ page: PageID, atOrAfter readPoint: LSN, into buffer: UnsafeMutableRawBufferPointer
  ) throws(VolumeError) -> LSN {
    if let base = inheritedSlot.active(at: readPoint) {
      // The read also needs the bitmap page that records whether `page` is inherited, and must not wait for it either.
      let needed = [page, base.inheritance.bit(of: page).map]
      let isOutOfReach = driver.withWriter { writer in needed.contains { writer.isHeadOutOfReach($0) } }
      return try read(page, at: isOutOfReach ? readPoint : nil, into: buffer)
    }
    return try driver.read(page, atOrAfter: readPoint, into: buffer)
  }

  /// Announces that a few consecutive pages are about to be read, so that they are fetched together.
  package func expect(_ pages: Range<PageID>) { if inheritedSlot.active() == nil { driver.expect(pages) } }

  /// Reads a page like the blocking `read`, but suspends on a cache miss.
  public func read(_ page: PageID, at readPoint: LSN? = nil) async throws(VolumeError) -> PageImage {
    if let base = inheritedSlot.active(at: readPoint) {
      return try await base.image(page) { [self] page, buffer throws(VolumeError) in
        try driver.read(page, at: readPoint, into: buffer)
      }
    }
    return try await driver.image(of: page, at: readPoint)
  }

  /// Calls `body` with a read point at the current volume durable LSN.
  ///
  /// The read point is valid until `body` returns or until later records amount to half of a storage node's log
  /// capacity (`logLimit`). In the second case, it has *expired*, and reads can fail with `.readPointTooOld`.
  public func withReadPoint<T, E: Error>(_ body: (LSN) throws(E) -> T) throws(E) -> T {
    let point = openReadPoint()
    defer { closeReadPoint(point) }
    return try body(point)
  }
  /// Opens a read point at the current volume durable LSN.
  ///
  /// Pass it to `closeReadPoint` exactly once.
  public func openReadPoint() -> LSN { driver.withWriter { $0.openReadPoint() } }
  /// The oldest open read point on any instance, including expired ones, or the VDL if there is none.
  package var oldestReadPoint: LSN { driver.withWriter { $0.oldestReadPoint } }
  /// Closes a read point that `openReadPoint` returned.
  public func closeReadPoint(_ point: LSN) { driver.withWriter { $0.closeReadPoint(point) } }

  /// Returns the first range of whole extents of `object`, from page `index`, that may hold data, or nil if there is
  /// none.
  public func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
    let own = rawPagesInUse(of: object, from: index)
    // Even after all inherited pages have been copied, an older read point still reads them from the backup. They are
    // therefore included as long as they are inherited at the PGMRPL.
    guard let base = inheritedSlot.active(at: inheritedSlot.any.map { _ in driver.withWriter { $0.minReadPoint } })
    else { return own }
    return try base.pagesInUse(of: object, from: index, own: own)
  }
  /// Returns the first page range that may hold data on the storage nodes, ignoring inherited pages.
  package func rawPagesInUse(of object: ObjectID, from index: UInt64) -> Range<UInt64>? {
    driver.withWriter { $0.pagesInUse(of: object, from: index) }
  }

  // MARK: Archiving

  /// The objects of which the nodes have pages, in ascending order.
  package var objects: [ObjectID] { driver.withWriter { $0.objects } }
  /// Returns the batches that have become durable since the last call.
  ///
  /// The writer keeps batches for this method only after it has been called once.
  package func takeDurableBatches() -> [RecordBatch] { driver.withWriter { $0.takeDurableBatches() } }
  /// Makes the nodes retain the records above `lsn` for the archiver, or releases them if `lsn` is nil.
  ///
  /// Commits take priority, so the records are also released when too much further log has been written, or when a node
  /// reports a full or failed disk.
  package func holdLog(after lsn: LSN?) { driver.withWriter { $0.holdLog(after: lsn) } }
  /// Removes and returns the storage nodes' requests for pages from the backup.
  package func takeBackupPageRequests() -> [BackupPageRequest] { driver.withWriter { $0.takeBackupPageRequests() } }

  // MARK: Operating

  /// The volume durable LSN (VDL), at or below which everything is durable and visible.
  public var vdl: LSN { driver.withWriter { $0.vdl } }

  /// Calls `body` once, during the first tick after the VDL has passed `lsn` or the writer was fenced.
  ///
  /// `body` replaces any function that was registered with the same `owner`, and must not block.
  package func whenVDLPasses(_ lsn: LSN, owner: String, _ body: @escaping @Sendable () -> Void) {
    driver.observers.add(body, after: lsn, owner: owner)
  }

  /// The configurations of all protection groups.
  package var configurations: [GroupConfiguration] { driver.withWriter { $0.configurations } }

  /// The writer's counters.
  package var statistics: VolumeWriterStatistics { driver.withWriter { $0.statistics } }
  /// The time that each member of each protection group has taken to acknowledge batches.
  package var acknowledgementTimes: [(node: NodeID, timing: Timing)] { driver.withWriter { $0.acknowledgementTimes } }
  /// Returns the nanoseconds to the write quorum of the latest small batches since the last call.
  package func takeQuorumSamples() -> [UInt64] { driver.withWriter { $0.takeQuorumSamples() } }

  /// Resizes the page cache without interrupting reads or commits.
  ///
  /// The call returns immediately. Excess memory is released in the background, in slabs of up to 32 MiB.
  public func resizeCache(to size: ByteCount) { driver.resizeCache(to: size) }
  package var cacheUse: CacheUse { driver.withWriter { $0.cacheUse(now: SystemClock.now) } }

  /// Returns a description of each violated invariant, or an empty array if all hold.
  package func checkInvariants() -> [String] { driver.withWriter { $0.checkInvariants() } }

  /// Whether another writer has taken over.
  public var isFenced: Bool { driver.withWriter { $0.isFenced } }
  /// Whether the running nodes form a write quorum of every group.
  ///
  /// Only nodes that the transport knows to have stopped are excluded, so an unresponsive node counts as running.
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
  package var hasEnded: Bool { driver.hasEnded }

  /// Starts a membership change of a protection group, such as replacing a member or removing or restoring a zone.
  package func change(_ group: ProtectionGroupID, to plan: MembershipPlan) throws(VolumeError) {
    try driver.attempt { writer, now, effects throws(VolumeError) in
      try writer.change(group, to: plan, now: now, into: &effects)
    }
  }

  /// Sets the event handler, which runs on one of the volume's threads and must not block.
  public func onEvent(_ handler: (@Sendable (VolumeEvent) -> Void)?) { driver.onEvent(handler) }

  /// Sets a non-blocking handler that is called when this writer is fenced, before its waiting commits fail.
  ///
  /// A file system can use it to stop its client processes before they get I/O errors from those commits, which would
  /// look like a disk failure.
  package func whenLost(_ body: @escaping @Sendable () -> Void) { driver.whenLost(body) }

  /// Closes the volume.
  ///
  /// Commits that are not yet durable fail with `.closed` and the outcome `.unknown`. The page cache is released unless
  /// `VolumeOptions.cacheSurvives` is set.
  public func close() { driver.close() }

  /// Handles one message from a storage node or a reader.
  public func receive(_ bytes: [UInt8]) { driver.receive(bytes) }
}
