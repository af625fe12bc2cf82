#if MySQL
  import BorealisCore

  /// The observations that determine whether a reader's server must be replaced by a new one on a fresh view.
  struct ReaderCondition: Sendable {
    /// The reason for a replacement.
    struct Verdict: Equatable, Sendable {
      let reason: String
      /// Whether the old server shows stale or wrong data, so that it must not keep its clients.
      let isUrgent: Bool
    }
    /// The error with which replication has stopped.
    var replicationError: String?
    /// The reason why the view's read point can no longer advance, if there is one.
    var viewFailure: String?
    /// The size of the view's overlay.
    var privateBytes: UInt64 = 0
    /// The value of `privateBytes` above which the server is replaced.
    var limit: UInt64 = .max
    /// The age of the oldest commit that the reader has not applied, or 0 while the writer is unreachable.
    ///
    /// It excludes the time for which replication has waited for clients' locks, because ending them is enough.
    var backlogSeconds = 0.0
    /// The time that the server took to start.
    ///
    /// A new server would begin with about that much lag, so a replacement helps only if the lag is clearly higher.
    var startSeconds = 0.0

    var verdict: Verdict? {
      if let replicationError {
        return Verdict(reason: "its replication stopped (\(replicationError))", isUrgent: true)
      }
      if backlogSeconds > max(10, 2 * startSeconds) {
        return Verdict(reason: "its replica lag reached \(Int(backlogSeconds)) s", isUrgent: true)
      }
      if let viewFailure { return Verdict(reason: viewFailure, isUrgent: false) }
      guard privateBytes > limit else { return nil }
      return Verdict(reason: "its private pages exceeded \(ByteCount(limit))", isUrgent: false)
    }
  }
#endif
