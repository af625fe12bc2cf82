import BorealisCore
import BorealisStorageBackend
import BorealisSystem
import CBorealisFlushRing
import Synchronization

/// One thread that has the kernel write and flush the logs of all nodes that share a device (io_uring).
///
/// Six nodes with a thread each are six wake-ups for a commit, twice: for the write, and when it has ended. This one
/// hands all writes to the kernel at once and takes what has ended; while commits are busy it does not sleep, and
/// nobody has to wake it. Where the system has no io_uring or does not allow it, as in many containers, there is no
/// queue, and nodes write on threads of their own.
///
/// And where the file system flushes a device as a whole (`deviceFile`) one flush follows the writes of all nodes, not
/// one each: 205 instead of 480 us for six logs. Each device has a thread of its own, so that one that
/// stands still holds up nobody elsewhere.
///
/// A client alone needs not even that one: it leads its own flush (`FlushLeadership`).
final class FlushQueue: FlushLeadership {
  /// By the number of the device; nil: the system allows none.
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

  private let inbox = Guarded<[LogFlight]>([])
  /// Whether the thread sleeps or is about to: who puts something into the inbox then rings the bell.
  private let isAsleep = Atomic(false)
  /// Whether it has nothing under way.
  private let isIdle = Atomic(false)
  private let bell: Int32

  /// The thread that leads; 0: none.
  private let leader = Atomic<UInt>(0)
  /// The leader's alone.
  private let ledRing: FlushRing
  private let led = Guarded<[LogFlight]>([])

  private init?() {
    bell = borealis_flush_ring_bell()
    if bell < 0 { return nil }
    guard let shared = FlushRing(isShared: true) else {
      _ = close(bell)
      return nil
    }
    ledRing = shared
    let isAllowed = Guarded(false)
    let isMade = ThreadSignal()
    // The ring belongs to the thread that makes it, and lives as long as the process.
    _ = WorkerThread("log flush") { [self] in
      let ring = FlushRing(isShared: false)
      isAllowed.withLock { $0 = ring != nil }
      isMade.raise()
      if let ring { run(ring) }
    }
    isMade.wait()
    if isAllowed.withLock({ $0 }) { return }
    _ = close(bell)
    return nil
  }

  /// Takes a flight, whose lane will hear of its end.
  func put(_ flight: LogFlight) {
    if leader.load(ordering: .relaxed) == currentThreadID { return led.withLock { $0.append(flight) } }
    inbox.withLock { $0.append(flight) }
    // In one order with the thread's own: one of the two sees what the other has done.
    if isAsleep.load(ordering: .sequentiallyConsistent),
      isAsleep.exchange(false, ordering: .sequentiallyConsistent)
    {
      borealis_flush_ring_ring(bell)
    }
  }

  private func run(_ ring: FlushRing) {
    WorkerThread.letOthersFinish()
    var taken: [LogFlight] = []
    while true {
      inbox.withLock { swap(&$0, &taken) }
      ring.begin(taken)
      taken.removeAll(keepingCapacity: true)
      ring.arm(bell)
      isAsleep.store(true, ordering: .sequentiallyConsistent)
      let isMore = inbox.withLock { !$0.isEmpty }
      if isMore { isAsleep.store(false, ordering: .sequentiallyConsistent) }
      isIdle.store(!isMore && ring.count == 0, ordering: .relaxed)
      // Nothing can be said before the last write has ended: to be woken for each costs more than it takes. The bell
      // counts, too: who comes late waits for the others' writes at most.
      ring.take(least: isMore ? 0 : max(1, ring.writing))
      isIdle.store(false, ordering: .relaxed)
      isAsleep.store(false, ordering: .sequentiallyConsistent)
      ring.flush()
    }
  }

  // MARK: Leading

  func take() -> Bool {
    // Where others are at work, the same flush serves all: that is the thread's.
    guard isIdle.load(ordering: .relaxed) else { return false }
    return leader.compareExchange(expected: 0, desired: currentThreadID, ordering: .acquiring).exchanged
  }
  func lead() {
    var isLeading = true
    func takeLed() -> [LogFlight] {
      led.withLock { led in
        defer { led.removeAll(keepingCapacity: true) }
        return led
      }
    }
    func letGo() {
      let rest = takeLed()
      leader.store(0, ordering: .releasing)
      isLeading = false
      for flight in rest { put(flight) }
    }
    ledRing.begin(takeLed())
    // Some ask for a flush of their file when they have ended; nothing may be left in the ring.
    while ledRing.count > 0 { ledRing.take(least: ledRing.count) }
    // Before anybody hears of the flush: what they begin then is for everybody's thread.
    ledRing.flush(then: letGo)
    // Where each write carries its own flush, that has let nobody go. What others have begun meanwhile is not the
    // leader's to wait for.
    if isLeading { letGo() }
  }
}
