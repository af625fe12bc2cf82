import BorealisComputeEngine
import BorealisSystem
import CBorealisPQ

/// Runs statements in any database of a server as the cluster's internal superuser, `ClusterRole`; all calls block.
///
/// The sessions fire no triggers, and can write while the server's default is read-only. A client that is made from a
/// `ConnectionString` instead has the privileges of its user, and one session in its database.
package final class AdminClient {
  /// The statements with which each session begins.
  ///
  /// Among other things, they give values the same text format on every server, and disable the transaction and idle
  /// session timeouts in the PostgreSQL versions that have them.
  private static let setup = """
    SET lock_timeout = '1min';
    SET TimeZone = UTC; SET IntervalStyle = postgres; SET lc_monetary = 'C'; SET quote_all_identifiers = off; SET jit = off;
    SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN ('transaction_timeout', 'idle_session_timeout')
    """
  private static let superuserSetup: String = "SET session_replication_role = replica; SET synchronous_commit = local;"
  private let target: ConnectionTarget
  private var sessions: [String: PQSession] = [:]

  package convenience init(_ engine: PostgreSQLEngine, cluster: String, at address: EngineAddress) throws(ServerError) {
    let client: AdminClient = AdminClient(
      at: address, password: try engine.directories.clusterPassword(of: cluster),
      authority: engine.certificateAuthority(of: cluster))
    self.init(client.target.orElse(engine.hints.databases(of: cluster), version: engine.hints.version(of: cluster)))
  }
  /// Creates a client for a server whose secrets are on another machine; `authority` is the path of its CA certificate.
  package init(at address: EngineAddress, password: String, authority: String?) {
    target = ConnectionTarget(
      host: address.host, port: address.port, user: ClusterRole.name, password: password,
      security: authority.map { .verified(authority: $0) } ?? .plain, application: OwnConnection.role.rawValue)
  }
  init(_ target: ConnectionTarget) { self.target = target }
  /// Returns a client of the same server that has its own sessions.
  func another() -> AdminClient { AdminClient(target) }
  /// Whether a new connection succeeds, which includes the verification of the server's certificate.
  package var canConnect: Bool { (try? another().run("SELECT")) != nil }

  /// The password with which another server of the same cluster can connect as this client does.
  var password: String { target.password ?? "" }

  /// Runs statements, by default in `postgres` or else in any database, and returns the rows of the last one.
  @discardableResult
  func run(_ sql: String, _ parameters: String..., in database: String? = nil) throws(SQLError) -> [SQLRow] {
    try session(in: database).query(sql, parameters: parameters.map(SQLValue.text))
  }
  private func session(in database: String?) throws(SQLError) -> PQSession {
    let key: String = key(of: database)
    if let session = sessions[key], !session.isLost { return session }
    var target = target
    if target.custom == nil, let database {
      target = target.only(database)
    } else if target.custom == nil, target.finder == nil {
      let names: [String] = ["postgres", "template1", target.database] + target.otherDatabases
      target = target.orElse(CatalogNames.withoutRepetitions(names), version: target.version)
    }
    let session = try PQSession(target, instance: target.custom?.title, timeoutMilliseconds: 60_000)
    let setup: String = (target.custom == nil ? Self.superuserSetup : ConnectionString.setup) + Self.setup
    _ = try session.execute(setup, parameters: [])
    sessions[key] = session
    return session
  }
  private func key(of database: String?) -> String { target.custom == nil ? database ?? "" : "" }
  /// Sends `sql`, calls `body` while the server runs it, and then waits for `sql` and ignores its outcome.
  func during<T>(_ sql: String, in database: String, _ body: () throws(SQLError) -> T) throws(SQLError) -> T {
    let session = try session(in: database)
    guard PQsendQuery(session.connection, sql) == 1 else {
      throw SQLError(.connectionLost, "the connection was lost; try again")
    }
    defer { while let result = PQgetResult(session.connection) { PQclear(result) } }
    return try body()
  }
  /// Returns the text values in the first column of a query's result, and omits NULLs and values of other types.
  func texts(_ sql: String, in database: String? = nil) throws(SQLError) -> [String] {
    try run(sql, in: database).compactMap { if case .text(let text) = $0[0] { text } else { nil } }
  }
  /// Ends the open transaction in a database, if there is one.
  func rollBack(in database: String) throws(SQLError) {
    if try session(in: database).isInTransaction { try run("ROLLBACK", in: database) }
  }
  /// Closes the connection to one database.
  func close(_ database: String) { sessions[key(of: database)] = nil }
  static func literal(_ text: String) -> String {
    "E'" + text.escaping("\\", with: "\\").escaping("'", with: "'") + "'"
  }

  /// Returns the names of the databases that accept connections, beginning with the default database of `run`.
  package func databases() throws(SQLError) -> [String] {
    try texts(
      "SELECT datname::text FROM pg_database WHERE datallowconn ORDER BY datname <> current_database(), datname")
  }
  /// Returns the major version of the server.
  package func majorVersion() throws(SQLError) -> Int {
    try run("SELECT current_setting('server_version_num')::int / 10000").first?.get(0) ?? 0
  }
  /// Returns why `pg_upgrade` would lose something or fail, as far as the running server can tell.
  package func obstaclesToUpgrade() throws(SQLError) -> [String] {
    try texts(
      """
      SELECT format('the replication slot %I would be lost; drop it with pg_drop_replication_slot', slot_name)
      FROM pg_replication_slots s
      WHERE NOT temporary AND (slot_type = 'physical' OR \(Self.isInvalidSlot)
        OR current_setting('server_version_num')::int < 170000)
      UNION ALL SELECT format('the prepared transaction %L must be committed or rolled back', gid) FROM pg_prepared_xacts
      UNION ALL SELECT format('the subscription %I in database %I would lose its tables and its position; drop it, '
          || 'and create it again after the upgrade', subname, datname)
        FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
        WHERE current_setting('server_version_num')::int < 170000
      UNION ALL SELECT format('the replication origin %I would be lost; drop it with pg_replication_origin_drop', roname)
        FROM pg_replication_origin WHERE roname !~ '^pg_'
      UNION ALL SELECT format('pg_upgrade cannot move the tablespace %I, which is inside the data directory; move its '
          || 'contents with ALTER TABLE ALL IN TABLESPACE and ALTER INDEX ALL IN TABLESPACE, and drop it', spcname)
        FROM pg_tablespace WHERE pg_tablespace_location(oid) ~ '^[^/]'
      """)
  }
  /// Returns the value with which the server runs, or nil if it has no such parameter.
  package func setting(_ name: String) throws(SQLError) -> String? {
    try texts("SELECT current_setting(\(Self.literal(name)), true)").first
  }
  /// Lists the tables that are no parents of others, and nothing if no foreign table has a parent.
  private static let localTables: String = """
    SELECT oid::regclass::text FROM pg_class WHERE relkind IN ('r', 'm') AND NOT relhassubclass AND relpersistence <> 't'
      AND EXISTS (SELECT FROM pg_inherits JOIN pg_foreign_table ON ftrelid = inhrelid)
    """
  /// Collects the planner statistics of all databases, which `pg_upgrade` does not keep.
  package func analyze(onProgress: (String) -> Void) throws(SQLError) {
    for database in try databases() {
      onProgress("collecting the statistics of database \(database)")
      // `ANALYZE` samples the foreign partitions of a table, whose servers a copy must not contact.
      let isQuiet: Bool = ScheduledJobs.areOff(try setting(ScheduledJobs.parameter))
      let tables: [String] = isQuiet ? try texts(Self.localTables, in: database) : []
      try run("ANALYZE (SKIP_LOCKED) " + tables.joined(separator: ", "), in: database)
      close(database)
    }
  }
}
