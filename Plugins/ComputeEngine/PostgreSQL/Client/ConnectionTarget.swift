import BorealisComputeEngine
import BorealisCore

/// Where a connection leads, and as whom.
package struct ConnectionTarget: Hashable, Sendable {
  /// How the connection is secured.
  package enum Security: Hashable, Sendable {
    /// Not at all: a socket of this machine.
    case plain
    /// Encrypted, and the server shows a certificate of the authority in this file for the name it was called by.
    case verified(authority: String)
  }
  /// A name or address, or the directory of a socket.
  package var host: String
  /// The port; of a socket, too.
  package var port: UInt16
  /// The user.
  package var user: String
  /// The password; nil where the server knows the user by its process.
  package var password: String?
  /// The database.
  package var database: String
  /// Databases to try where that one does not let in: users may drop, rename and close any of them.
  var otherDatabases: [String] = []
  /// Users to try where that one may not log in, or is no superuser.
  var otherUsers: [String] = []
  /// The server's major version; 0: not known.
  var version = 0
  /// How it is secured.
  package var security = Security.plain
  /// What the server's lists of connections show.
  package var application: String

  /// Makes a target.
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

  /// A value as a connection string wants it: with quotes where it needs them.
  package static func quoted(_ value: String) -> String {
    let needsNone = value.utf8.allSatisfy { $0 > 32 && $0 != 39 && $0 != 92 }
    return needsNone && !value.isEmpty ? value : ServerFiles.quoted(value)
  }
  /// What libpq is told.
  ///
  /// Everything that the environment or files of the user could say otherwise is said; `/dev/null/none` is what cannot
  /// be there.
  func settings(timeoutMilliseconds: UInt64) -> [(String, String)] {
    var all = [
      ("host", host), ("port", "\(port)"), ("user", user), ("dbname", database), ("application_name", application),
      ("password", password ?? ""), ("passfile", "/dev/null/none"), ("client_encoding", "UTF8"),
      ("gssencmode", "disable"),
      ("connect_timeout", "\(max(2, (timeoutMilliseconds + 999) / 1000))"), ("target_session_attrs", "any"),
      ("sslcert", "/dev/null/none"), ("sslcrl", "/dev/null/none"), ("sslrootcert", "/dev/null/none"),
      ("options", "-c datestyle=ISO -c bytea_output=hex -c extra_float_digits=1\(ownOptions)"),
      ("keepalives_idle", "10"), ("keepalives_interval", "2"), ("keepalives_count", "3"),
    ]
    switch security {
    case .plain: all.append(("sslmode", "disable"))
    case .verified(let authority):
      all.removeAll { $0.0 == "sslrootcert" }
      all += [("sslmode", "verify-full"), ("sslrootcert", authority)]
    }
    return all
  }
  /// The same server, of that version, and the first of some databases that lets in.
  func orElse(_ databases: [String], version: Int) -> ConnectionTarget {
    var target = self
    target.version = version
    if let first = databases.first {
      (target.database, target.otherDatabases) = (first, Array(databases.dropFirst()))
    }
    return target
  }
  /// Takes another user or database after a refusal; false: there is no other that could help.
  mutating func goOn(after error: SQLError) -> Bool {
    guard error.code == .engine, let state = error.state else { return false }
    // Not allowed to log in, or to set what only a superuser sets.
    if state.hasPrefix("28") || state == "42501", !otherUsers.isEmpty {
      user = otherUsers.removeFirst()
      return true
    }
    guard !otherDatabases.isEmpty else { return false }
    // A user's statements must not land in another database while theirs is there, and only closed for the moment.
    guard application != OwnConnection.session.rawValue || state == SQLState.noDatabase else { return false }
    database = otherDatabases.removeFirst()
    return true
  }

  /// What the cluster's own connections need besides, whatever is set for the server, the role or the database.
  ///
  /// They are the superuser's: a function or an operator that a user has made must not be found in place of the
  /// server's own. A standby refuses all queries of serializable transactions, and a server whose libraries for
  /// sessions have a wrong name all sessions. And the log is for the statements of users: the cluster has ten each
  /// second.
  private var ownOptions: String {
    guard let use = OwnConnection(rawValue: application), use != .session else { return "" }
    var all = [
      "session_preload_libraries=", "local_preload_libraries=", "search_path=pg_catalog", "role=none",
      "default_transaction_isolation=read\\ committed", "default_transaction_read_only=off",
      "default_transaction_deferrable=off", "statement_timeout=0", "idle_in_transaction_session_timeout=0",
      "lock_timeout=\(use.lockMilliseconds)", "exit_on_error=off", "log_statement=none", "log_duration=off",
      "log_min_duration_statement=-1", "log_min_duration_sample=-1", "log_transaction_sample_rate=0",
      "log_disconnections=off",
    ]
    if version >= 14 { all.append("idle_session_timeout=0") }
    // Triggers of logins may refuse anybody.
    if version >= 17 { all += ["transaction_timeout=0", "event_triggers=off"] }
    return all.map { " -c " + $0 }.joined()
  }
}
