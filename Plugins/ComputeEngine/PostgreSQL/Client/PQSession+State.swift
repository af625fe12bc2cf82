import BorealisComputeEngine

// The queries with which a pooled session notices what routines do.
extension PQSession {
  func bodies(ofRoutines names: [String]) throws(SQLError) -> [SQLRow] {
    // The objects of a new database have lower OIDs than 16384.
    let sql: String = """
      SELECT pg_catalog.lower(proname), CASE WHEN lanname IN ('sql', 'plpgsql') THEN
        CASE prosrc WHEN '' THEN pg_catalog.pg_get_functiondef(p.oid) ELSE prosrc END END
      FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_language l ON l.oid = prolang
      WHERE p.oid >= 16384 AND provolatile = 'v'
        AND pg_catalog.lower(proname) = ANY (pg_catalog.string_to_array($1, pg_catalog.chr(10)))
      """
    return try query(sql, parameters: [.text(names.joined(separator: "\n"))])
  }
  func state(with variables: [String]) throws(SQLError) -> [SQLRow] {
    // The view `pg_settings` lacks the roles and the custom settings. The excluded ones affect only speed or logging.
    let sql: String = """
      SELECT 'the role', pg_catalog.concat(current_user, ' ', session_user)
      UNION ALL SELECT name, setting FROM pg_catalog.pg_settings
        WHERE source = 'session' AND name <> 'client_min_messages'
          AND category !~ '^(Query Tuning|Resource Usage|Reporting|Statistics|Write-Ahead)'
      UNION ALL SELECT 'the advisory locks', pg_catalog.concat(classid, ' ', objid) FROM pg_catalog.pg_locks
        WHERE locktype = 'advisory' AND pid = pg_catalog.pg_backend_pid()
      UNION ALL SELECT name, pg_catalog.current_setting(name, true)
        FROM pg_catalog.unnest(pg_catalog.string_to_array($1, ' ')) AS name
        WHERE pg_catalog.current_setting(name, true) <> ''
      """
    return try query(sql, parameters: [.text(variables.joined(separator: " "))])
  }
}
