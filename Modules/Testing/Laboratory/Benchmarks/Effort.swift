/// How much a benchmark does: everything, for figures, or a small part, to see that it still runs.
struct Effort: Sendable {
  /// What the figures of the documentation are measured with.
  static let full = Effort(divisor: 1)
  /// A hundredth: each benchmark ends within seconds, and its figures mean nothing.
  static let trial = Effort(divisor: 100)

  private let divisor: Int
  var isTrial: Bool { divisor > 1 }

  /// `count` where everything is done, else its part, `least` or more.
  func callAsFunction(_ count: Int, least: Int = 1) -> Int { max(min(count, least), count / divisor) }
}
