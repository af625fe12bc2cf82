import BorealisComputeEngine
import BorealisCore

/// The server, the database and the credentials of a libpq connection.
package struct ConnectionTarget: Hashable, Sendable {
  /// How the connection is secured.
  package enum Security: Hashable, Sendable {
    /// The connection is not encrypted, as is usual for a local socket.
    case plain
    /// The connection uses TLS, and the server's certificate must match the host name, and be signed by the CA in the
    /// file `authority`.
    case verified(authority: String)
  }
  /// A name or address, or the directory of a socket.
  package var host: String
  /// The port, which also determines the name of a Unix socket.
  package var port: UInt16
  /// The user.
  package var user: String
  /// The password, or nil for peer authentication.
  package var password: String?
  /// The database.
  package var database: String
  /// The databases to try if the connection to `database` is refused.
  ///
  /// They are needed because users can drop or rename any database, or disallow connections to it.
  var otherDatabases: [String] = []
  /// The fallback roles for when `user` cannot log in or is not a superuser.
  var otherUsers: [String] = []
  /// Finds another role and database after all fallbacks, if the data is a copy of an outside server.
  var finder: LoginFinder?
  /// Whether `finder` may replace only the role.
  private(set) var keepsDatabase: Bool = false
  /// Whether a superuser's session may do without the libraries and triggers of its login, if they make it fail.
  var maySkipLoginCode: Bool = false
  private var skipsLoginCode: Bool = false
  /// The server's major version, or 0 if it is unknown.
  var version = 0
  /// The TLS mode.
  package var security = Security.plain
  /// The `application_name` that `pg_stat_activity` shows.
  package var application: String
  /// A user's own connection parameters, which replace all the others.
  var custom: ConnectionString?

  /// Creates a target without fallback databases or roles.
  package init(
    host: String, port: UInt16, user: String, password: String? = nil, database: String = "postgres",
    security: Security = .plain, application: String = OwnConnection.session.rawValue
  ) {
    self.host = host
    self.port = port
    self.user = user
    self.password = password
    self.database = database
    self.security = security
    self.application = application
  }

  /// Quotes a value for a connection string, if necessary.
  package static func quoted(_ value: String) -> String {
    let needsNone = value.utf8.allSatisfy { $0 > 32 && $0 != 39 && $0 != 92 }
    return needsNone && !value.isEmpty ? value : ServerFiles.quoted(value)
  }
  /// Returns the connection parameters for libpq.
  ///
  /// Even default values are passed explicitly, so that libpq does not take them from the user's environment variables.
  /// The path `/dev/null/none` cannot exist, and keeps libpq from reading default files such as `~/.pgpass`.
  func settings(timeoutMilliseconds: UInt64) -> [(String, String)] {
    if let custom { return custom.settings }
    var all = [
      ("host", host), ("port", "\(port)"), ("user", user), ("dbname", database), ("application_name", application),
      ("password", password ?? ""), ("passfile", "/dev/null/none"), ("client_encoding", "UTF8"),
      ("gssencmode", "disable"),
      ("connect_timeout", "\(max(2, (timeoutMilliseconds + 999) / 1000))"), ("target_session_attrs", "any"),
      ("sslcert", "/dev/null/none"), ("sslcrl", "/dev/null/none"), ("sslrootcert", "/dev/null/none"),
      ("options", "-c bytea_output=hex -c extra_float_digits=1\(ownOptions)"),
      ("keepalives_idle", "10"), ("keepalives_interval", "2"), ("keepalives_count", "3"),
    ]
    // Keepalives do not notice a lost machine while a statement is unacknowledged.
    if application == OwnConnection.role.rawValue { all.append(("tcp_user_timeout", "16000")) }
    switch security {
    case .plain: all.append(("sslmode", "disable"))
    case .verified(let authority):
      all.removeAll { $0.0 == "sslrootcert" }
      all += [("sslmode", "verify-full"), ("sslrootcert", authority)]
    }
    return all
  }
  /// Returns a copy of this target that tries `databases` in order, for a server of the major version `version`.
  func orElse(_ databases: [String], version: Int) -> ConnectionTarget {
    var target = self
    target.version = version
    if let first = databases.first {
      (target.database, target.otherDatabases) = (first, Array(databases.dropFirst()))
    }
    return target
  }
  /// Returns a copy of this target that connects to no other database than `name`.
  func only(_ name: String) -> ConnectionTarget {
    var target: ConnectionTarget = self
    (target.database, target.otherDatabases, target.keepsDatabase) = (name, [], true)
    return target
  }
  /// Switches to the next role or database after a refusal, and returns false if no fallback can help.
  mutating func useNextFallback(after error: SQLError) -> Bool {
    if maySkipLoginCode, !skipsLoginCode, error.isAnswer, !error.isAboutDatabase,
      !["28", "53", "57"].contains(where: { error.state?.hasPrefix($0) == true })
    {
      skipsLoginCode = true
      return true
    }
    guard error.code == .engine, let state = error.state else { return false }
    // These codes mean that the role is not allowed to log in, or to set parameters that require a superuser.
    if state.hasPrefix("28") || state == "42501", !otherUsers.isEmpty {
      user = otherUsers.removeFirst()
      return true
    }
    guard !otherDatabases.isEmpty else { return false }
    // A session for a user's statements falls back only if its database does not exist. If the database merely refuses
    // connections, the statements must not run in another database.
    let isChosen: Bool = application == OwnConnection.session.rawValue && database == PostgreSQLServer.ownDatabase
    guard !isChosen || state == SQLState.noDatabase else { return false }
    database = otherDatabases.removeFirst()
    return true
  }

  /// The options that make internal connections independent of the settings of the server, the role and the database.
  ///
  /// A session for a user's statements gets none of these options. The search path is fixed because internal
  /// connections have superuser privileges, so user-defined functions and operators must not shadow built-in ones. The
  /// isolation level is fixed because a reader's server rejects serializable transactions. Preload libraries are
  /// disabled because a misspelled name would prevent every login. Statement logging is off because the cluster's own
  /// statements, about ten per second, would fill the server's log.
  private var ownOptions: String {
    guard let use = OwnConnection(rawValue: application), use != .session || skipsLoginCode else { return "" }
    // A login event trigger could reject the connection.
    var all =
      ["session_preload_libraries=", "local_preload_libraries="] + (version >= 17 ? ["event_triggers=off"] : [])
    guard use != .session else { return all.map { " -c " + $0 }.joined() }
    all += [
      "search_path=pg_catalog", "role=none",
      "default_transaction_isolation=read\\ committed", "default_transaction_read_only=off",
      "default_transaction_deferrable=off", "statement_timeout=0", "idle_in_transaction_session_timeout=0",
      "lock_timeout=\(use.lockMilliseconds)", "exit_on_error=off", "log_statement=none", "log_duration=off",
      "log_min_duration_statement=-1", "log_min_duration_sample=-1", "log_transaction_sample_rate=0",
      "log_disconnections=off", "datestyle=ISO", "standard_conforming_strings=on",
    ]
    if version >= 14 { all.append("idle_session_timeout=0") }
    if version >= 17 { all.append("transaction_timeout=0") }
    return all.map { " -c " + $0 }.joined()
  }
}
