import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// A storage node: one log shared by the segments that it holds, at most one of each protection group.
///
/// Foreground: take records in, make them durable, ack with SCL. Background: gossip, fold the log into pages, copy
/// baselines, scrub, repair. A pure machine: messages and outcomes of jobs come in, messages and jobs come out.
///
/// What the protocol decides, and where:
///
///     volume epochs, prepare, truncate, catchUp   StorageNode+Recovery     P18 §2.4, protocol §6
///     append, advance, ack                        StorageNode+Append       P18 §2.3, protocol §3
///     page reads                                  StorageNode+Reads        P18 §3.1, protocol §5
///     reading the disk, by jobs                   StorageNode+ReadJobs
///     gossip, pull                                StorageNode+Gossip       protocol §9
///     silence of idle segments and nodes          StorageNode+GossipSchedule, StorageNode+Idle
///     baseline copies                             StorageNode+Baseline     P18 §4.2, protocol §9
///     membership, retention                       StorageNode+Membership   P18 §4.1, protocol §8, §12
///     folding, garbage collection                 StorageNode+Coalesce     protocol §11
///     chunks and packs that hold page versions    LogStore+Loads, NodeStore+Packs, StorageNode+Cleaning
///     pages that are changed all the time         StorageNode+Ahead
///     damage                                      StorageNode+Damage, StorageNode+Scrub
///
/// A fact that the node acts on (epoch, truncation list, configuration, retention) holds in memory at once, and goes to
/// the journal; every answer and ack that depends on it waits until the journal is durable up to `barrier`.
///
/// Invariants are numbered in `StorageNode+Invariants`.
public struct StorageNode: ~Copyable, Sendable {
  /// This node.
  public let id: NodeID
  /// The volume whose segments it holds.
  public let volume: VolumeID
  let configuration: StorageNodeConfiguration
  var store: NodeStore
  /// By group, ascending.
  var segments: [Segment] = []

  // MARK: Volume-wide facts

  /// The volume epoch promised: requests with a lower one are refused.
  package internal(set) var volumeEpoch: VolumeEpoch
  /// The opening that it was promised to: the same epoch is refused to any other.
  var opening: OpeningID
  /// The highest epoch for which an opener was told what this node holds.
  var sampledEpoch: VolumeEpoch
  var truncation: TruncationList
  var retention: Retention
  /// Highest VDL heard of.
  var knownVDL: LSN
  /// The same without what only the log's blocks tell of: those may be durable before the journal has the volume epoch
  /// of the writer whose VDL it was.
  var settledVDL = LSN.zero
  /// The highest PGMRPL that the writer of a volume epoch has sent for any group.
  var volumeReadPoint = (epoch: VolumeEpoch.zero, lsn: LSN.zero)

  // MARK: Lost commits

  /// Whether the host saves acknowledged commits that a recovery has voided: see `StorageNode+LostCommits`.
  package var keepsLostCommits = false
  var lostCommits: LostCommitsExport?
  /// The highest VDL that is known to be on the disk, and the earliest time at which a higher one is recorded.
  var recordedVDL = LSN.zero
  var nextVDLRecord = Instant.zero

  // MARK: Waiting for the journal

  /// Ticket of the last fact that acks and answers depend on.
  var barrier: UInt64 = 0
  var replies: [Reply] = []

  // MARK: Waiting for the log

  var staged: [PendingBatch] = []
  var stagedBytes = 0
  /// Bytes staged since the last tick, and a decaying sum of those before: how busy the foreground is.
  var appendedBytes = 0
  var appendPressure = 0
  /// Another writer has opened the volume since the last tick.
  var wasOpened = false
  /// Until then folding waits for whoever has opened it.
  var openingPauseEnd: Instant?
  /// Whether coalescing waits now.
  ///
  /// Under load, it waits while the log is short, and then keeps pace with the appends. A node without pages only has
  /// to retire chunks, which costs next to nothing.
  var letsCommitsGoFirst: Bool {
    guard mayFoldLater, !store.pack.isCollecting else { return false }
    if wasOpened || openingPauseEnd != nil { return true }
    guard storesPages, appendPressure + appendedBytes > StorageNodeLimits.idleBytes else { return false }
    return logExcess == 0 || foldCredit <= 0
  }
  /// Whether the node had a full segment at the last tick.
  var storesPages = true
  /// `LogStore.excess` at the last tick.
  var logExcess = 0
  /// Records that may be folded beside a load: one for each that comes in, and as many times more as the log is too
  /// long.
  ///
  /// A whole chunk at once takes the disk from commits for seconds. They get fewer then, which must not look like no
  /// load.
  var foldCredit = 0
  /// Groups whose SCL may have moved in the flush just ended; kept for its storage.
  var touched: [Int] = []

  // MARK: Jobs

  var jobNumber: UInt64 = 0
  var logJob: UInt64?
  private var logJobStart = Instant.zero
  var backgroundJob: UInt64?
  /// Whether the segments' facts were recorded for the chunk that waits to be sealed.
  var hasFactsForSealing = false
  var fold: Fold?
  var canFold = false
  var cleaning: Cleaning?
  /// Whether a kept chunk may be worth cleaning; false until the next look at the disk where none was.
  var mayClean = true
  /// Groups of which folding has staged the removal of pages, until the job with it has ended.
  var discarding: [ProtectionGroupID] = []
  /// Pages from peers that are not durable yet, at most one reply for each group; the first is being staged.
  var incoming: [IncomingBaseline] = []
  /// Groups that apply their own log before they request pages: see `StorageNode+CoalesceForCopy`.
  var coalescingForCopy: [ProtectionGroupID] = []
  /// Whether every peer understands page lists, so that a copy transfers only the pages that differ.
  package var comparesPages = true
  var copyMeter = CopyMeter()
  /// The configurations that left this node out, of groups that it holds no segment of: see `receiveConfigure`.
  var departures: [GroupConfiguration] = []
  /// Groups whose pages are being given back.
  var dropping: [ProtectionGroupID] = []
  /// Pages that may need a version ahead of read points, and wait for the next tick: see `StorageNode+Ahead`.
  var unsettledPages: [PageStore.Key] = []
  /// How often a read has found a version ahead of read points damaged.
  package internal(set) var damagedVersionsRead = 0
  /// Whether the next background job folds before it drops.
  var foldsFirst = false
  /// Of the first of them: the last page whose removal was staged.
  var droppedThrough: PageID?

  // MARK: Reading the disk

  var reads = ReadQueue()
  /// The bytes of the operation that is being run: see `StorageNode+ReadJobs`.
  var fetched = FetchedBytes(room: 0)
  /// That operation takes no records above this LSN.
  ///
  /// Under load it would otherwise lack newer ones in each run.
  var horizon = LSN.max

  // MARK: Disk

  /// Of the log: appends are refused.
  var diskTrouble: DiskTrouble?
  /// Of journal and pages: work there waits, and so do answers that depend on it.
  var backgroundTrouble: DiskTrouble?

  var space = SpaceWatch()

  // MARK: Damage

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
  /// The wall clock in seconds since 1970, as the host told it last.
  package var wallClockSeconds: UInt32 = 1
  var activity = NodeActivity()
  var nextRequest: UInt64
  var lastTick: Instant

  // MARK: Kept for their storage

  var entries: [RecordEntry] = []
  var foldEntries: [RecordEntry] = []
  var page: [UInt8]
  var record: [UInt8] = []

  var counters = StorageNodeStatistics()

  /// Formats an empty backend, else recovers from what is there.
  ///
  /// - Parameter incarnation: drawn at random by the caller; written down where the backend is formatted.
  /// - Throws: what the backend throws; `.cannotOpen` where it belongs to another node or volume.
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
    // Nodes that start together do not all gossip at once.
    let stagger = configuration.gossipInterval / 8 * UInt64(id.value % 8)
    nextGossip = now.advanced(byNanoseconds: stagger)
    nextScrub = now.advanced(byNanoseconds: configuration.scrubInterval)
    nextScrubSave = now.advanced(byNanoseconds: configuration.scrubPeriod / Self.firstScrubSaveDivisor)
    // Apart for each life of the node, so that a late answer to an earlier one is not mistaken.
    nextRequest = (now.nanoseconds << 12) | 1
    lastTick = now
    reopen(state)
  }

  /// Rebuilds the segments from the journal's facts and the log's index.
  ///
  /// Where the log's index cannot be read now, the chain stands at gcPoint and is followed on a later tick; until then
  /// the segment does not say where it stands.
  private mutating func reopen(_ state: JournalState) {
    store.log.truncation = truncation
    store.log.hidesVoidRecords = configuration.plantedBug != .gossipResurrectsVoid
    for c in state.configurations {
      let facts = state.segments.first { $0.group == c.group } ?? SegmentFacts(group: c.group)
      knownVDL = max(knownVDL, facts.knownVDL)
      settledVDL = max(settledVDL, facts.knownVDL)
      // A record that is gone for certain may lie below the SCL that was remembered: follow the chain from its base.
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

  /// Whether `nextJob(.log)` would give a job.
  public var hasLogWork: Bool { logJob == nil && store.hasFlush }
  /// Whether `nextJob(.background)` would (probably) give a job.
  public var hasBackgroundWork: Bool {
    guard backgroundJob == nil else { return false }
    if store.hasBackgroundWork { return true }
    if store.pack.isCollecting { return !reads.isReading(for: .folding) }
    guard store.pack.bytes.isEmpty else { return false }
    // After a failure everything that would be staged waits for the next try.
    guard backgroundTrouble == nil, lostCommits == nil else { return false }
    let folds = (canFold || fold?.isRetiring == false || cleaning != nil) && !reads.isReading(for: .folding)
    return (folds && !letsCommitsGoFirst) || incoming.first?.isDone == false || damages.hasFetched || !dropping.isEmpty
      || hasLogToCoalesceForCopy
      || (hasBusyPages && !reads.isReading(for: .versionsAhead))
  }

  /// The next job of a lane; nil when there is nothing to do, or one is under way.
  public mutating func nextJob(_ lane: StorageLane, now: Instant) -> StorageJob? {
    let operations: [StorageOperation]?
    switch lane {
    case .log:
      guard logJob == nil else { return nil }
      logJobStart = now
      // The VDL of a recovery must not become durable before its truncation list, or it would pass for a writer's.
      operations = store.beginPackWrite() ?? store.nextFlush(knownVDL: isJournalDurable ? knownVDL : .zero)
    case .background:
      guard backgroundJob == nil else { return nil }
      if store.wantsSealing, !hasFactsForSealing {
        for i in segments.indices { recordFacts(i) }
        hasFactsForSealing = true
      }
      stageBackgroundWork(now: now)
      operations = store.nextBackgroundJob(withPages: factsOfFold())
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
      foldStep(now: now)
    } else {
      guard store.pack.bytes.isEmpty else { return }
      stageFirstPages(now: now)
    }
    let isFolding = cleaning != nil || fold.map { !$0.isRetiring && !$0.isStaged } ?? false
    store.pack.isCollecting = isFolding && incoming.isEmpty && !damages.hasFetched && store.packWantsMore()
    guard store.pack.isCollecting else { return }
    if !reads.isReading(for: .folding) { foldStep(now: now) }
    store.pack.isCollecting = reads.isReading(for: .folding)
  }
  private mutating func stageFirstPages(now: Instant) {
    stageIncoming()
    damages.stageFetched(into: &store, pins: retention.pins)
    if hasNoJob, !store.pages.hasStaged { stageCoalescingForCopy(now: now) }
    if hasNoJob { stageBusyPages() }
    // In turn: a group that goes takes thousands of jobs, and the log of the others must not fill up meanwhile.
    if foldsFirst, hasNoJob { foldStep(now: now) }
    if hasNoJob { stageDropping() }
    if !foldsFirst, hasNoJob { foldStep(now: now) }
    foldsFirst.toggle()
  }
  private var hasNoJob: Bool { !store.hasBackgroundWork && store.pack.bytes.isEmpty }

  /// Takes in the outcome of a job: nil for success.
  public mutating func complete(
    _ job: StorageJob, error: StorageBackendError?, now: Instant, into out: inout [Outgoing]
  ) {
    switch job.lane {
    case .log:
      guard logJob == job.id else { return }
      logJob = nil
      if store.pack.phase == .writing {
        // No commit depends on a pack, so its failure is one of the background.
        noteBackgroundJob(error, now: now, into: &out)
        if let outcome = store.endPackWrite(succeeded: error == nil) { ended(outcome, now: now, into: &out) }
        return
      }
      if let error { diskTrouble = trouble(error, now: now) }
      if error == nil { counters.flushNanoseconds &+= now.nanoseconds(since: logJobStart) }
      endFlush(succeeded: error == nil, now: now, into: &out)
      if error != nil || touched.contains(where: { segments[$0].chain.highest > segments[$0].scl }) {
        activity.hasNews = true
      }
    case .background:
      guard backgroundJob == job.id else { return }
      backgroundJob = nil
      noteBackgroundJob(error, now: now, into: &out)
      let outcome = store.endBackgroundJob(succeeded: error == nil)
      forgetGivenUpPlaces()
      if outcome.sealed != nil { hasFactsForSealing = false }
      store.log.truncation = truncation  // which may be newer than the one that has just become durable
      ended(outcome, now: now, into: &out)
      flushReplies(into: &out)
      sendOwedAcks(into: &out)
    }
  }
  private mutating func noteBackgroundJob(_ error: StorageBackendError?, now: Instant, into out: inout [Outgoing]) {
    activity.hasNews = true
    guard let error else { return }
    let found = trouble(error, now: now)
    backgroundTrouble = found
    if found.isFull { store.log.diskRoom = .none }
    explainDelay(found, into: &out)
  }

  /// The work that comes with time: gossip, repeats of lost requests, scrub, another try on a full disk.
  ///
  /// Call it about every 10 ms. The hosts of this package omit the calls while the node rests (`restsUntil`).
  public mutating func tick(now: Instant, into out: inout [Outgoing]) {
    guard unsavedLostCommits == nil else { return }
    appendPressure = (appendPressure + appendedBytes) / 2
    appendedBytes = 0
    if activity.appends > 0 { (activity.appends, activity.hasNews) = (0, true) }
    (logExcess, storesPages) = (store.log.excess, segments.contains { $0.kind == .full })
    if wasOpened { openingPauseEnd = now.advanced(byNanoseconds: configuration.openingPause) }
    wasOpened = false
    if let end = openingPauseEnd, now >= end { openingPauseEnd = nil }
    if let trouble = diskTrouble, trouble.retryAt <= now {
      // The next write is the probe: if it fails, trouble is back.
      diskTrouble = nil
    }
    if let trouble = backgroundTrouble, trouble.retryAt <= now {
      backgroundTrouble = nil
      store.retryBackground()
    }
    heedLosses()
    tickCopies(now: now)
    recordVDLIfDue(now: now)
    if !unsettledPages.isEmpty { lookAgainAtPages() }
    if nextGossip <= now { gossipRound(now: now, into: &out) }
    for i in segments.indices { repeatRequests(i, now: now, into: &out) }
    repairDamage(now: now, into: &out)
    if configuration.scrubInterval > 0, nextScrub <= now { scrub(now: now) }
    if space.isDue(now) { watchSpace(now: now) }
    canFold =
      fold == nil && !letsCommitsGoFirst && (chunkToFold(now: now) != nil || segmentToFoldForPeer(now: now) != nil)
    if fold == nil, !letsCommitsGoFirst { beginCleaning(isFoldDue: canFold) }
    store.log.isBeingFolded = canFold || fold != nil
    startRecountIfNeeded()
    flushReplies(into: &out)
  }

  /// Where the segment of a group stands; nil where this node holds none.
  public func status(of group: ProtectionGroupID) -> SegmentStatus? {
    index(of: group).map { status(of: segments[$0]) }
  }

  /// What the node has done, and what it holds.
  public var statistics: StorageNodeStatistics {
    var s = counters
    (s.damageFound, s.damageRepaired) = damages.counts
    s.isFull = diskTrouble?.isFull == true || backgroundTrouble?.isFull == true
    s.isFailed = hasFailedDisk
    s.copy = copyMeter.progress
    (s.logBytes, s.uncoalescedBytes) = (store.log.usedBytes, store.log.uncoalescedBytes)
    s.indexBytes = UInt64(store.pages.table.memoryBytes)
    s.indexesRead = store.log.indexesRead
    s.scrub = scrubReport
    for segment in segments { s.pageBytes += store.pages.bytes(of: segment.group) }
    return s
  }

  /// Whether writes fail, and not for lack of space.
  var hasFailedDisk: Bool { diskTrouble?.isFull == false || backgroundTrouble?.isFull == false }

  private mutating func trouble(_ error: StorageBackendError, now: Instant) -> DiskTrouble {
    counters.storageFailures += 1
    return DiskTrouble(
      isFull: error.code == .noSpace, retryAt: now.advanced(byNanoseconds: configuration.diskRetryInterval))
  }

  // MARK: Facts

  /// Records a fact that acks and answers depend on.
  mutating func journal(_ fact: JournalFact) { barrier = store.record(fact) }

  /// Records what a segment must remember; nothing waits for it.
  mutating func recordFacts(_ i: Int) { _ = store.record(.segment(facts(of: segments[i]))) }

  /// Records what a segment must remember; acks and answers wait for it.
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
  /// Takes from the facts what `facts(of:)` put into `mark`: the epochs of the oldest record and of PGMRPL.
  fileprivate mutating func recall(_ facts: SegmentFacts) {
    guard facts.mark != .zero else { return }
    oldestEpoch = VolumeEpoch(UInt32(truncatingIfNeeded: facts.mark.value))
    let epoch = VolumeEpoch(UInt32(facts.mark.value >> 32))
    if epoch > .zero { raise(minReadPoint: facts.minReadPoint, of: epoch) }
  }
}

extension SegmentFacts {
  /// Flag: a baseline copy was begun and has not ended; pages are a mixture.
  static let hydrating: UInt32 = 1
  /// Flag: the segment keeps no pages.
  ///
  /// For configurations that do not name the node.
  static let tail: UInt32 = 2

  static func flags(of segment: Segment) -> UInt32 {
    (segment.isHydrating ? hydrating : 0) | (segment.kind == .tail ? tail : 0)
  }
}

/// What a disk last failed with, and when it is tried again.
struct DiskTrouble: Sendable, Equatable {
  var isFull: Bool
  var retryAt: Instant
}
