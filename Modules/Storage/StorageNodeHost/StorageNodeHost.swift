import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisSystem
import BorealisTransport
import BorealisWire
import Synchronization

/// Runs one storage node in this process: the machine in a lock, two threads of its own, a backend and a transport.
///
/// The log thread appends and flushes, unless the backend takes that on without a thread that waits (`begin`); the
/// other one ticks, coalesces, gossips and scrubs. Messages are handled on the thread that delivers them. Effects are
/// performed after the lock is let go.
///
/// The node hands its reads out as jobs, and they are performed without the lock. Who asks for pages reads those that
/// are in memory itself, since that is quicker than waking a thread. Only the node's own threads wait for the disk: the
/// background thread for folding and the scrub, and `ReadThreads` for all else. So a disk that hangs holds up nobody
/// but its node. Where one of those threads hangs within the lock, the others go on without the node (`ask`).
public final class StorageNodeHost: MessageReceiver, LogLane {
  /// The node.
  public let id: NodeID
  private let node: Guarded<StorageNode>
  private let backend: any StorageBackend
  private let transport: any Transport
  private let logSignal = ThreadSignal()
  private let backgroundSignal = ThreadSignal()
  // Set in `receive`, taken in `endOfBurst` on the same thread, so that a wake-up is given by the one or by another
  // thread that came in between.
  private let wantsLog = Atomic<Bool>(false)
  private let wantsBackground = Atomic<Bool>(false)
  /// Whether the background thread sleeps beyond the next regular tick; changed only under the node's lock.
  private let isResting = Atomic<Bool>(false)
  private let isRunning = Atomic<Bool>(true)
  /// The node's `reservedBytes` at its last tick.
  private let reserved = Atomic<UInt64>(0)
  /// The disk space of the node's files at the last look; 0 if it is not known.
  private let diskBytes = Atomic<UInt64>(0)
  private let threads = Mutex<[WorkerThread]>([])
  private let tickMilliseconds: UInt64
  private let queuesLogJobs: Bool
  /// Told of each job that has failed with `.inputOutput`.
  private let onDiskFailure: @Sendable () -> Void
  /// Told what a look at the disk has found.
  private let onFinding: @Sendable (DiskFinding) -> Void
  /// Called on the background thread when the node has found lost commits.
  private let onLostCommits = Callback<@Sendable (LostCommits) -> Void>()
  /// The node's `logPosition` when it was opened, and a random number that identifies this run.
  package let start: (run: UInt64, logPosition: UInt64)
  /// Lets a waiting client flush this node's log itself; nil where the disk cannot do that.
  package var leadership: (any FlushLeadership)? { backend.leadership }
  /// A job that the backend did not take, for the log thread.
  private let returnedJob = Guarded<StorageJob?>(nil)

  /// Milliseconds for which others wait while the node is at work: more than it ever is, with a slow disk and a busy
  /// machine, too.
  ///
  /// What is lost by mistake delays commits by as long as it takes to send it again.
  private static let patience = 2000
  /// Milliseconds that the last job of a node may take.
  private static let endPatience: UInt64 = 30_000
  /// Time between two steps of folding while others wait for pages from the disk.
  private static let foldMilliseconds: UInt64 = 500
  /// Somebody has waited for so long in vain, and nobody has got in since.
  private let isStuck = Atomic<Bool>(false)
  /// What others left to the log thread, which may wait for the node.
  private struct Late: Sendable {
    var ended: (job: StorageJob, error: StorageBackendError?)?
    var isLogDue = false
  }
  private let late = Guarded(Late())
  private let lastStatistics = Guarded(StorageNodeStatistics())
  private let reader: DiskReader
  private let readThreads = ReadThreads()
  private let filters: FilterJobs
  /// Number of the read that the node is answering; 0: none. (Relaxed: a question that is asked once more for nothing
  /// does no harm.)
  private let answering = Atomic<UInt64>(0)

  /// Opens the node on `backend` (formats it when empty, recovers otherwise), starts its threads and registers with
  /// `transport`.
  ///
  /// - Throws: what the backend throws while opening.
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

  /// Lets others talk to the node.
  package func connect() { transport.register(.node(id), self) }

  /// The same, but nobody can talk to the node before `connect`.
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
    machine.handOverSpaceWatch()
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

  /// Takes one message; answers on this thread, unless that would have to wait for the disk.
  public func receive(_ bytes: [UInt8]) {
    guard isRunning.load(ordering: .acquiring) else { return }
    let plain = FilteredRead.isOne(bytes) ? filters.begin(bytes) : nil
    let bytes = plain ?? bytes
    let question = ReadQuestion(bytes)
    if let question, answering.load(ordering: .relaxed) == question.number { return sayBusy(to: bytes) }
    var out: [Outgoing] = []
    let answer = ask { node in work(on: question, &node) { $0.receive(bytes, now: SystemClock.now, into: &out) } }
    // A message to a node that does not answer is lost, as on any network: who needs an answer asks again.
    guard let job = answer else { return }
    send(out)
    // Filtered reads go to the disk threads even if their pages are in memory, so that they use all processors.
    if let job { plain == nil ? tryAtOnce(job) : handOver(job) }
  }

  /// Tells who repeats a question that it need not: the answer comes.
  private func sayBusy(to bytes: [UInt8]) {
    guard let (header, message) = try? Message.decode(bytes), case .readPage(let request, _, _, _) = message else {
      return
    }
    var reply = header
    reply.sender = .node(id)
    let answer = Message.reject(request: request, reason: .busy, configuration: nil)
    send([Outgoing(to: header.sender, bytes: answer.encoded(reply))])
  }

  /// Performs a small job for pages on the thread that has asked, as far as that takes no waiting.
  private func tryAtOnce(_ begun: consuming ReadJob) {
    var job = begun
    guard case .answer(let message) = job.purpose, Message.asksForPages(message), job.isSmall else {
      return handOver(job)
    }
    job.readReady(from: backend)
    var out: [Outgoing] = []
    guard job.isDone, let following = ask({ complete(job, &$0, into: &out) }) else { return handOver(job) }
    send(out)
    if let following { handOver(following) }
  }

  /// Leaves a job to a thread that may wait for the disk and for the node.
  private func handOver(_ job: ReadJob) { readThreads.add(job) { [weak self] in self?.finish($0) } }

  /// Performs a read job, and those that follow from it, and sends what the node says then.
  private func finish(_ first: ReadJob) {
    var next: ReadJob? = first
    while var job = next.take() {
      reader.read(&job)
      guard isRunning.load(ordering: .acquiring) else { return }
      var out: [Outgoing] = []
      node.withLock { node in
        next = complete(job, &node, into: &out)
        // Answers that have waited for the same index go on side by side.
        while let other = node.nextRead() { handOver(other) }
      }
      send(out)
      endOfBurst()
    }
  }

  /// Gives a read job back to the locked node, and returns the one that follows from it.
  private func complete(_ job: ReadJob, _ node: inout StorageNode, into out: inout [Outgoing]) -> ReadJob? {
    work(on: ReadQuestion(job), &node) { $0.complete(job, now: SystemClock.now, into: &out) }
  }

  /// Lets the locked node take a step, notes which threads have work then, and returns the read job that it has made.
  ///
  /// The background thread takes any further ones.
  private func work(
    on question: ReadQuestion?, _ node: inout StorageNode, _ step: (inout StorageNode) -> Void
  ) -> ReadJob? {
    if let question { answering.store(question.number, ordering: .relaxed) }
    step(&node)
    if question != nil { answering.store(0, ordering: .relaxed) }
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

  /// Calls `body` with the node; nil where it is stuck, which costs the first one a moment and the others nothing.
  private func ask<T>(_ body: (inout StorageNode) -> T) -> T? {
    let patience = isStuck.load(ordering: .relaxed) ? 0 : StorageNodeHost.patience
    let answer = node.withLock(within: patience, body)
    // Not written without need: all who talk to the node read it.
    if isStuck.load(ordering: .relaxed) != (answer == nil) { isStuck.store(answer == nil, ordering: .relaxed) }
    return answer
  }

  /// Wakes the threads for what was received.
  public func endOfBurst() {
    if wantsLog.load(ordering: .relaxed), wantsLog.exchange(false, ordering: .relaxed) { goOnWithLog() }
    if wantsBackground.load(ordering: .relaxed), wantsBackground.exchange(false, ordering: .relaxed) {
      backgroundSignal.raise()
    }
  }

  /// The node's disk, the disks that it remembers, and the nodes that its configurations name.
  package var acquaintance: (disk: NodeDisk, disks: [NodeDisk], members: [NodeID]) {
    node.withLock { ($0.disk, $0.knownDisks, $0.knownMembers) }
  }
  /// Has the node remember the disks of the volume's nodes.
  package func remember(_ disks: [NodeDisk]) {
    // One that hangs is told when it starts again.
    if ask({ $0.remember(disks) }) != nil { backgroundSignal.raise() }
  }

  /// Where the node's segment of `group` stands; nil where it holds none, or does not answer.
  public func status(of group: ProtectionGroupID) -> SegmentStatus? { ask { $0.status(of: group) } ?? nil }

  /// Bytes that are free on the node's disk; nil where its backend does not know.
  package var freeBytes: UInt64? { backend.freeBytes?.value }
  /// The part of the free space that the node's compressed pages may still need; never blocks.
  package var reservedBytes: UInt64 { reserved.load(ordering: .relaxed) }

  /// The node's counters, as it told them last.
  public var statistics: StorageNodeStatistics {
    guard var now = ask({ $0.statistics }) else { return lastStatistics.withLock { $0 } }
    if case let bytes = diskBytes.load(ordering: .relaxed), bytes > 0 { now.diskBytes = bytes }
    now.memoryLimitBytes = SystemInfo.memoryBytes
    lastStatistics.withLock { [now] in $0 = now }
    return now
  }

  /// The configurations of the groups that the node has segments of; nil where it does not answer.
  package var configurations: [GroupConfiguration]? { ask { $0.configurations } }
  /// The volume epoch that the node has promised; nil where it does not answer.
  package var promisedEpoch: VolumeEpoch? { ask { $0.volumeEpoch } }
  /// Has the node take no records any more, or take them again; it goes on to serve reads and its peers.
  package func refuseRecords(_ refuses: Bool) { _ = ask { $0.refuseRecords(refuses) } }

  /// Has the node hand over acknowledged commits that a recovery has voided, instead of discarding them.
  ///
  /// The handler is called on the node's background thread. It reads the commits with `nextLostRecords`, and then
  /// calls `lostCommitsWereSaved` or has the node stopped.
  package func keepLostCommits(_ handler: @escaping @Sendable (LostCommits) -> Void) {
    onLostCommits.current = handler
    node.withLock { $0.keepsLostCommits = true }
  }
  /// See `StorageNode.nextLostRecords`.
  package func nextLostRecords() -> Result<[UInt8]?, StoreReadError> {
    node.withLock { node in
      do throws(StoreReadError) { return .success(try node.nextLostRecords()) } catch { return .failure(error) }
    }
  }
  /// See `StorageNode.lostCommitsWereSaved`.
  package func lostCommitsWereSaved() -> Bool { node.withLock { $0.lostCommitsWereSaved() } }
  /// See `StorageNode.logPosition`; nil if the node does not respond.
  package var logPosition: UInt64? { ask { $0.logPosition } }

  /// Violated invariants; empty when all hold.
  public func checkInvariants() -> [String] {
    ask { $0.checkInvariants() } ?? ["\(id) is not responding because its disk I/O is blocked"]
  }

  /// Stops threads and delivery and closes the backend.
  ///
  /// What was not durable is not made durable: as after kill -9.
  public func stop() {
    guard isRunning.exchange(false, ordering: .acquiringAndReleasing) else { return }
    transport.unregister(.node(id))
    logSignal.raise()
    backgroundSignal.raise()
    let patience = StorageNodeHost.patience
    let answers = reader.close(within: patience) && node.withLock(within: patience, { _ in true }) != nil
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
    // A disk that hangs, or one write or flush: then they end when that does.
    if answers { isClosed.wait(milliseconds: StorageNodeHost.endPatience) }
  }

  private func send(_ out: [Outgoing]) {
    if !out.isEmpty { transport.send(filters.finish(out)) }
  }

  private func runLog() {
    WorkerThread.letOthersFinish()
    while isRunning.load(ordering: .acquiring) {
      if queuesLogJobs {
        if performReturned() || finishLate() { goOn() } else { logSignal.wait() }
      } else if let job = node.withLock({ $0.nextJob(.log, now: SystemClock.now) }) {
        perform(job)
      } else {
        logSignal.wait()
      }
    }
  }

  /// Performs the job that the backend gave back; whether there was one.
  private func performReturned() -> Bool {
    guard let job = returnedJob.withLock({ $0.take() }) else { return false }
    perform(job)
    return true
  }

  /// Does what others could not wait for; whether there was anything.
  private func finishLate() -> Bool {
    let found = late.withLock { late in
      defer { late = Late() }
      return late
    }
    if let ended = found.ended { complete(ended.job, ended.error) }
    if found.isLogDue {
      // Waits until it answers again.
      node.withLock { _ in }
      isStuck.store(false, ordering: .relaxed)
      wantsLog.store(true, ordering: .relaxed)
    }
    return found.ended != nil || found.isLogDue
  }

  /// There is something to flush: begins with it, or wakes the thread that does.
  private func goOnWithLog() {
    guard queuesLogJobs else { return logSignal.raise() }
    guard isRunning.load(ordering: .acquiring) else { return }
    guard let next = ask({ $0.nextJob(.log, now: SystemClock.now) }) else {
      late.withLock { $0.isLogDue = true }
      return logSignal.raise()
    }
    guard let job = next else { return }
    if !backend.begin(job, for: self) { returned(job) }
  }
  /// The backend has done a job of the log lane.
  public func ended(_ job: StorageJob, error: StorageBackendError?) {
    // On a thread that other nodes need.
    if complete(job, error, mayWait: false) { return }
    late.withLock { $0.ended = (job, error) }
    logSignal.raise()
  }
  /// The backend has not: the log thread does it.
  public func returned(_ job: StorageJob) {
    returnedJob.withLock { $0 = job }
    logSignal.raise()
  }
  /// The job of the log lane that has ended is gone: the next one takes its buffers.
  public func goOn() { endOfBurst() }

  private func runBackground() {
    // The time of the next regular tick, and the time of the next tick, which is later while the node rests.
    var (regular, due) = (Instant.zero, Instant.zero)
    var reads = BackgroundReads()
    var watch = DiskWatch()
    while isRunning.load(ordering: .acquiring) {
      let now = SystemClock.now
      if now >= due {
        regular = now.advanced(byMilliseconds: tickMilliseconds)
        if watch.isDue(now) { look(&watch, now) }
        var out: [Outgoing] = []
        let hasLogWork = node.withLock { node in
          node.wallClockSeconds = Self.wallClockSeconds
          node.tick(now: now, into: &out)
          reserved.store(node.reservedBytes, ordering: .relaxed)
          takeReads(from: &node, into: &reads)
          return node.hasLogWork
        }
        if hasLogWork { goOnWithLog() }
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
      // The log lane writes the pack that has just been filled.
      if hasLogWork { goOnWithLog() }
      if let job {
        perform(job)
      } else if !hasMoreToRead, reads.jobs.count == known {
        backgroundSignal.wait(until: due)
      }
    }
  }

  /// Whether all peers are known to understand page lists, which those of release 0.2.0 do not.
  private static func carriesPageLists(_ transport: any Transport) -> Bool {
    guard let source = transport as? any FormatLevelSource else { return transport is InProcessTransport }
    return Format.messageKind.allows(PageList.requestKind, at: source.formatLevel)
  }

  /// Looks after the disk's room and its files, without the node's lock: a disk may hang at that, too.
  private func look(_ watch: inout DiskWatch, _ now: Instant) {
    let free = backend.freeBytes
    let comparesPages = Self.carriesPageLists(transport)
    let (damage, readsLogBack) = node.withLock { node in
      node.comparesPages = comparesPages
      node.heed(freeBytes: free)
      return (node.damageCounts, node.readsLogBack)
    }
    if let files = backend as? any LocalFilesBackend {
      files.expectLogReads(readsLogBack)
      diskBytes.store(files.allocatedBytes ?? 0, ordering: .relaxed)
    }
    watch.look(at: backend, damage: damage, now, tell: onFinding)
    if let lost = node.withLock({ $0.unsavedLostCommits }) { onLostCommits.current?(lost) }
  }

  /// The read jobs of folding and of the scrub, for the thread that performs them.
  private struct BackgroundReads {
    var jobs: [ReadJob] = []
    /// The earliest time at which folding begins another job, while others go first.
    var nextFold = Instant.zero
    var courtesy = CoalescingThrottle()
  }

  /// Takes the node's read jobs, and hands over those that somebody waits for: they must not stand behind folding.
  private func takeReads(from node: inout StorageNode, into reads: inout BackgroundReads) {
    while let job = node.nextRead() {
      switch job.purpose {
      case .folding, .versionsAhead, .scrub: reads.jobs.append(job)
      case .answer, .truncation, .chain, .links, .repair, .coalescingForCopy: handOver(job)
      }
    }
  }

  /// Reads for the background until the next tick is due; whether there is more that could be read at once.
  private func performReads(_ reads: inout BackgroundReads, until deadline: Instant) -> Bool {
    let now = SystemClock.now
    let yields = reads.courtesy.yields(othersWait: DiskReader.isAnybodyWaiting(now), now: now)
    let holdsFolding = yields && now < reads.nextFold && node.withLock { $0.mayFoldLater }
    while let k = reads.jobs.firstIndex(where: { !holdsFolding || $0.isBegun || $0.purpose == .scrub }) {
      if !reads.jobs[k].isBegun, reads.jobs[k].purpose != .scrub {
        reads.nextFold = now.advanced(byMilliseconds: StorageNodeHost.foldMilliseconds)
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

  /// Tells the node how a job went; false where it does not answer, and the thread may not wait.
  @discardableResult
  private func complete(_ job: StorageJob, _ error: StorageBackendError?, mayWait: Bool = true) -> Bool {
    guard isRunning.load(ordering: .acquiring) else { return true }
    if error?.code == .inputOutput { onDiskFailure() }
    var out: [Outgoing] = []
    func tell(_ node: inout StorageNode) -> (log: Bool, background: Bool) {
      node.complete(job, error: error, now: SystemClock.now, into: &out)
      return (log: node.hasLogWork, background: needsBackground(node))
    }
    guard let work = mayWait ? node.withLock(tell) : ask(tell) else { return false }
    if work.log {
      // After one of the log lane the job is held by the callers yet: `goOn` follows.
      if job.lane != .log { goOnWithLog() } else if queuesLogJobs { wantsLog.store(true, ordering: .relaxed) }
    }
    if work.background, job.lane != .background { backgroundSignal.raise() }
    send(out)
    return true
  }
}
