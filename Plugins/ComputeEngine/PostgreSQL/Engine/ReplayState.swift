import BorealisSystem

/// Estimates replica lag from the replay positions that health checks observe.
struct ReplayState: Sendable {
  /// Whether, at the last health check, the reader had replayed all WAL that the writer had sent.
  private(set) var showsAll = true
  /// The latest time T for which the reader has replayed all WAL that was sent by T, in nanoseconds since 1970.
  private(set) var showedAllAt: UInt64
  /// The time of the last replayed commit in nanoseconds since 1970, or 0 if there was none since the start.
  private(set) var lastCommit: UInt64 = 0
  /// Earlier ends of the writer's WAL that replay has not reached, and when each was seen; the oldest comes first.
  private var outstanding: [(end: Int, seenAt: UInt64)] = []

  init(now: UInt64 = SystemClock.wallClock) { showedAllAt = now }

  /// Records the result of a health check, with WAL positions in bytes and the commit time in microseconds since 1970.
  ///
  /// `end` is the end of the WAL that the writer has announced to the reader, or nil if it is unknown. Under continuous
  /// writes, even a fast reader may never reach the current end. When it reaches the end that an earlier check saw,
  /// `showedAllAt` therefore advances to the time of that check.
  mutating func note(end: Int?, replayed: Int, lastCommit: Int, now: UInt64 = SystemClock.wallClock) {
    showsAll = end.map { $0 <= replayed } ?? false
    if let end, end > outstanding.last?.end ?? -1 {
      // Dropping every second entry bounds the memory, and only makes the estimate coarser.
      if outstanding.count == 1024 { outstanding = stride(from: 0, to: 1024, by: 2).map { outstanding[$0] } }
      outstanding.append((end, now))
    }
    if let shown = outstanding.last(where: { $0.end <= replayed }) { showedAllAt = max(showedAllAt, shown.seenAt) }
    outstanding.removeAll { $0.end <= replayed }
    if showsAll { showedAllAt = now }
    self.lastCommit = UInt64(clamping: lastCommit) &* 1000
  }
  /// Returns the replica lag, which is 0 if the reader has caught up and never exceeds the time since `showedAllAt`.
  func lagMilliseconds(_ now: UInt64) -> Double {
    showsAll ? 0 : Double(now &- min(now, max(lastCommit, showedAllAt))) / 1_000_000
  }
}
