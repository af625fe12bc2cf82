import BorealisCore
import BorealisStorageBackend
import BorealisSystem
import CBorealisFlushRing
import Synchronization

/// Writes and flushes the logs of all nodes on one device from a single thread, using io_uring.
///
/// With a thread for each of six nodes, a commit needs six wake-ups to submit and six to complete. This thread submits
/// all writes together, and needs no wake-up under load. If io_uring is unavailable, as in many containers, there is no
/// queue and each node writes on its own thread.
///
/// If the whole device can be flushed (`Descriptor.deviceFile`), one flush covers all nodes. In a measurement, making
/// six logs durable then took 205 us, compared with 480 us for a separate flush of each. Each device has its own
/// thread, so a stalled device does not delay others.
///
/// When the queue is idle, a committing client flushes on its own thread. In this file, that thread is the *leader*
/// (`FlushLeadership`), and a *lane* (`LogLane`) is the object that receives a write's outcome for its storage node.
final class FlushQueue: FlushLeadership {
  /// The queues by device number, with nil if io_uring is unavailable.
  private static let queues = Mutex<[UInt64: FlushQueue?]>([:])
  /// The process's queue for a device; nil where the system allows none.
  static func of(device: UInt64) -> FlushQueue? {
    queues.withLock { queues in
      if let known = queues[device] { return known }
      let queue = FlushQueue()
      queues.updateValue(queue, forKey: device)
      return queue
    }
  }

  private let inbox = Guarded<[QueuedLogWrite]>([])
  /// Whether the queue's thread is sleeping or about to sleep, so that `put` must wake it.
  private let isAsleep = Atomic(false)
  /// Whether the queue's thread has no requests in progress.
  private let isIdle = Atomic(false)
  private let wakeup: Int32

  /// The ID of the thread that is performing its own flush, or 0.
  private let leader = Atomic<UInt>(0)
  /// The io_uring instance (*ring*) that the current leader uses; the queue's thread has a separate ring.
  private let leaderRing: FlushRing
  private let leaderWrites = Guarded<[QueuedLogWrite]>([])

  private init?() {
    wakeup = borealis_flush_ring_make_wakeup()
    if wakeup < 0 { return nil }
    guard let shared = FlushRing(isShared: true) else {
      _ = close(wakeup)
      return nil
    }
    leaderRing = shared
    let isAllowed = Guarded(false)
    let isMade = ThreadSignal()
    // A ring that is not shared can be used only by the thread that creates it, so the queue's thread creates its own.
    // That thread runs as long as the process.
    _ = WorkerThread("log flush") { [self] in
      let ring = FlushRing(isShared: false)
      isAllowed.withLock { $0 = ring != nil }
      isMade.raise()
      if let ring { run(ring) }
    }
    isMade.wait()
    if isAllowed.withLock({ $0 }) { return }
    _ = close(wakeup)
    return nil
  }

  /// Queues a write, whose lane is notified on completion.
  func put(_ logWrite: QueuedLogWrite) {
    if leader.load(ordering: .relaxed) == currentThreadID { return leaderWrites.withLock { $0.append(logWrite) } }
    inbox.withLock { $0.append(logWrite) }
    // Sequential consistency ensures that either this call sees `isAsleep` or the queue's thread finds the write in
    // `inbox` before it sleeps.
    if isAsleep.load(ordering: .sequentiallyConsistent),
      isAsleep.exchange(false, ordering: .sequentiallyConsistent)
    {
      borealis_flush_ring_wake(wakeup)
    }
  }

  private func run(_ ring: FlushRing) {
    WorkerThread.useBatchScheduling()
    var taken: [QueuedLogWrite] = []
    while true {
      inbox.withLock { swap(&$0, &taken) }
      ring.begin(taken)
      taken.removeAll(keepingCapacity: true)
      ring.arm(wakeup)
      isAsleep.store(true, ordering: .sequentiallyConsistent)
      let isMore = inbox.withLock { !$0.isEmpty }
      if isMore { isAsleep.store(false, ordering: .sequentiallyConsistent) }
      isIdle.store(!isMore && ring.count == 0, ordering: .relaxed)
      // Wait for as many completions as there are writes that need the device flush, because the flush begins only
      // after all of them. A write that `put` queues meanwhile is delayed at most until they complete. If there are
      // no such writes, the wake-up from `put` ends the wait, because it also counts as a completion.
      ring.take(least: isMore ? 0 : max(1, ring.writing))
      isIdle.store(false, ordering: .relaxed)
      isAsleep.store(false, ordering: .sequentiallyConsistent)
      ring.flush()
    }
  }

  // MARK: Leading

  /// Tries to make the calling thread the leader, whose writes `put` then collects until that thread calls `lead`.
  func take() -> Bool {
    // A busy queue allows no leader, because its thread can serve all waiting clients with one flush.
    guard isIdle.load(ordering: .relaxed) else { return false }
    return leader.compareExchange(expected: 0, desired: currentThreadID, ordering: .acquiring).exchanged
  }
  /// Performs the leader's writes on the calling thread, waits for them, and ends the leadership.
  func lead() {
    var isLeading = true
    func takeLeaderWrites() -> [QueuedLogWrite] {
      leaderWrites.withLock { leaderWrites in
        defer { leaderWrites.removeAll(keepingCapacity: true) }
        return leaderWrites
      }
    }
    func releaseLeadership() {
      let rest = takeLeaderWrites()
      leader.store(0, ordering: .releasing)
      isLeading = false
      for logWrite in rest { put(logWrite) }
    }
    leaderRing.begin(takeLeaderWrites())
    // The ring must be left empty for the next leader. That can take several rounds, because a completed write may
    // submit a flush of its file.
    while leaderRing.count > 0 { leaderRing.take(least: leaderRing.count) }
    // Release leadership before the lanes are notified, so that their next writes go to the queue's thread.
    leaderRing.flush(then: releaseLeadership)
    // If no device flush was needed, `flush` has not called `releaseLeadership`. Writes that were queued in the
    // meantime go to the queue's thread, so that the leader does not wait for them.
    if isLeading { releaseLeadership() }
  }
}
