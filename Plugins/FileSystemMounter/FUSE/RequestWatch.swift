import BorealisSystem
import Synchronization

/// Lets the thread that watches the requests of a mount sleep while there are none.
final class RequestWatch: Sendable {
  let signal = ThreadSignal()
  private let isAsleep = Atomic(false)

  /// Blocks until the next request, unless `isIdle` shows that one has arrived meanwhile.
  func sleep(if isIdle: () -> Bool) {
    isAsleep.store(true, ordering: .sequentiallyConsistent)
    if isIdle() { signal.wait(milliseconds: 5000) }
    isAsleep.store(false, ordering: .sequentiallyConsistent)
  }
  /// Is called for each request, after the request has become visible to `isIdle`.
  func noteRequest() {
    if isAsleep.load(ordering: .sequentiallyConsistent) { signal.raise() }
  }
}
