import BorealisCore
import BorealisSystem
import Synchronization

/// A thread that prefetches pages for sequential scans, and that is started on first use.
///
/// A storage node in the same process answers a request for in-memory pages on the requesting thread. Sending the
/// requests from here lets that work run in parallel with the scan.
final class ReadAheadThread: Sendable {
  /// The prefetch distance, in bytes.
  static let bytes = 1 << 20

  private let signal = ThreadSignal()
  private let thread = Guarded<WorkerThread?>(nil)
  private let isEnded = Atomic<Bool>(false)

  /// Wakes the thread, which calls `work` until it returns false.
  ///
  /// - Parameter work: The prefetch step, which must be the same in every call because the thread keeps the closure
  ///   from the first call.
  func wake(_ work: @escaping @Sendable () -> Bool) {
    signal.raise()
    thread.withLock { thread in
      if thread != nil || isEnded.load(ordering: .acquiring) { return }
      thread = WorkerThread("read ahead") { [self] in
        while true {
          signal.wait()
          if isEnded.load(ordering: .acquiring) { return }
          while work() {}
        }
      }
    }
  }
  /// Makes the thread exit after its current work, without waiting for it.
  func end() {
    isEnded.store(true, ordering: .releasing)
    signal.raise()
  }
}
