import Borealis

/// The SQL with which `ReaderComparison` checks that a SQLite or PostgreSQL reader has the same data as the writer.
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
  /// The query for the writer's replication position: a volume LSN or a WAL position.
  let position: String
  /// Returns whether a reader has reached a position.
  let hasReached: (String, Query) throws -> Bool
  /// Returns the statements that keep other sessions from changing a table until the session ends.
  let lock: (String) -> [String]
  /// Returns the statements that take a transaction snapshot in which a table can be read later.
  let snapshot: (String) -> [String]
  /// Returns the queries for a table's rows and for its indexes on columns, or for their checksums.
  ///
  /// Their results are compared regardless of order.
  let parts: (String, Query) throws -> [(title: String, query: String)]

  static var sqlite: ComparisonDialect {
    ComparisonDialect(
      setup: ["PRAGMA busy_timeout = \(lockSeconds * 1000)"],
      tables: { query in
        try query("SELECT name FROM sqlite_master WHERE type = 'table' AND rootpage > 0 ORDER BY 1")
          .map(\.[0].asSQLIdentifier)
      }, position: "PRAGMA volume_lsn",
      hasReached: { position, query in
        try query("PRAGMA volume_lsn").contains { UInt64($0[0]) ?? 0 >= UInt64(position) ?? .max }
      }, lock: { _ in ["BEGIN IMMEDIATE"] }, snapshot: { ["BEGIN", "SELECT 1 FROM \($0) LIMIT 1"] },
      parts: { table, query in
        let indexes = try query("PRAGMA index_list(\(table))").filter { $0[4] == "0" }.map(\.[1].asSQLIdentifier)
        return try [("its rows", "SELECT * FROM \(table)")]
          + indexes.compactMap { index in
            // A negative column number stands for an expression, which could need a function of the application.
            let columns = try query("PRAGMA index_info(\(index))")
            guard !columns.isEmpty, !columns.contains(where: { $0[1].hasPrefix("-") }) else { return nil }
            let names = columns.map(\.[2].asSQLIdentifier).joined(separator: ", ")
            return ("its index \(index)", "SELECT \(names) FROM \(table) INDEXED BY \(index)")
          }
      })
  }

  static var postgreSQL: ComparisonDialect {
    // Unlogged tables are left out, because their rows are not replicated to readers.
    let tables = """
      SELECT oid::regclass::text FROM pg_class \
      WHERE relkind IN ('r', 'm') AND relpersistence = 'p' AND relispopulated AND oid >= 16384 ORDER BY 1
      """
    return ComparisonDialect(
      setup: [
        "SET search_path = pg_catalog", "SET TimeZone = 'UTC'", "SET statement_timeout = 0", "SET enable_sort = off",
        "SET enable_incremental_sort = off", "SET jit = off",
      ],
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
      parts: { table, query in
        let digest = "SELECT count(*), sum(hashtextextended(ROW(t.*)::text, 0))::text FROM"
        return try [("its rows", "\(digest) ONLY \(table) t")]
          + query(postgreSQLIndexes(of: table)).map {
            ("its index \($0[0])", "\(digest) (SELECT \($0[1]) FROM ONLY \(table) ORDER BY \($0[2])) t")
          }
      })
  }
  /// Selects the name, the columns and the order of each B-tree index on plain columns of a table.
  ///
  /// A query in that order reads the index, because the sessions do not sort. Expressions, predicates and other
  /// operator classes are left out, because they would run functions of users in the session of a superuser.
  private static func postgreSQLIndexes(of table: String) -> String {
    """
    SELECT indexrelid::regclass::text, string_agg(format('%I AS c%s', attname, n), ', ' ORDER BY n), \
    string_agg(n || CASE flags & 1 WHEN 1 THEN ' DESC' ELSE '' END \
    || CASE flags & 2 WHEN 2 THEN ' NULLS FIRST' ELSE ' NULLS LAST' END, ', ' ORDER BY n) \
    FROM pg_index CROSS JOIN unnest(indkey::int2[], indoption::int2[], indclass::oid[], indcollation::oid[]) \
    WITH ORDINALITY AS k (number, flags, class, sorting, n) \
    JOIN pg_attribute ON attrelid = indrelid AND attnum = number JOIN pg_opclass AS c ON c.oid = class \
    WHERE indrelid = E'\(table.escaping("'\\", with: "\\"))'::regclass AND indisvalid AND indpred IS NULL \
    AND indexprs IS NULL GROUP BY indexrelid HAVING bool_and(opcdefault AND c.oid < 16384 AND sorting = attcollation \
    AND opcmethod = (SELECT oid FROM pg_am WHERE amname = 'btree')) ORDER BY 1
    """
  }
}
