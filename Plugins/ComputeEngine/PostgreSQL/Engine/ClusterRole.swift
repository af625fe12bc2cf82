import BorealisComputeEngine

/// The internal superuser role with which the cluster administers its servers, and readers stream from the writer.
///
/// It is separate from the account that users get, so that replication continues when they change their password.
enum ClusterRole {
  /// The name of the role.
  static let name = "borealisadmin"

  /// Selects the role's password verifier, or no row if the role is missing or lacks a required attribute.
  static let verifierQuery = """
    select rolpassword from pg_authid where rolname = '\(name)' and rolsuper and rolreplication and rolcanlogin
      and rolconnlimit < 0 and coalesce(rolvaliduntil, 'infinity') = 'infinity'
    """

  /// Creates the role, or restores its attributes and password.
  ///
  /// - Parameter verifier: The SCRAM verifier of the password.
  static func make(_ verifier: String, on session: PQSession) throws(SQLError) {
    // The commit must not wait for synchronous standbys, because they cannot log in yet.
    _ = try session.execute(
      "SET synchronous_commit = local; SET default_transaction_read_only = off", parameters: [])
    let found = try session.query("select rolsuper, oid from pg_roles where rolname = '\(name)'", parameters: []).first
    var exists = found != nil
    if let found, try !found.get(0, as: Bool.self) {
      // A role that has this name but is not a superuser is assumed to belong to a user. It is renamed instead of being
      // made a superuser, which would give its members superuser privileges.
      let number = try found.get(1, as: Int.self)
      _ = try session.execute("ALTER ROLE \(name) RENAME TO \(name)_\(number)", parameters: [])
      exists = false
    }
    let needs = "SUPERUSER REPLICATION LOGIN CONNECTION LIMIT -1 VALID UNTIL 'infinity'"
    _ = try session.execute(
      "\(exists ? "ALTER" : "CREATE") ROLE \(name) \(needs) PASSWORD '\(verifier)'", parameters: [])
  }
}
