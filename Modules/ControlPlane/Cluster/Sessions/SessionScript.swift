import BorealisComputeEngine

/// The statements of one call, classified by their use of the session.
///
/// The text does not show what functions, procedures and triggers do. The reset of a pooled session removes that state
/// too, but the call that has set it is not refused.
struct SessionScript: Sendable {
  private(set) var statements: [SessionStatement] = []
  /// Whether the script may leave state in the session.
  private(set) var mayLeaveState: Bool = false
  /// The index of the statement that defines a trigger or a function, until the END of its body.
  private var routine: Int?

  init(_ sql: String, _ dialect: SQLDialect) {
    var text: String = sql
    text.withUTF8 { bytes in
      var scanner = SQLScanner(bytes, dialect)
      var (outline, start, isOver): (StatementOutline, Int, Bool) = (StatementOutline(), 0, false)
      while !isOver {
        let token: SQLScanner.Token? = scanner.next()
        if let token, token.code != ";" {
          outline.add(token)
          continue
        }
        isOver = token == nil
        if !outline.tokens.isEmpty { add(outline, bytes[start..<(isOver ? bytes.count : scanner.offset - 1)], dialect) }
        (outline, start) = (StatementOutline(), scanner.offset)
      }
    }
  }
  private mutating func add(_ outline: StatementOutline, _ text: some Collection<UInt8>, _ dialect: SQLDialect) {
    if outline[0] == "end", let definition = routine.take() {
      statements.removeSubrange((definition + 1)...)
      return
    }
    var statement = SessionStatement(outline, dialect)
    if outline[0] == "end", dialect == .mysql {
      // END closes a compound statement whose beginning is uncertain, so the earlier parts are not checked.
      for index in statements.indices { statements[index].reads = [] }
      (statement.effect, statement.sets) = (.ordinary, [.key, .count])
    }
    if statement.effect > .neutral { statement.text = String(decoding: text, as: UTF8.self) }
    mayLeaveState = mayLeaveState || statement.mayLeaveState || statement.effect > .neutral
    let hasBody: Bool =
      switch dialect {
      case .sqlite: outline[1] == "trigger" || outline[2] == "trigger"
      case .postgresql: outline.has("begin", before: "atomic")
      case .mysql: false
      }
    if outline[0] == "create", hasBody { routine = statements.count }
    statements.append(statement)
  }

  /// The statements that change the session for the sake of later calls, because nothing in the script uses the change.
  ///
  /// If the script has already set and used some state, the statements at its end are taken to undo that.
  var unusedChanges: [SessionStatement] {
    let end: Int = statements.lastIndex { $0.effect == .ordinary }.map { $0 + 1 } ?? 0
    guard !statements[..<end].contains(where: { $0.effect > .tuning }) else { return [] }
    return statements[end...].filter { $0.effect > .neutral }
  }
  /// Whether a statement changes what the session remembers of earlier statements.
  var setsMemory: Bool { statements.contains { !$0.sets.isEmpty } }
}
