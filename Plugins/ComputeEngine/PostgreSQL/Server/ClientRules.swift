import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem

extension ServerConfiguration {
  /// Returns the lines of `pg_hba.conf` for TCP connections.
  ///
  /// For IAM tokens and during password rotations, PostgreSQL cannot check the password itself. It then uses LDAP
  /// authentication, with this process as the LDAP server.
  func clientRules(_ access: AccessRules, hasLDAP: Bool) -> [String] {
    guard !access.isClosed else { return [] }
    let remote = certificates == nil ? "host" : "hostssl"
    let sources =
      NetworkRange.loopback.map { (type: encryptsLocally ? remote : "host", address: "\($0)") }
      + (access.networks?.map(\.description) ?? ["all"]).map { (type: remote, address: $0) }
    func ldap(_ prefix: String) -> String? {
      guard hasLDAP, let port = access.loginPort else { return nil }
      return "ldap ldapserver=127.0.0.1 ldapport=\(port) ldapprefix=\"\(prefix):\""
    }
    // The first matching line decides. Readers log in as `ClusterRole` to stream the WAL. Its line comes first, so that
    // a user cannot change how it authenticates by adding it to one of the groups below.
    var rules: [(type: String?, role: String, method: String?)] = [(nil, ClusterRole.name, "scram-sha-256")]
    if access.acceptsTokens {
      let members = "+" + PostgreSQLEngine.tokenGroup
      rules += [("hostssl", members, certificates == nil ? nil : ldap("token")), ("host", members, "reject")]
    }
    let type = access.requiresTLS ? "hostssl" : nil
    rules += [
      (type, "+" + PostgreSQLEngine.rotationGroup, ldap("password:\(instance)")), (type, "all", "scram-sha-256"),
    ]
    return rules.flatMap { rule in
      // Users of a managed cluster get no physical replication, with which they could copy the server's files. Only a
      // managed cluster has a `topologyFile`.
      let databases = access.topologyFile == nil || rule.role == ClusterRole.name ? "all,replication" : "all"
      return sources.compactMap { source in
        rule.method.map { "\(rule.type ?? source.type)  \(databases)  \(rule.role)  \(source.address)  \($0)" }
      }
    }
  }
}

extension PostgreSQLInstallation {
  private static let known = Guarded<[Files.Version?: Bool]>([:])

  /// Whether the server was built with LDAP, without which it refuses a `pg_hba.conf` that names that method; blocks.
  var hasLDAP: Bool {
    let path = program("postgres")
    return Self.known.withLock { known in
      let version = Files.version(of: path)
      if let answer = known[version] { return answer }
      // A server with LDAP imports this function, and the names of imports are near the beginning of the executable.
      let answer = Files.bytes(of: path, bytesMax: 2 << 20).contains(text: "ldap_simple_bind_s")
      known[version] = answer
      return answer
    }
  }
}

extension PostgreSQLServer {
  package var startAccess: AccessRules { configuration.access }
}

extension PostgreSQLEngine {
  /// The role whose members log in with IAM tokens.
  package static let tokenGroup = "rds_iam"
  /// The role whose members are in a password rotation, during which the cluster accepts the old password too.
  package static let rotationGroup = "borealis_rotating"
  /// The SQL expression for the name of the role that keeps the previous password of the `pg_authid` row `own`.
  ///
  /// The name contains a hash of the current password of `own`. After any further change of the password, no role has
  /// the resulting name, so the previous password is no longer accepted.
  package static let previousRoleName =
    "'borealis_previous_' || left(encode(sha256(convert_to(own.oid || own.rolpassword, 'UTF8')), 'hex'), 32)"

  /// Whether the running servers can let the cluster check passwords; blocks.
  package var canDelegateLogins: Bool { access.current.loginPort != nil && servers.allSatisfy(\.installation.hasLDAP) }

  /// Returns the valid SCRAM verifiers of a role as an instance sees them, the current one first; blocks.
  package func verifiers(of role: String, on instance: String) throws(SQLError) -> [String] {
    guard let server = servers.last(where: { $0.instance.name == instance }) else {
      throw SQLError(.unavailable, "the instance is not running")
    }
    let session = try PQSession(server.ownTarget(for: .role), timeoutMilliseconds: 10_000)
    defer { session.close() }
    _ = try session.execute("SET search_path = pg_catalog, pg_temp", parameters: [])
    // `previous` must be a superuser, so that an ordinary user cannot add a password by creating a role of that name.
    let query = """
      SELECT own.rolpassword, previous.rolpassword FROM pg_authid own LEFT JOIN pg_authid previous
        ON previous.rolname = \(Self.previousRoleName) AND previous.rolsuper AND previous.rolvaliduntil > now()
      WHERE own.rolname = $1 AND coalesce(own.rolvaliduntil, 'infinity') > now()
      """
    return try session.query(query, parameters: [.text(role)]).flatMap(\.values).compactMap {
      if case .text(let verifier) = $0 { verifier } else { nil }
    }
  }
}
