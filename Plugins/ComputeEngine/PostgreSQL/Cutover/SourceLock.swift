import BorealisComputeEngine
import BorealisSystem

/// Ends the writes to the source of a cutover, with only the privileges of the database's owner; all calls block.
///
/// A connection limit of 0 keeps out every user but the superusers, whose new sessions are read-only by default. Both
/// settings outlast this process. While it runs, table locks also keep a superuser from committing a write.
final class SourceLock {
  static let closedMessage: String = """
    the database accepts no connections, as after a cutover; unless its target is in use, connect to another database \
    of the server, and run ALTER DATABASE … CONNECTION LIMIT -1 and ALTER DATABASE … RESET default_transaction_read_only
    """
  /// The other sessions in the database, except the consumers of replication slots and the server's own management.
  ///
  /// `backend_type` is NULL for a session that the user may not inspect.
  static let clients: String = {
    let own: [String] = OwnConnection.allCases.filter { $0 != .session }.map { "'\($0.rawValue)'" }
    return """
      pg_stat_activity a JOIN pg_roles r ON r.oid = usesysid
      WHERE datname = current_database() AND pid <> pg_backend_pid()
        AND coalesce(backend_type, 'client backend') = 'client backend'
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
  let reopening: String
  private let source: CutoverServer
  /// The session that holds the table locks.
  private let holder: AdminClient
  private let others: String
  private let tables: [String]

  /// Prepares the closing without blocking any write.
  ///
  /// The first locks keep out DDL and autovacuum, for which the later ones would have to wait during the pause.
  init(_ source: CutoverServer) throws(SQLError) {
    let holder: AdminClient = source.client.another()
    (self.source, self.holder) = (source, holder)
    let pid: String = try holder.texts("BEGIN; SELECT pg_backend_pid()::text").first ?? "0"
    others = "\(Self.clients) AND pid <> \(pid)"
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

  /// Keeps out new sessions, and ends the others; a session with an open transaction gets a second to finish it.
  func close() throws(SQLError) {
    let query: String = """
      SELECT format('ALTER DATABASE %1$I CONNECTION LIMIT 0; ALTER DATABASE %1$I SET default_transaction_read_only = on',
        current_database())
      """
    try source.client.run(source.client.texts(query).joined())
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
  /// Releases the locks, and undoes `close()`.
  func reopen() throws(SQLError) {
    holder.close(source.database)
    do throws(SQLError) { try source.client.run(reopening) } catch {
      // A lost session cannot be replaced in the closed database.
      var other: ConnectionString = source.connection
      other.values["dbname"] = source.database == "postgres" ? "template1" : "postgres"
      try other.client.run(reopening)
    }
  }
}
