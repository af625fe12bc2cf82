import BorealisComputeEngine

extension SessionStatement {
  private static let loneParameters: Set<String> = [
    "statement_timeout", "lock_timeout", "idle_in_transaction_session_timeout",
  ]
  private static let tuningParameters: Set<String> = [
    "application_name", "client_min_messages", "commit_delay", "commit_siblings", "constraint_exclusion",
    "cursor_tuple_fraction", "deadlock_timeout", "default_statistics_target", "force_parallel_mode",
    "hash_mem_multiplier", "idle_session_timeout", "plan_cache_mode", "synchronous_commit", "temp_buffers",
  ]
  private static let tuningPrefixes: [String] = [
    "auto_explain.", "debug_", "effective_", "enable_", "geqo", "jit", "log_", "max_parallel_", "min_parallel_",
    "parallel_", "tcp_", "track_", "vacuum_cost_",
  ]
  private static let tuningSuffixes: [String] = ["_collapse_limit", "_cost", "_io_concurrency", "work_mem"]

  static func postgresql(_ outline: StatementOutline) -> SessionStatement {
    var statement = SessionStatement()
    switch outline[0] {
    case "set", "reset": return assignment(outline)
    case "listen", "load": return SessionStatement(.state)
    case "prepare" where outline[1] != "transaction": return SessionStatement(.state)
    case "unlisten", "deallocate", "discard": return SessionStatement(.discarding)
    case "declare" where outline.has("with", before: "hold"): return SessionStatement(.state)
    case "create" where createsTemporaryObject(outline, schema: "pg_temp"): return SessionStatement(.state)
    case "select" where outline.hasAny(["set_config("]): statement = configuration(outline) ?? statement
    default: break
    }
    let locks: Bool =
      outline.hasAny(StatementOutline.lockFunctions) && !outline.hasAny(StatementOutline.unlockFunctions)
    let onlySeeds: Bool = outline[1] == "setseed" && StatementOutline.items(of: outline.tokens[...]).count == 1
    if outline[0] == "select", locks || onlySeeds || outline.hasAny(["intotemp", "intotemporary", "intopg_temp"]) {
      return SessionStatement(.state)
    }
    statement.mayLeaveState = locks || ["do", "call"].contains(outline[0]) || outline.hasAny(["set_config("])
    // Any statement can advance a sequence through a function or a default value.
    statement.sets = .key
    if outline.hasAny(["lastval()", "currval("]), !outline.hasAny(["nextval(", "setval("]) { statement.reads = .key }
    return statement
  }

  /// Classifies SET and RESET.
  private static func assignment(_ outline: StatementOutline) -> SessionStatement {
    var index: Int = outline[1] == "session" && outline[2] != "." ? 2 : 1
    guard index < outline.tokens.count else { return SessionStatement() }
    var name: String = outline.tokens[index].text
    while outline[index + 1] == ".", index + 2 < outline.tokens.count {
      index += 2
      name += "." + outline.tokens[index].text
    }
    switch name {
    // These forms end with their transaction on any connection.
    case "local", "transaction", "constraints": return SessionStatement(.neutral)
    case "all": return SessionStatement(.discarding)
    default: return parameter(name)
    }
  }
  /// Classifies a SELECT that consists of calls of `set_config`, or returns nil if it selects anything else.
  private static func configuration(_ outline: StatementOutline) -> SessionStatement? {
    var parts: [SessionStatement] = []
    var isConstant: Bool = outline.isComplete && !outline.hasAny(["from"])
    for item in StatementOutline.items(of: outline.tokens.dropFirst()) {
      let call = item.drop { $0.code == "pg_catalog" || $0.code == "." }
      let arguments: [[SQLScanner.Token]] = StatementOutline.items(of: call.dropFirst(2))
      guard call.first?.code == "set_config", arguments.count == 3 else { return nil }
      isConstant = isConstant && arguments.allSatisfy { $0.count == 1 }
      guard !["true", "t", "on"].contains(arguments[2].first?.text ?? "") else { continue }
      parts.append(parameter(arguments[0].first?.kind == .string ? arguments[0][0].text : ""))
    }
    if isConstant, parts.count == 1 { return parts[0] }
    var statement: SessionStatement = combining(parts)
    if statement.effect == .lone { statement.effect = .state }
    return statement
  }
  private static func parameter(_ name: String) -> SessionStatement {
    if loneParameters.contains(name) { return SessionStatement(.lone, name: name) }
    let hasAffix: Bool =
      tuningPrefixes.contains { name.hasPrefix($0) }
      || !name.contains(".") && tuningSuffixes.contains { name.hasSuffix($0) }
    if hasAffix || tuningParameters.contains(name) { return SessionStatement(.tuning, name: name) }
    // The view `pg_settings` lacks the roles and custom parameters, and no query shows the seed. The writer may
    // change the two excluded parameters at any time.
    let probe: String =
      "SELECT name, setting FROM pg_catalog.pg_settings WHERE name NOT IN ('commit_delay', 'commit_siblings') "
      + "UNION ALL VALUES (current_user::text, session_user::text), "
      + "('', coalesce(pg_catalog.current_setting('\(name)', true), '')) ORDER BY 1, 2"
    let isPlain: Bool = name.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" || $0 == "." }
    return SessionStatement(.state, name: name, probe: isPlain && name != "seed" ? probe : nil)
  }
}
