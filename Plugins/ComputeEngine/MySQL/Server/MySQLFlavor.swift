#if MySQL
  import BorealisComputeEngine

  /// A family of servers that the MySQL engine runs; neither can open the files of the other.
  public struct MySQLFlavor: Hashable, Sendable {
    /// Oracle's MySQL, version 8.0.30 or later.
    public static let mysql = MySQLFlavor(name: "mysql", title: "MySQL")
    /// MariaDB, version 10.11 or later.
    public static let mariadb = MySQLFlavor(name: "mariadb", title: "MariaDB")

    /// The name of the engine: `mysql` or `mariadb`.
    public let name: String
    /// The name of the product.
    public let title: String
  }

  // The statements of replication, in which the flavors differ.
  extension MySQLFlavor {
    /// Asks a writer for the GTID position of everything that it has committed.
    var writtenPosition: String { self == .mysql ? "SELECT @@GLOBAL.gtid_executed" : "SELECT @@GLOBAL.gtid_binlog_pos" }
    /// Two SQL expressions that select the prefix of the GTIDs that the server assigns, and the GTID position of
    /// everything that it has committed.
    var commitColumns: String {
      self == .mysql
        ? "CONCAT(@@GLOBAL.server_uuid, ':'), @@GLOBAL.gtid_executed"
        : "CONCAT(@@GLOBAL.gtid_domain_id, '-'), @@GLOBAL.gtid_binlog_pos"
    }
    /// Asks a reader for the GTID position that it has applied.
    ///
    /// MySQL gives a client's `FLUSH` statement a GTID even on a reader. No other server has it, so it is left out.
    var appliedPosition: String {
      self == .mysql
        ? "SELECT GTID_SUBTRACT(@@GLOBAL.gtid_executed, CONCAT(@@GLOBAL.server_uuid, ':1-\(Int64.max - 1)'))"
        : "SELECT @@GLOBAL.gtid_slave_pos"
    }
    /// Waits for at most `$2` seconds until a reader has applied the position `$1`, and returns 1 if it has.
    var waitForPosition: String {
      self == .mysql ? "SELECT WAIT_FOR_EXECUTED_GTID_SET($1, $2) = 0" : "SELECT MASTER_GTID_WAIT($1, $2) = 0"
    }
    var reloadCertificate: String { self == .mysql ? "ALTER INSTANCE RELOAD TLS" : "FLUSH LOCAL SSL" }
    /// The statement that configures replication, and the prefix of its options.
    var changeSource: (statement: String, prefix: String) {
      self == .mysql ? ("CHANGE REPLICATION SOURCE TO", "SOURCE") : ("CHANGE MASTER TO", "MASTER")
    }
    /// The options with which a writer keeps trying to reach an external source; MySQL 8.4 would give up after ten
    /// attempts.
    var sourceRetries: String {
      self == .mysql ? "SOURCE_CONNECT_RETRY = 5, SOURCE_RETRY_COUNT = 1000000000" : "MASTER_CONNECT_RETRY = 5"
    }

    /// Returns the statements that make a reader's server replicate from `writer`, starting at its recovered GTIDs.
    func follow(_ writer: EngineAddress, password: String, authority: String) -> [String] {
      let own = self == .mysql ? ["AUTO_POSITION = 1", "RETRY_COUNT = 1000000000"] : ["USE_GTID = slave_pos"]
      let options =
        own + [
          "HOST = \(BoundStatement.quoted(writer.host))", "PORT = \(writer.port)", "USER = '\(Accounts.clusterUser)'",
          "PASSWORD = \(BoundStatement.quoted(password))", "SSL = 1", "SSL_CA = \(BoundStatement.quoted(authority))",
          "SSL_VERIFY_SERVER_CERT = 1", "CONNECT_RETRY = 1", "HEARTBEAT_PERIOD = 3",
        ]
      let change = changeSource.statement + " " + options.map { "\(changeSource.prefix)_\($0)" }.joined(separator: ", ")
      // The reset removes any settings for an external source, which the reader has inherited with the writer's files.
      return ["RESET REPLICA ALL"] + (self == .mysql ? [] : ["SET GLOBAL gtid_slave_pos = @@GLOBAL.gtid_binlog_pos"])
        + [change] + (self == .mysql ? ["SET GLOBAL super_read_only = ON"] : []) + ["START REPLICA"]
    }
  }
#endif
