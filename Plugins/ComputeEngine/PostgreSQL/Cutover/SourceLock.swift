import BorealisComputeEngine
import BorealisSystem
import Synchronization

/// Ends the writes to the source of a cutover, with only the privileges of the database's owner; all calls block.
///
/// A connection limit of 0 keeps out everyone but superusers and background workers, whose new sessions are read-only
/// by default. Both settings outlast this process. While it runs, table locks also keep those from writing.
final class SourceLock: @unchecked Sendable {
  // @unchecked: another thread calls only `abandon`, which uses only `rescuer`, and `state` guards that.
  private enum State { case open, closed, handedOver }

  static let closedMessage: String = """
    the database accepts no connections, as after a cutover; unless its target is in use, connect to another database \
    of the server, and run ALTER DATABASE … CONNECTION LIMIT -1 and ALTER DATABASE … RESET default_transaction_read_only
    """
  /// The other processes with a user in the database, which include background workers and exclude autovacuum.
  ///
  /// The consumers of replication slots and the server's own management are left out. So is the launcher of `pg_cron`,
  /// which the server would start again, and which writes only to the tables of its extension.
  static let clients: String = {
    let own: [String] =
      OwnConnection.allCases.filter { $0 != .session }.map { "'\($0.rawValue)'" } + ["'pg_cron scheduler'"]
    return """
      pg_stat_activity a JOIN pg_roles r ON r.oid = usesysid
      WHERE datname = current_database() AND pid <> pg_backend_pid()
        AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = pid)
        AND NOT (rolsuper AND (rolname = 'rdsadmin' OR application_name IN (\(own.joined(separator: ", ")))))
      """
  }()
  /// The SQL condition that the user can end a session of `clients`.
  static let canEnd: String = """
    (current_setting('is_superuser')::bool
      OR NOT rolsuper AND (pg_has_role(r.oid, 'USAGE') OR pg_has_role('pg_signal_backend', 'USAGE')))
    """

  /// The statements that undo `close()`, in any database of the server.
  private let reopening: String
  private let source: CutoverServer
  /// The session that holds the table locks.
  private let holder: AdminClient
  /// The session that opens the source again, which is connected in advance and never waits for anything else.
  private let rescuer: AdminClient
  private let state: Mutex<State> = Mutex(.open)
  private let others: String
  private let tables: [String]

  /// Prepares the closing without blocking any write.
  ///
  /// The first locks keep out DDL and autovacuum, for which the later ones would have to wait during the pause.
  init(_ source: CutoverServer) throws(SQLError) {
    let holder: AdminClient = source.client.another()
    let rescuer: AdminClient = source.client.another()
    (self.source, self.holder, self.rescuer) = (source, holder, rescuer)
    let pids: [String] =
      try holder.texts("BEGIN; SELECT pg_backend_pid()::text") + rescuer.texts("SELECT pg_backend_pid()::text")
    others = "\(Self.clients) AND pid NOT IN (\(pids.joined(separator: ", ")))"
    tables = try source.client.texts(
      """
      SELECT format('ONLY %s', c.oid::regclass) FROM \(source.terms.relations)
        AND relkind = 'r' AND nspname <> '\(CutoverServer.name)' ORDER BY 1
      """)
    let query: String = """
      SELECT format('ALTER DATABASE %1$I CONNECTION LIMIT %2$s; ALTER DATABASE %1$I %3$s', datname, datconnlimit,
        coalesce((SELECT 'SET ' || entry FROM pg_db_role_setting, unnest(setconfig) AS entry
          WHERE (setdatabase, setrole) = (d.oid, 0) AND starts_with(entry, 'default_transaction_read_only=')),
          'RESET default_transaction_read_only'))
      FROM pg_database d WHERE datname = current_database()
      """
    reopening = try source.client.texts(query).joined()
    try lock("SHARE UPDATE EXCLUSIVE")
  }
  private func lock(_ mode: String) throws(SQLError) {
    if !tables.isEmpty { try holder.run("LOCK TABLE \(tables.joined(separator: ", ")) IN \(mode) MODE") }
  }

  /// Keeps out new sessions.
  func close() throws(SQLError) {
    let query: String = """
      SELECT format('ALTER DATABASE %1$I CONNECTION LIMIT 0; ALTER DATABASE %1$I SET default_transaction_read_only = on',
        current_database())
      """
    // The statements can wait for a lock. If this process ends meanwhile, they are rolled back.
    do throws(SQLError) { try source.client.run("BEGIN; " + source.client.texts(query).joined()) } catch {
      source.client.close(source.database)
      throw error
    }
    try state.withLock { (state: inout State) throws(SQLError) in
      state = .closed
      try source.client.run("COMMIT")
    }
  }
  /// Ends the other sessions; one with an open transaction gets a second to finish it.
  func endSessions() throws(SQLError) {
    let begin: ContinuousClock.Instant = .now
    while .now < begin + .seconds(5) {
      let isLate: Bool = .now > begin + .seconds(1)
      let remaining: [SQLRow] = try source.client.run(
        """
        SELECT CASE WHEN xact_start IS NULL AND backend_xid IS NULL OR \(isLate) THEN pg_terminate_backend(pid) END
        FROM \(others) AND \(Self.canEnd)
        """)
      guard !remaining.isEmpty else { return }
      usleep(5000)
    }
  }
  /// Returns when no transaction can commit a write to a table any more.
  func blockWrites() throws(SQLError) {
    try holder.run("SET lock_timeout = '5s'")
    try lock("SHARE")
  }
  /// Describes the sessions that could write as soon as the locks are released, and fails if those were lost.
  func remainingClients() throws(SQLError) -> [String] {
    // A savepoint needs the transaction that has the locks.
    try holder.run("SAVEPOINT held; RELEASE held")
    return try source.client.texts(
      "SELECT DISTINCT format('%I is still connected to the source; stop that client', rolname) FROM \(others)")
  }
  /// Runs the last step of the switch, after whose success the source stays closed.
  func handOver(_ step: () throws(SQLError) -> Void) throws(SQLError) {
    try state.withLock { (state: inout State) throws(SQLError) in
      try step()
      state = .handedOver
    }
  }

  // MARK: Opening the source again

  /// The advice for a source that may have stayed closed.
  var remedy: String { "connect to another database of the source's server, and run: \(reopening)" }

  /// Releases the locks, undoes `close()`, and returns a sentence about the state of the source.
  func reopen() -> String {
    holder.close(source.database)
    return state.withLock { reopen(&$0) }
  }
  /// Opens the source from any thread and ends the process with `end`, or returns if the switch is already complete.
  func abandon(_ end: (String) -> Never) {
    state.withLock { if $0 != .handedOver { end(reopen(&$0)) } }
  }
  private func reopen(_ state: inout State) -> String {
    if state == .closed, (try? rescuer.run(reopening)) == nil {
      // A lost session cannot be replaced in the closed database.
      var own: ConnectionString = source.connection
      own.values["dbname"] = source.database
      do throws(SQLError) { try own.inOtherDatabase.client.run(reopening) } catch {
        return "The source may still be closed (\(CutoverError(error))). To open it, \(remedy)"
      }
    }
    state = .open
    return "The source is open again, and remains the database to use."
  }
}
