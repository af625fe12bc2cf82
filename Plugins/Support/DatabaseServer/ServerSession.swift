import BorealisComputeEngine

/// A client library's connection to a database server, for the one thread that uses it; every call blocks.
package protocol ServerSession: SQLSession, AnyObject {
  /// The name of the instance, for errors.
  var instance: String? { get }
  /// Whether the connection is closed or broken.
  var isLost: Bool { get }
  /// Whether a transaction is open.
  var isInTransaction: Bool { get }
  /// Whether the current statements cannot change data, so that a lost connection leaves no commit in doubt.
  var isReadOnly: Bool { get set }
  var dialect: StatementWords.Dialect { get }
  /// The number of calls that may have committed something.
  var commits: Int { get }
  /// Starts a transaction.
  func begin(_ kind: TransactionKind) throws(SQLError)
  /// Undoes what `begin` has changed in the session, after the transaction has ended.
  func finishTransaction() throws(SQLError)
  /// Runs one statement and passes its rows to `body` as they arrive, until that returns false.
  func forEachRow(_ sql: String, parameters: [SQLValue], _ body: ([SQLRow]) -> Bool) throws(SQLError)
  /// Runs the statements of a setup.
  func execute(setup: SessionSetup) throws(SQLError)
  /// Returns the session to the state in which it was opened, or returns false if that is impossible.
  func reset() throws(SQLError) -> Bool
  /// What the session knows of the server's routines.
  var routines: Routines { get }
  /// Returns the name in lowercase and the SQL body, or else NULL, of each routine that can have effects.
  func bodies(ofRoutines names: [String]) throws(SQLError) -> [SQLRow]
  /// Returns a name and a value for the session's role, and for its locks, its settings and some of its variables.
  func state(with variables: [String]) throws(SQLError) -> [SQLRow]
  /// Ends the connection, after which the server rolls back its open transaction.
  func close()
}

extension ServerSession {
  /// Runs statements that do not count as commits of the caller.
  func uncounted<T>(_ statements: () throws(SQLError) -> T) throws(SQLError) -> T {
    let wasReadOnly = exchange(&isReadOnly, with: true)
    defer { isReadOnly = wasReadOnly }
    return try statements()
  }
  /// Applies a setup.
  func prepare(_ setup: SessionSetup) throws(SQLError) {
    try uncounted { () throws(SQLError) in try execute(setup: setup) }
    if isInTransaction { throw SessionSetup.openTransaction }
  }
  /// Resets and prepares the session, and returns whether both have succeeded.
  func restore(_ setup: SessionSetup) -> Bool {
    (try? uncounted(reset)) == true && (try? prepare(setup)) != nil
  }
  /// Runs `body` in a transaction, which is rolled back if `body` throws and committed otherwise.
  package func transaction<T>(_ kind: TransactionKind, _ body: (any SQLSession) throws -> T) throws -> T {
    guard !isInTransaction else {
      throw SQLError(
        .invalidArgument, "a transaction is already in progress; commit it or roll it back first", instance: instance)
    }
    let (wasReadOnly, closure) = (isReadOnly, ClosureSession(self, kind))
    defer {
      isReadOnly = wasReadOnly
      insist { () throws(SQLError) in
        if isInTransaction { try execute("ROLLBACK") }
        try finishTransaction()
      }
    }
    do {
      try begin(kind)
      isReadOnly = wasReadOnly || kind == .read
      let value: T = try body(closure)
      try execute("COMMIT")
      return value
    } catch let error as SQLError { throw closure.marked(error) }
  }
  /// Runs a step that must not be left out, and closes the connection if it fails.
  ///
  /// The step is repeated, because the interrupts of a cancelled call can hit it too.
  private func insist(_ step: () throws(SQLError) -> Void) {
    for _ in 0..<3 {
      if isLost || (try? step()) != nil { return }
    }
    close()
  }
}
