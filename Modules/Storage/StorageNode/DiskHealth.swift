import BorealisCore
/// The kind of the last disk failure, and the time of the next retry.
struct DiskFailure: Sendable, Equatable {
  var isFull: Bool
  var retryAt: Instant

  /// The artificial failure with which `refuseRecords` makes a node reject new records.
  ///
  /// It never expires. A real failure must not replace it, because the refusal would then end at the real failure's
  /// `retryAt`.
  static let refusal = DiskFailure(isFull: false, retryAt: Instant(nanoseconds: .max))
}

/// The recent write failures of a node's disk, each of which suspends one kind of work until its retry is due.
struct DiskHealth: Sendable {
  /// The current failure of log writes, during which appends are rejected.
  private(set) var logFailure: DiskFailure?
  /// The current failure of journal or page writes, which delays background work and the replies that depend on it.
  private(set) var backgroundFailure: DiskFailure?

  /// Whether writes are failing for a reason other than lack of space.
  var hasFailedDisk: Bool { logFailure?.isFull == false || backgroundFailure?.isFull == false }

  mutating func refuseRecords(_ refuses: Bool) { logFailure = refuses ? .refusal : nil }
  mutating func logWriteFailed(_ failure: DiskFailure) { if logFailure != .refusal { logFailure = failure } }
  mutating func backgroundWriteFailed(_ failure: DiskFailure) { backgroundFailure = failure }

  /// Clears the failures whose retry is due, and returns whether `backgroundFailure` was one of them.
  ///
  /// The next write tests the disk, and sets the failure again if it does not succeed.
  mutating func expireFailures(now: Instant) -> Bool {
    if let failure = logFailure, failure.retryAt <= now { logFailure = nil }
    guard let failure = backgroundFailure, failure.retryAt <= now else { return false }
    backgroundFailure = nil
    return true
  }
}
