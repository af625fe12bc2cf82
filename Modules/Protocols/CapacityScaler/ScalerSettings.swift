import BorealisCore

/// Checks the settings that all built-in reader scalers have.
func readerScalingProblem(_ bounds: ClosedRange<Int>, cooldowns: [Duration]) -> (reason: String, remedy: String)? {
  if bounds.lowerBound < 0 || bounds.upperBound > 15 {
    return ("allows \(bounds.lowerBound) to \(bounds.upperBound) readers", "specify a range within 0 to 15")
  }
  return cooldowns.first { $0 < .zero || $0 > .seconds(86_400) }.map {
    ("has a cooldown of \($0)", "specify 0 to 86400 seconds")
  }
}

extension Instant {
  /// Returns whether at least `time` has passed since `start`, or false if `start` is nil.
  func isAtLeast(_ time: Duration, after start: Instant?) -> Bool {
    start.map { .nanoseconds(nanoseconds - min(self, $0).nanoseconds) >= time } ?? false
  }
}
