/// Divides the reads between the local disk and the storage nodes, so that neither is much slower than the other.
///
/// The pages are divided into `parts` by their addresses, and the local disk serves the first `share` of those parts.
/// A page therefore stays with one source, whose caches can keep it.
package struct LocalBalance: Sendable {
  /// The number and the total duration of some reads.
  package struct Samples: Sendable {
    package var count: UInt64
    package var nanoseconds: UInt64

    package init(count: UInt64 = 0, nanoseconds: UInt64 = 0) { (self.count, self.nanoseconds) = (count, nanoseconds) }
    /// Adds further reads; an overflow is harmless, and possible only if the server reports impossible values.
    mutating func add(_ other: Samples) {
      (count, nanoseconds) = (count &+ other.count, nanoseconds &+ other.nanoseconds)
    }
    /// The mean duration, or nil if the reads are too few and too short to judge.
    var mean: UInt64? { count >= 32 || (count > 0 && nanoseconds >= 1 << 30) ? nanoseconds / count : nil }
  }
  package static let parts: Int = 64
  /// The cost of a fetch that its measured duration omits, which is that of the file system request and of its threads.
  private static let fetchOverhead: UInt64 = 50_000
  /// The duration of a fetch that is assumed before the first one, and at most after `reviewsPerEstimate` without any.
  private static let (assumedFetchTime, reviewsPerEstimate): (UInt64, Int) = (400_000, 8)
  /// The number of reviews without enough local reads after which the local disk gets one more part.
  private static let reviewsPerProbe: Int = 40

  package private(set) var share: Int = LocalBalance.parts
  var local: Samples = Samples()
  /// The estimated duration of a fetch from the nodes, and the number of reviews since it was measured.
  private var fetch: (time: UInt64, age: Int) = (LocalBalance.assumedFetchTime, LocalBalance.reviewsPerEstimate)
  private var idleReviews: Int = 0
  /// The number of consecutive reviews that have raised the share, with which its steps grow.
  private var raises: Int = 0

  /// Whether the local disk serves the range of pages with this number.
  func serves(_ range: UInt64) -> Bool { Int(range % UInt64(Self.parts)) < share }

  /// Adjusts the share to the reads since the last review, which is due about four times a second.
  ///
  /// - Parameter measured: The duration of a fetch, if enough pages have been fetched since it was last given.
  mutating func review(fetchTime measured: UInt64?) {
    fetch = measured.map { ($0, 0) } ?? (fetch.time, fetch.age + 1)
    // An old estimate is not trusted, so that a slow disk always leads to fetches that measure the nodes again.
    if fetch.age >= Self.reviewsPerEstimate { fetch.time = min(fetch.time - fetch.time / 128, Self.assumedFetchTime) }
    guard let localTime = local.mean else {
      idleReviews = (idleReviews + 1) % Self.reviewsPerProbe
      if idleReviews == 0 { share = min(Self.parts, share + 1) }
      return
    }
    (local, idleReviews) = (Samples(), 0)
    let nodeTime: UInt64 = fetch.time + Self.fetchOverhead
    raises = 2 * localTime < 3 * nodeTime && share < Self.parts ? raises + 1 : 0
    if localTime > 2 * nodeTime {
      share = max(0, share - (fetch.age >= Self.reviewsPerEstimate ? 1 : max(1, share / 8)))
    } else if raises > 0 {
      share = min(Self.parts, share + 1 + raises / 4)
    }
  }

  /// Returns the pause after writing pages, in nanoseconds, which keeps a slow disk free for its other users.
  ///
  /// - Parameter requests: The number of ranges of consecutive pages that were written.
  package static func pause(afterWriting bytes: Int, requests: Int, nanoseconds: UInt64) -> UInt64 {
    // A fast disk writes at least 4,000 ranges or 128 MB in a second.
    let expected: UInt64 = 2_000_000 + UInt64(requests) * 250_000 + UInt64(bytes) * 8
    return min(nanoseconds > expected ? 7 * nanoseconds : nanoseconds / 4, 10_000_000_000)
  }
}
