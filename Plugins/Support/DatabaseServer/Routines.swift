import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// What a SQL text does besides returning rows, as far as its own words show.
package struct RoutineUse {
  /// The names that may be those of functions or procedures.
  package private(set) var calls: [String] = []
  /// Whether the text may change stored data.
  package var mayWrite: Bool = false
  /// Whether the text may change the role, a setting or a lock of the session.
  package var mayChangeSession: Bool = false
  /// The names that may be PostgreSQL's custom settings, or MySQL's user variables.
  package private(set) var variables: [String] = []
  /// The user variables whose values the text reads.
  private(set) var readVariables: [String] = []

  /// The variables of MySQL that affect results or stored data, and that a routine does not restore when it returns.
  package static let systemVariables: [String] = [
    "autocommit", "auto_increment_increment", "auto_increment_offset", "collation_connection",
    "default_week_format", "div_precision_increment", "foreign_key_checks", "group_concat_max_len", "lc_time_names",
    "sql_safe_updates", "sql_select_limit", "time_zone", "unique_checks",
  ]
  private static let mySQLSessionWords: Set<String> = Set(systemVariables + ["get_lock", "names", "role"])
  private static let postgreSQLSessionWords: Set<String> = [
    "set_config", "pg_advisory_lock", "pg_advisory_lock_shared", "pg_try_advisory_lock", "pg_try_advisory_lock_shared",
  ]
  private static let writingWords: Set<String> = ["into", "nextval", "setval", "pg_notify", "pg_logical_emit_message"]
  /// The names that describe the previous statement, which a look-up would replace, and keywords before parentheses.
  private static let builtIn: Set<String> = [
    "row_count", "found_rows", "and", "as", "exists", "from", "in", "join", "not", "on", "or", "over", "select",
    "using", "values", "where",
  ]

  package init(_ sql: String, _ dialect: StatementWords.Dialect) {
    var (text, tokens): (String, [SQLScanner.Token]) = (sql, [])
    text.withUTF8 { bytes in
      var scanner = SQLScanner(bytes, dialect)
      while let token = scanner.next() { tokens.append(token) }
    }
    let sessionWords: Set<String> = dialect == .mysql ? Self.mySQLSessionWords : Self.postgreSQLSessionWords
    func code(_ index: Int) -> String { tokens.indices.contains(index) ? tokens[index].code : "" }
    for (at, token) in tokens.enumerated() {
      if token.kind == .string, dialect == .postgresql { read(string: token.text) }
      guard token.kind == .word || token.kind == .quotedName else { continue }
      let (name, previous, next) = (token.text, code(at - 1), code(at + 1))
      let isProcedure: Bool = previous == "call" || previous == "." && code(at - 3) == "call"
      if next == "(" || isProcedure, !Self.builtIn.contains(name) { calls.append(name) }
      mayWrite = mayWrite || Self.writingWords.contains(token.code) || next == "(" && name.hasPrefix("lo_")
      mayChangeSession = mayChangeSession || sessionWords.contains(name)
      if dialect == .mysql, previous == "@", code(at - 2) != "@", token.kind == .word {
        variables.append(name)
        if next != "=", next != ":", code(at - 2) != "into" { readVariables.append(name) }
      } else if dialect == .postgresql, name == "set" || name == "reset",
        [";", "", "begin", "then", "else", "loop"].contains(previous)
      {
        mayChangeSession = true
        let target = tokens[(at + 1)...].drop { $0.code == "session" }.prefix { !["=", "to", ";"].contains($0.code) }
        read(string: target.map(\.text).joined())
      }
    }
  }
  /// Notes the settings that a string names, as the argument of `set_config` or in a dynamic statement.
  mutating func read(string: String) {
    let words: [Substring] = string.prefix(128).split { !$0.isLetter && !$0.isNumber && $0 != "_" && $0 != "." }
    variables += words.filter { $0.contains(".") && $0.first?.isLetter == true }.map(String.init)
    mayChangeSession = mayChangeSession || words.first == "set" || words.contains("set_config")
  }
  /// Adds what a routine does that the text calls.
  fileprivate mutating func add(_ routine: RoutineUse) {
    (mayWrite, mayChangeSession) = (true, mayChangeSession || routine.mayChangeSession)
    variables += routine.variables
    readVariables += routine.readVariables
  }
  /// Keeps only the variables that can be meant for later statements; `own` are the arguments of a `CALL`.
  fileprivate mutating func dropWorkingVariables(except own: [String]) {
    variables = Set(variables).subtracting(readVariables).union(own).sorted()
  }
}

/// What one session knows of the stored functions and procedures that can have effects.
package final class Routines {
  /// The time after which a name is looked up again, because its routine may have been created or replaced.
  private static let keepMilliseconds: UInt64 = 60_000
  private static let namesMax: Int = 4096

  private let dialect: StatementWords.Dialect
  /// For each name that has been looked up, the routines that have it.
  private var known: [String: [RoutineUse]] = [:]
  private var expiry: Instant = .zero

  package init(_ dialect: StatementWords.Dialect) { self.dialect = dialect }

  /// Returns what a text does through the routines that it calls, directly or through others.
  ///
  /// - Parameter lookUp: Returns the names and the bodies of the routines that have some names, or nil if it cannot.
  package func use(by sql: String, parameters: [SQLValue] = [], lookUp: ([String]) -> [SQLRow]?) -> RoutineUse {
    if SystemClock.now >= expiry || known.count > Self.namesMax {
      (known, expiry) = ([:], SystemClock.now.advanced(byMilliseconds: Self.keepMilliseconds))
    }
    let first: String = StatementKind.firstWord(of: sql)
    let isBlock: Bool = dialect == .postgresql && first == "do"
    var use = RoutineUse(isBlock ? Self.withoutQuotes(block: sql) : sql, dialect)
    let arguments: [String] = dialect == .mysql && first == "call" ? use.variables : []
    if dialect == .postgresql {
      for case .text(let text) in parameters { use.read(string: text) }
    }
    // An endpoint has its own rules for what the text of a statement does to the session.
    use.mayChangeSession = isBlock && use.mayChangeSession
    var (names, seen, hasRoutine): ([String], Set<String>, Bool) = (use.calls, [], false)
    while case let new = names.filter({ seen.insert($0).inserted }), !new.isEmpty {
      let unknown: [String] = new.filter { known[$0] == nil }
      if !unknown.isEmpty, let rows = lookUp(unknown) { learn(unknown, from: rows) }
      let routines: [RoutineUse] = new.flatMap { known[$0] ?? [] }
      for routine in routines { use.add(routine) }
      (names, hasRoutine) = (routines.flatMap(\.calls), hasRoutine || !routines.isEmpty)
    }
    use.dropWorkingVariables(except: arguments)
    if dialect == .mysql, hasRoutine, !use.variables.isEmpty { use.mayChangeSession = true }
    use.mayWrite = use.mayWrite || !StatementWords.onlyReads(sql, dialect)
    return use
  }
  /// Returns whether a text may change stored data, without looking up further names.
  package func mayWrite(_ sql: String) -> Bool { StatementKind(sql) != .harmless && use(by: sql) { _ in nil }.mayWrite }

  private func learn(_ names: [String], from rows: [SQLRow]) {
    for name in names { known[name] = [] }
    for row in rows {
      let texts: [String] = row.values.map { value in
        if case .blob(let bytes) = value { String(decoding: bytes, as: UTF8.self) } else { "\(value)" }
      }
      var routine = RoutineUse(texts[1], dialect)
      // A routine in another language can do anything.
      if row[1] == .null { routine.mayChangeSession = true }
      known[texts[0], default: []].append(routine)
    }
  }
  /// Returns a `DO` statement whose body is code instead of a string.
  private static func withoutQuotes(block sql: String) -> String {
    guard let start = sql.firstIndex(where: { $0 == "$" || $0 == "'" }), sql[start] == "'" else {
      return String(sql.map { $0 == "$" ? " " : $0 })
    }
    return sql[start...].dropFirst().split(separator: "''", omittingEmptySubsequences: false).joined(separator: "'")
  }
}

extension ServerSession {
  /// Returns what a text does through its routines; in a transaction, which a failure could abort, it looks up none.
  package func use(by sql: String, parameters: [SQLValue] = []) -> RoutineUse {
    routines.use(by: sql, parameters: parameters) { names in
      isInTransaction ? nil : try? uncounted { () throws(SQLError) in try bodies(ofRoutines: names) }
    }
  }
  /// Runs a call on a pooled session, and throws if its routines have changed the session, which is reset afterwards.
  func refusingSessionChanges<T>(of sql: String, parameters: [SQLValue], _ call: () throws(SQLError) -> T)
    throws(SQLError) -> T
  {
    guard ["select", "call", "do"].contains(StatementKind.firstWord(of: sql)), sql.utf8.count <= 1 << 20,
      case let use = use(by: sql, parameters: parameters), use.mayChangeSession,
      StatementWords(sql, dialect).statements.count == 1
    else { return try call() }
    let before: [SQLRow] = try uncounted { () throws(SQLError) in try state(with: use.variables) }
    let result: T = try call()
    guard !isInTransaction else { return result }
    do throws(SQLError) {
      let after: [SQLRow] = try uncounted { () throws(SQLError) in try state(with: use.variables) }
      guard let change = after.first(where: { !before.contains($0) }) ?? before.first(where: { !after.contains($0) })
      else { return result }
      throw SQLError(
        .invalidArgument,
        "the call has changed \(change[0]) for later calls, but calls on an endpoint share no session; run it and the "
          + "statements that need the change in one `transaction { }`, or on a connection from `connect()`", sql: sql,
        instance: instance)
    } catch { throw error.after(partialCommit: !isReadOnly) }
  }
}
