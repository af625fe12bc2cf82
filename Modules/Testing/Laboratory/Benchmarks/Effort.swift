/// Scales the work of a benchmark, for either a full measurement or a quick check that it runs.
struct Effort: Sendable {
  /// The amount of work with which the documented results are measured.
  static let full = Effort(divisor: 1)
  /// One hundredth of the work, which takes seconds and gives no meaningful results.
  static let trial = Effort(divisor: 100)

  private let divisor: Int
  var isTrial: Bool { divisor > 1 }

  /// Scales `count` down for a trial, but not below `least`; a `count` below `least` is returned unchanged.
  func callAsFunction(_ count: Int, least: Int = 1) -> Int { max(min(count, least), count / divisor) }
}
