#if MySQL
  /// The procedures and tables that the cluster adds to a database, with the names that Aurora gives them.
  struct SystemObjects {
    /// The version that is recorded for a database in which `statements` have run.
    ///
    /// It is odd, and the next number means that the time zone tables have been filled, too. When the statements
    /// change, raise it by 2, so that existing databases run the new statements at their next start.
    static let version = 3
    /// Selects the user's binary log retention in hours, which is NULL if it is not set.
    static let retentionQuery = "SELECT value FROM mysql.rds_configuration WHERE name = 'binlog retention hours'"
    /// The view that stores the retention; Plugins/ComputeEngine/MySQL.md explains why it is not a table.
    static let retentionView: String = "mysql.rds_borealis_retention"
    /// The replication filter for the tables and views of RDS, and for those of another cluster.
    static let tablePattern: String = #"mysql.rds\_%"#

    let flavor: MySQLFlavor
    /// The retention that the database has now.
    var retentionHours: Int?

    /// The statements, all of which can be repeated.
    var statements: [String] { configuration + sessions + externalSource + replicationControl }

    private func procedure(_ name: String, _ parameters: String = "", _ body: String) -> [String] {
      ["DROP PROCEDURE IF EXISTS mysql.\(name)", "CREATE PROCEDURE mysql.\(name)(\(parameters)) BEGIN \(body) END"]
    }
    private func refuse(if condition: String, _ message: String) -> String {
      "IF \(condition) THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = \(BoundStatement.quoted(message)); END IF; "
    }
    /// The beginning of a procedure that changes something: it fails on a reader, and otherwise commits as DDL does.
    ///
    /// A reader's `read_only` setting would not stop the procedure from writing, because procedures run as the
    /// cluster's own account, which is exempt from that setting.
    private var onWriter: String { refuse(if: "@@GLOBAL.read_only", "call this procedure on the writer") + commit }
    private var commit: String { "COMMIT AND NO CHAIN NO RELEASE; " }
    /// Returns the SQL that runs the statement which `expression` yields.
    private func run(_ expression: String) -> String {
      "SET @rds_statement = \(expression); PREPARE rds_statement FROM @rds_statement; SET @rds_statement = NULL; "
        + "EXECUTE rds_statement; DEALLOCATE PREPARE rds_statement; "
    }
    private func store(_ record: SourceRecord) -> String { record.statement + "; " }

    private var configuration: [String] {
      let create: String = "CREATE OR REPLACE SQL SECURITY INVOKER VIEW"
      let (head, tail): (String, String) = ("\(create) \(Self.retentionView) AS SELECT CAST(", " AS SIGNED) AS hours")
      return [
        head + (retentionHours.map { "\($0)" } ?? "NULL") + tail,
        // Migration: the databases of releases up to 0.5.0, in which this is a table.
        "DROP TABLE IF EXISTS mysql.rds_configuration",
        """
        \(create) mysql.rds_configuration AS SELECT 'binlog retention hours' AS name, hours AS value, \
        'The hours for which binary logs are kept. With NULL, the newest 256 MiB are kept.' AS description \
        FROM \(Self.retentionView)
        """,
      ]
        + procedure("rds_show_configuration", "", "SELECT name, value, description FROM mysql.rds_configuration;")
        + procedure(
          "rds_set_configuration", "setting VARCHAR(100), hours INT",
          refuse(if: "NOT setting <=> 'binlog retention hours'", "the only setting is 'binlog retention hours'")
            + refuse(if: "hours NOT BETWEEN 1 AND 2160", "the value must be NULL, or from 1 to 2160") + onWriter
            + run("CONCAT('\(head)', COALESCE(hours, 'NULL'), '\(tail)')"))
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
        QUOTE(account), ', \(prefix)_PASSWORD = ', QUOTE(secret), ', \(prefix)_SSL = ', encrypts <> 0, \
        ', \(flavor.sourceRetries), \(position)')
        """
      let login: String = "host VARCHAR(255), port INT, account VARCHAR(96), secret VARCHAR(96)"
      let body: String = onWriter + preparation + run(statement) + store(.stopped)
      let advice: String = "call mysql.rds_set_external_master_gtid with the source's BINLOG_GTID_POS(file, position)"
      return procedure(name, "\(login), \(parameters), encrypts INT", body)
        + procedure(
          "rds_set_external_master", "\(login), log_file VARCHAR(255), log_position BIGINT, encrypts INT",
          flavor == .mysql ? body : refuse(if: "TRUE", advice))
    }

    /// The procedures that start and stop that replication, and record it for the next writer.
    private var replicationControl: [String] {
      // The parameter may have been changed since the server was started without workers.
      let start: String =
        (flavor == .mysql ? "SET GLOBAL replica_parallel_workers = 0; " : "") + "START REPLICA; " + store(.running)
      // The first record keeps `ExternalReplicationMonitor` from starting the threads again, and the second corrects
      // what it has recorded if they took long to stop.
      let stop: String = onWriter + store(.stopped) + "STOP REPLICA; " + store(.stopped)
      let reset: String = stop + "RESET REPLICA ALL; " + store(.stopped)
      // A procedure cannot read the applier's error, so it waits for `ExternalReplicationMonitor` to record it. The
      // lock keeps two callers from both skipping for the same error.
      let skip: String = """
        DECLARE attempts INT DEFAULT 50; DECLARE has_failed INT DEFAULT 0; \
        DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN DO RELEASE_LOCK('rds_skip_repl_error'); RESIGNAL; END; \(onWriter)\
        \(refuse(if: "NOT GET_LOCK('rds_skip_repl_error', 0) <=> 1", "another session is skipping a transaction"))\
        REPEAT SELECT can_skip INTO has_failed FROM \(SourceRecord.view); \(commit)SET attempts = attempts - 1; \
        DO SLEEP(IF(has_failed, 0, 0.1)); UNTIL has_failed OR attempts = 0 END REPEAT; \
        \(refuse(if: "NOT has_failed", "replication has not failed at a transaction; if you have stopped it, start it first"))\
        STOP REPLICA; SET GLOBAL \(flavor == .mysql ? "sql_replica_skip_counter" : "sql_slave_skip_counter") = 1; \
        \(start)DO RELEASE_LOCK('rds_skip_repl_error');
        """
      return procedure("rds_start_replication", "", onWriter + start)
        + procedure("rds_stop_replication", "", stop)
        + procedure("rds_reset_external_source", "", reset) + procedure("rds_reset_external_master", "", reset)
        + procedure("rds_skip_repl_error", "", skip)
    }

    /// The rules that make queries of `innodb_read_only` return the value of `read_only`.
    ///
    /// Clients recognize Aurora's readers by `innodb_read_only`. A reader here cannot enable that variable, because it
    /// must write to InnoDB to apply the writer's binary log.
    ///
    /// Only a new MySQL database gets them, because the plugin logs its own updates of the table, even without
    /// `sql_log_bin`, and those would stop an external replica.
    static var rewriteRules: [String] {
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
