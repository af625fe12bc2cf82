/// The statements with which the proxy discards session state after each transaction.
///
/// They discard what `DISCARD ALL` does except PgBouncer's own prepared statements, and report the state in the server
/// log, once for each server connection. Names are qualified, because the owner of a database chooses `search_path`.
enum SessionReset {
  /// The beginning of the warning that reports session state.
  static let warning = "the proxy has discarded "
  /// The server parameter that holds `block`, because PgBouncer sends no reset query above 500 bytes.
  static let parameter = "borealis.session_reset"

  /// Runs `block` only if `check` fails or is not prepared, because compiling it takes longer than many transactions.
  ///
  /// PgBouncer ignores an error of this query and would reuse the connection, so any other error ends the backend.
  static let query = """
    SET exit_on_error = on; DO $$ BEGIN SET exit_on_error = off; EXECUTE 'EXECUTE borealis_check'; \
    SET exit_on_error = on; EXCEPTION WHEN OTHERS OR query_canceled THEN \
    EXECUTE pg_catalog.current_setting('\(parameter)'); END $$; \
    CLOSE ALL; UNLISTEN *; SELECT pg_catalog.pg_advisory_unlock_all(); DISCARD TEMP; DISCARD SEQUENCES; \
    SET SESSION AUTHORIZATION DEFAULT; RESET ALL
    """
  /// Reports the state, removes the client's prepared statements, and prepares `check`.
  static let block = """
    DO $$ DECLARE before pg_catalog.text := \(settings(current)); kinds pg_catalog.text; one pg_catalog.text; BEGIN \
    SET SESSION AUTHORIZATION DEFAULT; RESET ALL; SET exit_on_error = on; \
    IF before OPERATOR(pg_catalog.<>) \(settings(current)) THEN kinds := 'settings'; END IF; \
    SET LOCAL search_path = pg_catalog, pg_temp; \
    kinds := concat_ws(', ', kinds, \(stateNames)); \
    FOR one IN SELECT name FROM \(clientStatements) LOOP EXECUTE format('DEALLOCATE %I', one); END LOOP; \
    IF kinds <> '' AND \(isMissing("borealis_reported")) THEN \
    RAISE WARNING '\(warning)% of role %', kinds, session_user; EXECUTE 'PREPARE borealis_reported AS SELECT'; END IF; \
    IF \(isMissing("borealis_check")) THEN EXECUTE $check$PREPARE borealis_check AS \(check)$check$; END IF; END $$
    """
  /// Divides by zero if the session has state.
  private static let check = """
    SELECT pg_catalog.int4div(1, (current_user OPERATOR(pg_catalog.=) session_user AND \(settings(current)) \
    OPERATOR(pg_catalog.=) \(settings { "pg_catalog.set_config('\($0)', NULL, true)" }) \
    \(states.map { "AND NOT EXISTS (SELECT FROM \($0.source))" }.joined(separator: " ")))::pg_catalog.int4)
    """

  /// The kinds of state besides settings, each with a source that has rows if the session has that state.
  private static let states: [(name: String, source: String)] = [
    ("prepared statements", clientStatements), ("LISTEN", "pg_catalog.pg_listening_channels()"),
    (
      "temporary tables",
      "pg_catalog.pg_depend WHERE refclassid OPERATOR(pg_catalog.=) 2615 "
        + "AND refobjid OPERATOR(pg_catalog.=) pg_catalog.pg_my_temp_schema()"
    ),
    (
      "advisory locks",
      "pg_catalog.pg_lock_status() WHERE locktype OPERATOR(pg_catalog.=) 'advisory' "
        + "AND pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()"
    ),
  ]
  private static let stateNames = states.map { "(SELECT '\($0.name)' FROM \($0.source) LIMIT 1)" }
    .joined(separator: ", ")
  private static let clientStatements = """
    pg_catalog.pg_prepared_statement() WHERE name OPERATOR(pg_catalog.<>) ALL ('{borealis_check,borealis_reported}') \
    AND (from_sql OR NOT pg_catalog.starts_with(name, 'PGBOUNCER_'))
    """
  private static func isMissing(_ statement: String) -> String {
    "NOT EXISTS (SELECT FROM pg_prepared_statement() WHERE name = '\(statement)')"
  }
  private static func current(_ name: String) -> String { "pg_catalog.current_setting('\(name)')" }
  /// Joins the settings whose loss is reported; comparing all of them would take longer than most transactions.
  private static func settings(_ value: (String) -> String) -> String {
    let names = ["search_path", "statement_timeout", "lock_timeout", "default_transaction_isolation", "work_mem"]
    return "pg_catalog.concat(current_user, \(names.map(value).joined(separator: ", ")))"
  }
}
