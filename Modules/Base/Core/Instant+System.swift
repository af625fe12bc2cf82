package import BorealisSystem

// These extensions are for drivers. State machines do not import BorealisSystem, so they cannot read the clock.

extension SystemClock {
  /// Monotonic time.
  package static var now: Instant { Instant(nanoseconds: monotonic) }
  /// The time until the next whole second of the monotonic clock.
  ///
  /// Periodic tasks sleep until then, so that an idle process wakes up once for all of them.
  package static var untilNextSecond: Duration { .nanoseconds(1_000_000_000 - monotonic % 1_000_000_000) }
}

extension ThreadSignal {
  /// Blocks until the signal is raised or `instant` is reached, resets the signal, and returns whether it was raised.
  @discardableResult
  package func wait(until instant: Instant) -> Bool { wait(untilMonotonic: instant.nanoseconds) }
}
