import BorealisComputeEngine

/// What the statements of one call or one transaction have done with their session so far.
struct SessionUse: Sendable {
  let dialect: SQLDialect
  /// The part of the session's memory that is the caller's own.
  var known: SessionStatement.Memory = []
  private(set) var mayLeaveState: Bool = false
  private var hasOrdinaryStatement: Bool = false
  private var firstChange: String?

  init(_ dialect: SQLDialect) { self.dialect = dialect }

  /// Adds the statements of a text that is about to run, or throws if one asks about a statement of an earlier call.
  mutating func add(_ script: SessionScript, _ sql: String) throws(SQLError) {
    var known: SessionStatement.Memory = self.known
    for statement in script.statements {
      let missing: SessionStatement.Memory = statement.reads.subtracting(known)
      guard missing.isEmpty else { throw SQLError(.invalidArgument, Self.explanation(missing, dialect), sql: sql) }
      known.formUnion(statement.sets)
    }
    self.known = known
    mayLeaveState = mayLeaveState || script.mayLeaveState
    hasOrdinaryStatement = hasOrdinaryStatement || script.statements.contains { $0.effect == .ordinary }
    firstChange = firstChange ?? script.statements.first { $0.effect == .state || $0.effect == .lone }?.text
  }
  /// Throws if the statements have only changed the session.
  func checkHasEffect() throws(SQLError) {
    if !hasOrdinaryStatement, let firstChange { throw Self.refusal(of: firstChange) }
  }

  static func refusal(of sql: String) -> SQLError {
    SQLError(
      .invalidArgument,
      "the call was refused, because it changes the session for later calls, and calls on an endpoint share no "
        + "session; use `connect()` for a session of your own, or `with(setup:)` for a setting that every call needs",
      sql: sql)
  }
  /// Returns the message for a statement that asks for something that the session does not know.
  static func explanation(_ missing: SessionStatement.Memory, _ dialect: SQLDialect) -> String {
    let isKey: Bool = missing.contains(.key)
    let cause: String =
      switch dialect {
      case .sqlite where isKey: "`last_insert_rowid()` is unknown, because no recent insert of this task is known"
      case .sqlite: "`changes()` is unknown, because no recent change of this task is known"
      case .postgresql: "`lastval()` and `currval()` do not see the statements of earlier calls"
      case .mysql where isKey: "`LAST_INSERT_ID()` does not see the statements of earlier calls"
      case .mysql: "`ROW_COUNT()`, `FOUND_ROWS()` and the list of warnings do not see the statements of earlier calls"
      }
    return cause + ", and calls on an endpoint share no session; run both statements in one `transaction { }`, or on "
      + "a connection from `connect()`"
  }
}
