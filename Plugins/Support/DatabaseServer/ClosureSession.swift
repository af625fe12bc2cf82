import BorealisComputeEngine

/// The session that the closure of a transaction on a database server receives.
///
/// It starts no statement after a cancellation, keeps a read-only transaction read-only, and marks the errors that
/// follow a commit by the closure itself.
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
    do { return try statement() } catch { throw marked(error) }
  }
  private func endsReadOnlyMode(_ sql: String) -> Bool {
    guard !StatementWords.isPlain(sql) else { return false }
    let words = StatementWords(sql, session.dialect)
    // MySQL commits implicitly too, so its whole session is made read-only, which outlasts the transaction.
    return words.enablesWrites || session.dialect != .mysql && words.endsTransaction
  }
}
