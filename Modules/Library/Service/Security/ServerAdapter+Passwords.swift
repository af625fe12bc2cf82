import Borealis
import BorealisCrypto
import BorealisDatabaseServer
import BorealisMySQL
import BorealisPostgreSQL
import BorealisSystem

// Implements a password overlap for PostgreSQL, whose roles have only one password. During an overlap, the role is a
// member of a group for which `pg_hba.conf` delegates logins to this process through LDAP, and this process accepts
// both passwords. The role's previous SCRAM verifier is kept in a second role that cannot log in. That second role is a
// superuser, so that ordinary users cannot forge it. The membership and the second role reach the readers through
// ordinary replication.
extension PostgreSQLAdapter {
  private static let (group, previous) = (PostgreSQLEngine.rotationGroup, PostgreSQLEngine.previousRoleName)
  private static let cleanup = """
    DO $$
    DECLARE target name;
    BEGIN
      FOR target IN SELECT kept.rolname FROM pg_authid kept WHERE kept.rolname LIKE 'borealis\\_previous\\_%' AND kept.rolsuper
        AND NOT (kept.rolvaliduntil > now() AND EXISTS (SELECT FROM pg_authid own WHERE kept.rolname = \(previous)))
      LOOP EXECUTE format('DROP ROLE %I', target); END LOOP;
      FOR target IN SELECT own.rolname FROM pg_authid own JOIN pg_auth_members ON member = own.oid
        WHERE roleid = to_regrole('\(group)') AND NOT EXISTS (SELECT FROM pg_authid kept WHERE kept.rolname = \(previous))
      LOOP EXECUTE format('REVOKE \(group) FROM %I', target); END LOOP;
    END $$
    """

  /// Runs `body` on a connection to the writer that a user's functions and settings cannot influence.
  private func administer<T>(_ cluster: Cluster, _ body: (any SQLConnection) async throws -> T) async throws -> T {
    let connection = try await cluster.writer.connect()
    defer { connection.close() }
    for setting in ["search_path = pg_catalog, pg_temp", "default_transaction_read_only = off", "lock_timeout = '10s'"]
    {
      try await connection.run("SET \(setting)")
    }
    return try await body(connection)
  }
  private func create(group: String, on connection: any SQLConnection) async throws {
    if try await connection.text("SELECT to_regrole($1)::text", group) == nil {
      try await connection.run("CREATE ROLE \(group) NOLOGIN")
    }
  }

  func prepareTokenLogins(in cluster: Cluster) async throws {
    try await administer(cluster) { try await create(group: PostgreSQLEngine.tokenGroup, on: $0) }
  }
  func whyLoginsCannotBeChecked(_ server: ServerEngine) -> String? {
    (server.engine as? PostgreSQLEngine)?.canDelegateLogins == true ? nil : "PostgreSQL was built without LDAP support"
  }
  func verifiers(of user: String, on instance: String, _ server: ServerEngine) throws -> [ScramVerifier] {
    try (server.engine as? PostgreSQLEngine)?.verifiers(of: user, on: instance).compactMap(ScramVerifier.init) ?? []
  }

  func setPassword(_ password: String, of user: String, overlap: Int, _ server: ServerEngine, in cluster: Cluster)
    async throws
  {
    try await administer(cluster) { connection in
      guard let engine = server.engine as? PostgreSQLEngine else { return }
      let old = try await connection.text("SELECT rolpassword FROM pg_authid WHERE rolname = $1", user)
      if overlap > 0, await onThread({ old.flatMap(ScramVerifier.init)?.matches(password) == true }) { return }
      let new = try await onThread(throwing: { try engine.verifier(of: password, for: user) })
      let role = Self.quoted(user)
      guard overlap > 0, let old else {
        try await connection.run("ALTER ROLE \(role) PASSWORD '\(new)'")
        return try await connection.run(Self.cleanup)
      }
      try await create(group: Self.group, on: connection)
      try await connection.run("GRANT \(Self.group) TO \(role)")
      // A login that began before the GRANT is still checked by the server itself. This delay lets the server read the
      // old verifier before ALTER ROLE replaces that verifier.
      try await Task.sleep(for: .milliseconds(500))
      try await connection.run("BEGIN")
      try await connection.run("ALTER ROLE \(role) PASSWORD '\(new)'")
      let statement = """
        SELECT format('CREATE ROLE %I SUPERUSER NOLOGIN PASSWORD %L VALID UNTIL %L', \(Self.previous), $2::text,
          now() + interval '\(overlap) seconds') FROM pg_authid own WHERE rolname = $1
        """
      try await connection.run(try await connection.text(statement, user, old) ?? "")
      try await connection.run(Self.cleanup)
      try await connection.run("COMMIT")
    }
  }
  func loginStatements(_ server: ServerEngine, in cluster: Cluster) async throws -> String? {
    // The statements restore the current passwords after a backtrack. They use UPDATE, which does not fail if the
    // backtrack has removed a role. They cover the superuser and the members of `rds_superuser`, which include the
    // master user of a managed cluster.
    let query = """
      SELECT string_agg(format('UPDATE pg_authid SET rolpassword = %L WHERE rolname = %L AND rolsuper = %L',
        rolpassword, rolname, rolsuper), '; ') FROM pg_authid
      WHERE rolname = $1 OR oid IN (SELECT member FROM pg_auth_members WHERE roleid = to_regrole('rds_superuser'))
      """
    return try await administer(cluster) { try await $0.text(query, server.engine.options.superuser) }
  }
  func endOverlaps(_ server: ServerEngine, in cluster: Cluster) async throws {
    try await administer(cluster) { try await $0.run(Self.cleanup) }
  }
}

#if MySQL
  // Implements a password overlap with MySQL's secondary password, or with two authentication methods in MariaDB.
  extension MySQLAdapter {
    func prepareTokenLogins(in cluster: Cluster) async {}
    func whyLoginsCannotBeChecked(_ server: ServerEngine) -> String? { nil }
    func verifiers(of user: String, on instance: String, _ server: ServerEngine) -> [ScramVerifier] { [] }
    func endOverlaps(_ server: ServerEngine, in cluster: Cluster) async throws {
      let change: String = "ALTER USER IF EXISTS '\(server.engine.options.superuser)'@'%'"
      guard flavor == .mariadb else {
        return try await server.run(passwordChange: "\(change) DISCARD OLD PASSWORD", in: cluster)
      }
      // The first hash is that of the current password. A change with SQL leaves only one.
      let hashes: [Substring] =
        try await loginStatements(server, in: cluster)?.matches(of: /\*[0-9A-F]{40}/).map(\.output) ?? []
      guard hashes.count > 1 else { return }
      try await server.run(passwordChange: "\(change) IDENTIFIED BY PASSWORD '\(hashes[0])'", in: cluster)
    }

    func loginStatements(_ server: ServerEngine, in cluster: Cluster) async throws -> String? {
      let connection = try await cluster.writer.connect()
      defer { connection.close() }
      let user = server.engine.options.superuser
      let change = "ALTER USER IF EXISTS '\(user)'@'%'"
      guard flavor == .mysql else {
        let definition = try await connection.text("SHOW CREATE USER '\(user)'@'%'") ?? ""
        return definition.firstRange(of: " IDENTIFIED ").map { "\(change)\(definition[$0.lowerBound...])" }
      }
      let query = """
        SELECT CONCAT(QUOTE(plugin), ' AS 0x', HEX(authentication_string)) FROM mysql.user
        WHERE user = $1 AND host = '%' AND LENGTH(authentication_string) > 0
        """
      return try await connection.text(query, user).map {
        "\(change) IDENTIFIED WITH \($0);\n\(change) DISCARD OLD PASSWORD"
      }
    }
    func setPassword(_ password: String, of user: String, overlap: Int, _ server: ServerEngine, in cluster: Cluster)
      async throws
    {
      let connection = try await cluster.writer.connect()
      defer { connection.close() }
      let change = try await onThread(throwing: { try server.engine.passwordChange(to: password) }).statement
      let account = "'\(user)'@'%'"
      func alter(_ statements: [String]) async throws {
        try await onThread(throwing: { try (server.engine as? MySQLEngine)?.alterMasterUser(statements) })
      }
      guard overlap > 0 else {
        return try await alter([change] + (flavor == .mysql ? ["ALTER USER \(account) DISCARD OLD PASSWORD"] : []))
      }
      guard flavor == .mariadb else {
        guard let address = await cluster.writerState.writer?.address,
          let isSet = await onThread({ server.engine.accepts(password: password, at: address, of: server.cluster) })
        else { throw ManagementError(.failed, "the writer does not accept connections") }
        if !isSet { try await alter([change + " RETAIN CURRENT PASSWORD"]) }
        return
      }
      let definition = try await connection.text("SHOW CREATE USER \(account)") ?? ""
      let hashes = [change, definition].compactMap { $0.firstMatch(of: /\*[0-9A-F]{40}/)?.output }
      guard hashes.count == 2 else {
        throw ManagementError(.refused, "\(account) does not use mysql_native_password; rotate without an overlap")
      }
      guard hashes[0] != hashes[1] else { return }
      let methods = hashes.map { "mysql_native_password USING '\($0)'" }.joined(separator: " OR ")
      try await alter(["ALTER USER \(account) IDENTIFIED VIA \(methods)"])
    }
  }
#endif

extension ServerEngine {
  /// Runs the statement of `passwordChange(to:)` on the writer.
  func run(passwordChange statement: String, in cluster: Cluster) async throws(SQLError) {
    #if MySQL
      if let engine = engine as? MySQLEngine {
        return try await onThread(throwing: { () throws(SQLError) in try engine.alterMasterUser([statement]) })
      }
    #endif
    _ = try await cluster.writer.withoutLoneSettings.execute(statement)
  }
}

extension SQLConnection {
  fileprivate func run(_ sql: String) async throws { _ = try await execute(sql, parameters: [SQLValue]()) }
  /// Returns the first value of a query.
  fileprivate func text(_ sql: String, _ parameters: String...) async throws -> String? {
    switch try await rows(sql, parameters: parameters.map(SQLValue.text)).first?.values.first {
    case .text(let text): text
    case .blob(let bytes): String(decoding: bytes, as: UTF8.self)
    default: nil
    }
  }
}
