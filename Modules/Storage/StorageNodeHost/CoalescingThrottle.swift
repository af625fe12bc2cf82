import BorealisCore

/// Decides whether coalescing slows down in favor of page reads that are waiting for the disk.
///
/// A database engine's crash recovery and cache warm-up are short bursts of page reads, which finish sooner if they
/// need not share the disk with coalescing. The slowdown is limited in time, because the node's log grows while
/// coalescing is slow. Under a constant read load, the log would otherwise reach half of its size limit, at which point
/// coalescing runs at full speed and delays commits.
package struct CoalescingThrottle: Sendable {
  /// The longest time for which page reads have priority.
  private static let yieldNanoseconds: UInt64 = 20_000_000_000
  /// After this long without waiting reads, the next read that waits starts a new period of priority.
  private static let pauseNanoseconds: UInt64 = 5_000_000_000
  private var began = Instant.zero
  private var last: Instant?

  package init() {}

  /// Records whether page reads are currently waiting, and returns whether coalescing should yield to them.
  package mutating func yields(othersWait: Bool, now: Instant) -> Bool {
    guard othersWait else { return false }
    if last.map({ now.nanoseconds(since: $0) > Self.pauseNanoseconds }) ?? true { began = now }
    last = now
    return now.nanoseconds(since: began) < Self.yieldNanoseconds
  }
}
