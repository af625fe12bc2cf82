import BorealisComputeEngine
import BorealisSystem

/// Verifies that a subscriber, the standby, has the same rows as its publisher, production, while clients keep writing.
///
/// Logical replication keeps equal tables equal, unless a server restarts on older data or a client writes to the
/// standby. The slow `differencesInRows` can therefore run before the switch, after `startWatching()`. During the
/// switch, `breaches()` only checks for those two events, in a time that does not depend on the size of the database.
/// All calls block.
package final class RowComparison {
  private struct Table {
    let name: String
    let isMaterializedView: Bool
    /// The columns of the alias `t` in production's order, which a dump does not keep for an inherited table.
    let columns: String
  }
  /// The maximum number of tables to compare in one transaction, which holds a lock on each table that it reads.
  private static let batchSize = 100
  /// The longest time for which writes to a table are blocked.
  ///
  /// `drainTime` is the part of that time in which transactions that are already writing to the table can finish.
  private static let (holdMilliseconds, drainTime) = (2000, Duration.milliseconds(300))
  private static let slot = "'borealis_comparison_' || left(md5(current_database()), 16)"

  private let production: any ReplicatedServer
  private let standby: any ReplicatedServer
  private var terms: ReplicationTerms { production.terms }
  /// The sessions that hold the snapshots of production and of the standby.
  private let readers: [AdminClient]
  /// The sessions on production that request the table locks which block writes.
  private let gate: AdminClient
  /// The sessions that own the standby's temporary replication slots.
  ///
  /// They run only the queries that use those slots, because PostgreSQL drops a session's temporary slots after any
  /// error in that session.
  private let watcher: AdminClient
  private let startTimes: [String]

  package init(_ production: any ReplicatedServer, _ standby: any ReplicatedServer) throws(SQLError) {
    (self.production, self.standby) = (production, standby)
    readers = [production.client.another(), standby.client.another()]
    (gate, watcher) = (production.client.another(), standby.client.another())
    startTimes = try Self.startTimes(of: [production, standby])
  }
  private static func startTimes(of servers: [any ReplicatedServer]) throws(SQLError) -> [String] {
    var times: [String] = []
    for server in servers { times += try server.client.texts("SELECT pg_postmaster_start_time()::text") }
    return times
  }

  // MARK: Changes since the comparison

  /// Begins to record the changes of the standby, with a temporary logical replication slot in each database.
  package func startWatching() throws(SQLError) {
    for database in production.databases {
      do throws(SQLError) {
        try watcher.run("SELECT pg_create_logical_replication_slot(\(Self.slot), 'pgoutput', true)::text", in: database)
      } catch {
        guard error.state == "55P03" else { throw error }
        throw SQLError(.busy, "nothing was switched, because a transaction is writing to \(terms.target); roll it back")
      }
    }
  }
  /// Describes what has invalidated the comparison since `startWatching()` or the previous call.
  package func breaches() throws(SQLError) -> [String] {
    guard try Self.startTimes(of: [production, standby]) == startTimes else {
      return ["a writer has restarted during the comparison; run the command again"]
    }
    // This commit flushes the WAL. Only flushed WAL is decoded, and a client may have committed asynchronously.
    try standby.client.run("SELECT pg_logical_emit_message(true, '\(terms.schema)', '')::text")
    // The query looks for a client's transaction: one that inserts, updates, deletes or truncates ('I', 'U', 'D', 'T'),
    // and lacks the origin message ('O') that every replicated transaction has.
    let query = """
      SELECT FROM pg_logical_slot_get_binary_changes(\(Self.slot), NULL, NULL, 'proto_version', '1',
        'publication_names', '\(terms.publication)'), chr(get_byte(data, 0)) AS kind
      GROUP BY xid::text HAVING bool_or(kind IN ('I', 'U', 'D', 'T')) AND NOT bool_or(kind = 'O') LIMIT 1
      """
    var found: [String] = []
    for database in production.databases where try !watcher.run(query, in: database).isEmpty {
      found.append("a client has written to the database \(database) of \(terms.target) during the comparison; stop it")
    }
    return found
  }
  /// Frees the slots of the standby.
  package func stopWatching() throws(SQLError) {
    for database in production.databases {
      try watcher.run(
        "SELECT pg_drop_replication_slot(slot_name)::text FROM pg_replication_slots WHERE slot_name = \(Self.slot)",
        in: database)
    }
  }

  // MARK: Rows

  /// Describes the tables whose rows differ, or whose comparison exceeds the timeout for one table.
  package func differencesInRows(timeout: Duration, onProgress: (String) -> Void) throws(SQLError) -> [String] {
    var found: [String] = []
    var reported: ContinuousClock.Instant = .now
    func report(_ table: Table) {
      guard reported + .seconds(10) < .now else { return }
      onProgress("comparing the rows of \(table.name)")
      reported = .now
    }
    for database in production.databases {
      onProgress("comparing the rows of database \(database)")
      defer { for client in readers + [gate] { client.close(database) } }
      let tables = try tables(in: database)
      for start in stride(from: 0, to: tables.count, by: Self.batchSize) where found.count < 20 {
        let batch = Array(tables[start...].prefix(Self.batchSize))
        // Most tables do not change between the two snapshots, so the first comparison does not block writes. Only the
        // tables that it does not show to be equal are compared again while writes are blocked.
        let isCompared = try takeSnapshots(in: database, within: timeout)
        guard isCompared || !batch.contains(where: \.isMaterializedView) else {
          return found + ["in database \(database), \(terms.target) is too far behind; try again under less load"]
        }
        let suspects = try isCompared ? unequal(batch, in: database, onTable: report) : batch
        for table in suspects where found.count < 20 {
          report(table)
          guard let problem = try problem(with: table, in: database, timeout: timeout) else { continue }
          found.append("in database \(database), \(problem)")
        }
      }
    }
    return found
  }
  private func tables(in database: String) throws(SQLError) -> [Table] {
    try production.client.run(
      """
      SELECT c.oid::regclass::text, relkind::text, array_to_string(ARRAY(SELECT format('t.%I', attname)
          FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum), ', ')
      FROM \(terms.relations) AND relkind IN ('r', 'm') AND relispopulated AND nspname <> '\(terms.schema)' ORDER BY 1
      """, in: database
    ).map { row throws(SQLError) in
      Table(name: try row.get(0), isMaterializedView: try row.get(1, as: String.self) == "m", columns: try row.get(2))
    }
  }
  /// Takes an MVCC snapshot on production, and then one on the standby that includes all commits of the first.
  ///
  /// Returns false if the standby does not catch up within the timeout.
  private func takeSnapshots(in database: String, within timeout: Duration) throws(SQLError) -> Bool {
    let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY; SELECT 1"
    for reader in readers { try reader.rollBack(in: database) }
    try readers[0].run(begin, in: database)
    guard try production.isFollowed(by: standby, in: database, within: timeout) else { return false }
    try readers[1].run(begin, in: database)
    return true
  }
  /// Returns the tables whose rows differ between the two snapshots.
  private func unequal(_ tables: [Table], in database: String, onTable: (Table) -> Void = { _ in }) throws(SQLError)
    -> [Table]
  {
    var found: [Table] = []
    for table in tables {
      onTable(table)
      let query = """
        SELECT concat(count(*), ' ', sum(hashtextextended(ROW(\(table.columns))::text COLLATE "C", 0)))
        FROM ONLY \(table.name) t
        """
      if try readers[0].texts(query, in: database) != readers[1].texts(query, in: database) { found.append(table) }
    }
    for reader in readers { try reader.rollBack(in: database) }
    return found
  }

  /// Compares one table in snapshots between which it has not changed.
  private func problem(with table: Table, in database: String, timeout: Duration) throws(SQLError) -> String? {
    let difference =
      "\(terms.target) has other rows in \(table.name) than \(terms.source); make them equal, or \(terms.restart)"
    // A materialized view reaches this point only if it has differed in the first comparison. That result is final:
    // it cannot be locked, and it cannot have changed between the snapshots, because a deployment refuses `REFRESH`.
    guard !table.isMaterializedView else { return difference }
    let deadline = ContinuousClock.now + timeout
    repeat {
      guard try production.isFollowed(by: standby, in: database, within: .seconds(1)),
        let open = try takeSnapshotsHoldingWriters(of: table, in: database)
      else { continue }
      if try unequal([table], in: database).isEmpty { return nil }
      // A transaction in `open` could have committed between the two snapshots, which would explain the difference. The
      // difference is therefore certain only if all those transactions are still running.
      if try Set(writers(of: table, in: database)).isSuperset(of: open) { return difference }
    } while .now < deadline
    return "the table \(table.name) could not be compared, because \(terms.target) is too far behind or long "
      + "transactions keep changing the table; try again under less load"
  }
  /// Takes both snapshots while no transaction can begin to write to a table.
  ///
  /// A request for a lock keeps later writers waiting even before it is granted, so the snapshots can be taken even if
  /// a long transaction keeps the lock from being granted. `statement_timeout` ends the request or releases the lock
  /// even if this process hangs, so that writes do not stay blocked.
  ///
  /// - Returns: The transactions that were already writing, or nil if the attempt took too long.
  private func takeSnapshotsHoldingWriters(of table: Table, in database: String) throws(SQLError) -> [String]? {
    // A short deadlock timeout cancels a conflicting autovacuum promptly, but only a superuser can set it.
    let setup = """
      SELECT set_config('deadlock_timeout', '10', false) WHERE current_setting('is_superuser')::bool;
      SET statement_timeout = \(Self.holdMilliseconds); SELECT pg_backend_pid()::text
      """
    let pid = try gate.texts(setup, in: database).first ?? "0"
    let block = """
      BEGIN LOCK TABLE ONLY \(table.name) IN SHARE MODE; PERFORM pg_sleep(60);
      EXCEPTION WHEN query_canceled OR deadlock_detected THEN NULL; END
      """
    func request() throws(SQLError) -> String? {
      try production.client.texts(
        "SELECT granted::text FROM pg_locks WHERE pid = \(pid) AND locktype = 'relation' AND mode = 'ShareLock'"
      ).first
    }
    return try gate.during("DO \(AdminClient.literal(block))", in: database) { () throws(SQLError) -> [String]? in
      // If the cancellation fails, `statement_timeout` releases the lock.
      defer { _ = try? production.client.run("SELECT pg_cancel_backend(\(pid))") }
      let deadline = ContinuousClock.now + .milliseconds(Self.holdMilliseconds)
      while try request() == nil {
        guard .now < deadline else { return nil }
        usleep(1000)
      }
      let drained = ContinuousClock.now + Self.drainTime
      while try request() == "false", .now < drained { usleep(2000) }
      let open = try writers(of: table, in: database)
      guard try takeSnapshots(in: database, within: deadline - .now), try request() != nil else { return nil }
      return open
    }
  }
  private func writers(of table: Table, in database: String) throws(SQLError) -> [String] {
    try production.client.texts(
      """
      SELECT virtualtransaction FROM pg_locks WHERE granted AND mode IN ('RowExclusiveLock', 'AccessExclusiveLock')
        AND relation = \(AdminClient.literal(table.name))::regclass
        AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
      """, in: database)
  }
}
