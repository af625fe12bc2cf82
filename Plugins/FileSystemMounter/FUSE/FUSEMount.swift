import BorealisCore
import BorealisFileSystem
import BorealisSystem
import CBorealisSystem
import Synchronization

/// A file system that is mounted through FUSE.
///
/// Its threads retain it, so it is served until `unmount`, `abort`, an external `umount`, or the end of the process.
///
/// *Serving threads* handle the kernel's requests. One more thread, the *watcher*, runs `watchThreads`.
final class FUSEMount: MemorySharingMount {
  /// The interval at which the watcher checks for blocked requests.
  private static let watchMilliseconds: UInt64 = 100
  /// The number of checks for which a request must be blocked before its caller is tested for a pending SIGKILL.
  private static let checksMin = 2
  /// The delay before a request is retried after its page read from storage has timed out.
  ///
  /// It is short, because the failed attempt has already taken seconds.
  static let readRetryMicroseconds: UInt32 = 20_000
  /// The interval between attempts to unmount a busy directory.
  private static let retryMilliseconds: UInt64 = 20

  private struct State: Sendable {
    var balance: ThreadBalance
    var serving: [ServingThread] = []
    /// The threads of `serving` that sleep until they are needed, or until the mount ends.
    var spares: [ServingThread] = []
    var workers: [WorkerThread] = []
    /// Serving threads that have not ended.
    var running = 0
    var isMounted = false
    var isAborted = false
    var isEnded = false
    /// Whether the session has ended and its resources are released.
    var isOver = false
    var minor = 0
  }

  let files: VolumeFileSystem
  let options: MountOptions
  let caching: KernelCaching
  let counters: MountCounters
  let handles = Guarded(HandleTable())
  let removed = RemovedInodes()
  let pending = PendingRequests()
  let reads: Guarded<ThreadAdmission<(ticket: UInt64, read: FUSERequest.Read)>>
  /// The files whose blocks must never be torn, such as PostgreSQL's relation files, or nil if none are configured.
  ///
  /// If the kernel splits the write of a block into several requests, the mount reassembles them.
  let blockFiles: BlockFiles?
  /// Prefetches parts of `blockFiles` into the kernel's cache, or is nil if prefetching is disabled.
  let prefetcher: RegionPrefetcher?
  /// Serves `MountOptions.sharedFiles` through shared memory, or is nil if the kernel caches all files.
  let shared: SharedIO?
  /// The files that are stored only on this machine, if any are configured.
  let localFiles: LocalFiles?
  /// Whether the volume was fenced or closed, after which requests fail with `EIO`.
  let hasFailed = Atomic<Bool>(false)
  /// Whether the kernel can open directories without a request.
  let directoriesNeedNoOpen = Atomic<Bool>(false)
  private let point: MountPoint
  private let session: FUSESession
  private let state: Guarded<State>
  private let hasBegun = ThreadSignal()
  private let watch = RequestWatch()

  init(_ files: VolumeFileSystem, at point: MountPoint, options: MountOptions) throws(MountError) {
    self.files = files
    self.options = options
    reads = Guarded(ThreadAdmission(forReadsAmong: options.threadsMax))
    self.point = point
    state = Guarded(State(balance: ThreadBalance(idleMax: options.threads, activeMax: options.threadsMax)))
    counters = MountCounters()
    let shared = SharedIO(files, options, counters)
    self.shared = shared
    caching = KernelCaching(options, isStill: files.space.isStill, growth: shared?.growth)
    blockFiles = options.wholeBlocks.map { BlockFiles($0) }
    prefetcher =
      if let blockFiles, let isWanted = options.prefetches, !caching.isDirect {
        RegionPrefetcher(files, blockFiles, at: point.path, isWanted: { isWanted() && shared?.isCacheFull != true })
      } else { nil }
    localFiles = if let scratch = options.scratch { try LocalFiles(scratch) } else { nil }
    session = FUSESession()
  }

  /// Mounts the file system, starts its threads, and waits for the kernel's initialization request.
  func start() throws(MountError) {
    let isReadOnly = options.isReadOnly || files.isReadOnly
    try session.begin(self, at: point, options, isReadOnly: isReadOnly)
    state.withLock { state in
      state.minor = point.entry?.minor ?? 0
      state.isMounted = true
    }
    shared?.start(device: state.withLock { $0.minor })
    addThreads(options.threads)
    let watcher = WorkerThread("mount watcher") { [self] in watchThreads() }
    state.withLock { $0.workers.append(watcher) }
    hasBegun.wait()
    guard isMounted else {
      throw MountError(.system, path, "the kernel closed the FUSE connection immediately: \(FUSELog.shared.take())")
    }
  }
  /// Signals that the kernel's initialization request has been processed.
  func begun() { hasBegun.raise() }

  // MARK: MountedFileSystem

  /// The absolute path of the mount point.
  var path: String { point.path }
  var isMounted: Bool { state.withLock { $0.isMounted } }
  var statistics: MountStatistics { counters.statistics }
  /// The kernel's IDs of the serving threads.
  var threads: [Int32] {
    let serving = state.withLock { $0.serving.map { $0.number.load(ordering: .relaxed) } }
    return (serving + [shared?.threadNumber ?? 0]).filter { $0 > 0 }
  }
  var sharedDescriptors: [Int32] { shared?.descriptors ?? [] }

  /// Unmounts the file system, retrying until the timeout.
  ///
  /// This makes nothing durable; `VolumeFileSystem.unmount` does.
  ///
  /// - Throws: `.busy` if it is still in use at this or another mount point, or `.system` if a system call fails.
  func unmount(timeoutMilliseconds: UInt64) throws(MountError) {
    let deadline = SystemClock.now.advanced(byMilliseconds: timeoutMilliseconds)
    prefetcher?.stop()
    while isMounted {
      // After an external lazy unmount, the path no longer refers to this mount. The mount then ends when its last open
      // file is closed, so treat it as busy until then.
      let code = isAtItsPath ? point.unmount() : EBUSY
      if code == 0 { break }
      guard code == EBUSY || code == EAGAIN || code == EINVAL else {
        throw MountError(.system, path, String(cString: strerror(code)))
      }
      guard SystemClock.now < deadline else {
        throw MountError(
          .busy, path,
          "processes have open files or their working directory in the mount; run `fuser -vm \(path)` to list them")
      }
      usleep(UInt32(FUSEMount.retryMilliseconds) * 1000)
    }
    // The session continues while the file system is mounted elsewhere, as in a container, or a thread waits for the
    // volume.
    let end = max(deadline, SystemClock.now.advanced(byMilliseconds: 1000))
    while !state.withLock({ $0.isOver || $0.isAborted }) {
      guard SystemClock.now < end else {
        throw MountError(
          .busy, path, "the file system is also mounted elsewhere (see `findmnt`), or a request is waiting for storage")
      }
      usleep(1000)
    }
    if !state.withLock({ $0.isAborted }) { joinThreads() }
  }
  /// Whether this mount is the topmost one at its path.
  private var isAtItsPath: Bool { point.entry?.minor == state.withLock { $0.minor } }

  /// Ends the mount immediately, so that current and later calls fail with `ENOTCONN` or `ECONNABORTED`.
  ///
  /// A change that a serving thread has already begun may still be committed afterwards. To prevent that, close the
  /// volume.
  func abort() {
    let found = state.withLock { state -> (minor: Int, running: Int)? in
      guard state.isMounted else { return nil }
      state.isMounted = false
      // Threads that are blocked on the volume exit when it responds, and are not joined.
      state.isAborted = true
      return (state.minor, state.running)
    }
    guard let found else { return }
    shared?.close()
    let isAtItsPath = isAtItsPath
    if point.abort(minor: found.minor, isThere: isAtItsPath) { return }
    // Aborting the kernel's FUSE connection needs root or a file in /sys that some containers lack. The attempt has
    // failed, so close /dev/fuse instead. The connection ends only when no thread is blocked in a read of that device,
    // so `wake` sends a request to each serving thread.
    session.closeDevice()
    guard isAtItsPath else { return }
    point.wake(found.running + 1)
    _ = point.detach()
  }

  // MARK: Threads

  private func addThreads(_ count: Int) {
    for _ in 0..<count { state.withLock { activateThread(&$0) }?.resume.raise() }
  }
  /// Starts a thread, or returns a spare one that the caller must resume.
  private func activateThread(_ state: inout State) -> ServingThread? {
    guard !state.isEnded, state.balance.activate() else { return nil }
    if let spare = state.spares.popLast() { return spare }
    let thread = ServingThread()
    state.serving.append(thread)
    state.running += 1
    state.workers.append(WorkerThread("mount") { [self] in serve(thread) })
    return nil
  }
  /// Runs a read on a serving thread, after making sure that another thread remains for other requests.
  func reading<T>(_ body: () throws(FileSystemError) -> T) throws(FileSystemError) -> T {
    let spare = state.withLock { state in
      state.balance.beginRead()
      return state.balance.isAllReading ? activateThread(&state) : nil
    }
    spare?.resume.raise()
    defer { state.withLock { $0.balance.endRead() } }
    return try body()
  }
  private func serveRequest(on thread: ServingThread, _ process: () -> Void) {
    state.withLock { $0.balance.beginRequest() }
    thread.progress.wrappingAdd(1, ordering: .sequentiallyConsistent)
    watch.noteRequest()
    process()
    thread.progress.wrappingAdd(1, ordering: .relaxed)
    let isSpare = state.withLock { state in
      guard state.balance.endRequest(), state.isMounted else { return false }
      state.spares.append(thread)
      return true
    }
    if isSpare { thread.resume.wait() }
  }
  private func serve(_ thread: ServingThread) {
    thread.number.store(borealis_thread_number(), ordering: .relaxed)
    ServingContext(thread).use { session.serve { serveRequest(on: thread, $0) } }
    let isLast = state.withLock { state in
      state.isMounted = false
      for spare in exchange(&state.spares, with: []) { spare.resume.raise() }
      state.running -= 1
      // Set this under the same lock, so that no thread is added to a session that is closing.
      state.isEnded = state.running == 0
      return state.isEnded
    }
    guard isLast else { return }
    // `pending` holds requests that wait for durability without a thread. Their replies need the FUSE session, so it
    // must not end before they are sent.
    pending.waitUntilEmpty()
    end()
  }
  /// Releases the session and all open files, on the last serving thread.
  private func end() {
    session.end()
    shared?.end()
    prefetcher?.stop()
    // The kernel sends no release requests for the files that are open when a connection ends. A failure to close one
    // loses at most its latest timestamps, or leaves the deletion of an unlinked file to the next mount.
    for file in handles.withLock({ $0.removeAll() }).map(\.file) + removed.forgetAll() { try? files.close(file) }
    localFiles?.removeAll()
    state.withLock { $0.isOver = true }
    watch.signal.raise()
    hasBegun.raise()
  }
  private func joinThreads() {
    while true {
      let workers = state.withLock { state in
        defer { state.workers = [] }
        return state.workers
      }
      if workers.isEmpty { return }
      for worker in workers { worker.join() }
    }
  }

  /// Runs `body`, which may block on the volume, and lets `watchThreads` interrupt the request.
  ///
  /// Returns nil if the watcher has already replied because the caller is being killed.
  func waiting<T>(_ request: FUSERequest, _ context: ServingContext, _ body: () -> T) -> T? {
    let thread = context.thread
    thread.waiting.withLock {
      $0 = ServingThread.Waiting(request: request.address, caller: request.caller)
    }
    let result = body()
    let isMine = thread.waiting.withLock { waiting in
      defer { waiting = nil }
      return waiting != nil
    }
    return isMine ? result : nil
  }
  /// Interrupts the blocked requests of killed callers, and adds threads when all are blocked.
  private func watchThreads() {
    var before: [UInt64] = []
    while true {
      watch.signal.wait(milliseconds: FUSEMount.watchMilliseconds)
      let (serving, isEnded) = state.withLock { ($0.serving, $0.isEnded) }
      if isEnded { return }
      for thread in serving { interruptIfKilled(thread) }
      pending.interruptIfKilled(after: FUSEMount.checksMin, caching)
      // A thread increments `progress` before and after each request. If no value has changed since the last check,
      // the busy threads are assumed to be waiting for the volume.
      let now = serving.map { $0.progress.load(ordering: .relaxed) }
      if now == before, state.withLock({ $0.balance.isAllBusy }) { addThreads(options.threads) }
      // If the mount is idle, sleep until the next request, but for five seconds at most.
      if now == before, now.allSatisfy({ $0 % 2 == 0 }), !pending.hasEntries {
        watch.sleep { serving.map { $0.progress.load(ordering: .sequentiallyConsistent) } == now }
        if state.withLock({ $0.isEnded }) { return }
      }
      before = now
    }
  }
  /// Fails a thread's request with `EINTR` if its caller is being killed.
  ///
  /// The kernel does not end a process that waits for a FUSE reply, even on SIGKILL.
  private func interruptIfKilled(_ thread: ServingThread) {
    let caller = thread.waiting.withLock { waiting -> Int32? in
      waiting?.checks += 1
      guard let waiting, waiting.checks >= FUSEMount.checksMin else { return nil }
      return waiting.caller
    }
    guard let caller, CallerState.isBeingKilled(caller) else { return }
    let found = thread.waiting.withLock { waiting -> ServingThread.Waiting? in
      guard waiting?.caller == caller, (waiting?.checks ?? 0) >= FUSEMount.checksMin else { return nil }
      // The serving thread may now exit, so keep the session alive until the reply is sent.
      pending.beginAnswer()
      defer { waiting = nil }
      return waiting
    }
    guard let found else { return }
    FUSERequest(address: found.request).fail(EINTR)
    pending.endAnswer()
  }
}
