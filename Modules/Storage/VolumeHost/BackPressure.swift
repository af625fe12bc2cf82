import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// Holds the callers whose commits the writer has rejected with `.wouldBlock`, until it is worth trying again.
///
/// `WriterDriver` calls `wakeAll` when the writer can accept more. A caller that is queued just afterwards misses that
/// wake-up, so the driver also calls `wakeAll` on every tick. A wake-up therefore does not promise that the next
/// attempt succeeds.
final class BackPressure: Sendable {
  private let waiters: CommitWaiters = CommitWaiters()
  private let queue: Mutex<[WaiterID]> = Mutex([])
  private let ticker: Ticker

  init(ticker: Ticker) { self.ticker = ticker }

  /// Calls `body` until it no longer throws `.wouldBlock`, and blocks between the attempts.
  func retry<T>(_ body: () throws(VolumeError) -> T) throws(VolumeError) -> T {
    while true {
      do throws(VolumeError) { return try body() } catch {
        guard error.code == .wouldBlock else { throw error }
      }
      try waiters.wait { id throws(VolumeError) in
        enqueue(id)
        return false
      }
    }
  }
  /// Suspends the calling task until the next `wakeAll`.
  func suspend() async throws(VolumeError) {
    try await waiters.value { id in
      self.enqueue(id)
      return .success(false)
    }
  }
  private func enqueue(_ id: WaiterID) {
    queue.withLock { $0.append(id) }
    // An idle writer ticks rarely, which would delay a caller that has missed its wake-up.
    if ticker.isResting { ticker.request(at: SystemClock.now.advanced(byMilliseconds: 5)) }
  }

  func wakeAll() {
    let ids = queue.withLock { queue in
      defer { queue.removeAll(keepingCapacity: true) }
      return queue
    }
    // `.durable` only ends the wait without an error; nothing has been committed yet.
    for id in ids { waiters.finish(id, .durable) }
  }
  /// Fails all current and future waits.
  func close() { waiters.close(VolumeError(.closed, operation: "commit")) }
}
