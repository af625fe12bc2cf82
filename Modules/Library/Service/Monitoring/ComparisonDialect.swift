/// The engine-specific SQL with which `ReaderComparison` checks that a reader has the same rows as the writer.
///
/// To rule out concurrent writes as the cause of a difference, the comparison locks the table on the writer, waits
/// until the reader has reached the writer's position, and takes a transaction snapshot on both instances.
struct ComparisonDialect {
  /// Runs a statement, and returns its values as texts.
  typealias Query = (String) throws -> [[String]]

  /// The seconds for which the comparison waits for a table's lock, and for which it then waits for a reader.
  static let lockSeconds = 2

  /// The first statements of each session.
  let setup: [String]
  /// Returns the quoted names of the user's tables.
  let tables: (Query) throws -> [String]
  /// The query for the writer's replication position: a volume LSN, a WAL position or a GTID set.
  let position: String
  /// Returns whether a reader has reached a position.
  let hasReached: (String, Query) throws -> Bool
  /// Returns the statements that keep other sessions from changing a table until the session ends.
  let lock: (String) -> [String]
  /// Returns the statements that take a transaction snapshot in which a table can be read later.
  let snapshot: (String) -> [String]
  /// Returns a query for a table's rows or their checksum, whose results are compared regardless of order.
  let contents: (String, Query) throws -> String

  static var sqlite: ComparisonDialect {
    ComparisonDialect(
      setup: ["PRAGMA busy_timeout = \(lockSeconds * 1000)"],
      tables: { query in
        try query("SELECT name FROM sqlite_master WHERE type = 'table' AND rootpage > 0 ORDER BY 1")
          .map { quoted($0[0], with: "\"") }
      }, position: "PRAGMA volume_lsn",
      hasReached: { position, query in
        try query("PRAGMA volume_lsn").contains { UInt64($0[0]) ?? 0 >= UInt64(position) ?? .max }
      }, lock: { _ in ["BEGIN IMMEDIATE"] }, snapshot: { ["BEGIN", "SELECT 1 FROM \($0) LIMIT 1"] },
      contents: { table, _ in "SELECT * FROM \(table)" })
  }

  static var postgreSQL: ComparisonDialect {
    // Unlogged tables are left out, because their rows are not replicated to readers.
    let tables = """
      SELECT oid::regclass::text FROM pg_class \
      WHERE relkind IN ('r', 'm') AND relpersistence = 'p' AND relispopulated AND oid >= 16384 ORDER BY 1
      """
    return ComparisonDialect(
      setup: ["SET search_path = pg_catalog", "SET TimeZone = 'UTC'", "SET statement_timeout = 0"],
      tables: { query in try query(tables).map { $0[0] } },
      // `txid_current()` gives the transaction an ID, so that its commit makes the writer flush and send its WAL.
      // Readers need that WAL to reach the position.
      position: "SELECT pg_current_wal_insert_lsn()::text, txid_current()",
      hasReached: { position, query in try query("SELECT (pg_last_wal_replay_lsn() >= '\(position)')::int") == [["1"]]
      },
      lock: { table in
        [
          "SET lock_timeout = '\(lockSeconds)s'", "SET idle_in_transaction_session_timeout = '\(2 * lockSeconds)s'",
          "BEGIN READ WRITE", "LOCK TABLE ONLY \(table) IN SHARE MODE",
        ]
      }, snapshot: { ["BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT 1 FROM ONLY \($0) LIMIT 0"] },
      contents: { table, _ in "SELECT count(*), sum(hashtextextended(ROW(t.*)::text, 0))::text FROM ONLY \(table) t" })
  }

  static func mySQL(isMariaDB: Bool) -> ComparisonDialect {
    let tables = """
      SELECT table_schema, table_name FROM information_schema.tables \
      WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') \
      AND table_schema NOT IN ('mysql', 'sys', 'performance_schema', 'query_rewrite') ORDER BY 1, 2
      """
    return ComparisonDialect(
      setup: ["SET sql_mode = '', sql_select_limit = 18446744073709551615"],
      tables: { query in try query(tables).map { $0.map { quoted($0, with: "`") }.joined(separator: ".") } },
      position: isMariaDB ? "SELECT @@GLOBAL.gtid_binlog_pos" : "SELECT @@GLOBAL.gtid_executed",
      hasReached: { position, query in
        let function = isMariaDB ? "MASTER_GTID_WAIT" : "WAIT_FOR_EXECUTED_GTID_SET"
        return try query("SELECT \(function)('\(position)', 0.1)") == [["0"]]
      },
      // With autocommit off, `LOCK TABLES` takes an InnoDB table lock in addition to the server's lock. The InnoDB lock
      // also keeps XA commits and foreign key cascades from changing the table.
      lock: { table in
        let timeouts = "lock_wait_timeout = \(lockSeconds), innodb_lock_wait_timeout = \(lockSeconds)"
        return [
          "SET autocommit = 0, innodb_table_locks = 1, \(timeouts), wait_timeout = \(2 * lockSeconds)",
          "LOCK TABLES \(table) READ",
        ]
      },
      snapshot: { table in
        [
          "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "START TRANSACTION WITH CONSISTENT SNAPSHOT",
          "SELECT 1 FROM \(table) LIMIT 0",
        ]
      },
      contents: { table, query in
        let columns = try query("SHOW COLUMNS FROM \(table)").filter { !$0[5].contains("VIRTUAL") }.map { column in
          let name = quoted(column[0], with: "`")
          let value = column[1].hasPrefix("timestamp") ? "UNIX_TIMESTAMP(\(name))" : name
          return "IFNULL(SHA2(CAST(\(value) AS BINARY), 256), '-')"
        }
        let digest = "CONV(LEFT(SHA2(CONCAT(\(columns.joined(separator: ", "))), 256), 15), 16, 10)"
        return "SELECT COUNT(*), SUM(CAST(\(digest) AS UNSIGNED)) FROM \(table)"
      })
  }

  private static func quoted(_ name: String, with quote: Unicode.Scalar) -> String {
    let doubled = name.unicodeScalars.flatMap { $0 == quote ? [$0, $0] : [$0] }
    return String(String.UnicodeScalarView([quote] + doubled + [quote]))
  }
}
