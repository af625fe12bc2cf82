import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisSystem
import BorealisTransport
import BorealisWire
import Synchronization

/// The driver that runs one `StorageNode` state machine in this process, with a backend and a transport.
///
/// A lock protects the state machine. Messages are handled on the thread that delivers them, and the resulting messages
/// and jobs are processed after the lock is released. The log thread writes and syncs the log, unless the backend does
/// that asynchronously (`StorageBackend.begin`). The background thread runs ticks, coalescing, gossip and scrubbing.
///
/// Read jobs also run without the lock. The thread that delivers a request reads cached pages itself, which is faster
/// than waking another thread. Only the node's own threads block on the disk: the background thread for coalescing and
/// scrubbing, and `ReadThreads` for all other reads. A hanging disk therefore blocks only its own node. If one of these
/// threads hangs while it holds the lock, other callers time out and continue without the node (`withNode`).
public final class StorageNodeHost: MessageReceiver, LogLane {
  /// The ID of the node.
  public let id: NodeID
  private let node: Guarded<StorageNode>
  private let backend: any StorageBackend
  private let transport: any Transport
  private let logSignal = ThreadSignal()
  private let backgroundSignal = ThreadSignal()
  // `receive` sets these flags, and the transport calls `endOfBurst` on the same thread after it has delivered a group
  // of messages. That call clears the flags and starts the work, unless another thread's call has already done so. The
  // work is therefore never missed.
  private let wantsLog = Atomic<Bool>(false)
  private let wantsBackground = Atomic<Bool>(false)
  /// Whether the node is idle, so that the background thread sleeps beyond the next regular tick.
  ///
  /// It is changed only under the node's lock.
  private let isResting = Atomic<Bool>(false)
  private let isRunning = Atomic<Bool>(true)
  /// The value of `reservedBytes`, as of the node's last tick.
  private let reserved = Atomic<UInt64>(0)
  /// The disk space of the node's files at the last check, or 0 if it is unknown.
  private let diskBytes = Atomic<UInt64>(0)
  private let threads = Mutex<[WorkerThread]>([])
  private let tickMilliseconds: UInt64
  private let queuesLogJobs: Bool
  /// Called for each job that fails with `.inputOutput`.
  private let onDiskFailure: @Sendable () -> Void
  /// Called with the findings of the periodic disk check.
  private let onFinding: @Sendable (DiskFinding) -> Void
  /// Called on the background thread when the node has found acknowledged commits that a recovery has voided.
  private let onLostCommits = Callback<@Sendable (LostCommits) -> Void>()
  /// A random number that identifies this start of the node, and the node's `logPosition` at this start.
  package let start: (run: UInt64, logPosition: UInt64)
  /// Lets a waiting client thread flush this node's log itself; nil if the backend does not support that.
  package var leadership: (any FlushLeadership)? { backend.leadership }
  /// A job that the backend did not accept, and that the log thread must perform.
  private let returnedJob = Guarded<StorageJob?>(nil)

  /// The timeout for acquiring the node's lock, in milliseconds.
  ///
  /// It must exceed the longest step, even with a slow disk on a busy machine. A spurious timeout drops a message,
  /// which can delay commits until the message is retransmitted.
  private static let lockTimeout = 2000
  /// The time for which `stop` waits for the node's last job, in milliseconds.
  private static let stopTimeout: UInt64 = 30_000
  /// The minimum interval between coalescing jobs while page reads that are waiting for the disk have priority.
  private static let throttleMilliseconds: UInt64 = 500
  /// Whether an attempt to acquire the lock has timed out, and none has succeeded since.
  private let isStuck = Atomic<Bool>(false)
  /// Work that other threads have deferred to the log thread, which may block on the node's lock.
  private struct DeferredWork: Sendable {
    var ended: (job: StorageJob, error: StorageBackendError?)?
    var isLogDue = false
  }
  private let deferred = Guarded(DeferredWork())
  /// The last argument of `refuseRecords`, until it has been applied to the node.
  private let pendingRefusal: Guarded<Bool?> = Guarded(nil)
  private let lastStatistics = Guarded(StorageNodeStatistics())
  private let reader: DiskReader
  private let readThreads = ReadThreads()
  private let startedReads = StartedReads()
  private let filters: FilterJobs
  /// The identifier of the page read that the node is processing, or 0 if there is none.
  ///
  /// `receive` uses it to answer a retransmission of that read with `busy`, without waiting for the node's lock.
  /// Relaxed ordering suffices, because a stale value only causes a harmless repetition of a request.
  private let answering = Atomic<UInt64>(0)

  /// Opens the node on `backend`, starts its threads, and registers it with `transport`.
  ///
  /// An empty backend is formatted.
  ///
  /// - Throws: The error of opening the node's files.
  public convenience init(
    id: NodeID, volume: VolumeID, backend: any StorageBackend, transport: any Transport,
    configuration: StorageNodeConfiguration, tickMilliseconds: UInt64 = 10,
    onDiskFailure: @escaping @Sendable () -> Void = {}, onFinding: @escaping @Sendable (DiskFinding) -> Void = { _ in }
  ) throws(StorageBackendError) {
    try self.init(
      unconnected: id, volume: volume, backend: backend, transport: transport, configuration: configuration,
      tickMilliseconds: tickMilliseconds, onDiskFailure: onDiskFailure, onFinding: onFinding)
    connect()
  }

  /// Registers the node with its transport, so that it receives messages.
  package func connect() { transport.register(.node(id), self) }

  /// Opens the node and starts its threads; it receives no messages until `connect` is called.
  package init(
    unconnected id: NodeID, volume: VolumeID, backend: any StorageBackend, transport: any Transport,
    configuration: StorageNodeConfiguration, tickMilliseconds: UInt64 = 10,
    onDiskFailure: @escaping @Sendable () -> Void = {}, onFinding: @escaping @Sendable (DiskFinding) -> Void = { _ in }
  ) throws(StorageBackendError) {
    self.id = id
    self.onFinding = onFinding
    self.onDiskFailure = onDiskFailure
    self.backend = backend
    self.transport = transport
    self.tickMilliseconds = tickMilliseconds
    queuesLogJobs = backend.queuesLogJobs
    (reader, filters) = (DiskReader(backend), FilterJobs(pageSize: configuration.pageSize))
    var machine = try StorageNode(
      id: id, volume: volume, backend: backend, configuration: configuration,
      incarnation: UInt64.random(in: 1...UInt64.max), now: SystemClock.now)
    machine.handOutReads()
    machine.comparesPages = Self.carriesPageLists(transport)
    machine.handOverSpaceChecks()
    machine.wallClockSeconds = Self.wallClockSeconds
    start = (UInt64.random(in: 1...UInt64(UInt32.max)), machine.logPosition)
    node = Guarded(machine)
    threads.withLock {
      $0 = [
        WorkerThread("\(id) log") { [self] in runLog() },
        WorkerThread("\(id) background") { [self] in runBackground() },
      ]
    }
  }

  /// Handles one message, and replies on the calling thread unless that would block on the disk.
  public func receive(_ bytes: [UInt8]) {
    guard isRunning.load(ordering: .acquiring) else { return }
    let plain = FilteredRead.isOne(bytes) ? filters.begin(bytes) : nil
    let bytes = plain ?? bytes
    let requestID = ReadRequestID(bytes)
    if let requestID, answering.load(ordering: .relaxed) == requestID.number { return replyBusy(to: bytes) }
    var out: [Outgoing] = []
    let answer = withNode { node in work(on: requestID, &node) { $0.receive(bytes, now: SystemClock.now, into: &out) } }
    // If the node is blocked, the message is dropped as a network might drop it, and the sender retries.
    guard let job = answer else { return }
    send(out)
    // `plain` is set only for a read of Parallel Query. Such reads go to `readThreads` even if their pages are in
    // memory, so that the pages are filtered on all processors.
    if let job { plain == nil ? tryInline(job) : handOver(job) }
  }

  /// Replies `busy` to the retransmission of a page read that is still being processed.
  private func replyBusy(to bytes: [UInt8]) {
    guard let (header, message) = try? Message.decode(bytes), case .readPage(let request, _, _, _) = message else {
      return
    }
    var reply = header
    reply.sender = .node(id)
    let answer = Message.reject(request: request, reason: .busy, configuration: nil)
    send([Outgoing(to: header.sender, bytes: answer.encoded(reply))])
  }

  /// Performs a small page read on the requesting thread if that does not block, and passes all other jobs to
  /// `readThreads`.
  ///
  /// The read of a single page gets a second attempt in `endOfBurst`.
  private func tryInline(_ begun: consuming ReadJob, isLastAttempt: Bool = false) {
    var job = begun
    guard case .answer(let message) = job.purpose, Message.asksForPages(message), job.isSmall else {
      return handOver(job)
    }
    job.readReady(from: backend)
    if !job.isDone, !isLastAttempt, Message.isRead(message) { return startedReads.add(job) }
    var out: [Outgoing] = []
    guard job.isDone, let following = withNode({ complete(job, &$0, into: &out) }) else { return handOver(job) }
    send(out)
    if let following { handOver(following) }
  }

  /// Passes a job to `readThreads`, the pool of threads that may block on the disk and on the node's lock.
  private func handOver(_ job: ReadJob) { readThreads.add(job) { [weak self] in self?.finish($0) } }

  /// Performs a read job and its follow-up jobs, and sends the resulting messages.
  private func finish(_ first: ReadJob) {
    var next: ReadJob? = first
    while var job = next.take() {
      reader.read(&job)
      guard isRunning.load(ordering: .acquiring) else { return }
      var out: [Outgoing] = []
      node.withLock { node in
        next = complete(job, &node, into: &out)
        // If the job has loaded a chunk's index, the requests that were waiting for that index now have read jobs of
        // their own, which run in parallel.
        while let other = node.nextRead() { handOver(other) }
      }
      send(out)
      startWork()
    }
  }

  /// Completes a read job on the locked node, and returns its follow-up job, if any.
  private func complete(_ job: ReadJob, _ node: inout StorageNode, into out: inout [Outgoing]) -> ReadJob? {
    work(on: ReadRequestID(job), &node) { $0.complete(job, now: SystemClock.now, into: &out) }
  }

  /// Runs one step on the locked node, records which threads must be woken, and returns the first new read job.
  ///
  /// Any further read jobs stay in the node until `finish` or the background thread takes them.
  private func work(
    on requestID: ReadRequestID?, _ node: inout StorageNode, _ step: (inout StorageNode) -> Void
  ) -> ReadJob? {
    if let requestID { answering.store(requestID.number, ordering: .relaxed) }
    step(&node)
    if requestID != nil { answering.store(0, ordering: .relaxed) }
    let job = node.nextRead()
    if node.hasLogWork { wantsLog.store(true, ordering: .relaxed) }
    if needsBackground(node) { wantsBackground.store(true, ordering: .relaxed) }
    return job
  }
  /// Whether the background thread must be woken for the locked node.
  private func needsBackground(_ node: borrowing StorageNode) -> Bool {
    if isResting.load(ordering: .relaxed), node.restsUntil == nil {
      isResting.store(false, ordering: .relaxed)
      return true
    }
    if node.hasBackgroundWork { return true }
    return node.hasReads
  }
  private static var wallClockSeconds: UInt32 { UInt32(clamping: SystemClock.wallClock / 1_000_000_000) }

  /// Calls `body` with the locked node, or returns nil if the node is blocked.
  ///
  /// Only the first caller waits for the timeout. Later ones fail immediately until the lock is available again.
  private func withNode<T>(_ body: (inout StorageNode) -> T) -> T? {
    let lockTimeout = isStuck.load(ordering: .relaxed) ? 0 : StorageNodeHost.lockTimeout
    let answer = node.withLock(within: lockTimeout, body)
    // The flag is written only when it changes, because every thread that calls the node reads it, and each write would
    // invalidate their processors' cached copies.
    if isStuck.load(ordering: .relaxed) != (answer == nil) { isStuck.store(answer == nil, ordering: .relaxed) }
    return answer
  }

  /// Starts the log and background work that the received messages have caused, and continues their page reads.
  public func endOfBurst() {
    startWork()
    let jobs: [ReadJob] = startedReads.take()
    guard !jobs.isEmpty, isRunning.load(ordering: .acquiring) else { return }
    for job in jobs { tryInline(job, isLastAttempt: true) }
    startWork()
  }
  private func startWork() {
    if wantsLog.load(ordering: .relaxed), wantsLog.exchange(false, ordering: .relaxed) { startLogJob() }
    if wantsBackground.load(ordering: .relaxed), wantsBackground.exchange(false, ordering: .relaxed) {
      backgroundSignal.raise()
    }
  }

  /// The identity of the node's disk, the disk identities that it has recorded, and the members of its groups.
  ///
  /// An identity is a random number that is chosen when a disk is formatted. The nodes record each other's identities
  /// to detect a node that has restarted without its data.
  package var diskIdentities: (disk: NodeDisk, disks: [NodeDisk], members: [NodeID]) {
    node.withLock { ($0.disk, $0.knownDisks, $0.knownMembers) }
  }
  /// Records the disk identities of the volume's nodes in this node's journal.
  package func remember(_ disks: [NodeDisk]) {
    // A node that is blocked receives the list when it is restarted.
    if withNode({ $0.remember(disks) }) != nil { backgroundSignal.raise() }
  }

  /// Returns the status of the node's segment of `group`, or nil if it has none or does not respond.
  package func status(of group: ProtectionGroupID) -> SegmentStatus? { withNode { $0.status(of: group) } ?? nil }

  /// The free bytes on the node's disk, or nil if the backend does not report them.
  package var freeBytes: UInt64? { backend.freeBytes?.value }
  /// The free space that compressed pages will need if they are rewritten at their full size; never blocks.
  package var reservedBytes: UInt64 { reserved.load(ordering: .relaxed) }

  /// The node's statistics, or the last known values if it does not respond.
  package var statistics: StorageNodeStatistics {
    guard var now = withNode({ $0.statistics }) else { return lastStatistics.withLock { $0 } }
    if case let bytes = diskBytes.load(ordering: .relaxed), bytes > 0 { now.diskBytes = bytes }
    now.memoryLimitBytes = SystemInfo.memoryBytes
    lastStatistics.withLock { [now] in $0 = now }
    return now
  }

  /// Returns the state of the scrubber, after requesting a fast scrub if `starts` is set.
  ///
  /// The result is nil if the node does not respond or scrubbing is disabled.
  package func scrub(starts: Bool) -> ScrubReport? {
    defer { if starts { backgroundSignal.raise() } }
    return withNode { node -> ScrubReport? in
      if starts { node.requestScrub() }
      return node.statistics.scrub
    } ?? nil
  }

  /// The group configurations of the node's segments, or nil if it does not respond.
  package var configurations: [GroupConfiguration]? { withNode { $0.configurations } }
  /// The volume epoch that the node has promised, or nil if it does not respond.
  package var promisedEpoch: VolumeEpoch? { withNode { $0.volumeEpoch } }
  /// Sets whether the node rejects new records; a node that rejects them still serves page reads and other nodes.
  ///
  /// If the node's lock cannot be acquired within the timeout, the change takes effect at the node's next tick.
  package func refuseRecords(_ refuses: Bool) {
    pendingRefusal.withLock { $0 = refuses }
    _ = withNode { applyPendingRefusal(to: &$0) }
  }
  private func applyPendingRefusal(to node: inout StorageNode) {
    if let refuses = pendingRefusal.withLock({ $0.take() }) { node.refuseRecords(refuses) }
  }

  /// Sets a handler that saves acknowledged commits that a recovery has voided, which are otherwise discarded.
  ///
  /// A recovery voids such commits only if it has relied on a disk that was rolled back to an older copy.
  ///
  /// The handler is called on the node's background thread. It reads the commits with `nextLostRecords`, and then calls
  /// `lostCommitsWereSaved` or arranges for the node to be stopped.
  package func keepLostCommits(_ handler: @escaping @Sendable (LostCommits) -> Void) {
    onLostCommits.current = handler
    node.withLock { $0.keepsLostCommits = true }
  }
  /// Reads the next encoded records of the voided commits; the value is nil after the last ones.
  package func nextLostRecords() -> Result<[UInt8]?, StoreReadError> {
    node.withLock { node in
      do throws(StoreReadError) { return .success(try node.nextLostRecords()) } catch { return .failure(error) }
    }
  }
  /// Tells the node that the voided commits have been saved, and returns whether the node can continue.
  ///
  /// The node must be replaced instead if those commits may already have been coalesced into its pages.
  package func lostCommitsWereSaved() -> Bool { node.withLock { $0.lostCommitsWereSaved() } }
  /// A number that grows with each flush of the log, also across restarts; nil if the node does not respond.
  package var logPosition: UInt64? { withNode { $0.logPosition } }

  /// Returns a description of each violated invariant.
  package func checkInvariants() -> [String] {
    withNode { $0.checkInvariants() } ?? ["\(id) is not responding because its disk I/O is blocked"]
  }

  /// Stops the node's threads and message delivery, and closes the backend.
  ///
  /// As with `kill -9`, pending writes are not flushed.
  public func stop() {
    guard isRunning.exchange(false, ordering: .acquiringAndReleasing) else { return }
    transport.unregister(.node(id))
    logSignal.raise()
    backgroundSignal.raise()
    let lockTimeout = StorageNodeHost.lockTimeout
    let isResponsive = reader.close(within: lockTimeout) && node.withLock(within: lockTimeout, { _ in true }) != nil
    let last = threads.withLock { threads in
      defer { threads = [] }
      return threads
    }
    let isClosed = ThreadSignal()
    _ = WorkerThread("\(id) end") { [backend] in
      for thread in last { thread.join() }
      backend.close()
      isClosed.raise()
    }
    // If a disk operation hangs, this method returns before the backend is closed. The thread above closes the backend
    // once the operation has returned and the node's threads have exited.
    if isResponsive { isClosed.wait(milliseconds: StorageNodeHost.stopTimeout) }
  }

  private func send(_ out: [Outgoing]) {
    if !out.isEmpty { transport.send(filters.finish(out)) }
  }

  private func runLog() {
    WorkerThread.useBatchScheduling()
    while isRunning.load(ordering: .acquiring) {
      if queuesLogJobs {
        if performReturned() || performDeferred() { goOn() } else { logSignal.wait() }
      } else if let job = node.withLock({ $0.nextJob(.log, now: SystemClock.now) }) {
        perform(job)
      } else {
        logSignal.wait()
      }
    }
  }

  /// Performs the job that the backend did not accept, and returns whether there was one.
  private func performReturned() -> Bool {
    guard let job = returnedJob.withLock({ $0.take() }) else { return false }
    perform(job)
    return true
  }

  /// Performs the work that other threads have deferred, and returns whether there was any.
  private func performDeferred() -> Bool {
    let found = deferred.withLock { deferred in
      defer { deferred = DeferredWork() }
      return deferred
    }
    if let ended = found.ended { complete(ended.job, ended.error) }
    if found.isLogDue {
      // Block until the lock is available again.
      node.withLock { _ in }
      isStuck.store(false, ordering: .relaxed)
      wantsLog.store(true, ordering: .relaxed)
    }
    return found.ended != nil || found.isLogDue
  }

  /// Submits the next log job to the backend, or wakes the log thread to perform it.
  private func startLogJob() {
    guard queuesLogJobs else { return logSignal.raise() }
    guard isRunning.load(ordering: .acquiring) else { return }
    guard let next = withNode({ $0.nextJob(.log, now: SystemClock.now) }) else {
      deferred.withLock { $0.isLogDue = true }
      return logSignal.raise()
    }
    guard let job = next else { return }
    if !backend.begin(job, for: self) { returned(job) }
  }
  /// Handles the completion of a log job that the backend has performed asynchronously.
  public func ended(_ job: StorageJob, error: StorageBackendError?) {
    // Other nodes share the calling thread, so it must not block indefinitely.
    if complete(job, error, mayWait: false) { return }
    deferred.withLock { $0.ended = (job, error) }
    logSignal.raise()
  }
  /// Passes a job that the backend could not perform to the log thread.
  public func returned(_ job: StorageJob) {
    returnedJob.withLock { $0 = job }
    logSignal.raise()
  }
  /// Starts the next log job once the backend no longer holds the previous one, whose buffers can then be reused.
  public func goOn() { startWork() }

  private func runBackground() {
    // The time of the next regular tick, and the time of the next actual tick, which is later while the node is idle.
    var (regular, due) = (Instant.zero, Instant.zero)
    var reads = BackgroundReads()
    var watch = DiskWatch()
    while isRunning.load(ordering: .acquiring) {
      let now = SystemClock.now
      if now >= due {
        regular = now.advanced(byMilliseconds: tickMilliseconds)
        // No read may wait indefinitely, even if the thread that has started it is held up before `endOfBurst`.
        for job in startedReads.take() { handOver(job) }
        if watch.isDue(now) { checkDisk(&watch, now) }
        var out: [Outgoing] = []
        let hasLogWork = node.withLock { node in
          node.wallClockSeconds = Self.wallClockSeconds
          applyPendingRefusal(to: &node)
          node.tick(now: now, into: &out)
          reserved.store(node.reservedBytes, ordering: .relaxed)
          takeReads(from: &node, into: &reads)
          return node.hasLogWork
        }
        if hasLogWork { startLogJob() }
        send(out)
      }
      let readingEnd = now < regular ? regular : now.advanced(byMilliseconds: tickMilliseconds)
      let hasMoreToRead = performReads(&reads, until: readingEnd)
      let known = reads.jobs.count
      let (job, hasLogWork) = node.withLock { node in
        let job = node.nextJob(.background, now: SystemClock.now)
        takeReads(from: &node, into: &reads)
        let rest = node.restsUntil
        isResting.store(rest != nil, ordering: .relaxed)
        due = max(regular, min(rest ?? regular, watch.next))
        return (job, node.hasLogWork)
      }
      // Coalescing may just have staged page versions in a pack, which only the log lane may write.
      if hasLogWork { startLogJob() }
      if let job {
        perform(job)
      } else if !hasMoreToRead, reads.jobs.count == known {
        backgroundSignal.wait(until: due)
      }
    }
  }

  /// Whether all peers are known to understand `PageList`, with which a page copy skips unchanged pages.
  ///
  /// Peers that run release 0.2.0 do not understand it.
  private static func carriesPageLists(_ transport: any Transport) -> Bool {
    guard let level = transport.activeFormatLevel else { return transport is InProcessTransport }
    return Format.messageKind.allows(PageList.requestKind, at: level)
  }

  /// Checks the disk's free space and the node's files, and passes any voided commits to `onLostCommits`.
  ///
  /// The backend is called without the node's lock, because those calls can hang.
  private func checkDisk(_ watch: inout DiskWatch, _ now: Instant) {
    let free = backend.freeBytes
    let comparesPages = Self.carriesPageLists(transport)
    let (damage, readsLogBack) = node.withLock { node in
      node.comparesPages = comparesPages
      node.updateSpace(freeBytes: free)
      return (node.damageCounts, node.readsLogBack)
    }
    if let files = backend.localFiles {
      files.expectLogReads(readsLogBack)
      diskBytes.store(files.allocatedBytes ?? 0, ordering: .relaxed)
    }
    watch.checkDisk(at: backend, damage: damage, now, report: onFinding)
    if let lost = node.withLock({ $0.unsavedLostCommits }) { onLostCommits.current?(lost) }
  }

  /// The read jobs of coalescing and scrubbing, which the background thread performs.
  private struct BackgroundReads {
    var jobs: [ReadJob] = []
    /// The earliest start of the next coalescing job while page reads have priority.
    var nextCoalescing = Instant.zero
    var throttle = CoalescingThrottle()
    var prefetch: ChunkPrefetch = ChunkPrefetch()
  }

  /// Takes the node's read jobs, and passes the urgent ones to `readThreads`, where they do not wait for coalescing.
  private func takeReads(from node: inout StorageNode, into reads: inout BackgroundReads) {
    reads.prefetch.follow(node)
    while let job = node.nextRead() {
      switch job.purpose {
      case .coalescing, .versionsAhead, .scrub: reads.jobs.append(job)
      case .answer, .truncation, .chain, .links, .repair, .backupRequest, .coalescingForCopy: handOver(job)
      }
    }
  }

  /// Performs background reads until `deadline`, and returns whether more could be performed immediately.
  private func performReads(_ reads: inout BackgroundReads, until deadline: Instant) -> Bool {
    let now = SystemClock.now
    let yields = reads.throttle.yields(othersWait: DiskReader.hasWaitingReads(now), now: now)
    let isThrottled = yields && now < reads.nextCoalescing && node.withLock { $0.mayDeferCoalescing }
    while let k = reads.jobs.firstIndex(where: { !isThrottled || $0.isBegun || $0.purpose == .scrub }) {
      if reads.jobs[k].purpose == .coalescing, var part = reads.prefetch.nextJob() {
        reader.read(&part)
        return true
      }
      if !reads.jobs[k].isBegun, reads.jobs[k].purpose != .scrub {
        reads.nextCoalescing = now.advanced(byMilliseconds: StorageNodeHost.throttleMilliseconds)
      }
      reader.read(&reads.jobs[k], until: deadline)
      guard reads.jobs[k].isDone else { return true }
      let job = reads.jobs.remove(at: k)
      var out: [Outgoing] = []
      node.withLock { node in
        node.complete(job, now: SystemClock.now, into: &out)
        takeReads(from: &node, into: &reads)
      }
      send(out)
    }
    return false
  }

  private func perform(_ job: StorageJob) { complete(job, backend.perform(job)) }

  /// Reports the result of a job to the node, or returns false if the node is blocked and `mayWait` is false.
  @discardableResult
  private func complete(_ job: StorageJob, _ error: StorageBackendError?, mayWait: Bool = true) -> Bool {
    guard isRunning.load(ordering: .acquiring) else { return true }
    if error?.code == .inputOutput { onDiskFailure() }
    var out: [Outgoing] = []
    func report(_ node: inout StorageNode) -> (log: Bool, background: Bool) {
      node.complete(job, error: error, now: SystemClock.now, into: &out)
      return (log: node.hasLogWork, background: needsBackground(node))
    }
    guard let work = mayWait ? node.withLock(report) : withNode(report) else { return false }
    if work.log {
      // After a log job, the next one does not start here, because `job` still holds the buffers that it should reuse.
      // It starts in `goOn`, or in `runLog` if the log thread performs all log jobs.
      if job.lane != .log { startLogJob() } else if queuesLogJobs { wantsLog.store(true, ordering: .relaxed) }
    }
    if work.background, job.lane != .background { backgroundSignal.raise() }
    send(out)
    return true
  }
}
