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
/// The protocol is implemented in these files:
///
///     volume epochs, prepare, truncate            StorageNode+Recovery     P18 §2.4, protocol §6
///     append, advance, acknowledgements           StorageNode+Append       P18 §2.3, protocol §3
///     page reads                                  StorageNode+Reads        P18 §3.1, protocol §5
///     asynchronous disk reads                     StorageNode+ReadJobs
///     gossip, pull, catchUp                       StorageNode+Gossip       protocol §9
///     idle segments and nodes                     StorageNode+GossipSchedule, StorageNode+Idle
///     page copies                                 StorageNode+Baseline     P18 §4.2, protocol §9
///     membership, retention                       StorageNode+Membership   P18 §4.1, protocol §8, §12
///     coalescing, garbage collection              StorageNode+Coalesce     protocol §11
///     chunks and packs that hold page versions    LogStore+Loads, NodeStore+Packs, StorageNode+Cleaning
///     frequently changed pages                    StorageNode+Ahead
///     corruption                                  StorageNode+Damage, StorageNode+Scrub
///
/// A change of protocol state, called a *fact* (an epoch, truncation list, configuration or retention setting), takes
/// effect in memory immediately and is queued for the journal. Every reply and acknowledgement that depends on it waits
/// until the journal is durable up to `barrier`.
///
/// `StorageNode+Invariants` lists the invariants.
public struct StorageNode: ~Copyable, Sendable {
  /// The ID of this node.
  public let id: NodeID
  /// The volume whose segments it holds.
  public let volume: VolumeID
  let configuration: StorageNodeConfiguration
  var store: NodeStore
  /// The segments, ordered by group; a parameter named `i` in the node's methods is an index into this array.
  var segments: [Segment] = []

  // MARK: Volume-wide facts

  /// The promised volume epoch; requests with a lower one are rejected.
  package internal(set) var volumeEpoch: VolumeEpoch
  /// The recovery attempt to which the epoch was promised; other attempts with the same epoch are rejected.
  var opening: OpeningID
  /// The highest epoch in which a recovery may have been told which records this node holds.
  var sampledEpoch: VolumeEpoch
  var truncation: TruncationList
  var retention: Retention
  /// The highest VDL known to the node.
  var knownVDL: LSN
  /// Like `knownVDL`, but excluding values that were only read from flush blocks at startup.
  ///
  /// A flush block can become durable before the journal has the volume epoch of the writer that sent its VDL.
  var settledVDL = LSN.zero
  /// The highest PGMRPL that the writer of a volume epoch has sent for any group.
  var volumeReadPoint = (epoch: VolumeEpoch.zero, lsn: LSN.zero)

  // MARK: Lost commits

  /// Whether the driver saves acknowledged commits that a recovery has voided; see `StorageNode+LostCommits`.
  package var keepsLostCommits = false
  var lostCommits: LostCommitsExport?
  /// The highest VDL that is known to be on the disk, and the earliest time at which a higher one is recorded.
  var recordedVDL = LSN.zero
  var nextVDLRecord = Instant.zero

  // MARK: Waiting for the journal

  /// The journal ticket of the last fact on which acknowledgements and replies depend.
  var barrier: UInt64 = 0
  var replies: [Reply] = []

  // MARK: Waiting for the log

  var staged: [PendingBatch] = []
  var stagedBytes = 0
  /// The bytes staged since the last tick; with the decaying average `appendPressure`, it measures the write load.
  var appendedBytes = 0
  var appendPressure = 0
  /// Whether a new writer has opened the volume since the last tick.
  var wasOpened = false
  /// The time until which coalescing is paused, so that it does not slow down the new writer's startup.
  var openingPauseEnd: Instant?
  /// Whether coalescing is currently deferred in favor of commits.
  ///
  /// Under load, it is deferred while the log is short, and then keeps pace with the appends. Load does not defer it on
  /// a node without pages, because retiring chunks is cheap.
  var defersCoalescing: Bool {
    guard mayFoldLater, !store.pack.isCollecting else { return false }
    if wasOpened || openingPauseEnd != nil { return true }
    guard storesPages, appendPressure + appendedBytes > StorageNodeLimits.idleBytes else { return false }
    return logExcess == 0 || coalescingCredit <= 0
  }
  /// Whether the node had a full segment at the last tick.
  var storesPages = true
  /// `LogStore.excess` at the last tick.
  var logExcess = 0
  /// The number of records that may be coalesced under load; each incoming record adds `logExcess`.
  ///
  /// Coalescing a whole chunk at once would occupy the disk for seconds, and the resulting drop in commits could be
  /// mistaken for an idle node.
  var coalescingCredit = 0
  /// The indexes of the segments that had records in the last flush; the array is reused to avoid allocations.
  var touched: [Int] = []

  // MARK: Jobs

  var jobNumber: UInt64 = 0
  var logJob: UInt64?
  private var logJobStart = Instant.zero
  var backgroundJob: UInt64?
  /// Whether the segments' facts were recorded for the chunk that waits to be sealed.
  var hasFactsForSealing = false
  var coalescingPass: CoalescingPass?
  var canCoalesce = false
  var cleaning: Cleaning?
  /// Whether a kept chunk may be worth cleaning; after a search finds none, it is false until the next space check.
  var mayClean = true
  /// The groups for which coalescing has staged the removal of pages, until that job has ended.
  var discarding: [ProtectionGroupID] = []
  /// Pages from peers that are not durable yet, at most one reply for each group; the first is being staged.
  var incoming: [IncomingBaseline] = []
  /// Groups that apply their own log before they request pages: see `StorageNode+CoalesceForCopy`.
  var coalescingForCopy: [ProtectionGroupID] = []
  /// Whether every peer understands page lists, so that a copy transfers only the pages that differ.
  package var comparesPages = true
  var copyMeter = CopyMeter()
  /// For each segment that was removed from this node, the configuration that removed it; see `receiveConfigure`.
  var departures: [GroupConfiguration] = []
  /// The groups of removed segments whose pages have yet to be freed.
  var dropping: [ProtectionGroupID] = []
  /// Pages that may need a version ahead of read points, and wait for the next tick: see `StorageNode+Ahead`.
  var unsettledPages: [PageStore.Key] = []
  /// The number of times that a read has found a version ahead of read points to be corrupt.
  package internal(set) var damagedVersionsRead = 0
  /// Whether coalescing has priority over `dropping` in the next background job.
  var coalescesFirst = false
  /// The last page of `dropping.first` whose removal has been staged.
  var droppedThrough: PageID?

  // MARK: Reading the disk

  var reads = ReadQueue()
  /// The data fetched for the operation that is currently running; see `StorageNode+ReadJobs`.
  var fetched = FetchedBytes(room: 0)
  /// The highest LSN that the current operation considers.
  ///
  /// Without this bound, every run of the operation under load would find newer records that it has yet to fetch.
  var horizon = LSN.max

  // MARK: Disk

  /// The current failure of log writes, during which appends are rejected.
  var logFailure: DiskFailure?
  /// The current failure of journal or page writes, which delays background work and the replies that depend on it.
  var backgroundFailure: DiskFailure?

  var space = SpaceWatch()

  // MARK: Corruption

  var damages = DamageList()
  var scrubState = ScrubState()
  var scrubPace = ScrubPace()
  var pruneCursor = 0

  // MARK: Time

  var nextGossip: Instant
  var nextIdleGossip = Instant.zero
  var idleGossipCursor = 0
  var nextScrub: Instant
  var nextScrubSave: Instant
  /// The wall-clock time in seconds since 1970, which the driver keeps up to date.
  package var wallClockSeconds: UInt32 = 1
  var activity = NodeActivity()
  var nextRequest: UInt64
  var lastTick: Instant

  // MARK: Reusable buffers

  var entries: [RecordEntry] = []
  var passEntries: [RecordEntry] = []
  var page: [UInt8]
  var record: [UInt8] = []

  var counters = StorageNodeStatistics()

  /// Formats an empty backend, or restores the node's state from an existing one.
  ///
  /// `incarnation` is a random disk identifier, which is stored if the backend is formatted.
  ///
  /// - Throws: The backend's error, or `.cannotOpen` if the files belong to another node or volume.
  public init(
    id: NodeID, volume: VolumeID, backend: any StorageBackend, configuration: StorageNodeConfiguration,
    incarnation: UInt64 = 0, now: Instant
  ) throws(StorageBackendError) {
    self.id = id
    self.volume = volume
    self.configuration = configuration
    store = try NodeStore(
      node: id, volume: volume, backend: backend, configuration: configuration.store, incarnation: incarnation)
    let state = store.state
    let bug = configuration.plantedBug
    volumeEpoch = bug == .forgetEpochOnRestart ? .zero : state.volumeEpoch
    opening = bug == .forgetEpochOnRestart ? .none : state.opening
    sampledEpoch = volumeEpoch
    truncation = bug == .forgetTruncationOnRestart ? TruncationList() : state.truncation
    retention = state.retention
    knownVDL = store.opening.knownVDL
    page = [UInt8](repeating: 0, count: configuration.pageSize)
    // The offset keeps nodes that start together from gossiping at the same time.
    let stagger = configuration.gossipInterval / 8 * UInt64(id.value % 8)
    nextGossip = now.advanced(byNanoseconds: stagger)
    nextScrub = now.advanced(byNanoseconds: configuration.scrubInterval)
    nextScrubSave = now.advanced(byNanoseconds: configuration.scrubPeriod / Self.firstScrubSaveDivisor)
    // Request IDs differ between runs of the node, so that a late reply to an earlier run matches no request.
    nextRequest = (now.nanoseconds << 12) | 1
    lastTick = now
    reopen(state)
  }

  /// Rebuilds the segments from the journal and the log's index.
  ///
  /// If an index cannot be read, the segment's SCL falls back to its GC point, and a later tick rebuilds its chain. The
  /// segment answers no status requests until then.
  private mutating func reopen(_ state: JournalState) {
    store.log.truncation = truncation
    store.log.hidesVoidRecords = configuration.plantedBug != .gossipResurrectsVoid
    for c in state.configurations {
      let facts = state.segments.first { $0.group == c.group } ?? SegmentFacts(group: c.group)
      knownVDL = max(knownVDL, facts.knownVDL)
      settledVDL = max(settledVDL, facts.knownVDL)
      // If the log is corrupt, a lost record may be below the journaled SCL, so the chain restarts at the GC point.
      let base = store.opening.damagedLog.isEmpty ? facts.scl : min(facts.scl, facts.gcPoint)
      var segment = Segment(
        configuration: c, node: id, base: base, gcPoint: facts.gcPoint, requestTimeout: configuration.requestTimeout)
      segment.isHydrating = facts.flags & SegmentFacts.hydrating != 0
      if c.index(of: id) == nil, facts.flags & SegmentFacts.tail != 0 { segment.kind = .tail }
      segment.recall(facts)
      segments.append(segment)
    }
    segments.sort { $0.group < $1.group }
    departures = state.departures
    if let facts = state.segment(ScrubState.group) { scrubState = ScrubState(facts) }
    dropping = store.pages.table.groups.filter { index(of: $0.ofAhead) == nil }
    lowerVoidVDL()
    recordedVDL = knownVDL
    for i in segments.indices {
      segments[i].needsRebuild = true
      do throws(StorageBackendError) {
        if let base = try clipped(i) { segments[i].chain.reset(to: base) }
      } catch {
        segments[i].chain.reset(to: segments[i].gcPoint)
      }
      rebuild(i)
    }
  }

  /// Whether `nextJob(.log)` would return a job.
  public var hasLogWork: Bool { logJob == nil && store.hasFlush }
  /// Whether `nextJob(.background)` is likely to return a job.
  public var hasBackgroundWork: Bool {
    guard backgroundJob == nil else { return false }
    if store.hasBackgroundWork { return true }
    if store.pack.isCollecting { return !reads.isReading(for: .folding) }
    guard store.pack.bytes.isEmpty else { return false }
    // After a write failure, no new work is reported until the retry is due.
    guard backgroundFailure == nil, lostCommits == nil else { return false }
    let coalesces =
      (canCoalesce || coalescingPass?.isRetiring == false || cleaning != nil) && !reads.isReading(for: .folding)
    return (coalesces && !defersCoalescing) || incoming.first?.isDone == false || damages.hasFetched
      || !dropping.isEmpty || hasLogToCoalesceForCopy
      || (hasBusyPages && !reads.isReading(for: .versionsAhead))
  }

  /// Returns the next job of a lane, or nil if the lane has no work or already has a job in progress.
  public mutating func nextJob(_ lane: StorageLane, now: Instant) -> StorageJob? {
    let operations: [StorageOperation]?
    switch lane {
    case .log:
      guard logJob == nil else { return nil }
      logJobStart = now
      // A recovery's VDL must not be durable before its truncation list, or it would be mistaken for a writer's VDL.
      operations = store.beginPackWrite() ?? store.nextFlush(knownVDL: isJournalDurable ? knownVDL : .zero)
    case .background:
      guard backgroundJob == nil else { return nil }
      if store.wantsSealing, !hasFactsForSealing {
        for i in segments.indices { recordFacts(i) }
        hasFactsForSealing = true
      }
      stageBackgroundWork(now: now)
      operations = store.nextBackgroundJob(withPages: factsOfCoalescing())
    }
    guard let operations else { return nil }
    jobNumber += 1
    switch lane {
    case .log: logJob = jobNumber
    case .background: backgroundJob = jobNumber
    }
    return StorageJob(id: jobNumber, lane: lane, operations: operations)
  }

  /// Stages the next pages, and lets coalescing take further steps until they are worth a job.
  ///
  /// Each step is short, because appends wait for it.
  private mutating func stageBackgroundWork(now: Instant) {
    guard lostCommits == nil else { return store.pack.isCollecting = false }
    if store.pack.isCollecting {
      guard !reads.isReading(for: .folding) else { return }
      coalesceStep(now: now)
    } else {
      guard store.pack.bytes.isEmpty else { return }
      stageFirstPages(now: now)
    }
    let hasMoreToStage = cleaning != nil || coalescingPass.map { !$0.isRetiring && !$0.isStaged } ?? false
    store.pack.isCollecting = hasMoreToStage && incoming.isEmpty && !damages.hasFetched && store.packWantsMore()
    guard store.pack.isCollecting else { return }
    if !reads.isReading(for: .folding) { coalesceStep(now: now) }
    store.pack.isCollecting = reads.isReading(for: .folding)
  }
  private mutating func stageFirstPages(now: Instant) {
    stageIncoming()
    damages.stageFetched(into: &store, pins: retention.pins)
    if hasNoJob, !store.pages.hasStaged { stageCoalescingForCopy(now: now) }
    if hasNoJob { stageBusyPages() }
    // Coalescing and dropping alternate, because dropping a segment takes thousands of jobs, during which the records
    // of the other segments must not fill the log.
    if coalescesFirst, hasNoJob { coalesceStep(now: now) }
    if hasNoJob { stageDropping() }
    if !coalescesFirst, hasNoJob { coalesceStep(now: now) }
    coalescesFirst.toggle()
  }
  private var hasNoJob: Bool { !store.hasBackgroundWork && store.pack.bytes.isEmpty }

  /// Handles the result of a job; `error` is nil if it succeeded.
  public mutating func complete(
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
        let failure = fault(error, now: now)
        if logFailure != .refusal { logFailure = failure }
      }
      if error == nil { counters.flushNanoseconds &+= now.nanoseconds(since: logJobStart) }
      endFlush(succeeded: error == nil, now: now, into: &out)
      if error != nil || touched.contains(where: { segments[$0].chain.highest > segments[$0].scl }) {
        activity.needsTick = true
      }
    case .background:
      guard backgroundJob == job.id else { return }
      backgroundJob = nil
      noteBackgroundJob(error, now: now, into: &out)
      let outcome = store.endBackgroundJob(succeeded: error == nil)
      forgetFreedRanges()
      if outcome.sealed != nil { hasFactsForSealing = false }
      store.log.truncation = truncation  // This list may be newer than the one that has just become durable.
      ended(outcome, now: now, into: &out)
      flushReplies(into: &out)
      sendOwedAcks(into: &out)
    }
  }
  private mutating func noteBackgroundJob(_ error: StorageBackendError?, now: Instant, into out: inout [Outgoing]) {
    activity.needsTick = true
    guard let error else { return }
    let found = fault(error, now: now)
    backgroundFailure = found
    if found.isFull { store.log.freeSpace = .none }
    explainDelay(found, into: &out)
  }

  /// Performs periodic work: gossip, retransmissions, scrubbing, and retries after disk errors.
  ///
  /// Call it about every 10 ms. The drivers in this package skip the calls while the node is idle (`restsUntil`).
  public mutating func tick(now: Instant, into out: inout [Outgoing]) {
    guard unsavedLostCommits == nil else { return }
    appendPressure = (appendPressure + appendedBytes) / 2
    appendedBytes = 0
    if activity.appends > 0 { (activity.appends, activity.needsTick) = (0, true) }
    (logExcess, storesPages) = (store.log.excess, segments.contains { $0.kind == .full })
    if wasOpened { openingPauseEnd = now.advanced(byNanoseconds: configuration.openingPause) }
    wasOpened = false
    if let end = openingPauseEnd, now >= end { openingPauseEnd = nil }
    if let fault = logFailure, fault.retryAt <= now {
      // The next write tests the disk, and sets the failure again if it does not succeed.
      logFailure = nil
    }
    if let fault = backgroundFailure, fault.retryAt <= now {
      backgroundFailure = nil
      store.retryBackground()
    }
    handleLosses()
    tickCopies(now: now)
    recordVDLIfDue(now: now)
    if !unsettledPages.isEmpty { requeueUnsettledPages() }
    if nextGossip <= now { gossipRound(now: now, into: &out) }
    for i in segments.indices { repeatRequests(i, now: now, into: &out) }
    repairDamage(now: now, into: &out)
    if configuration.scrubInterval > 0, nextScrub <= now { scrub(now: now) }
    if space.isDue(now) { watchSpace(now: now) }
    canCoalesce =
      coalescingPass == nil && !defersCoalescing
      && (chunkToCoalesce(now: now) != nil || segmentToCoalesceForPeer(now: now) != nil)
    if coalescingPass == nil, !defersCoalescing { beginCleaning(isCoalescingDue: canCoalesce) }
    store.log.isBeingCoalesced = canCoalesce || coalescingPass != nil
    startRecountIfNeeded()
    flushReplies(into: &out)
  }

  /// Returns the status of the group's segment, or nil if this node has none.
  public func status(of group: ProtectionGroupID) -> SegmentStatus? {
    index(of: group).map { status(of: segments[$0]) }
  }

  /// The node's counters and current space usage.
  public var statistics: StorageNodeStatistics {
    var s = counters
    (s.damageFound, s.damageRepaired) = damages.counts
    s.isFull = logFailure?.isFull == true || backgroundFailure?.isFull == true
    s.isFailed = hasFailedDisk
    s.copy = copyMeter.progress
    (s.logBytes, s.uncoalescedBytes) = (store.log.usedBytes, store.log.uncoalescedBytes)
    s.indexBytes = UInt64(store.pages.table.memoryBytes)
    s.indexesRead = store.log.indexesRead
    s.scrub = scrubReport
    for segment in segments { s.pageBytes += store.pages.bytes(of: segment.group) }
    return s
  }

  /// Whether writes are failing for a reason other than lack of space.
  var hasFailedDisk: Bool { logFailure?.isFull == false || backgroundFailure?.isFull == false }

  private mutating func fault(_ error: StorageBackendError, now: Instant) -> DiskFailure {
    counters.storageFailures += 1
    return DiskFailure(
      isFull: error.code == .noSpace, retryAt: now.advanced(byNanoseconds: configuration.diskRetryInterval))
  }

  // MARK: Facts

  /// Queues a fact for the journal, and delays acknowledgements and replies until it is durable.
  mutating func journal(_ fact: JournalFact) { barrier = store.record(fact) }

  /// Queues a segment's state for the journal without delaying acknowledgements or replies.
  mutating func recordFacts(_ i: Int) { _ = store.record(.segment(facts(of: segments[i]))) }

  /// Queues a segment's state for the journal, and delays acknowledgements and replies until it is durable.
  mutating func journalFacts(_ i: Int) { journal(.segment(facts(of: segments[i]))) }

  func facts(of segment: Segment) -> SegmentFacts {
    SegmentFacts(
      group: segment.group, gcPoint: segment.gcPoint, scl: segment.scl, knownVDL: knownVDL,
      minReadPoint: segment.minReadPoint, flags: SegmentFacts.flags(of: segment),
      mark: LSN(UInt64(segment.readPointEpoch.value) << 32 | UInt64(segment.oldestEpoch.value)),
      logEnd: store.log.end)
  }
}

extension Segment {
  /// Restores the PGMRPL, and the two epochs that `facts(of:)` has packed into `mark`.
  fileprivate mutating func recall(_ facts: SegmentFacts) {
    guard facts.mark != .zero else { return }
    oldestEpoch = VolumeEpoch(UInt32(truncatingIfNeeded: facts.mark.value))
    let epoch = VolumeEpoch(UInt32(facts.mark.value >> 32))
    if epoch > .zero { raise(minReadPoint: facts.minReadPoint, of: epoch) }
  }
}

extension SegmentFacts {
  /// The flag for a segment with an unfinished page copy, whose pages are therefore inconsistent.
  static let hydrating: UInt32 = 1
  /// The flag for a tail segment, which is needed when the configuration no longer lists this node.
  static let tail: UInt32 = 2

  static func flags(of segment: Segment) -> UInt32 {
    (segment.isHydrating ? hydrating : 0) | (segment.kind == .tail ? tail : 0)
  }
}

/// The kind of the last disk failure, and the time of the next retry.
struct DiskFailure: Sendable, Equatable {
  var isFull: Bool
  var retryAt: Instant

  /// The failure that `refuseRecords` sets, which never expires and must not be replaced by one that does.
  static let refusal = DiskFailure(isFull: false, retryAt: Instant(nanoseconds: .max))
}
