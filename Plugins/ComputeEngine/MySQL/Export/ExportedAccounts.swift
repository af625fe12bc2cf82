#if MySQL
  import BorealisComputeEngine
  import BorealisDatabaseServer

  /// Removes the cluster's accounts, procedures and plugins from an exported database, and adds an administrator.
  ///
  /// All calls block.
  struct ExportedAccounts {
    /// The name under which the server that recovers an export creates the master user's account for the socket.
    static let placeholder: String = "borealis_export"

    let session: MySQLSession
    let flavor: MySQLFlavor

    /// Returns the accounts for which a condition on `mysql.user` holds, as SQL.
    private func accounts(where condition: String) throws(SQLError) -> [String] {
      try session.query("SELECT user, host FROM mysql.user WHERE \(condition) ORDER BY 1, 2").map {
        "\(BoundStatement.quoted(Self.text($0[0])))@\(BoundStatement.quoted(Self.text($0[1])))"
      }
    }
    private func texts(_ query: String) throws(SQLError) -> [String] {
      try session.query(query).map { Self.text($0[0]) }
    }
    private static func text(_ value: SQLValue) -> String {
      if case .blob(let bytes) = value { String(decoding: bytes, as: UTF8.self) } else { "\(value)" }
    }

    /// Drops the objects of `SystemObjects`, which need the cluster's account or a plugin.
    func removeObjects() throws(SQLError) {
      let definer: String = "definer = '\(Accounts.clusterUser)@%'"
      let queries: [String] = [
        "SELECT CONCAT('DROP PROCEDURE mysql.', routine_name) FROM information_schema.routines "
          + "WHERE routine_schema = 'mysql' AND routine_name REGEXP '^rds_[a-z_]+$' AND \(definer)",
        "SELECT CONCAT('DROP VIEW mysql.', table_name) FROM information_schema.views "
          + "WHERE table_schema = 'mysql' AND table_name REGEXP '^rds_[a-z_]+$' AND \(definer)",
      ]
      for query in queries {
        for statement in try texts(query) { try session.execute(statement) }
      }
      guard flavor == .mysql else { return }
      if try !session.query("SELECT 1 FROM mysql.func WHERE name = 'load_rewrite_rules'").isEmpty {
        try session.execute("DROP FUNCTION load_rewrite_rules")
      }
      let tables: String = "SELECT table_name FROM information_schema.tables WHERE table_schema = 'query_rewrite'"
      if try texts(tables) == ["rewrite_rules"] { try session.execute("DROP DATABASE query_rewrite") }
    }

    /// Gives the accounts that use IAM tokens a password that is not kept, and returns them.
    func replaceTokenLogins() throws(SQLError) -> [String] {
      let found: [String] = try accounts(where: "plugin = 'AWSAuthenticationPlugin'")
      let method: String = flavor == .mysql ? "WITH caching_sha2_password BY" : "BY"
      for account in found {
        try session.execute("ALTER USER \(account) IDENTIFIED \(method) '\(ServerDirectories.randomPassword())'")
      }
      return found
    }

    /// Creates the administrator and returns its name, and then ends the logins of the cluster.
    func replaceClusterLogins(password: String) throws(SQLError) -> String {
      let taken: [String] = try texts("SELECT user FROM mysql.user")
      let name: String = ExportJob.administrator(preferring: "root", taken: taken)
      try session.execute("CREATE USER '\(name)'@'localhost' IDENTIFIED BY \(BoundStatement.quoted(password))")
      try session.execute("GRANT ALL ON *.* TO '\(name)'@'localhost' WITH GRANT OPTION")
      try session.execute("DROP USER '\(Self.placeholder)'@'localhost'")
      // Only `Accounts` sets this limit. The master user's account for the socket is locked instead of dropped, because
      // it is the definer of the views, triggers and routines that were created through the cluster's process.
      let masters: String = "SELECT user FROM mysql.user WHERE host = 'localhost' AND max_user_connections = 100000"
      for master in try texts(masters).map({ BoundStatement.quoted($0) }) {
        let unknown: String = ServerDirectories.randomPassword()
        try session.execute("ALTER USER \(master)@'localhost' IDENTIFIED BY '\(unknown)' ACCOUNT LOCK")
        for account in try accounts(where: "user = \(master) AND host = '%'") { try endOverlap(of: account) }
      }
      try session.execute("DROP USER '\(Accounts.clusterUser)'@'%'")
      return name
    }
    /// Discards the previous password of a rotation, which only the cluster would have done later.
    private func endOverlap(of account: String) throws(SQLError) {
      guard flavor == .mariadb else {
        try session.execute("ALTER USER \(account) DISCARD OLD PASSWORD")
        return
      }
      let definition: String = try texts("SHOW CREATE USER \(account)").first ?? ""
      let hashes: [Substring] = definition.matches(of: /\*[0-9A-F]{40}/).map(\.output)
      if hashes.count == 2 { try session.execute("ALTER USER \(account) IDENTIFIED BY PASSWORD '\(hashes[0])'") }
    }
  }
#endif
