import BorealisComputeEngine

extension SessionStatement {
  private static let tuningPragmas: Set<String> = [
    "analysis_limit", "auto_vacuum", "automatic_index", "cache_size", "cache_spill", "cell_size_check",
    "checkpoint_fullfsync", "fullfsync", "journal_mode", "journal_size_limit", "locking_mode", "mmap_size", "page_size",
    "parallel_query", "secure_delete", "synchronous", "temp_store", "threads", "wal_autocheckpoint",
  ]
  private static let statePragmas: Set<String> = [
    "case_sensitive_like", "count_changes", "defer_foreign_keys", "encoding", "foreign_keys", "full_column_names",
    "ignore_check_constraints", "legacy_alter_table", "max_page_count", "query_only", "read_uncommitted",
    "recursive_triggers", "reverse_unordered_selects", "short_column_names", "trusted_schema", "writable_schema",
  ]
  /// The pragmas that set a value in the database or in the process.
  private static let storingPragmas: Set<String> = [
    "application_id", "default_cache_size", "hard_heap_limit", "schema_version", "soft_heap_limit", "user_version",
  ]

  static func sqlite(_ outline: StatementOutline) -> SessionStatement {
    var statement = SessionStatement()
    switch outline[0] {
    case "pragma": return pragma(outline)
    case "attach": statement.effect = .state
    case "detach": statement.effect = .discarding
    case "create" where createsTemporaryObject(outline, schema: "temp"): statement.effect = .state
    case "insert", "replace", "update", "delete", "with":
      if outline.hasAny(["update", "delete"]) { statement.sets = .count }
      if outline.hasAny(["into"]) { statement.sets = [.key, .count] }
    default: break
    }
    if outline.hasAny(["last_insert_rowid()"]) { statement.reads.insert(.key) }
    if outline.hasAny(["changes()"]) { statement.reads.insert(.count) }
    return statement
  }
  private static func pragma(_ outline: StatementOutline) -> SessionStatement {
    let hasSchema: Bool = outline[2] == "."
    let words: [String] = outline.tokens.dropFirst(hasSchema ? 3 : 1).map(\.text)
    guard words.count > 2 else { return SessionStatement() }
    let (name, value) = (words[0], words[2])
    let isOn: Bool = ["on", "yes", "true", "1"].contains(value)
    if name == "busy_timeout" || name == "foreign_keys" && isOn { return SessionStatement(.lone, name: name) }
    if tuningPragmas.contains(name) { return SessionStatement(.tuning, name: name) }
    guard statePragmas.contains(name) else {
      return SessionStatement(storingPragmas.contains(name) ? .neutral : .ordinary)
    }
    let isMain: Bool = !hasSchema || outline.tokens[1].text == "main"
    return SessionStatement(.state, name: name, probe: isMain ? "PRAGMA \(name)" : nil)
  }
}
