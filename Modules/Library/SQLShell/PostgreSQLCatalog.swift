/// The queries of PostgreSQL's system catalogs behind the shell's commands `.tables` and `.indexes`.
struct PostgreSQLCatalog: ServerCatalog {
  let dumpProgram = "pg_dump"
  let clientAdvice = "psql; run borealis sql without --mode"
  let importAdvice = "PostgreSQL; use \"\\copy TABLE FROM 'FILE' CSV HEADER\""

  /// Tables and views, with their schema if it is not in the search path.
  func tables(_ pattern: String?) -> String { relations("'r', 'p', 'v', 'm', 'f'", "c.relname", pattern) }
  /// Indexes, optionally of one table.
  func indexes(_ table: String?) -> String {
    relations(
      "'i', 'I'", "(SELECT t.relname FROM pg_index x JOIN pg_class t ON t.oid = indrelid WHERE indexrelid = c.oid)",
      table)
  }
  private func relations(_ kinds: String, _ name: String, _ pattern: String?) -> String {
    let condition = pattern.map { " AND \(name) ILIKE \(SQLDump.quoted($0))" } ?? ""
    return """
      SELECT CASE WHEN pg_table_is_visible(c.oid) THEN '' ELSE quote_ident(n.nspname) || '.' END || quote_ident(c.relname)
      FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
      WHERE c.relkind IN (\(kinds)) AND n.nspname NOT LIKE 'pg\\_%' AND n.nspname <> 'information_schema'\(condition) ORDER BY 1
      """
  }
}
