import BorealisSystem
import Synchronization

/// Lets a mount's watcher thread, which periodically checks for blocked requests, sleep while the mount is idle.
final class RequestWatch: Sendable {
  let signal = ThreadSignal()
  private let isAsleep = Atomic(false)

  /// Blocks until the next request, for at most five seconds, unless `isIdle` shows that one has already arrived.
  func sleep(if isIdle: () -> Bool) {
    isAsleep.store(true, ordering: .sequentiallyConsistent)
    if isIdle() { signal.wait(milliseconds: 5000) }
    isAsleep.store(false, ordering: .sequentiallyConsistent)
  }
  /// Wakes the sleeping thread; the caller must first make its request visible to `isIdle`, so that no wake-up is lost.
  func noteRequest() {
    if isAsleep.load(ordering: .sequentiallyConsistent) { signal.raise() }
  }
}
