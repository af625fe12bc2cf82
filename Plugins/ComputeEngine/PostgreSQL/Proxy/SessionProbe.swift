import BorealisSystem

/// Builds the query with which the proxy finds out what state a session has, and holds the query's result.
///
/// Names and values are sent as hexadecimal UTF-8, so they do not depend on the client's encoding and cannot inject
/// SQL.
struct SessionProbe {
  /// A setting that the proxy can carry to another server connection.
  struct Setting: Equatable {
    let name: [UInt8]
    let value: [UInt8]
  }
  /// What a database's *routines*, its functions and procedures, may do to a session according to their source code.
  struct Routines {
    /// A text that changes with each change of a routine.
    var fingerprint: [UInt8] = []
    var mayChangeState = true
    /// The names of the custom settings, such as `app.tenant`, that occur in the routines' source code.
    ///
    /// The query must ask for such settings by name, because `pg_settings` does not list them.
    var settingNames: [[UInt8]] = []
  }

  private(set) var settings: [Setting] = []
  /// Whether the session has state that cannot be carried to another server connection, or the query has failed.
  var isBound = false
  /// The routines' fingerprint, or nil if the query did not examine the routines.
  ///
  /// `changed` describes what the routines may do to a session, and is nil if the fingerprint has not changed.
  private(set) var survey: (fingerprint: [UInt8], changed: Routines?)?

  /// Adds a row of the query's result.
  ///
  /// The first column is `s` for a setting, `f` for the routines' fingerprint, and `b` for state that sets `isBound`.
  mutating func add(_ row: [[UInt8]?]) {
    let texts = row.map { $0.flatMap { [UInt8](hexDigits: Substring(decoding: $0, as: UTF8.self)) } }
    guard texts.count == 3, let name = texts[1] else { return isBound = true }
    switch row[0]?.first.map(Unicode.Scalar.init) {
    case "s": settings.append(Setting(name: name, value: texts[2] ?? []))
    case "f":
      let changed = texts[2].map { found in
        Routines(
          fingerprint: name, mayChangeState: !found.isEmpty,
          settingNames: found.split(separator: UInt8(ascii: " ")).map(Array.init))
      }
      survey = (name, changed)
    default: isBound = true
    }
  }

  /// Returns the query, which also examines the routines if it is given their last known `fingerprint`.
  static func query(customSettings: [[UInt8]], fingerprint: [UInt8]?) -> String {
    // Settings are restored in the order of the rows. `role` is sorted last, because the role that it selects may lack
    // the privilege to change the other settings.
    """
    WITH known AS MATERIALIZED (SELECT name, setting, source, context FROM pg_catalog.pg_settings) \
    SELECT kind, \(hexadecimal("name")), \(hexadecimal("value")) FROM ( \
    SELECT CASE context WHEN 'user' THEN 's' ELSE 'b' END, name, setting FROM known \
    WHERE source = 'session' AND name <> ALL (\(ownSettings)) \
    UNION ALL SELECT 's', n, pg_catalog.current_setting(n, true) \
    FROM pg_catalog.unnest(ARRAY[\(customSettings.map(literal).joined(separator: ", "))]::pg_catalog.text[]) n \
    WHERE pg_catalog.current_setting(n, true) IS NOT NULL AND n NOT IN (SELECT pg_catalog.lower(name) FROM known) \
    UNION ALL SELECT 's', 'role', r FROM pg_catalog.current_setting('role') r WHERE r <> 'none' \
    UNION ALL SELECT 'b', '', '' WHERE \(boundStates.map { "EXISTS (SELECT FROM \($0))" }.joined(separator: " OR ")) \
    \(fingerprint.map(survey) ?? "")) state (kind, name, value) ORDER BY name = 'role', 2
    """
  }
  /// Returns the statements that reset a session's settings and then apply `settings`.
  ///
  /// The session must have none of the `boundStates`, because these statements do not clear them.
  static func restoring(_ settings: [Setting]) -> String {
    let calls = settings.map { "pg_catalog.set_config(\(literal($0.name)), \(literal($0.value)), false)" }
    return "RESET ROLE; RESET ALL; DISCARD SEQUENCES; SELECT " + calls.joined(separator: ", ")
  }

  /// The settings that the query omits: those of a transaction, and `application_name`.
  ///
  /// The proxy already knows `application_name` from the server's ParameterStatus messages.
  private static let ownSettings =
    "'{application_name,transaction_isolation,transaction_read_only,transaction_deferrable}'"
  /// The FROM clauses that yield rows if the session has state that cannot move to another connection.
  private static let boundStates = [
    "pg_catalog.pg_prepared_statements WHERE from_sql", "pg_catalog.pg_cursors WHERE is_holdable",
    "pg_catalog.pg_listening_channels()",
    "pg_catalog.pg_depend WHERE refclassid = 'pg_catalog.pg_namespace'::pg_catalog.regclass "
      + "AND refobjid = pg_catalog.pg_my_temp_schema()",
    "pg_catalog.pg_locks WHERE locktype = 'advisory' AND pid = pg_catalog.pg_backend_pid()",
  ]
  /// Returns the SQL that computes the fingerprint of the user-defined routines.
  ///
  /// If the result differs from `fingerprint`, the SQL also searches the routines' source code for words that indicate
  /// a change of session state, and for the names of custom settings.
  private static func survey(_ fingerprint: [UInt8]) -> String {
    let words = #"set_config|advisory_(un)?lock|\m(set|reset|temp|temporary|pg_temp|listen|prepare|hold)\M"#
    let names = #"(?:'|\mset\s+(?:session\s+)?)"?([a-z_]\w*\.[\w.]+)"#
    return """
      UNION ALL SELECT 'f', digest, CASE WHEN digest <> \(literal(fingerprint)) THEN ( \
      SELECT coalesce(pg_catalog.string_agg(DISTINCT ' ' || coalesce(pg_catalog.lower(found[1]), ''), ''), '') \
      FROM (SELECT CASE WHEN prosrc = '' THEN pg_catalog.pg_get_functiondef(oid) ELSE prosrc END \
      FROM pg_catalog.pg_proc WHERE oid >= 16384 AND pronamespace <> 11 OFFSET 0) routine (body) \
      LEFT JOIN LATERAL pg_catalog.regexp_matches(body, $p$\(names)$p$, 'gi') found ON true \
      WHERE pg_catalog.regexp_replace(body, $p$\(#"\mupdate\M[^;]*?\mset\M"#)$p$, '', 'gi') ~* $p$\(words)$p$) END \
      FROM (SELECT pg_catalog.concat(pg_catalog.count(*), ' ', pg_catalog.sum(xmin::pg_catalog.text::bigint)) \
      FROM pg_catalog.pg_proc WHERE oid >= 16384) routines (digest)
      """
  }
  private static func hexadecimal(_ column: String) -> String {
    "pg_catalog.encode(pg_catalog.convert_to(\(column), 'UTF8'), 'hex')"
  }
  private static func literal(_ text: [UInt8]) -> String {
    "pg_catalog.convert_from(pg_catalog.decode('\(text.hexDigits)', 'hex'), 'UTF8')"
  }
}
