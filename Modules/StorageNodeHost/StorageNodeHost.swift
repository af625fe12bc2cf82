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
/// The node reads its disk within the lock; while that is slow, `UnlockedReads` brings the bytes to memory before. A
/// disk that hangs holds up the node's own threads and those that were reading from it at that moment; all others go on
/// without the node (`ask`). Threads that others need read from no disk at all (`HandedReads`).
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
  private let isRunning = Atomic<Bool>(true)
  private let threads = Mutex<[WorkerThread]>([])
  private let tickMilliseconds: UInt64
  private let queuesLogJobs: Bool
  /// Told of each job that has failed with `.inputOutput`.
  private let onDiskFailure: @Sendable () -> Void
  /// Told what a look at the disk has found.
  private let onFinding: @Sendable (DiskFinding) -> Void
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
  /// For pages that others ask for: from memory one takes some 10 us.
  private let pageReads: UnlockedReads
  private let handedReads = HandedReads()
  /// Number of the read that the node is answering; 0: none. (Relaxed: a question that is asked once more for nothing
  /// does no harm.)
  private let answering = Atomic<UInt64>(0)
  /// For folding: a step takes a millisecond or two where it need not wait.
  private let foldReads: UnlockedReads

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
    pageReads = UnlockedReads(backend, isForOthers: true, patienceNanoseconds: 200_000)
    foldReads = UnlockedReads(backend, isForOthers: false, patienceNanoseconds: 8_000_000)
    node = Guarded(
      try StorageNode(
        id: id, volume: volume, backend: backend, configuration: configuration,
        incarnation: UInt64.random(in: 1...UInt64.max), now: SystemClock.now))
    threads.withLock {
      $0 = [
        WorkerThread("\(id) log") { [self] in runLog() },
        WorkerThread("\(id) background") { [self] in runBackground() },
      ]
    }
  }

  /// Takes one message; answers on this thread, unless that would have to wait for a disk, and must not.
  public func receive(_ bytes: [UInt8]) {
    guard Message.asksForData(bytes), WorkerThread.servesOthers else { return handle(bytes) }
    if let question = ReadQuestion(bytes), isAtWork(on: question) { return sayBusy(to: bytes) }
    handedReads.add(bytes) { [weak self] bytes in
      self?.handle(bytes)
      self?.endOfBurst()
    }
  }

  /// Whether a question has come before, and is being answered or waits for that.
  private func isAtWork(on question: ReadQuestion) -> Bool {
    answering.load(ordering: .relaxed) == question.request || handedReads.holds(question)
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

  private func handle(_ bytes: [UInt8]) {
    guard isRunning.load(ordering: .acquiring) else { return }
    var out: [Outgoing] = []
    let isRead = Message.isRead(bytes)
    if isRead, pageReads.isWanted(SystemClock.now) { readPlaces(of: bytes) }
    let answer = ask { node in
      let now = SystemClock.now
      if isRead { answering.store(ReadQuestion(bytes)?.request ?? 0, ordering: .relaxed) }
      node.receive(bytes, now: now, into: &out)
      if isRead {
        answering.store(0, ordering: .relaxed)
        pageReads.note(from: now)
      }
      return (log: node.hasLogWork, background: node.hasBackgroundWork)
    }
    // A message to a node that does not answer is lost, as on any network: who needs an answer asks again.
    guard let work = answer else { return }
    if work.log { wantsLog.store(true, ordering: .relaxed) }
    if work.background { wantsBackground.store(true, ordering: .relaxed) }
    send(out)
  }

  /// Brings to memory what the answer to a read will be made of.
  private func readPlaces(of bytes: [UInt8]) {
    var places: [DiskRange] = []
    guard ask({ $0.places(toAnswer: bytes, into: &places) }) != nil else { return }
    pageReads.read(&places)
  }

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

  /// The node's counters, as it told them last.
  public var statistics: StorageNodeStatistics {
    guard let now = ask({ $0.statistics }) else { return lastStatistics.withLock { $0 } }
    lastStatistics.withLock { $0 = now }
    return now
  }

  /// The configurations of the groups that the node has segments of; nil where it does not answer.
  package var configurations: [GroupConfiguration]? { ask { $0.configurations } }
  /// Has the node take no records any more, or take them again; it goes on to serve reads and its peers.
  package func refuseRecords(_ refuses: Bool) { _ = ask { $0.refuseRecords(refuses) } }

  /// Violated invariants; empty when all hold.
  public func checkInvariants() -> [String] {
    ask { $0.checkInvariants() } ?? ["\(id) does not answer: its disk hangs"]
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
    let answers =
      node.withLock(within: patience, { _ in true }) != nil && pageReads.close(within: patience)
      && foldReads.close(within: patience)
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
    if !out.isEmpty { transport.send(out) }
  }

  private func runLog() {
    WorkerThread.letOthersFinish()
    WorkerThread.serveOthers()
    while isRunning.load(ordering: .acquiring) {
      if queuesLogJobs {
        if performReturned() || finishLate() { goOn() } else { logSignal.wait() }
      } else if !step(.log) {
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
    WorkerThread.serveOthers()
    var nextTick = SystemClock.now
    var ahead = FoldingAhead()
    var watch = DiskWatch()
    while isRunning.load(ordering: .acquiring) {
      let now = SystemClock.now
      if now >= nextTick {
        nextTick = now.advanced(byMilliseconds: tickMilliseconds)
        var out: [Outgoing] = []
        let hasLogWork = node.withLock { node in
          node.tick(now: now, into: &out)
          return node.hasLogWork
        }
        if hasLogWork { goOnWithLog() }
        send(out)
        if watch.isDue(now) { watch.look(at: backend, damage: node.withLock { $0.damageCounts }, now, tell: onFinding) }
      }
      switch prepareFolding(&ahead, now: now, until: nextTick) {
      case .ready: if !step(.background) { backgroundSignal.wait(until: nextTick) }
      // The tick comes first, and whatever else there is to do by then.
      case .reading: break
      case .yielding: backgroundSignal.wait(until: nextTick)
      }
    }
  }

  /// What folding has before it, for the thread that does it.
  private struct FoldingAhead {
    /// What the next step reads.
    var places: [DiskRange] = []
    /// The earliest time of the next step, while others go first.
    var next = Instant.zero
    var courtesy = FoldingCourtesy()
  }
  private enum Preparation { case ready, reading, yielding }

  /// Brings to memory what the next step of folding reads, where the disk is slow, and lets others read first.
  private func prepareFolding(_ ahead: inout FoldingAhead, now: Instant, until deadline: Instant) -> Preparation {
    let yields = ahead.courtesy.yields(othersWait: UnlockedReads.isAnybodyWaiting(now), now: now)
    guard yields || foldReads.isWanted(now) else { return .ready }
    let (folds, mayWait) = node.withLock { ($0.foldsNext, $0.mayFoldLater) }
    guard folds else { return .ready }
    if ahead.places.isEmpty {
      if yields, mayWait, now < ahead.next { return .yielding }
      ahead.next = now.advanced(byMilliseconds: StorageNodeHost.foldMilliseconds)
      node.withLock { $0.placesToFold(now: now, into: &ahead.places) }
    }
    foldReads.read(&ahead.places, until: deadline)
    return ahead.places.isEmpty ? .ready : .reading
  }

  /// Performs the lane's next job; whether there was one.
  private func step(_ lane: StorageLane) -> Bool {
    let next = node.withLock { node in
      let now = SystemClock.now
      let job = node.nextJob(lane, now: now)
      if lane == .background { foldReads.note(from: now) }
      return job
    }
    guard let job = next else { return false }
    perform(job)
    return true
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
      return (log: node.hasLogWork, background: node.hasBackgroundWork)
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
