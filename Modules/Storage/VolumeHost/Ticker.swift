import BorealisCore
import BorealisSystem
import Synchronization

/// Schedules the ticks of a writer or a reader: every 5 ms while it has work, and at its next deadline while it is
/// idle.
final class Ticker: Sendable {
  private static let intervalMilliseconds: UInt64 = 5

  private let signal = ThreadSignal()
  /// Whether the thread sleeps beyond the next regular tick.
  private let resting = Atomic<Bool>(false)
  /// The time in nanoseconds at which the tick requested by `request(at:)` is due, or `.max` if none is requested.
  private let timer = Atomic<UInt64>(.max)

  /// Whether regular ticks are suspended, in which case the driver must call `resume` after a step that leaves work.
  var isResting: Bool { resting.load(ordering: .relaxed) }

  /// Starts a thread that calls `tick` until it returns nil.
  ///
  /// To continue, `tick` must call `rest(until:)` and return its result.
  func start(_ name: String, tick: @escaping @Sendable () -> Instant?) {
    _ = WorkerThread(name) { [self] in
      while let rest = tick() {
        var regular = SystemClock.now.advanced(byMilliseconds: Self.intervalMilliseconds)
        while true {
          let early = timer.load(ordering: .acquiring)
          let due = min(Instant(nanoseconds: early), isResting ? max(rest, regular) : regular)
          if SystemClock.now >= due {
            // Clear the request, unless `request(at:)` has replaced it in the meantime.
            _ = timer.compareExchange(expected: early, desired: .max, ordering: .acquiringAndReleasing)
            break
          }
          // If a signal ends the long sleep of an idle period, the next regular tick is a full interval later. An
          // immediate tick would only compete with the new work for the state machine's lock.
          if signal.wait(until: due), due > regular {
            regular = SystemClock.now.advanced(byMilliseconds: Self.intervalMilliseconds)
          }
        }
      }
    }
  }
  /// Takes the next deadline of an idle state machine, or nil for a busy one, and returns the time to sleep until.
  ///
  /// The caller must hold the state machine's lock, so that every later step sees the new value of `isResting`.
  func rest(until deadline: Instant?) -> Instant {
    resting.store(deadline != nil, ordering: .relaxed)
    // The sleep lasts at most one second. A fenced state machine never needs another tick, but this thread must still
    // call `tick` to learn that the writer or reader has been deallocated, and to exit.
    return deadline.map { min($0, SystemClock.now.advanced(byMilliseconds: 1000)) } ?? .zero
  }
  /// Returns to regular ticks.
  func resume() {
    if resting.exchange(false, ordering: .relaxed) { signal.raise() }
  }
  /// Requests a tick at `instant` at the latest, replacing any previous request.
  func request(at instant: Instant) {
    timer.store(instant.nanoseconds, ordering: .releasing)
    signal.raise()
  }
}
