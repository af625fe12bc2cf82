import BorealisCore

/// Whether folding lets others read first.
///
/// A recovery, or a cache that fills, is over soon, and the sooner the less it has to share the disk. Under a load that
/// reads from the disk all the time folding must go on, or the log would be half full one day, and commits wait for it.
package struct CoalescingThrottle: Sendable {
  /// Others go first for so long.
  private static let yieldNanoseconds: UInt64 = 20_000_000_000
  /// Who has not waited for so long begins anew.
  private static let pauseNanoseconds: UInt64 = 5_000_000_000
  private var began = Instant.zero
  private var last: Instant?

  package init() {}

  /// Takes in whether others wait now.
  package mutating func yields(othersWait: Bool, now: Instant) -> Bool {
    guard othersWait else { return false }
    if last.map({ now.nanoseconds(since: $0) > Self.pauseNanoseconds }) ?? true { began = now }
    last = now
    return now.nanoseconds(since: began) < Self.yieldNanoseconds
  }
}
