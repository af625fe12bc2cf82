import BorealisComputeEngine

extension SessionStatement {
  private static let loneVariables: Set<String> = [
    "innodb_lock_wait_timeout", "lock_wait_timeout", "max_execution_time", "max_statement_time",
  ]
  private static let tuningVariables: Set<String> = [
    "interactive_timeout", "long_query_time", "max_heap_table_size", "net_read_timeout", "net_write_timeout",
    "profiling", "sql_notes", "tmp_table_size", "wait_timeout",
  ]

  static func mysql(_ outline: StatementOutline) -> SessionStatement {
    var statement = SessionStatement()
    let locks: Bool =
      outline.hasAny(StatementOutline.lockFunctions) && !outline.hasAny(StatementOutline.unlockFunctions)
    let onlyAssigns: Bool = outline.hasAny(["into@"]) || outline.hasAny([":="]) && !outline.hasAny(["from"])
    switch outline[0] {
    case "set": statement = assignments(outline)
    case "use": statement = SessionStatement(.state, probe: "SELECT DATABASE()")
    case "prepare", "lock", "backup": statement.effect = .state
    case "deallocate": statement.effect = .discarding
    case "handler" where outline.tokens.contains(where: { $0.code == "open" }): statement.effect = .state
    case "flush" where outline.has("read", before: "lock") || outline.has("for", before: "export"):
      statement.effect = .state
    case "create" where createsTemporaryObject(outline, schema: nil): statement.effect = .state
    case "select", "do": if locks || onlyAssigns { statement.effect = .state }
    case "show" where ["warnings", "errors", "count"].contains(outline[1]): statement.reads = .count
    default: break
    }
    statement.mayLeaveState = locks || ["call", "execute"].contains(outline[0]) || outline.hasAny([":=", "into@"])
    let setsKey: Bool = outline.hasAny(["last_insert_id(value)"])
    let mayInsert: Bool = ["insert", "replace", "load", "call", "execute", "create"].contains(outline[0])
    statement.sets = setsKey || mayInsert ? [.key, .count] : .count
    if !setsKey, outline.hasAny(["last_insert_id()", "@@last_insert_id", "@@identity"]) {
      statement.reads.insert(.key)
    }
    if outline.hasAny(["row_count()", "found_rows()", "@@warning_count", "@@error_count"]) {
      statement.reads.insert(.count)
    }
    return statement
  }

  /// Classifies SET, which can assign several variables of different scopes.
  private static func assignments(_ outline: StatementOutline) -> SessionStatement {
    switch outline[1] {
    case "password", "default", "statement": return SessionStatement()
    case "role": return SessionStatement(.state, name: "role", probe: "SELECT CURRENT_ROLE()")
    case "names", "charset", "character":
      let connection: String = outline[3] == "collate" ? "@@collation_connection" : "@@character_set_connection"
      let probe: String = "SELECT @@character_set_client, @@character_set_results, " + connection
      return SessionStatement(.state, name: "names", probe: outline.tokens.count <= 5 ? probe : nil)
    default: break
    }
    let scopes: [String] = ["global", "persist", "persist_only", "session", "local"]
    var parts: [SessionStatement] = []
    // Only assignments of constants to the session's system variables are safe to repeat.
    var isRepeatable: Bool = outline.isComplete
    var lastScope: String = "session"
    for item in StatementOutline.items(of: outline.tokens.dropFirst()) {
      let signs: Int = item.prefix { $0.code == "@" }.count
      var rest = item.dropFirst(signs)
      var scope: String = signs == 0 ? lastScope : "session"
      if signs != 1, let word = rest.first?.code, scopes.contains(word) {
        (scope, rest) = (word, rest.dropFirst(signs == 0 ? 1 : 2))
        if signs == 0 { lastScope = word }
      }
      let isSession: Bool = scope == "session" || scope == "local"
      let isConstant: Bool = rest.count == 3 && rest.first?.kind == .word && rest.dropFirst().first?.code == "="
      isRepeatable = isRepeatable && isSession && signs != 1 && isConstant
      if isSession { parts.append(signs == 1 ? SessionStatement(.state) : variable(rest.first?.text ?? "")) }
    }
    var statement: SessionStatement = combining(parts)
    if statement.effect == .lone, !isRepeatable { statement.effect = .state }
    if isRepeatable { statement.probe = "SELECT " + parts.map { "@@SESSION.\($0.name)" }.joined(separator: ", ") }
    return statement
  }
  private static func variable(_ name: String) -> SessionStatement {
    if loneVariables.contains(name) { return SessionStatement(.lone, name: name) }
    let isTuning: Bool = tuningVariables.contains(name) || name.hasPrefix("optimizer_") || name.hasSuffix("buffer_size")
    return SessionStatement(isTuning ? .tuning : .state, name: name)
  }
}
