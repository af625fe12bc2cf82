import BorealisCore

/// Postpones a base backup that is due only because the log has grown, until a bulk load has ended.
///
/// Such a base backup would compete with the load, and the rest of the load would soon make another one due.
package struct BaseDeferral: Sendable {
  /// The time after the last full log file at which a load counts as ended.
  private static let loadMilliseconds: UInt64 = 10_000
  private var loadEnd = Instant.zero
  private var dueSince: Instant?

  package init() {}

  /// Records that a log file has reached its target size before it was due.
  package mutating func noteFullLogFile(now: Instant) { loadEnd = now.advanced(byMilliseconds: Self.loadMilliseconds) }

  /// Returns whether a base backup begins now; one that is due waits for at most `limit` nanoseconds.
  package mutating func begins(isDue: Bool, now: Instant, limit: UInt64) -> Bool {
    dueSince = isDue ? dueSince ?? now : nil
    return dueSince.map { now >= loadEnd || now.nanoseconds(since: $0) >= limit } ?? false
  }
}
