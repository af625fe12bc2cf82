import Borealis

/// How long after their begin a reader shows commits that come one after the other.
struct CommitLags: Sendable {
  private var begins: [Instant] = []
  /// Of each commit that was shown, in nanoseconds, in their order.
  private(set) var lags: [UInt64] = []

  /// The next commit begins; the first one is number 1.
  mutating func begin(at now: Instant) { begins.append(now) }
  /// A reader shows commit `number`, and with it all before: where it stood still, each of those has waited.
  mutating func show(_ number: Int, at now: Instant) {
    lags += begins.prefix(number).dropFirst(lags.count).map { now.nanoseconds(since: $0) }
  }
}
