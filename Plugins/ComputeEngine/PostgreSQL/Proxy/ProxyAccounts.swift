import BorealisComputeEngine
import BorealisConnectionProxy
import BorealisCore
import BorealisSystem

/// Looks up a role's password and its right to connect, so that the connection proxy can check a login itself.
///
/// The proxy must do so because the server sees no login when a client is given an existing server connection. All
/// methods but `stop` block, and only one thread calls them.
final class ProxyAccounts: @unchecked Sendable {
  // @unchecked: `session` and `usedAt` are used only on that thread.
  struct Account: Sendable {
    /// The stored password, or nil if the role does not exist or has no valid one.
    var verifier: String?
    var usesTokens = false
    /// Whether the role may connect to the database.
    var isAdmitted = false
    /// A fingerprint of the role, the database and their default settings; clients share connections only if their
    /// fingerprints are equal.
    var defaults = ""
  }
  private let engine: PostgreSQLEngine
  private let start: ProxyStart
  private let cutter = SocketCutter()
  private let isStopped = Guarded(false)
  private var session: PQSession?
  private var usedAt = Instant.zero

  init(_ engine: PostgreSQLEngine, _ start: ProxyStart) { (self.engine, self.start) = (engine, start) }

  func account(of role: String, in database: String, until deadline: Instant) throws(SQLError) -> Account {
    let retryDeadline = SystemClock.now.advanced(byMilliseconds: 5000)
    defer { usedAt = SystemClock.now }
    while true {
      do throws(SQLError) {
        let rows = try connected(until: deadline).query(Self.query, parameters: [.text(role), .text(database)])
        // The role with which the cluster itself logs in is reported as unknown, so that no client can use it.
        guard let row = rows.first, role != ClusterRole.name else { return Account() }
        return Account(
          verifier: try row.get(0), usesTokens: try row.get(1), isAdmitted: try row.get(2), defaults: try row.get(3))
      } catch {
        session = nil
        let limit = error.code == .engine ? min(retryDeadline, deadline) : deadline
        guard SystemClock.now < limit, !isStopped.withLock({ $0 }) else { throw error }
        usleep(50_000)
      }
    }
  }
  /// Returns whether a statement drops, copies, renames or moves a database, which must then have no sessions.
  ///
  /// In that case, the connection for lookups is closed too.
  func isDatabaseLocked(until deadline: Instant) throws(SQLError) -> Bool {
    let query = """
      SELECT 1 FROM pg_catalog.pg_locks WHERE locktype = 'object' AND classid = 'pg_catalog.pg_database'::regclass \
      AND mode IN ('ShareLock', 'AccessExclusiveLock')
      """
    var isLocked = true
    defer { if isLocked { session = nil } }
    isLocked = try connected(until: deadline).query(query, parameters: []).first != nil
    return isLocked
  }
  /// Closes the connection for lookups if it has not been used for `milliseconds`.
  ///
  /// This connection counts as one of the proxy's server connections. Those must all be closed before an idle cluster
  /// can pause, and the proxy also closes them before a planned failover.
  func close(ifIdleFor milliseconds: UInt64) {
    if SystemClock.now >= usedAt.advanced(byMilliseconds: milliseconds) { session = nil }
  }
  /// Makes the current call and all later ones fail; any thread may call it.
  func stop() {
    isStopped.withLock { $0 = true }
    cutter.cut()
  }

  private func connected(until deadline: Instant) throws(SQLError) -> PQSession {
    if let session, !session.isLost { return session }
    let (cluster, password): (String, String)
    do { (cluster, password) = (start.cluster, try engine.directories.clusterPassword(of: start.cluster)) } catch {
      throw SQLError(.engine, "\(error)")
    }
    let target = ConnectionTarget(
      host: start.server.host, port: start.server.port, user: ClusterRole.name, password: password,
      security: engine.certificateAuthority(of: cluster).map { .verified(authority: $0) } ?? .plain,
      application: OwnConnection.role.rawValue
    ).orElse(engine.hints.databases(of: cluster), version: engine.hints.version(of: cluster))
    let milliseconds = max(1, deadline.nanoseconds(since: SystemClock.now) / 1_000_000)
    let opened = try PQSession(target, cutter: cutter, timeoutMilliseconds: milliseconds)
    session = opened
    return opened
  }

  /// The query for the fields of `Account`.
  ///
  /// Members of `rds_iam` log in with IAM tokens. The query follows the memberships itself, because `pg_has_role` is
  /// true for every superuser.
  private static let query = """
    SELECT CASE WHEN own.rolvaliduntil < now() THEN NULL ELSE own.rolpassword END, \
    EXISTS (WITH RECURSIVE held(id) AS (SELECT own.oid UNION SELECT roleid FROM pg_auth_members, held WHERE member = id) \
    SELECT FROM held, pg_authid granted WHERE granted.oid = id AND granted.rolname = '\(PostgreSQLEngine.tokenGroup)'), \
    coalesce(own.rolcanlogin AND db.datallowconn AND has_database_privilege(own.oid, db.oid, 'CONNECT') \
    AND (own.rolsuper OR own.rolconnlimit <> 0 AND db.datconnlimit <> 0), false), \
    concat_ws(' ', own.oid, own.rolsuper, db.oid, (SELECT string_agg(defaults::text, ' ' ORDER BY setrole, setdatabase) \
    FROM pg_db_role_setting defaults WHERE setrole IN (0, own.oid) AND setdatabase IN (0, db.oid))) \
    FROM pg_authid own LEFT JOIN pg_database db ON db.datname = $2::text::name WHERE own.rolname = $1::text::name
    """
}
