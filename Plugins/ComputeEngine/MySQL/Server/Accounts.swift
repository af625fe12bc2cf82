#if MySQL
  /// The statements that create the accounts of a database.
  ///
  /// Only the cluster's own account is granted the privilege to change the server's global variables. The master user
  /// exists twice with the same privileges: once for the network, with a password that users may change, and once for
  /// the local socket, which this process uses.
  struct Accounts: Sendable {
    static let clusterUser = "borealisadmin"
    static let superuserRole: String = "rds_superuser_role"

    let flavor: MySQLFlavor
    let master: String
    /// The password of the cluster's account, and of the master user on the socket.
    let clusterPassword: String
    /// The statements that give the master user its current password before the server accepts connections.
    var masterReset: [String] = []

    /// The statements that create or reset the cluster's account and the master user's account for the socket.
    ///
    /// They run at every start, so that the cluster can log in even if a user has changed or dropped these accounts.
    var ownStatements: [String] {
      let (admin, local) = ("'\(Self.clusterUser)'@'%'", "'\(master)'@'localhost'")
      return create(admin, password: clusterPassword) + ["GRANT ALL ON *.* TO \(admin) WITH GRANT OPTION"]
        + create(local, password: clusterPassword) + grants(to: local)
    }
    /// Returns the statements that create the master user, or give it a new password.
    func masterStatements(password: String) -> [String] {
      create("'\(master)'@'%'", password: password, connections: 0) + grants(to: "'\(master)'@'%'")
        + (flavor == .mysql ? ["ALTER USER '\(master)'@'%' DISCARD OLD PASSWORD"] : [])
    }
    /// The statements that create MySQL's role with the privileges of the master user, which must not exist yet.
    ///
    /// It gets its name last, so that a crash cannot leave it with write access to the grant tables.
    var superuserRoleStatements: [String] {
      let draft: String = "borealis_new_role"
      return ["DROP ROLE IF EXISTS \(draft)", "CREATE ROLE \(draft)"] + grants(to: draft)
        + ["RENAME USER \(draft) TO \(Self.superuserRole)"]
    }
    /// The change that restores the accounts of `ownStatements` while the server runs.
    var restoration: AccountChange {
      AccountChange(
        flavor: flavor, statements: ownStatements, accounts: [(Self.clusterUser, "%"), (master, "localhost")])
    }

    /// Creates or resets an account with a limit of `connections`; 0 selects the server's `max_user_connections`.
    private func create(_ account: String, password: String, connections: Int = 100_000) -> [String] {
      let identified = "IDENTIFIED BY \(BoundStatement.quoted(password))"
      // The limits on password reuse are turned off, because `ownStatements` sets the same password at every start.
      let policy = flavor == .mysql ? " PASSWORD HISTORY 0 PASSWORD REUSE INTERVAL 0 DAY" : ""
      return [
        "CREATE USER IF NOT EXISTS \(account) \(identified)",
        "ALTER USER \(account) \(identified) REQUIRE NONE WITH MAX_USER_CONNECTIONS \(connections) "
          + "ACCOUNT UNLOCK PASSWORD EXPIRE NEVER\(policy)",
      ]
    }
    /// The privileges that change a database.
    static let changes: String =
      "INSERT, UPDATE, DELETE, CREATE, DROP, REFERENCES, INDEX, ALTER, CREATE VIEW, CREATE ROUTINE, "
      + "ALTER ROUTINE, EVENT, TRIGGER"

    /// Returns the global privileges of the master user, separated by commas.
    static func masterPrivileges(_ flavor: MySQLFlavor) -> String {
      let others =
        "SELECT, RELOAD, PROCESS, SHOW DATABASES, CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, "
        + "REPLICATION SLAVE, REPLICATION CLIENT, SHOW VIEW, CREATE USER"
      let own =
        flavor == .mysql
        ? "CREATE ROLE, DROP ROLE, ROLE_ADMIN, SHOW_ROUTINE, XA_RECOVER_ADMIN, APPLICATION_PASSWORD_ADMIN"
        : "DELETE HISTORY, SLAVE MONITOR"
      return "\(changes), \(others), \(own)"
    }

    private func grants(to account: String) -> [String] {
      let grant = "GRANT \(Self.masterPrivileges(flavor)) ON *.* TO \(account) WITH GRANT OPTION"
      // Write access to the grant tables would let the user gain every privilege, so it is revoked on MySQL. MariaDB
      // cannot exclude a database from a global grant, so the user keeps that access there.
      guard flavor == .mysql else { return [grant] }
      return [grant] + ["mysql", "query_rewrite"].map { "REVOKE \(Self.changes) ON \($0).* FROM \(account)" }
    }
  }
#endif
