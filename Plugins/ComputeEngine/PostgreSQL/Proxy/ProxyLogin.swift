import BorealisComputeEngine
import BorealisConnectionProxy
import BorealisSystem

/// The checks that a server makes at a login, and that a new client of a pooled connection would otherwise skip.
///
/// Every name is qualified, because the owner of a database chooses its `search_path`.
enum ProxyLogin {
  /// Whether the row `own` of `pg_authid` may log in.
  private static let canLogIn = "own.rolcanlogin AND (own.rolsuper OR own.rolconnlimit OPERATOR(pg_catalog.<>) 0)"
  /// Whether it may connect to the row `db` of `pg_database`.
  private static let canConnect = """
    db.datallowconn AND (own.rolsuper OR db.datconnlimit OPERATOR(pg_catalog.<>) 0) \
    AND pg_catalog.has_database_privilege(own.oid, db.oid, 'CONNECT')
    """
  /// Whether it has to use tokens; `pg_has_role` would be true for every superuser.
  private static let usesTokens = """
    EXISTS (WITH RECURSIVE held(id) AS (SELECT own.oid UNION SELECT roleid FROM pg_catalog.pg_auth_members, held \
    WHERE member OPERATOR(pg_catalog.=) id) SELECT FROM held, pg_catalog.pg_authid granted \
    WHERE granted.oid OPERATOR(pg_catalog.=) id \
    AND granted.rolname OPERATOR(pg_catalog.=) '\(PostgreSQLEngine.tokenGroup)')
    """

  /// Returns the query with which PgBouncer looks up a password at each login, in the client's database.
  static func passwordQuery(acceptsTokens: Bool) -> String {
    """
    SELECT own.rolname, \
    CASE WHEN own.rolvaliduntil OPERATOR(pg_catalog.<) pg_catalog.now() THEN NULL ELSE own.rolpassword END \
    FROM pg_catalog.pg_authid own, pg_catalog.pg_database db WHERE own.rolname OPERATOR(pg_catalog.=) $1 \
    AND db.datname OPERATOR(pg_catalog.=) pg_catalog.current_database() AND \(canLogIn) AND \(canConnect)\
    \(acceptsTokens ? " AND NOT " + usesTokens : "")
    """
  }
  /// The query for the databases to which a role may log in with a token.
  fileprivate static let databaseQuery = """
    SELECT db.datname FROM pg_catalog.pg_authid own, pg_catalog.pg_database db \
    WHERE own.rolname OPERATOR(pg_catalog.=) $1 AND \(canLogIn) AND \(canConnect) AND \(usesTokens)
    """
}

extension PostgreSQLEngine {
  /// Returns whether a role that has shown a valid token may log in to the proxy.
  ///
  /// PgBouncer does not tell the check which database the client wants. The pooled connections to the databases that
  /// the role may not use are therefore closed, so that a server decides. If no server on this machine can be asked, as
  /// during a pause, that is done for all databases.
  package func admitsToken(of role: String, to pools: [any ConnectionPool]) async -> Bool {
    let allowed = await onThread { try? tokenDatabases(of: role) }
    guard allowed?.isEmpty != true else { return false }
    for case let pool as PgBouncer in pools {
      do { try await pool.closeConnections(of: role, except: allowed ?? []) } catch { return false }
    }
    return true
  }
  private func tokenDatabases(of role: String) throws(SQLError) -> [String] {
    let running = servers.filter(\.isRunning)
    guard let server = running.last(where: { $0.configuration.role == .primary }) ?? running.last else {
      throw SQLError(.unavailable, "no server is running")
    }
    let session = try PQSession(server.ownTarget(for: .role), timeoutMilliseconds: 3000)
    defer { session.close() }
    _ = try session.execute("SET statement_timeout = 3000", parameters: [])
    let rows = try session.query(ProxyLogin.databaseQuery, parameters: [.text(role)])
    return rows.compactMap { try? $0.get(0, as: String.self) }
  }
}
