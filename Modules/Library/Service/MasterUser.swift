import Borealis
import BorealisDatabaseServer
import BorealisPostgreSQL
import BorealisSystem

/// The account with which the users of a managed cluster administer their databases.
struct MasterUser: Sendable {
  let name: String
  /// The new password, or nil to keep the current one.
  let password: String?
  /// The database that is created for the account if it is missing.
  let database: String?
}

// As in RDS, the master user of PostgreSQL is no superuser, and has no access to the machine's files and programs.
extension PostgreSQLAdapter {
  private static let group = AdminClient.masterGroup

  func setUp(_ user: MasterUser, _ server: ServerEngine, in cluster: Cluster) async throws {
    for name in [user.name] + [user.database].compactMap(\.self) {
      guard (1...63).contains(name.utf8.count), !name.utf8.contains(0) else {
        throw ManagementError(.invalidArgument, "the names of the master user and its database must have 1 to 63 bytes")
      }
    }
    let connection = try await cluster.writer.connect()
    defer { connection.close() }
    func run(_ sql: String) async throws { _ = try await connection.execute(sql, parameters: [SQLValue]()) }
    // This connection is the superuser's. `public` is left out of its search path, because a function that the master
    // user has created there could otherwise be called with superuser privileges.
    try await run("SET search_path = pg_catalog, pg_temp")
    try await run("SET default_transaction_read_only = off")
    let role = try await connection.rows(
      "SELECT rolsuper FROM pg_roles WHERE rolname = $1", parameters: [SQLValue.text(user.name)]
    ).first
    guard try role?.get(0, as: Bool.self) != true, user.name != Self.group, !user.name.hasPrefix("pg_") else {
      throw ManagementError(.invalidArgument, "the role name '\(user.name)' is reserved; choose another name")
    }
    var options = "LOGIN CREATEDB CREATEROLE"
    if let password = user.password, let engine = server.engine as? PostgreSQLEngine {
      let verifier = try await onThread(throwing: { try engine.verifier(of: password, for: user.name) })
      options += " VALID UNTIL 'infinity' PASSWORD '\(verifier)'"
    }
    let name = Self.quoted(user.name)
    if let engine = server.engine as? PostgreSQLEngine, let address = await cluster.writerState.writer?.address {
      try await engine.installAuroraObjects(of: server.cluster, at: address)
    }
    try await run("\(role == nil ? "CREATE" : "ALTER") ROLE \(name) \(options)")
    try await run("GRANT \(Self.group) TO \(name) WITH ADMIN OPTION")
    guard let database = user.database else { return }
    let found = try await connection.rows(
      "SELECT 1 FROM pg_database WHERE datname = $1", parameters: [SQLValue.text(database)])
    if found.isEmpty { try await run("CREATE DATABASE \(Self.quoted(database)) OWNER \(name)") }
  }
  static func quoted(_ name: String) -> String { name.asSQLIdentifier }
}

#if MySQL
  // The MySQL engine creates the master user and its database at the first start, so only the password is set here.
  extension MySQLAdapter {
    func setUp(_ user: MasterUser, _ server: ServerEngine, in cluster: Cluster) async throws {
      let master = server.engine.options.superuser
      guard user.name == master else {
        throw ManagementError(.invalidArgument, "the master user is '\(master)' and cannot be renamed")
      }
      if let password = user.password { try await server.changePassword(to: password, in: cluster) }
    }
  }
#endif
