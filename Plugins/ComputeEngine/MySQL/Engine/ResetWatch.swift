#if MySQL
  import BorealisCore

  /// Decides from a reader's polls of the writer whether the writer's binary log may have been reset.
  ///
  /// After such a reset, the writer reuses GTIDs that the reader has applied, and replication may stall without an
  /// error. The server has one counter for all `RESET` statements. Each of them is therefore taken as a reset of the
  /// log, except one for each external source that has disappeared, which only `RESET REPLICA ALL` can cause.
  struct ResetWatch: Sendable {
    /// What the writer has reported, in the order in which it must be asked.
    struct Sample: Sendable {
      /// The number of the last GTID that the writer has assigned.
      var transactions: UInt64
      var resets: Int
      var hasSource: Bool
    }
    /// How long a source may remain after its `RESET` was counted, which happens when the statement begins.
    private static let removalNanoseconds: UInt64 = 5_000_000_000

    private var last: Sample?
    /// The statements that have removed no source; it is -1 if a source disappears between two queries of a poll.
    private var unexplained: Int = 0
    private var unexplainedSince: Instant?
    /// When the reset was noticed, or nil if there was none.
    private(set) var resetAt: Instant?

    mutating func observe(_ sample: Sample, at now: Instant) {
      guard let previous = exchange(&last, with: sample), resetAt == nil else { return }
      unexplained += sample.resets - previous.resets - (previous.hasSource && !sample.hasSource ? 1 : 0)
      unexplainedSince = unexplained > 0 ? unexplainedSince ?? now : nil
      let isPending: Bool = now.nanoseconds(since: unexplainedSince ?? now) < Self.removalNanoseconds
      // One statement can reset both the source and the log, which shows only in the GTIDs.
      let hasGoneBack: Bool = sample.transactions < previous.transactions || sample.resets < previous.resets
      if hasGoneBack || unexplained > (sample.hasSource && isPending ? 1 : 0) { resetAt = now }
    }
  }
#endif
