#if MySQL
  /// The procedures and tables that the cluster adds to a database, with the names that Aurora gives them.
  struct SystemObjects {
    /// The version that is recorded for a database in which `statements` have run.
    ///
    /// When the statements change, raise this and `versionWithTimeZones` above all earlier values of both, so that
    /// existing databases run the new statements at their next start.
    static let version = 1
    /// The version of a database whose time zone tables have been filled, too.
    static let versionWithTimeZones = 2
    /// Selects the user's binary log retention in hours, which is NULL if it is not set.
    static let retentionQuery = "SELECT value FROM mysql.rds_configuration WHERE name = 'binlog retention hours'"

    let flavor: MySQLFlavor

    /// The statements, all of which can be repeated.
    var statements: [String] { configuration + sessions + externalSource + (flavor == .mysql ? rewriteRules : []) }

    private func procedure(_ name: String, _ parameters: String = "", _ body: String) -> [String] {
      ["DROP PROCEDURE IF EXISTS mysql.\(name)", "CREATE PROCEDURE mysql.\(name)(\(parameters)) BEGIN \(body) END"]
    }
    private func refuse(if condition: String, _ message: String) -> String {
      "IF \(condition) THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = \(BoundStatement.quoted(message)); END IF; "
    }
    /// The SQL that makes a procedure fail when it is called on a reader.
    ///
    /// A reader's `read_only` setting would not stop the procedure from writing, because procedures run as the
    /// cluster's own account, which is exempt from that setting.
    private var onWriter: String { refuse(if: "@@GLOBAL.read_only", "call this procedure on the writer") }

    private var configuration: [String] {
      [
        """
        CREATE TABLE IF NOT EXISTS mysql.rds_configuration (name VARCHAR(100) PRIMARY KEY, value INT, \
        description VARCHAR(300) NOT NULL) ENGINE = InnoDB
        """,
        """
        INSERT IGNORE INTO mysql.rds_configuration VALUES ('binlog retention hours', NULL, \
        'The hours for which binary logs are kept. With NULL, the newest 256 MiB are kept.')
        """,
      ]
        + procedure("rds_show_configuration", "", "SELECT name, value, description FROM mysql.rds_configuration;")
        + procedure(
          "rds_set_configuration", "setting VARCHAR(100), hours INT",
          onWriter
            + refuse(if: "NOT setting <=> 'binlog retention hours'", "the only setting is 'binlog retention hours'")
            + refuse(if: "hours NOT BETWEEN 1 AND 2160", "the value must be NULL, or from 1 to 2160")
            + "UPDATE mysql.rds_configuration SET value = hours WHERE name = 'binlog retention hours';")
    }

    private var sessions: [String] {
      let isOwn = """
        EXISTS (SELECT 1 FROM information_schema.processlist \
        WHERE id = thread AND user IN ('\(Accounts.clusterUser)', 'system user', 'event_scheduler'))
        """
      return [("rds_kill", "CONNECTION"), ("rds_kill_query", "QUERY")].flatMap { name, kind in
        procedure(
          name, "thread BIGINT",
          refuse(if: isOwn, "the sessions of the cluster and of the server cannot be killed") + "KILL \(kind) thread;")
      }
    }

    /// The procedures that make the writer replicate from an external server.
    ///
    /// The replication applier has every privilege, so the source has to be trusted. MariaDB's procedure takes a GTID
    /// instead of a file position, because MariaDB stores only the GTID atomically with the replicated changes.
    private var externalSource: [String] {
      let (change, prefix) = flavor.changeSource
      let (name, parameters, preparation, position) =
        flavor == .mysql
        ? (
          "rds_set_external_source", "log_file VARCHAR(255), log_position BIGINT", "",
          """
          SOURCE_LOG_FILE = ', QUOTE(log_file), ', SOURCE_LOG_POS = ', log_position, ', SOURCE_AUTO_POSITION = 0, \
          GET_SOURCE_PUBLIC_KEY = 1, ASSIGN_GTIDS_TO_ANONYMOUS_TRANSACTIONS = LOCAL
          """
        )
        : (
          "rds_set_external_master_gtid", "gtid VARCHAR(4096)", "SET GLOBAL gtid_slave_pos = gtid; ",
          "MASTER_USE_GTID = slave_pos"
        )
      let statement = """
        CONCAT('\(change) \(prefix)_HOST = ', QUOTE(host), ', \(prefix)_PORT = ', port, ', \(prefix)_USER = ', \
        QUOTE(account), ', \(prefix)_PASSWORD = ', QUOTE(secret), ', \(prefix)_SSL = ', encrypts <> 0, ', \(position)')
        """
      return procedure(
        name, "host VARCHAR(255), port INT, account VARCHAR(96), secret VARCHAR(96), \(parameters), encrypts INT",
        onWriter + preparation + "SET @rds_statement = \(statement); PREPARE rds_statement FROM @rds_statement; "
          + "SET @rds_statement = NULL; EXECUTE rds_statement; DEALLOCATE PREPARE rds_statement;")
        + procedure("rds_start_replication", "", onWriter + "START REPLICA;")
        + procedure("rds_stop_replication", "", onWriter + "STOP REPLICA;")
        + procedure("rds_reset_external_source", "", onWriter + "STOP REPLICA; RESET REPLICA ALL;")
    }

    /// The rules that make queries of `innodb_read_only` return the value of `read_only`.
    ///
    /// Clients recognize Aurora's readers by `innodb_read_only`. A reader here cannot enable that variable, because it
    /// must write to InnoDB to apply the writer's binary log.
    private var rewriteRules: [String] {
      let rules = [
        ("SELECT @@innodb_read_only", "`@@innodb_read_only`"),
        ("SELECT @@global.innodb_read_only", "`@@global.innodb_read_only`"),
        ("SELECT @@global.innodb_read_only read_only", "read_only"),
      ]
      return [
        "CREATE DATABASE IF NOT EXISTS query_rewrite",
        """
        CREATE TABLE IF NOT EXISTS query_rewrite.rewrite_rules (id INT AUTO_INCREMENT PRIMARY KEY, \
        pattern VARCHAR(5000) COLLATE utf8mb4_bin NOT NULL, pattern_database VARCHAR(20) COLLATE utf8mb4_bin, \
        replacement VARCHAR(5000) COLLATE utf8mb4_bin NOT NULL, \
        enabled ENUM('YES', 'NO') COLLATE utf8mb4_bin NOT NULL DEFAULT 'YES', message VARCHAR(1000) COLLATE utf8mb4_bin, \
        pattern_digest VARCHAR(64), normalized_pattern VARCHAR(100)) ENGINE = InnoDB
        """,
        "DELETE FROM query_rewrite.rewrite_rules",
        "INSERT INTO query_rewrite.rewrite_rules (pattern, replacement) VALUES "
          + rules.map { "('\($0)', 'SELECT @@global.read_only AS \($1)')" }.joined(separator: ", "),
        "CREATE FUNCTION IF NOT EXISTS load_rewrite_rules RETURNS STRING SONAME 'rewriter.so'",
        "DO load_rewrite_rules()",
      ]
    }
  }
#endif
