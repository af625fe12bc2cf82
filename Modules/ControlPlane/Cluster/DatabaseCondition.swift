/// The state inside a database server that can stop it or fill its disks although its storage is healthy.
package struct DatabaseCondition: Hashable, Sendable, Codable {
  /// The database that has the oldest IDs of one kind that vacuum has not frozen.
  package struct Age: Hashable, Sendable, Codable {
    package var database: String
    /// The number of IDs that have been assigned since the oldest one.
    package var ids: Int

    package init(database: String, ids: Int) { (self.database, self.ids) = (database, ids) }
  }
  /// A valid, permanent replication slot of PostgreSQL.
  package struct Slot: Hashable, Sendable, Codable {
    package var name: String
    /// The size of the WAL that the server keeps for the slot.
    package var retainedBytes: UInt64
    /// The value of `max_slot_wal_keep_size`, or nil if there is no limit.
    package var limitBytes: UInt64?
    /// The age of the oldest transaction ID that the slot keeps vacuum from freezing, or 0.
    package var heldIDs: Int

    package init(name: String, retainedBytes: UInt64, limitBytes: UInt64?, heldIDs: Int) {
      (self.name, self.retainedBytes, self.limitBytes, self.heldIDs) = (name, retainedBytes, limitBytes, heldIDs)
    }
  }
  /// An open or prepared transaction.
  package struct Transaction: Hashable, Sendable, Codable {
    /// The time since it began, or in PostgreSQL since it was prepared.
    package var seconds: Int
    /// The ID of its session, or nil for a prepared transaction that has none.
    package var session: Int?
    /// The name under which it was prepared in PostgreSQL, as an SQL literal.
    package var preparedAs: String?
    package var user: String?
    package var database: String?

    package init(seconds: Int, session: Int?, preparedAs: String?, user: String?, database: String?) {
      (self.seconds, self.session, self.preparedAs) = (seconds, session, preparedAs)
      (self.user, self.database) = (user, database)
    }
  }

  /// Why the server has no recent sample, in which case all other fields are nil.
  package var problem: String?
  /// The age of the transaction IDs; nil except on a PostgreSQL writer.
  package var transactionIDs: Age?
  /// The age of the multixact IDs; nil except on a PostgreSQL writer.
  package var multixactIDs: Age?
  /// The replication slots; nil except on a PostgreSQL writer.
  package var slots: [Slot]?
  /// The oldest transaction of a user or a job; nil if there is none.
  package var oldestTransaction: Transaction?

  package init(problem: String? = nil) { self.problem = problem }
}

/// Keeps the samples of one server, and shows only a recent one; it has no clock and does no I/O.
package struct DatabaseConditionWatch: Sendable {
  package static let interval: Duration = .seconds(15)
  /// The age at which a sample is no longer shown.
  package static let freshness: Duration = .seconds(60)

  private var latest: DatabaseCondition?
  /// When the query of `latest` began, or else when the watch did.
  private var sampledAt: ContinuousClock.Instant
  private var nextSample: ContinuousClock.Instant
  private var queryBegan: ContinuousClock.Instant?
  private var failure: String?

  package init(at now: ContinuousClock.Instant) { (sampledAt, nextSample) = (now, now) }

  /// Returns whether the caller must query the server now, and then call `finish`; only one query runs at a time.
  package mutating func begin(at now: ContinuousClock.Instant) -> Bool {
    guard queryBegan == nil, now >= nextSample else { return false }
    (queryBegan, nextSample) = (now, now + Self.interval)
    return true
  }
  package mutating func finish(with result: Result<DatabaseCondition, any Error>) {
    guard let began = queryBegan.take() else { return }
    switch result {
    case .success(let found): (latest, sampledAt, failure) = (found, began, nil)
    case .failure(let error): failure = "\(error)"
    }
  }
  /// Returns the last sample or the reason why it is outdated, or nil while the first one is awaited.
  package func condition(at now: ContinuousClock.Instant) -> DatabaseCondition? {
    now < sampledAt + Self.freshness ? latest : DatabaseCondition(problem: failure ?? "the server does not answer")
  }
}
