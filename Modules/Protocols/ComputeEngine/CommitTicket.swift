/// Identifies one attempt to commit a transaction, so that its outcome can be determined after a failover.
///
/// A client has one row in the SQLite table `borealis_commits`, and each transaction stores its attempt number there.
/// Storing the number (a *claim*) succeeds only if the row is absent or has a lower number. `resolve` stores the number
/// too, so an attempt that reaches the writer after its outcome was queried cannot commit.
package struct CommitTicket: Hashable, Sendable {
  /// The statement that creates the table, which has no rowids so that its inserts do not change `last_insert_rowid()`.
  private static let createTable = """
    CREATE TABLE IF NOT EXISTS main.borealis_commits \
    (client INTEGER PRIMARY KEY, attempt INTEGER NOT NULL, committed INTEGER NOT NULL, used INTEGER NOT NULL) \
    WITHOUT ROWID
    """
  private static let insert =
    "INSERT INTO main.borealis_commits VALUES ($1, $2, $3, strftime('%s')) ON CONFLICT (client)"
  private static let claim =
    insert + " DO UPDATE SET attempt = $2, committed = 1, used = excluded.used WHERE attempt < $2"
  private static let fence =
    insert + " DO UPDATE SET committed = committed AND attempt = $2, attempt = max(attempt, $2) RETURNING committed"
  /// The statement that deletes the rows that were unused for a day, long after their clients have stopped asking for
  /// an outcome.
  private static let expire = "DELETE FROM main.borealis_commits WHERE used < strftime('%s') - 86400"
  /// The ticket that a tentative transaction claims on its snapshot, where the claim is never committed.
  ///
  /// The writer claims a ticket before it replays the transaction's statements. Making a claim on the snapshot too lets
  /// the statements start from the same connection state, such as the result of `changes()`, in both runs. The attempt
  /// number 2 skips `expire`, which only the claim of a first attempt runs.
  package static let tentative = CommitTicket(client: 0, attempt: 2)

  let client: Int64
  let attempt: Int64

  package init(client: Int64 = .random(in: 1...Int64.max), attempt: Int64 = 1) {
    (self.client, self.attempt) = (client, attempt)
  }
  /// The client's next attempt, which may begin once the outcome of this one is known.
  package var next: CommitTicket { CommitTicket(client: client, attempt: attempt + 1) }
  /// Returns whether a statement changes the table of tickets, and so is none of the caller's.
  package static func isOwn(_ sql: String) -> Bool { sql.hasPrefix(insert) || sql == expire }

  /// Associates the current transaction with this attempt; call it before any other statement.
  package func claim(in session: any SQLSession) throws(SQLError) {
    func claim() throws(SQLError) -> Int {
      if attempt == 1 { try session.execute(Self.expire) }
      return try session.execute(Self.claim, client, attempt, 1)
    }
    let claimed: Int
    do { claimed = try claim() } catch {
      guard error.code == .statement else { throw error }
      try session.execute(Self.createTable)
      claimed = try claim()
    }
    guard claimed == 1 else { throw SQLError(.busy, "the transaction has arrived after its client had given it up") }
  }
  /// Returns whether this attempt has committed, and otherwise prevents it from ever committing.
  ///
  /// The result is valid only after the caller has committed the transaction of `session`.
  package func resolve(in session: any SQLSession) throws(SQLError) -> Bool {
    try session.execute(Self.createTable)
    return try session.query(Self.fence, client, attempt, 0).first?[0] == 1
  }
}
