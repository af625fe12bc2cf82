import BorealisSystem

/// What a reader was seen to show of its writer's commits.
struct ReplayState: Sendable {
  /// Whether it showed all that the writer had sent.
  private(set) var showsAll = true
  /// When that was so last, in nanoseconds since 1970.
  private(set) var showedAllAt: UInt64
  /// When the last commit that it shows was made, in nanoseconds since 1970; 0: it shows none since it was started.
  private(set) var lastCommit: UInt64 = 0

  init(now: UInt64 = SystemClock.wallClock) { showedAllAt = now }

  /// Takes what a health check has found, commits in microseconds since 1970.
  mutating func note(showsAll: Bool, lastCommit: Int, now: UInt64 = SystemClock.wallClock) {
    self.showsAll = showsAll
    if showsAll { showedAllAt = now }
    self.lastCommit = UInt64(clamping: lastCommit) &* 1000
  }
  /// The age of what it shows, as long as it does not show all; never more than the time since it did.
  func lagMilliseconds(_ now: UInt64) -> Double {
    showsAll ? 0 : Double(now &- min(now, max(lastCommit, showedAllAt))) / 1_000_000
  }
}
