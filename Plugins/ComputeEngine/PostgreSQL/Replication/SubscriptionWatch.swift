import BorealisCore

/// Decides from periodic samples whether an enabled subscription makes progress; it has no clock and does no I/O.
///
/// PostgreSQL restarts a worker after every error, so a running worker proves little. It may be about to fail at the
/// same transaction as its predecessor, which takes long if that transaction is large.
struct SubscriptionWatch: Sendable {
  struct Sample: Sendable {
    /// The process ID and the age in milliseconds of the apply worker, or nil if none is receiving changes.
    var worker: (pid: Int, age: UInt64)?
    /// The publisher's WAL position of the last transaction that has been applied.
    var applied: Int = 0
    /// The publisher's WAL position in its last keepalive message, which also advances without transactions.
    var announced: Int = 0
    /// Whether a worker is copying a table.
    var isCopying: Bool = false
    /// The number of errors of such workers.
    var copyErrors: Int = 0
  }
  /// The age in milliseconds from which a worker counts as running, unless its predecessor has failed later than that.
  private static let ageMin: UInt64 = 2000
  /// The milliseconds for which a failed copy counts, if it is not attempted again.
  private static let copyErrorMilliseconds: UInt64 = 10_000
  /// The milliseconds between two failures beyond which they are considered unrelated.
  private static let relatedMilliseconds: UInt64 = 600_000

  private var last: (sample: Sample, at: Instant)?
  private var highest: Int = 0
  /// Whether a worker has ended since the subscription last reached a new position.
  private var hasFailed: Bool = false
  /// The age that a worker needs in order to count as running without reaching a new position.
  private var requiredAge: UInt64 = 0
  /// When a copy last failed, and until when another attempt is expected to fail too.
  private var copyFailure: (at: Instant, expectedUntil: Instant)?

  /// Records a sample, and returns whether the subscription is running.
  mutating func observe(_ sample: Sample, at now: Instant) -> Bool {
    defer { last = (sample, now) }
    if let last, let former = last.sample.worker, former.pid != sample.worker?.pid {
      let lifetime: UInt64 = former.age + now.nanoseconds(since: last.at) / 1_000_000
      requiredAge = hasFailed && lifetime <= Self.relatedMilliseconds ? 2 * lifetime : 0
      hasFailed = true
    }
    if max(sample.applied, sample.announced) > highest {
      (highest, hasFailed, requiredAge) = (max(sample.applied, sample.announced), false, 0)
    }
    guard !isCopyFailing(sample, at: now) else { return false }
    if let last, sample.applied > last.sample.applied { return true }
    return sample.worker.map { $0.age >= max(Self.ageMin, requiredAge) } ?? false
  }
  private mutating func isCopyFailing(_ sample: Sample, at now: Instant) -> Bool {
    if let last, sample.copyErrors > last.sample.copyErrors {
      let interval: UInt64 = copyFailure.map { now.nanoseconds(since: $0.at) / 1_000_000 } ?? 0
      copyFailure = (now, now.advanced(byMilliseconds: interval <= Self.relatedMilliseconds ? 2 * interval : 0))
    }
    guard let copyFailure else { return false }
    return now < copyFailure.at.advanced(byMilliseconds: Self.copyErrorMilliseconds)
      || sample.isCopying && now < copyFailure.expectedUntil
  }
}
