package import BorealisSystem

// The system's clock as an `Instant`, for hosts. Machines do not import BorealisSystem, and so cannot call these.

extension SystemClock {
  /// Monotonic time.
  package static var now: Instant { Instant(nanoseconds: monotonic) }
  /// The time until the next whole second of the monotonic clock, at which the slow timers of the process expire.
  package static var untilNextSecond: Duration { .nanoseconds(1_000_000_000 - monotonic % 1_000_000_000) }
}

extension ThreadSignal {
  /// Blocks until raised or until it is `instant`, then lowers; whether it was raised.
  @discardableResult
  package func wait(until instant: Instant) -> Bool { wait(untilMonotonic: instant.nanoseconds) }
}
