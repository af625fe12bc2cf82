#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer

  /// Removes from a branch everything with which it could act as its parent, or admit the parent's users.
  ///
  /// Nothing is written to the binary log, so readers must start afterward. Every step can be interrupted and repeated.
  /// All calls block.
  struct BranchAccounts {
    let session: MySQLSession
    let flavor: MySQLFlavor
    let master: String

    func clean() throws(SQLError) {
      try session.execute("SET sql_log_bin = 0, lock_wait_timeout = 60")
      try removeSources()
      for event in try rows("SELECT event_schema, event_name FROM information_schema.events") {
        let names: [String] = event.map { "`" + $0.replacing("`", with: "``") + "`" }
        try session.execute("DROP EVENT IF EXISTS \(names.joined(separator: "."))")
      }
      try session.execute("DELETE FROM mysql.servers")
      try removeSamples()
      try replacePasswords()
      try session.execute("FLUSH LOCAL PRIVILEGES")
      // The server does not flush its redo log for statements that bypass the binary log.
      try session.execute("FLUSH LOCAL ENGINE LOGS")
    }

    private func rows(_ query: String) throws(SQLError) -> [[String]] {
      try session.query(query).map { row in
        row.values.map { if case .blob(let bytes) = $0 { String(decoding: bytes, as: UTF8.self) } else { "\($0)" } }
      }
    }

    private func removeSources() throws(SQLError) {
      if flavor == .mysql {
        try session.execute("STOP REPLICA; RESET REPLICA ALL")
      } else {
        for source in try rows("SHOW ALL REPLICAS STATUS") {
          let name: String = BoundStatement.quoted(source[0])
          try session.execute("STOP REPLICA \(name); RESET REPLICA \(name) ALL")
        }
        try session.execute("SET GLOBAL replicate_wild_ignore_table = ''")
      }
      try session.execute(SourceRecord.stopped.statement)
    }

    /// Removes the logged statements, and the statistics that contain values of the server's own tables.
    private func removeSamples() throws(SQLError) {
      try session.execute("TRUNCATE mysql.general_log; TRUNCATE mysql.slow_log")
      guard flavor == .mysql else {
        try session.execute("DELETE FROM mysql.column_stats WHERE db_name = 'mysql'")
        return
      }
      let query: String =
        "SELECT table_name, column_name FROM information_schema.column_statistics WHERE schema_name = 'mysql'"
      for column in try rows(query) {
        let names: [String] = column.map { "`" + $0.replacing("`", with: "``") + "`" }
        _ = try rows("ANALYZE LOCAL TABLE mysql.\(names[0]) DROP HISTOGRAM ON \(names[1])")
      }
    }

    /// Gives each user a password that is not kept, except for those who log in only with IAM tokens.
    private func replacePasswords() throws(SQLError) {
      let tokens: String = "'AWSAuthenticationPlugin'"
      let query: String =
        flavor == .mysql
        ? "SELECT user, host FROM mysql.user WHERE plugin <> \(tokens) "
          + "AND NOT (account_locked = 'Y' AND LENGTH(authentication_string) = 0)"
        : "SELECT user, host FROM mysql.global_priv WHERE NOT JSON_EXISTS(priv, '$.is_role') "
          + "AND (NOT JSON_VALUE(priv, '$.plugin') <=> \(tokens) OR JSON_LENGTH(priv, '$.auth_or') > 1)"
      let own: [[String]] =
        ["mysql.sys", "mysql.session", "mysql.infoschema", "mariadb.sys", master].map { [$0, "localhost"] }
        + [[Accounts.clusterUser, "%"]]
      for names in try rows(query) where !own.contains(names) {
        let account: String = names.map { BoundStatement.quoted($0) }.joined(separator: "@")
        let method: String = flavor == .mysql ? "WITH caching_sha2_password BY" : "BY"
        try session.execute("ALTER USER \(account) IDENTIFIED \(method) '\(ServerDirectories.randomPassword())'")
        if flavor == .mysql { try session.execute("ALTER USER \(account) DISCARD OLD PASSWORD") }
      }
      if flavor == .mysql { try session.execute("DELETE FROM mysql.password_history") }
    }
  }

  extension MySQLEngine {
    /// Removes the parent's passwords, replication sources and events on the writer of this process; blocks.
    package func cleanBranch() throws(SQLError) {
      try BranchAccounts(session: writerSession(), flavor: options.flavor, master: options.superuser).clean()
    }
  }
#endif
