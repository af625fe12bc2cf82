import BorealisSystem
import BorealisVolume
import Synchronization

/// Shrinks a page cache on a thread of its own, in steps between which everybody else gets the lock.
final class CacheTrimmer: Sendable {
  /// Requests since the thread began; 0 where there is no thread.
  private let requests = Mutex(0)

  /// Calls `step` until it says that the cache is within its size.
  func run(_ step: @escaping @Sendable () -> CacheTrim) {
    let isFirst = requests.withLock { requests in
      requests += 1
      return requests == 1
    }
    guard isFirst else { return }
    _ = WorkerThread("cache trimmer") { [self] in
      var seen = 1
      while true {
        switch step() {
        // The lock is not fair: without a pause this thread would have it again before a commit is awake.
        case .goesOn, .released: usleep(100)
        case .blocked: usleep(5000)
        case .done:
          let isOver = requests.withLock { requests in
            if requests == seen { requests = 0 }
            seen = requests
            return requests == 0
          }
          if isOver { return }
        }
      }
    }
  }
}
