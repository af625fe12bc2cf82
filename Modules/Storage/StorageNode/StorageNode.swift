import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// The state machine of a storage node, which holds at most one segment of each protection group in one shared log.
///
/// In the foreground, the node receives records, makes them durable and acknowledges them with the segment's SCL. In
/// the background, it gossips, coalesces the log into pages, copies pages from peers, scrubs and repairs. It is
/// deterministic and has no threads or clock. Its driver, such as `StorageNodeHost`, passes in messages, job results
/// and the time, and then sends the returned messages and performs the returned jobs.
///
/// The node routes messages and schedules jobs, and its parts do the work. A part has no reference to the node. Each
/// call passes it what it needs of the shared data: `ProtocolState`, the files in `NodeStore`, and `PageReader`.
///
///     volume epochs, prepare, truncate     StorageNode+Recovery               P18 §2.4, protocol §6
///     appends, acknowledgements            StorageNode+Append, AppendQueue    P18 §2.3, protocol §3
///     page reads                           ReadServer, ReadQueue              P18 §3.1, protocol §5
///     gossip, fetching missing records     StorageNode+Gossip, Gossiper       protocol §9
///     page copies                          PageCopier, PageCopySource         P18 §4.2, protocol §9
///     membership, retention                StorageNode+Membership             P18 §4.1, protocol §8, §12
///     coalescing                           Coalescer, AheadVersionWriter      protocol §11
///     freeing space                        ChunkCleaner, SegmentReclaimer
///     corruption                           Scrubber, FastScrub, FilePass, DamageList
///
/// `StorageNode+Invariants` lists the invariants.
@usableFromInline package struct StorageNode: ~Copyable, Sendable {
  /// The ID of this node.
  package let id: NodeID
  /// The volume whose segments it holds.
  package let volume: VolumeID
  let configuration: StorageNodeConfiguration
  var state: ProtocolState
  var store: NodeStore
  var reader: PageReader

  // MARK: Parts

  var appends: AppendQueue = AppendQueue()
  var server: ReadServer = ReadServer()
  var gossiper: Gossiper
  var copier: PageCopier = PageCopier()
  var copySource: PageCopySource = PageCopySource()
  var coalescer: Coalescer
  var aheadWriter: AheadVersionWriter = AheadVersionWriter()
  var reclaimer: SegmentReclaimer = SegmentReclaimer()
  var scrubber: Scrubber
  var lostCommitsExporter: LostCommitsExporter

  // MARK: Requests

  /// The highest volume epoch in which a recovery may have been told which records this node holds.
  ///
  /// The node ignores a gossiped truncation list of a lower epoch, because that recovery may rely on records that the
  /// list voids.
  var sampledEpoch: VolumeEpoch
  /// A recovery's `truncate` request that is waiting for the indexes of sealed chunks to be read from the disk.
  var pendingTruncate: (header: MessageHeader, list: TruncationList, vdl: LSN)?
  /// For each segment that was removed from this node, the configuration that removed it; see `receiveConfigure`.
  var departures: [GroupConfiguration] = []
  /// The replies that wait until the state that they report is durable in the journal.
  var replies: [Reply] = []

  // MARK: Jobs and ticks

  private var jobNumber: UInt64 = 0
  private var logJob: UInt64?
  private var logJobStart: Instant = .zero
  private var backgroundJob: UInt64?
  /// Whether the state of every segment has been queued for the journal, which is done once before a chunk is sealed.
  ///
  /// That state includes the SCL, so a restart need not examine the sealed chunk's records to compute the SCL again.
  private var hasFactsForSealing: Bool = false
  /// Whether coalescing has priority over `reclaimer` in the next background job.
  private var coalescesFirst: Bool = false
  var space: SpaceCheckSchedule = SpaceCheckSchedule()
  var activity: NodeActivity = NodeActivity()
  var lastTick: Instant
  /// The counters that belong to no part; `statistics` adds the others.
  var counters: StorageNodeStatistics = StorageNodeStatistics()

  /// Formats an empty backend, or restores the node's state from an existing one.
  ///
  /// `incarnation` is a random disk identifier, which is stored if the backend is formatted.
  ///
  /// - Throws: The backend's error, or `.cannotOpen` if the files belong to another node or volume.
  package init(
    id: NodeID, volume: VolumeID, backend: any StorageBackend, configuration: StorageNodeConfiguration,
    incarnation: UInt64 = 0, now: Instant
  ) throws(StorageBackendError) {
    self.id = id
    self.volume = volume
    self.configuration = configuration
    store = try NodeStore(
      node: id, volume: volume, backend: backend, configuration: configuration.store, incarnation: incarnation)
    let durable = store.state
    state = ProtocolState(id: id, volume: volume, configuration: configuration, durable: durable, report: store.opening)
    reader = PageReader(pageSize: configuration.pageSize, limits: configuration.limits, now: now)
    coalescer = Coalescer(limits: configuration.limits)
    gossiper = Gossiper(id: id, configuration: configuration, now: now)
    scrubber = Scrubber(configuration: configuration, durable: durable, opening: store.opening, now: now)
    lostCommitsExporter = LostCommitsExporter(recordedVDL: state.knownVDL)
    sampledEpoch = state.volumeEpoch
    departures = durable.departures
    lastTick = now
    reopen()
  }

  /// Computes each segment's SCL from its journaled value and the log's index.
  ///
  /// If an index cannot be read, the segment's SCL falls back to its GC point, and a later tick computes the SCL again.
  /// The segment answers no status requests until then.
  private mutating func reopen() {
    store.log.truncation = state.truncation
    store.log.hidesVoidRecords = configuration.plantedBug != .gossipResurrectsVoid
    reclaimer.findOrphanedPages(state, store)
    for i in state.segments.indices {
      state.segments[i].needsRebuild = true
      do throws(StorageBackendError) {
        if let base = try clipped(i) { state.segments[i].chain.reset(to: base) }
      } catch {
        state.segments[i].chain.reset(to: state.segments[i].gcPoint)
      }
      rebuild(i)
    }
  }

  /// Whether `nextJob(.log)` would return a job.
  @usableFromInline package var hasLogWork: Bool { logJob == nil && store.hasFlush }
  /// Whether `nextJob(.background)` is likely to return a job.
  @usableFromInline package var hasBackgroundWork: Bool {
    guard backgroundJob == nil else { return false }
    if store.hasBackgroundWork { return true }
    if store.pack.isCollecting { return !reader.reads.isReading(for: .coalescing) }
    guard store.pack.bytes.isEmpty else { return false }
    // No new work is reported after a write failure until the retry is due. Nor is any reported while the node holds
    // lost commits (acknowledged commits that a recovery has voided), which must not be coalesced into the pages.
    guard store.health.backgroundFailure == nil, !lostCommitsExporter.hasLostCommits else { return false }
    let coalesces = coalescer.hasNextStep && !reader.reads.isReading(for: .coalescing)
    return (coalesces && !coalescer.pace.defersCoalescing(store)) || copier.hasPagesToInstall
      || reader.damages.hasFetched || reclaimer.hasPagesToDrop || copier.hasLogToCoalesceForCopy(reader)
      || (aheadWriter.hasBusyPages(store) && !reader.reads.isReading(for: .versionsAhead))
  }

  /// Returns the next job of a lane, or nil if the lane has no work or already has a job in progress.
  @usableFromInline package mutating func nextJob(_ lane: StorageLane, now: Instant) -> StorageJob? {
    let operations: [StorageOperation]?
    switch lane {
    case .log:
      guard logJob == nil else { return nil }
      logJobStart = now
      // A flush block records the known VDL only if the journal, which holds the truncation list, is durable. Only that
      // list shows whether a VDL came from a recovery or from a writer. If a recovery's VDL survived a crash without
      // the list, `LostCommitsExporter` would take it for a writer's, and so as proof of acknowledged commits.
      operations = store.beginPackWrite() ?? store.nextFlush(knownVDL: isJournalDurable ? state.knownVDL : .zero)
    case .background:
      guard backgroundJob == nil else { return nil }
      if store.wantsSealing, !hasFactsForSealing {
        for i in state.segments.indices { state.recordFacts(i, &store) }
        hasFactsForSealing = true
      }
      stageBackgroundWork(now: now)
      operations = store.nextBackgroundJob(
        withPages: factsOfAbandonableCopies() + coalescer.factsOfCoalescing(state, store))
    }
    guard let operations else { return nil }
    jobNumber += 1
    switch lane {
    case .log: logJob = jobNumber
    case .background: backgroundJob = jobNumber
    }
    return StorageJob(id: jobNumber, lane: lane, operations: operations)
  }

  /// Stages the next pages; successive calls continue coalescing until the pack has enough data for one write.
  ///
  /// The steps must be short, because the node cannot handle appends during a step.
  private mutating func stageBackgroundWork(now: Instant) {
    guard !lostCommitsExporter.hasLostCommits else { return store.pack.isCollecting = false }
    if store.pack.isCollecting {
      guard !reader.reads.isReading(for: .coalescing) else { return }
      coalescer.step(now: now, &state, &store, &reader)
    } else {
      guard store.pack.bytes.isEmpty else { return }
      stageFirstPages(now: now)
    }
    store.pack.isCollecting =
      coalescer.hasMoreToStage && !copier.hasIncoming && !reader.damages.hasFetched && store.packWantsMore()
    guard store.pack.isCollecting else { return }
    if !reader.reads.isReading(for: .coalescing) { coalescer.step(now: now, &state, &store, &reader) }
    store.pack.isCollecting = reader.reads.isReading(for: .coalescing)
  }
  private mutating func stageFirstPages(now: Instant) {
    copier.stageIncoming(&state, &store, &reader.damages)
    reader.damages.stageFetched(into: &store, pins: state.retention.pins)
    if hasNoJob, !store.pages.hasStaged {
      copier.stageCoalescingForCopy(now: now, &state, &store, &reader, &coalescer.pageCoalescer)
    }
    if hasNoJob { aheadWriter.stageBusyPages(state, &store, &reader) }
    // Coalescing alternates with freeing the pages of removed segments, because freeing can take thousands of jobs, and
    // the records of the other segments would fill the log meanwhile.
    if coalescesFirst, hasNoJob { coalescer.step(now: now, &state, &store, &reader) }
    if hasNoJob { reclaimer.stageDropping(state, &store) }
    if !coalescesFirst, hasNoJob { coalescer.step(now: now, &state, &store, &reader) }
    coalescesFirst.toggle()
  }
  /// Returns the facts that repeat `SegmentFacts.abandonable`.
  private func factsOfAbandonableCopies() -> [JournalFact] {
    var facts: [JournalFact] = []
    for i in state.segments.indices where state.segments[i].canAbandonCopy {
      facts.append(.segment(state.facts(of: state.segments[i], store)))
    }
    return facts
  }
  private var hasNoJob: Bool { !store.hasBackgroundWork && store.pack.bytes.isEmpty }

  /// Handles the result of a job; `error` is nil if it succeeded.
  @usableFromInline package mutating func complete(
    _ job: StorageJob, error: StorageBackendError?, now: Instant, into out: inout [Outgoing]
  ) {
    switch job.lane {
    case .log:
      guard logJob == job.id else { return }
      logJob = nil
      if store.pack.phase == .writing {
        // No commit depends on a pack, so a failed write counts as a background failure.
        noteBackgroundJob(error, now: now, into: &out)
        if let outcome = store.endPackWrite(succeeded: error == nil) { ended(outcome, now: now, into: &out) }
        return
      }
      if let error {
        let failure = countFailure(error, now: now)
        store.health.logWriteFailed(failure)
      }
      if error == nil { counters.flushNanoseconds &+= now.nanoseconds(since: logJobStart) }
      appends.endFlush(succeeded: error == nil, &state, &store, &reader)
      for i in appends.touched {
        advanced(i, now: now, into: &out)
        ack(i, into: &out)
      }
      if error != nil || appends.touched.contains(where: { state.segments[$0].chain.highest > state.segments[$0].scl })
      {
        activity.needsTick = true
      }
    case .background:
      guard backgroundJob == job.id else { return }
      backgroundJob = nil
      noteBackgroundJob(error, now: now, into: &out)
      let outcome = store.endBackgroundJob(succeeded: error == nil)
      reader.reads.forgetFreedRanges(store)
      if outcome.sealed != nil { hasFactsForSealing = false }
      if outcome.kind == .compaction, outcome.succeeded {
        for fact in factsOfAbandonableCopies() { _ = store.record(fact) }
      }
      store.log.truncation = state.truncation  // This list may be newer than the one that has just become durable.
      ended(outcome, now: now, into: &out)
      flushReplies(into: &out)
      sendOwedAcks(into: &out)
    }
  }
  /// Updates page copies, repairs and coalescing after a job that was to install pages.
  private mutating func ended(_ outcome: BackgroundOutcome, now: Instant, into out: inout [Outgoing]) {
    guard outcome.kind == .pages else { return }
    copier.jobEnded(succeeded: outcome.succeeded)
    reader.damages.jobEnded(succeeded: outcome.succeeded)
    coalescer.jobEnded(outcome, now: now, &state, &store, &reader)
    continueCopy(now: now, into: &out)
  }
  private mutating func noteBackgroundJob(_ error: StorageBackendError?, now: Instant, into out: inout [Outgoing]) {
    activity.needsTick = true
    guard let error else { return }
    let found = countFailure(error, now: now)
    store.health.backgroundWriteFailed(found)
    if found.isFull { store.log.freeSpace = .none }
    explainDelay(found, into: &out)
  }

  /// Performs periodic work: gossip, retransmissions, scrubbing, and retries after disk errors.
  ///
  /// Call it about every 10 ms. The drivers in this package skip the calls while the node is idle (`restsUntil`).
  package mutating func tick(now: Instant, into out: inout [Outgoing]) {
    guard unsavedLostCommits == nil else { return }
    coalescer.pace.tick(now: now, state, store)
    let isRepairing: Bool = !reader.damages.isEmpty || scrubber.isUnverified || scrubber.isRepairingFiles
    coalescer.pace.updateShare(now: now, pagesServed: server.pagesServed, isRepairing: isRepairing, state, store)
    if activity.appends > 0 { (activity.appends, activity.needsTick) = (0, true) }
    if store.health.expireFailures(now: now) { store.retryBackground() }
    if !store.health.hasFailedDisk { store.log.giveUpBadSectors(after: 10 * configuration.diskRetryInterval, now: now) }
    handleLosses()
    lastTick = now
    copier.tick(now: now, &state)
    if coalescer.pace.appendPressure == 0 { lostCommitsExporter.recordVDLIfDue(now: now, state, &store) }
    aheadWriter.requeueUnsettledPages(&store)
    if gossiper.nextGossip <= now {
      activity.nextSegmentWork = gossiper.gossipRound(now: now, &state, store, reader.damages, into: &out)
      activity.needsTick = false
    }
    for i in state.segments.indices { repeatRequests(i, now: now, into: &out) }
    reader.damages.requestRepairs(now: now, state, &store, &reader.reads, into: &out)
    scrubber.tick(now: now, state, &store, &reader)
    reader.damages.noteScrub(isUnverified: scrubber.isUnverified, keepsFailing: scrubber.keepsFailing)
    if configuration.scrubInterval > 0, scrubber.nextScrub <= now { scrub(now: now) }
    if space.isDue(now) { checkSpace(now: now) }
    coalescer.tick(now: now, state, &store, &reader)
    startRecountIfNeeded()
    flushReplies(into: &out)
  }

  mutating func scrub(now: Instant) { scrubber.step(mayPrune: backgroundJob == nil, now: now, state, &store, &reader) }

  /// Starts recounting the changes of each page in sealed chunks, unless coalescing or commits have priority.
  ///
  /// The counts determine which pages get versions ahead of read points. They exist only in memory, so they must be
  /// rebuilt from the log, for example after a restart.
  private mutating func startRecountIfNeeded() {
    guard !store.log.recount.chunks.isEmpty, !store.log.isBeingCoalesced, !coalescer.pace.defersCoalescing(store) else {
      return
    }
    store.log.recount.isRunning = true
  }

  /// Returns the status of the group's segment, or nil if this node has none.
  package func status(of group: ProtectionGroupID) -> SegmentStatus? {
    state.index(of: group).map { state.status(of: state.segments[$0], store, reader.damages) }
  }

  /// The node's counters and current space usage.
  package var statistics: StorageNodeStatistics {
    var s = counters
    s.messagesMalformed += appends.malformedBatches + reader.malformedPayloads
    s.recordsAppended = appends.recordsAppended
    s.recordsPulled = appends.recordsPulled
    s.recordsRepeated = appends.recordsRepeated
    s.recordsVoid = appends.recordsVoid
    s.recordsFenced = appends.recordsFenced
    s.flushes = appends.flushes
    s.bytesFlushed = appends.bytesFlushed
    s.recordsApplied = reader.recordsApplied
    s.pagesServed = server.pagesServed
    s.bytesToPeers = server.bytesToPeers
    s.gossipSent = gossiper.gossipSent
    s.baselinePagesSent = copySource.baselinePagesSent
    s.baselinePagesInstalled = copier.baselinePagesInstalled
    s.pagesCoalesced = coalescer.pageCoalescer.pagesCoalesced
    s.pagesKept = coalescer.pageCoalescer.pagesKept
    s.chunksRetired = coalescer.chunksRetired
    s.scrubbed = scrubber.scrubbed
    (s.damageFound, s.damageRepaired) = reader.damages.counts
    s.isFull = store.health.logFailure?.isFull == true || store.health.backgroundFailure?.isFull == true
    s.isFailed = store.health.hasFailedDisk
    s.copy = copier.progress(state)
    (s.logBytes, s.uncoalescedBytes) = (store.log.usedBytes, store.log.uncoalescedBytes)
    s.indexBytes = UInt64(store.pages.table.memoryBytes)
    s.indexesRead = store.log.indexesRead
    s.scrub = scrubber.report(state, store)
    s.scrub?.blockingPage = reader.damages.blockingPage.map { "\($0)" }
    s.scrub?.unappliedPage = reader.damages.unappliedRecord.map { "\($0.page)" }
    s.scrub?.unappliedLSN = reader.damages.unappliedRecord?.lsn.value
    s.scrub?.unappliedRecords = reader.damages.wrongBases
    for segment in state.segments { s.pageBytes += store.pages.bytes(of: segment.group) }
    return s
  }

  private mutating func countFailure(_ error: StorageBackendError, now: Instant) -> DiskFailure {
    counters.storageFailures += 1
    return DiskFailure(
      isFull: error.code == .noSpace, retryAt: now.advanced(byNanoseconds: configuration.diskRetryInterval))
  }
}
