import Borealis

/// Tracks the replica lag of one client's sequential commits.
struct CommitLags: Sendable {
  private var begins: [Instant] = []
  /// The lag of each visible commit in nanoseconds, in commit order.
  private(set) var lags: [UInt64] = []

  /// Records the start of the next commit; commits are numbered from 1.
  mutating func begin(at now: Instant) { begins.append(now) }
  /// Records that all commits up to `number` are visible on the reader.
  ///
  /// Each newly visible commit gets its own lag, so a stall of the reader counts once for every commit that it delayed.
  mutating func show(_ number: Int, at now: Instant) {
    lags += begins.prefix(number).dropFirst(lags.count).map { now.nanoseconds(since: $0) }
  }
}
