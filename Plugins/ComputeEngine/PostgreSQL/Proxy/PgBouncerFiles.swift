import BorealisClusterModel
import BorealisComputeEngine
import BorealisConnectionProxy
import BorealisSystem

/// The files that PgBouncer reads, which lie in its working directory; all calls block.
struct PgBouncerFiles: Sendable {
  let engine: PostgreSQLEngine
  let start: ProxyStart
  let address: EngineAddress
  let installation: PgBouncerInstallation
  let account: ServerAccount?
  /// The name of the directory and the log beside those of the instances, none of which begins with a dot.
  var name: InstanceIdentifier { start.endpoint == "cluster" ? ".proxy" : ".proxy-\(start.endpoint)" }
  var directory: String { engine.directories.home(start.cluster, name) }

  /// Creates the directories, and copies the library that checks IAM tokens to where PgBouncer's user can read it.
  func prepare() throws(ServerError) {
    try SystemFiles.makeOwnDirectory(directory)
    try SystemFiles.makeDirectory(directory + "/socket", mode: 0o700, owner: account?.user)
    SystemFiles.removeFiles(in: directory + "/socket")
    guard start.settings.requiresIAM else { return }
    guard let library = AccessLibrary.path else { throw AccessLibrary.absence(on: installation.name) }
    try SystemFiles.write(Files.bytes(of: library), to: "\(directory)/\(AccessLibrary.name)", mode: 0o755)
  }

  /// Everything that the files depend on besides the settings and the limits, without reading them.
  var inputs: [String] {
    let secrets = ["ca.crt", "ca.key", "cluster-password"].map {
      "\(engine.directories.secrets(of: start.cluster))/\($0)"
    }
    return secrets.map { "\(SystemFiles.version(of: $0).hashValue)" } + engine.serverNames(of: start.cluster)
      + (engine.access.current.networks?.map(\.description) ?? ["all"])
      + ["\(engine.access.current.acceptsTokens)", "\(engine.access.current.requiresTLS)"]
      + ["\(SystemClock.wallClock / 86_400_000_000_000)"]
  }

  /// Writes all files; `formerRoles` have had session pooling, which PgBouncer would otherwise keep.
  func write(_ settings: ProxySettings, formerRoles: Set<String>, limits: [(String, String)]) throws(ServerError) {
    let users = try engine.directories.folder(of: start.cluster).prepared(directory + "/users")
    let password = try engine.directories.clusterPassword(of: start.cluster)
    try put("\"\(ClusterRole.name)\" \"\(password)\"\n", users)
    try put(clientRules, directory + "/hba.conf")
    var values = poolValues(settings) + limits + (try tlsValues(settings))
    values += [
      ("listen_addr", address.host), ("listen_port", "\(address.port)"), ("listen_backlog", "4096"),
      ("unix_socket_dir", "socket"), ("admin_users", ClusterRole.name), ("auth_file", users), ("log_connections", "0"),
      ("log_disconnections", "0"), ("log_stats", "0"),
    ]
    values +=
      settings.requiresIAM
      ? [("auth_type", "pam")]
      : [
        ("auth_type", "hba"), ("auth_hba_file", "hba.conf"), ("auth_user", ClusterRole.name),
        ("auth_query", ProxyLogin.passwordQuery(acceptsTokens: engine.access.current.acceptsTokens)),
      ]
    let roles = formerRoles.union(settings.sessionRoles).subtracting([ClusterRole.name]).sorted().map { role in
      "\(role) = pool_mode=\(settings.sessionRoles.contains(role) || settings.mode == .session ? "session" : "transaction")"
    }
    let lines =
      ["; Written by Borealis. Manual changes are overwritten.", "[databases]"]
      + ["* = host=\(start.server.host) port=\(start.server.port)", "[users]"]
      + ["\(ClusterRole.name) = pool_mode=transaction max_user_connections=2"] + roles + ["[pgbouncer]"]
      + values.map { "\($0) = \($1)" }
    try put(lines.joined(separator: "\n") + "\n", directory + "/pgbouncer.ini")
  }
  private func put(_ text: String, _ path: String) throws(ServerError) {
    try SystemFiles.write(text, to: path + ".next", mode: 0o600)
    try SystemFiles.share(path + ".next", with: account?.user)
    try SystemFiles.move(path + ".next", to: path)
  }

  private func poolValues(_ settings: ProxySettings) -> [(String, String)] {
    var values = [
      ("pool_mode", settings.mode == .session ? "session" : "transaction"),
      ("server_reset_query", settings.mode == .transaction ? SessionReset.query : "DISCARD ALL"),
      ("server_reset_query_always", settings.mode == .transaction ? "1" : "0"),
      ("max_client_conn", "\(max(100, OpenFileLimit.current - 500))"),
      ("client_idle_timeout", "\(settings.idleClientSeconds)"),
      // The route gives up after 120 s without an instance.
      ("server_connect_timeout", "130"), ("client_login_timeout", "130"), ("query_wait_timeout", "130"),
      ("server_login_retry", "0.1"), ("server_idle_timeout", "5"), ("autodb_idle_timeout", "60"),
      // Since PostgreSQL 12, the default gives the same digits as the value that drivers ask for.
      ("ignore_startup_parameters", "extra_float_digits"),
    ]
    if installation.hasPreparedStatements { values.append(("max_prepared_statements", "500")) }
    return values
  }
  private func tlsValues(_ settings: ProxySettings) throws(ServerError) -> [(String, String)] {
    guard engine.certificateAuthority(of: start.cluster) != nil else { return [("server_tls_sslmode", "disable")] }
    let certificates = try engine.directories.certificates(
      of: start.cluster, names: engine.serverNames(of: start.cluster) + [address.host], in: directory + "/tls",
      owner: account?.user)
    let options = engine.options
    let requiresTLS = settings.requiresIAM || engine.access.current.requiresTLS
    let isLocal = !options.encryptsLocally && options.host.hasPrefix("127.") && options.addresses.isEmpty
    return [
      ("client_tls_sslmode", settings.requiresTLS || requiresTLS ? "require" : "allow"),
      ("client_tls_cert_file", certificates.certificate), ("client_tls_key_file", certificates.key),
      ("server_tls_sslmode", isLocal && !requiresTLS ? "disable" : "verify-ca"),
      ("server_tls_ca_file", certificates.authority),
    ]
  }
  /// The same networks and TLS requirements as those of the servers, which see only the proxy's address.
  private var clientRules: String {
    let remote = engine.certificateAuthority(of: start.cluster) == nil ? "host" : "hostssl"
    let everywhere = ["0.0.0.0/0", "::/0"]
    let lines =
      ["local pgbouncer \(ClusterRole.name) trust"] + everywhere.map { "host all \(ClusterRole.name) \($0) reject" }
      + NetworkRange.loopback.map { "host all all \($0) scram-sha-256" }
      + (engine.access.current.networks?.map(\.description) ?? everywhere).map {
        "\(remote) all all \($0) scram-sha-256"
      }
    return lines.joined(separator: "\n") + "\n"
  }
}
