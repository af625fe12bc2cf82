import BorealisComputeEngine

/// The cluster's own role on its servers: as whom readers stream from their writer, and ask it.
///
/// The superuser's password is its user's to change; readers go on all the same.
enum ClusterRole {
  /// Its name.
  static let name = "borealisadmin"

  /// Asks what a server keeps of its password; no row: it is not there, or may not do what it has to.
  static let verifierQuery = """
    select rolpassword from pg_authid where rolname = '\(name)' and rolsuper and rolreplication and rolcanlogin
      and rolconnlimit < 0 and coalesce(rolvaliduntil, 'infinity') = 'infinity'
    """

  /// Makes the role, or makes it again what it has to be.
  ///
  /// - Parameter verifier: what the server is to keep of its password.
  static func make(_ verifier: String, on session: PQSession) throws(SQLError) {
    // Standbys that a commit would wait for cannot log in yet.
    _ = try session.execute(
      "SET synchronous_commit = local; SET default_transaction_read_only = off", parameters: [])
    let found = try session.query("select rolsuper, oid from pg_roles where rolname = '\(name)'", parameters: []).first
    var isThere = found != nil
    if let found, try !found.get(0, as: Bool.self) {
      // Somebody else's, and with it come its members: they must not become superusers.
      let number = try found.get(1, as: Int.self)
      _ = try session.execute("ALTER ROLE \(name) RENAME TO \(name)_\(number)", parameters: [])
      isThere = false
    }
    let needs = "SUPERUSER REPLICATION LOGIN CONNECTION LIMIT -1 VALID UNTIL 'infinity'"
    _ = try session.execute(
      "\(isThere ? "ALTER" : "CREATE") ROLE \(name) \(needs) PASSWORD '\(verifier)'", parameters: [])
  }
}
