import BorealisCore

/// Implements group commit by delaying unsent batches until the clients that were just woken have committed again.
///
/// A flush costs nearly the same for one commit as for thirty. When a batch reaches its write quorum and its n waiting
/// clients are woken, most of them return immediately with their next commit. If a batch is sent before they do, the
/// clients split into two halves that use alternate batches. In a benchmark with 32 clients, the delay raised the
/// commits per batch from 15 to 31, and the commits per second from 14,400-17,800 to 24,400-31,100.
///
/// Waking n clients therefore starts a *hold*, which is unrelated to the holds of a backup: batches that are not full
/// stay unsent until n clients wait for a commit again or a deadline has passed. The deadline allows at most the quorum
/// latency, the time from sending a batch to its write quorum. The allowed time shrinks whenever most clients do not
/// return in time, so that clients with think time do not delay the others. A single client is never delayed, because n
/// is then 1, and the hold ends as soon as that client waits for its next commit.
struct CommitHold: Sendable {
  /// The highest value of `parts`, at which a hold may last for the whole quorum latency.
  private static let partsMax = 8
  /// The cap on a latency sample, because a longer time indicates a failed node rather than the cost of a flush.
  private static let nanosecondsMax: UInt64 = 2_000_000
  /// While `parts` is zero, one wake-up in this many still starts a hold, to detect that clients return quickly again.
  private static let probeInterval = 64

  private var expected = 0
  private var returned = 0
  private var deadline = Instant.zero
  /// The maximum duration of a hold, in eighths of the quorum latency.
  private var parts = 1
  private var probes = 0
  /// Decaying mean time from sending a batch to its quorum, in nanoseconds.
  private var quorumTime: UInt64 = 0
  /// Whether the driver has been asked for a tick at the deadline.
  private var isTimed = false

  /// Records how long a batch took to reach its write quorum.
  mutating func noteQuorum(nanoseconds: UInt64) {
    let time = min(nanoseconds, CommitHold.nanosecondsMax)
    quorumTime = quorumTime == 0 ? time : quorumTime - quorumTime / 8 + time / 8
  }
  /// Adjusts `parts` to the result of the previous hold, and starts a hold for `count` clients if one is allowed.
  mutating func noteWoken(_ count: Int, now: Instant) {
    if expected > 0 {
      // The previous hold was worthwhile if at least half of the woken clients returned in time.
      parts = returned * 2 >= expected ? min(parts + 1, CommitHold.partsMax) : parts / 2
    }
    var allowed = parts
    if parts == 0 {
      probes += 1
      if probes % CommitHold.probeInterval == 0 { allowed = 1 }
    }
    expected = allowed == 0 ? 0 : count
    returned = 0
    isTimed = false
    deadline = now.advanced(byNanoseconds: quorumTime / UInt64(CommitHold.partsMax) * UInt64(allowed))
  }
  /// Records that a client waits for a commit again, and returns true if that client was the last one expected.
  mutating func noteReturned(now: Instant) -> Bool {
    guard returned < expected, now < deadline else { return false }
    returned += 1
    return returned == expected
  }
  func isHolding(now: Instant) -> Bool { returned < expected && now < deadline }
  /// Returns the deadline on the first call for each hold, and nil on later calls.
  mutating func takeTimer() -> Instant? {
    guard !isTimed else { return nil }
    isTimed = true
    return deadline
  }
}
