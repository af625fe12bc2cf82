import BorealisSystem
import BorealisVolume
import Synchronization

/// Shrinks a page cache on a background thread, in short steps so that other threads can take the cache's lock.
final class CacheTrimmer: Sendable {
  /// The number of `run` calls that the current thread serves, or 0 if no thread is running.
  private let requests = Mutex(0)

  /// Calls `step` in the background until it returns `.done`.
  ///
  /// If a thread is already running, it continues with the closure of the earlier call, and `step` is not used. All
  /// calls on one trimmer must therefore pass closures that do the same work.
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
        // The cache's lock is unfair, so without a pause this thread would reacquire it before a waiting commit wakes
        // up.
        case .continues, .released: usleep(100)
        case .blocked: usleep(5000)
        case .done:
          // If `run` was called in the meantime, the cache may need to shrink further, so the loop continues.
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
