import BorealisSystem

/// What a reader was seen to show of its writer's commits.
struct ReplayState: Sendable {
  /// Whether it showed all that the writer had sent.
  private(set) var showsAll = true
  /// The latest time of which it shows everything that the writer had sent, in nanoseconds since 1970.
  private(set) var showedAllAt: UInt64
  /// When the last commit that it shows was made, in nanoseconds since 1970; 0: it shows none since it was started.
  private(set) var lastCommit: UInt64 = 0
  /// Earlier ends of the writer's WAL that replay has not reached, and when each was seen; the oldest comes first.
  private var outstanding: [(end: Int, seenAt: UInt64)] = []

  init(now: UInt64 = SystemClock.wallClock) { showedAllAt = now }

  /// Takes what a health check has found: WAL positions in bytes, and commits in microseconds since 1970.
  ///
  /// A reader that follows a long load closely never shows everything, so it also counts which earlier end it shows.
  mutating func note(end: Int?, replayed: Int, lastCommit: Int, now: UInt64 = SystemClock.wallClock) {
    showsAll = end.map { $0 <= replayed } ?? false
    if let end, end > outstanding.last?.end ?? -1 {
      if outstanding.count == 1024 { outstanding = stride(from: 0, to: 1024, by: 2).map { outstanding[$0] } }
      outstanding.append((end, now))
    }
    if let shown = outstanding.last(where: { $0.end <= replayed }) { showedAllAt = max(showedAllAt, shown.seenAt) }
    outstanding.removeAll { $0.end <= replayed }
    if showsAll { showedAllAt = now }
    self.lastCommit = UInt64(clamping: lastCommit) &* 1000
  }
  /// The age of what it shows, as long as it does not show all; never more than the time since it did.
  func lagMilliseconds(_ now: UInt64) -> Double {
    showsAll ? 0 : Double(now &- min(now, max(lastCommit, showedAllAt))) / 1_000_000
  }
}
