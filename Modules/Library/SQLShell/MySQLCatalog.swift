import BorealisSystem

/// The queries of MySQL's and MariaDB's `information_schema` behind the shell's commands `.tables` and `.indexes`.
struct MySQLCatalog: ServerCatalog {
  let dumpProgram = "mysqldump or mariadb-dump"
  let clientAdvice = "the prompt of the mysql client; run borealis sql in a terminal without --mode"
  let importAdvice = "MySQL and MariaDB; use LOAD DATA LOCAL INFILE in the mysql client"

  func tables(_ pattern: String?) -> String { names("table_name", in: "tables", pattern) }
  /// Returns a query that lists indexes as `table.index`, because an index name is unique only within its table.
  func indexes(_ table: String?) -> String { names("CONCAT(table_name, '.', index_name)", in: "statistics", table) }

  private func names(_ name: String, in view: String, _ pattern: String?) -> String {
    // The pattern is sent as a hexadecimal literal, because the escaping in a quoted string depends on `sql_mode`.
    let digits = Array((pattern ?? "%").utf8).hexDigits
    return """
      SELECT DISTINCT CAST(\(name) AS CHAR) FROM information_schema.\(view) WHERE table_schema = DATABASE()
      AND CONVERT(table_name USING utf8mb4) COLLATE utf8mb4_general_ci LIKE _utf8mb4 X'\(digits)' ORDER BY 1
      """
  }
}
