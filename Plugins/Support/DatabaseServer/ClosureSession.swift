import BorealisComputeEngine

/// The session that the closure of a transaction on a database server receives.
///
/// It starts no statement after a cancellation, keeps a read-only transaction read-only, lets no statement commit by
/// itself, and marks the errors that follow a commit by the closure.
struct ClosureSession: SQLSession {
  private let session: any ServerSession
  private let kind: TransactionKind
  private let commitsBefore: Int

  init(_ session: any ServerSession, _ kind: TransactionKind) {
    (self.session, self.kind, commitsBefore) = (session, kind, session.commits)
  }

  func execute(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> Int {
    try run(sql) { () throws(SQLError) in try session.execute(sql, parameters: parameters) }
  }
  func query(_ sql: String, parameters: [SQLValue]) throws(SQLError) -> [SQLRow] {
    try run(sql) { () throws(SQLError) in try session.query(sql, parameters: parameters) }
  }
  /// Gives an error an unknown outcome if a part of the transaction may have been committed.
  func marked(_ error: SQLError) -> SQLError { error.after(partialCommit: session.commits > commitsBefore) }

  private func run<T>(_ sql: String, _ statement: () throws(SQLError) -> T) throws(SQLError) -> T {
    guard !Interruption.isCancelled else { throw marked(.cancelled(sql, on: session.instance)) }
    if kind == .read, endsReadOnlyMode(sql) {
      throw SQLError(
        .readOnly,
        "the closure of a read-only transaction must not end it or change its access mode; "
          + "remove the statement, or use `transaction(.write)`", sql: sql, instance: session.instance)
    }
    do throws(SQLError) {
      if kind == .write { try stayInTransaction(for: sql) }
      return try statement()
    } catch { throw marked(error) }
  }
  /// Begins another transaction if the closure has ended its own, and refuses a script that continues without one.
  private func stayInTransaction(for sql: String) throws(SQLError) {
    if !StatementWords.isPlain(sql), StatementWords(sql, session.dialect).continuesOutsideTransaction(session.dialect) {
      throw SQLError(
        .invalidArgument,
        "this text ends the closure's transaction, so its later statements could not be rolled back; pass them in "
          + "another call", sql: sql, instance: session.instance)
    }
    guard !session.isInTransaction, !session.isLost, TransactionBoundary(sql) != .begin else { return }
    try session.begin(kind)
  }
  private func endsReadOnlyMode(_ sql: String) -> Bool {
    guard !StatementWords.isPlain(sql) else { return false }
    let words = StatementWords(sql, session.dialect)
    // MySQL commits implicitly too, so its whole session is made read-only, which outlasts the transaction.
    return words.enablesWrites || session.dialect != .mysql && words.endsTransaction
  }
}

extension StatementWords {
  /// Returns whether a statement follows a `COMMIT` or a `ROLLBACK`, without a new transaction in between.
  package func continuesOutsideTransaction(_ dialect: Dialect) -> Bool {
    for (words, next) in zip(statements, statements.dropFirst()) {
      // The statements that follow can be the body of a routine.
      if words.dropFirst().contains("begin") || words.starts(with: ["begin", "not"]) { return false }
      let isEnd: Bool =
        ["commit", "rollback"].contains(words[0]) || dialect == .postgresql && ["end", "abort"].contains(words[0])
      let staysOpen: Bool = words.contains("to") || words.suffix(2) == ["and", "chain"]
      if isEnd, !staysOpen, next[0] != "begin", next[0] != "start" { return true }
    }
    return false
  }
}
