#if MySQL
  import BorealisComputeEngine

  /// Statements with which the cluster changes accounts on its writer and its readers, but not on external replicas.
  ///
  /// An account statement in the binary log would stop an external replica that lacks the account, and would change the
  /// account of one that has it. The statements therefore run unlogged. The resulting rows of the grant tables are then
  /// logged as statements whose condition only the writer and its readers meet, also those of an earlier release.
  struct AccountChange {
    /// Returns a session to its normal state after `script`, also if that has failed.
    static let cleanup: String =
      "UNLOCK TABLES; SET SESSION sql_log_bin = 1, binlog_format = 'ROW', time_zone = DEFAULT"

    let flavor: MySQLFlavor
    let statements: [String]
    /// The accounts that the statements change.
    let accounts: [(user: String, host: String)]

    private var table: String { flavor == .mysql ? "mysql.user" : "mysql.global_priv" }

    /// Makes the change; `query` must run all statements of its argument in one session of the cluster's account.
    func apply(with query: (String) throws(SQLError) -> [SQLRow]) throws(SQLError) {
      let columns: [String] = try query("SHOW COLUMNS FROM \(table)").map { "`\($0[0])`" }
      defer { _ = try? query(Self.cleanup) }
      _ = try query(script(columns: columns).joined(separator: "; "))
    }
    private func script(columns: [String]) -> [String] {
      // The lock orders the copies with the account statements of clients.
      let lock: String = "LOCK TABLES \(table) WRITE" + (flavor == .mysql ? ", mysql.global_grants WRITE" : "")
      return ["SET SESSION sql_log_bin = 0, lock_wait_timeout = 8"] + statements
        + ["SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ"]
        + ["SET SESSION sql_log_bin = 1, binlog_format = 'STATEMENT'", lock]
        + accounts.flatMap { copy(user: $0.user, host: $0.host, columns: columns) }
        + ["UNLOCK TABLES", "FLUSH PRIVILEGES"]
    }
    /// The values pass through variables, because the server writes the text of these statements to its error log.
    private func copy(user: String, host: String, columns: [String]) -> [String] {
      let isAccount: String = "user = '\(user)' AND host = '\(host)'"
      let logsUpdates: String = flavor == .mysql ? "@@GLOBAL.log_replica_updates" : "@@GLOBAL.log_slave_updates"
      // The writer must meet the condition too, because MySQL logs only the variables that it has evaluated.
      let isOwnServer: String =
        "(@@GLOBAL.server_id = @writer OR @@GLOBAL.socket = '\(ServerConfiguration.socket)' AND NOT \(logsUpdates))"
      let (names, values): (String, String) = (
        columns.joined(separator: ", "), columns.indices.map { "@c\($0)" }.joined(separator: ", ")
      )
      let row: [String] = [
        "SET @c0 = NULL, @writer = @@GLOBAL.server_id, time_zone = '+00:00'",
        "SELECT \(names) INTO \(values) FROM \(table) WHERE \(isAccount)",
        "REPLACE INTO \(table) (\(names)) SELECT \(values) FROM DUAL WHERE @c0 IS NOT NULL AND \(isOwnServer)",
      ]
      guard flavor == .mysql else { return row }
      return row + [
        "SELECT JSON_ARRAYAGG(JSON_ARRAY(priv, with_grant_option)) INTO @g FROM mysql.global_grants WHERE \(isAccount)",
        """
        REPLACE INTO mysql.global_grants (user, host, priv, with_grant_option) SELECT '\(user)', '\(host)', p, o \
        FROM JSON_TABLE(@g, '$[*]' COLUMNS (p CHAR(32) PATH '$[0]', o CHAR(1) PATH '$[1]')) AS g WHERE \(isOwnServer)
        """,
      ]
    }
  }

  extension MySQLEngine {
    /// Opens a session of the cluster's account on the writer of this process; blocks.
    func writerSession() throws(SQLError) -> MySQLSession {
      guard let writer = servers.first(where: { !$0.configuration.settings.isReader && $0.isRunning }) else {
        throw SQLError(.unavailable, "the writer is not running in this directory")
      }
      let session: MySQLSession = try MySQLSession(writer.target())
      try session.execute(KeptConnection.preamble)
      return session
    }

    /// Runs `ALTER USER` statements for the master user on the writer of this process; blocks.
    package func alterMasterUser(_ statements: [String]) throws(SQLError) {
      let session: MySQLSession = try writerSession()
      try AccountChange(flavor: options.flavor, statements: statements, accounts: [(options.superuser, "%")])
        .apply { sql throws(SQLError) in try session.query(sql) }
    }
  }
#endif
