import BorealisComputeEngine

/// A connection to a database server on a thread of its own.
package final class ServerSessionThread<Session: ServerSession & SendableMetatype>: ConnectionThread {
  package let cutter = SocketCutter()
  private let queue = SessionQueue<Session>()
  package let interrupter: Interrupter
  private let cancelled: SQLError

  private init(cancellation: String, cancel: @escaping @Sendable () -> Void) {
    interrupter = Interrupter(intervalMilliseconds: 100, cancel)
    cancelled = SQLError(.engine, "the task was cancelled", engineCode: cancellation)
  }
  deinit { close() }

  /// Opens a session on a new thread.
  ///
  /// - Parameters:
  ///   - cancellation: The engine's error code for a cancelled statement.
  ///   - cancel: Asks the server to end the running statement; it is called on another thread, and may block.
  ///   - open: Connects, and registers the socket with the `SocketCutter`, through which `close` shuts it down.
  package static func start(
    cancellation: String, cancel: @escaping @Sendable () -> Void,
    open: @escaping @Sendable (SocketCutter) throws(SQLError) -> Session
  ) async throws(SQLError) -> ServerSessionThread {
    let thread = ServerSessionThread(cancellation: cancellation, cancel: cancel)
    try await thread.queue.start { [cutter = thread.cutter] () throws(SQLError) in
      try open(cutter)
    } end: {
      $0.close()
    }
    return thread
  }

  /// Runs `body` on the thread, and returns its result.
  ///
  /// If the task is canceled, the server is asked to cancel the running statement.
  package func perform<T: Sendable>(_ body: @escaping @Sendable (Session) throws -> T) async throws -> T {
    try await queue.perform(
      closed: SQLError(.connectionLost, "the connection is closed"), cancelled: cancelled, interruption(), body)
  }
  private func interruption() -> Interruption { Interruption(interrupter) }
  /// Ends the connection; the running statement fails.
  package func close() {
    queue.close()
    // Only the server's reply shows that a pending commit is settled. MySQL and MariaDB send none if a script was
    // interrupted between two statements, but they close a connection whose input has ended once they are idle.
    if interrupter.hasPendingCommit { cutter.endSending() } else { cutter.cut() }
  }
  /// Runs a statement whose rows are fetched on demand.
  ///
  /// The rows of a statement that may write are withheld until it has ended, because the consumer may stop at any row.
  /// When the statement ends, `cleanUp` is called, and then `finished`, which returns the error to report, if any.
  package func feed(
    _ sql: String, isPooled: Bool = false, cleanUp: (@Sendable (Session) -> Void)? = nil, parameters: [SQLValue],
    finished: @escaping @Sendable (_ isInTransaction: Bool, _ error: SQLError?) -> SQLError?
  ) -> RowFeed<SQLRow, SQLError> {
    let closed = SQLError(.connectionLost, "the connection is closed", sql: sql)
    return RowFeed(queue, batch: 256, closed: closed, cancelled: cancelled, interruption()) {
      $0
    } produce: { session, sink throws(SQLError) in
      // In a transaction, an abandoned statement runs to its end.
      let isStreamed: Bool =
        StatementWords.onlyReads(sql, session.dialect)
        && (session.isReadOnly || session.isInTransaction || !session.use(by: sql).mayWrite)
      func run() throws(SQLError) {
        try session.forEachRow(sql, parameters: parameters) { more in
          sink.rows += more
          return !isStreamed || sink.handOverBatch()
        }
      }
      if isPooled { try session.refusingSessionChanges(of: sql, parameters: parameters, run) } else { try run() }
    } finished: { [self] session, error in
      if let session { cleanUp?(session) }
      // Capturing `self` keeps `deinit` from closing the connection while rows are still being read.
      return withExtendedLifetime(self) { finished(session?.isInTransaction ?? false, error) }
    }
  }
}
