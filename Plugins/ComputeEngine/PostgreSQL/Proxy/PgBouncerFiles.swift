import BorealisClusterModel
import BorealisComputeEngine
import BorealisConnectionProxy
import BorealisSystem

/// The files that PgBouncer reads, which lie in its working directory; all calls block.
struct PgBouncerFiles: Sendable {
  /// The beginning of the warning with which the reset reports session state.
  static let discardMark = "the proxy has discarded "
  /// Looks up a password; every name is qualified, because the owner of a database chooses its `search_path`.
  private static let authQuery = """
    SELECT rolname, CASE WHEN rolvaliduntil OPERATOR(pg_catalog.<) pg_catalog.now() THEN NULL ELSE rolpassword END \
    FROM pg_catalog.pg_authid WHERE rolname OPERATOR(pg_catalog.=) $1 AND rolcanlogin
    """
  /// Discards what `DISCARD ALL` does except PgBouncer's own prepared statements, and reports it once per connection.
  ///
  /// PgBouncer ignores an error of this query and would reuse the connection, so an error ends the server process.
  private static let resetQuery = """
    SET exit_on_error = on; DO $$ DECLARE before pg_catalog.text := \(settingsExpression); kinds pg_catalog.text; \
    one pg_catalog.text; seen pg_catalog.bool; prepared pg_catalog.text; BEGIN \
    SET SESSION AUTHORIZATION DEFAULT; RESET ALL; SET exit_on_error = on; \
    IF before OPERATOR(pg_catalog.<>) \(settingsExpression) THEN kinds := 'settings'; END IF; \
    SET LOCAL search_path = pg_catalog, pg_temp; \
    FOR one IN SELECT name FROM pg_prepared_statement() WHERE from_sql OR NOT starts_with(name, 'PGBOUNCER_') LOOP \
    IF one = 'borealis_reported' THEN seen := true; \
    ELSE EXECUTE format('DEALLOCATE %I', one); prepared := 'prepared statements'; END IF; END LOOP; \
    IF seen IS NULL THEN \
    IF pg_my_temp_schema() <> 0 THEN SELECT concat_ws(', ', kinds, (SELECT 'temporary tables' FROM pg_depend \
    WHERE refclassid = 2615 AND refobjid = pg_my_temp_schema() LIMIT 1)) INTO kinds; END IF; \
    SELECT concat_ws(', ', nullif(kinds, ''), prepared, (SELECT 'LISTEN' FROM pg_listening_channels() LIMIT 1), \
    (SELECT 'advisory locks' FROM pg_lock_status() WHERE locktype = 'advisory' AND pid = pg_backend_pid() LIMIT 1)) \
    INTO kinds; \
    IF kinds <> '' THEN RAISE WARNING '\(discardMark)% of role %', kinds, session_user; \
    EXECUTE 'PREPARE borealis_reported AS SELECT'; END IF; END IF; END $$; \
    CLOSE ALL; UNLISTEN *; SELECT pg_catalog.pg_advisory_unlock_all(); DISCARD TEMP; DISCARD SEQUENCES; \
    RESET exit_on_error
    """
  /// The settings whose loss is reported; comparing all of them would take longer than most transactions.
  private static let settingsExpression =
    "pg_catalog.concat(current_user"
    + ["search_path", "statement_timeout", "lock_timeout", "default_transaction_isolation", "work_mem"]
    .map { ", pg_catalog.current_setting('\($0)')" }.joined() + ")"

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
    let secrets = ["ca.crt", "ca.key", "cluster-password"].map { "\(engine.directories.secrets(of: start.cluster))/\($0)" }
    return secrets.map { "\(SystemFiles.version(of: $0).hashValue)" } + engine.serverNames(of: start.cluster)
      + (engine.access.current.networks?.map(\.description) ?? ["all"])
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
        ("auth_query", Self.authQuery),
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
      ("server_reset_query", settings.mode == .transaction ? Self.resetQuery : "DISCARD ALL"),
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
    let isLocal = !options.encryptsLocally && options.host.hasPrefix("127.") && options.addresses.isEmpty
    return [
      ("client_tls_sslmode", settings.requiresTLS || settings.requiresIAM ? "require" : "allow"),
      ("client_tls_cert_file", certificates.certificate), ("client_tls_key_file", certificates.key),
      ("server_tls_sslmode", isLocal && !settings.requiresIAM ? "disable" : "verify-ca"),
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
      + (engine.access.current.networks?.map(\.description) ?? everywhere).map { "\(remote) all all \($0) scram-sha-256" }
    return lines.joined(separator: "\n") + "\n"
  }
}
