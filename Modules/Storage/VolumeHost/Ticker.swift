import BorealisCore
import BorealisSystem
import Synchronization

/// Schedules the ticks of a writer or a reader: every 5 ms while it has work, and at its next deadline while it rests.
final class Ticker: Sendable {
  private static let intervalMilliseconds: UInt64 = 5

  private let signal = ThreadSignal()
  /// Whether the thread sleeps beyond the next regular tick.
  private let resting = Atomic<Bool>(false)
  /// The time in nanoseconds for which the machine has requested an early tick; `.max` if it has not.
  private let timer = Atomic<UInt64>(.max)

  /// Whether a step that leaves work for the machine must call `resume`.
  var isResting: Bool { resting.load(ordering: .relaxed) }

  /// Starts a thread that calls `tick` until it returns nil.
  ///
  /// `tick` returns the result of `rest(until:)`.
  func start(_ name: String, tick: @escaping @Sendable () -> Instant?) {
    _ = WorkerThread(name) { [self] in
      while let rest = tick() {
        var regular = SystemClock.now.advanced(byMilliseconds: Self.intervalMilliseconds)
        while true {
          let early = timer.load(ordering: .acquiring)
          let due = min(Instant(nanoseconds: early), isResting ? max(rest, regular) : regular)
          if SystemClock.now >= due {
            // A later request may have been made since.
            _ = timer.compareExchange(expected: early, desired: .max, ordering: .acquiringAndReleasing)
            break
          }
          // The work that ends a rest has just begun, and a tick would only compete with it for the lock.
          if signal.wait(until: due), due > regular {
            regular = SystemClock.now.advanced(byMilliseconds: Self.intervalMilliseconds)
          }
        }
      }
    }
  }
  /// Takes the machine's `restsUntil`, and returns the time until which the thread may sleep.
  ///
  /// The caller holds the machine's lock, so every later step sees whether the thread rests.
  func rest(until deadline: Instant?) -> Instant {
    resting.store(deadline != nil, ordering: .relaxed)
    // A fenced machine has no deadline, but the thread must still notice that its owner is gone.
    return deadline.map { min($0, SystemClock.now.advanced(byMilliseconds: 1000)) } ?? .zero
  }
  /// Returns to regular ticks.
  func resume() {
    if resting.exchange(false, ordering: .relaxed) { signal.raise() }
  }
  /// Requests a tick at `instant` at the latest.
  func request(at instant: Instant) {
    timer.store(instant.nanoseconds, ordering: .releasing)
    signal.raise()
  }
}
