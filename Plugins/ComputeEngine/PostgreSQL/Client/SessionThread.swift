import BorealisComputeEngine

/// A connection of libpq on a thread of its own.
final class SessionThread: Sendable {
  private let queue = SessionQueue<PQSession>()
  let cutter = PQSession.Cutter()
  private let canceller = PQSession.Canceller()

  /// Whoever gives up waiting for a connection never learns of it.
  deinit { close() }

  /// Connects on the thread.
  static func connect(
    _ target: ConnectionTarget, instance: String?, timeoutMilliseconds: UInt64 = 10_000,
    onCommitSent: (@Sendable () -> Void)? = nil
  ) async throws(SQLError) -> SessionThread {
    let thread = SessionThread()
    let (cutter, canceller) = (thread.cutter, thread.canceller)
    try await thread.queue.start { () throws(SQLError) in
      let session = try PQSession(
        target, instance: instance, cutter: cutter, timeoutMilliseconds: timeoutMilliseconds)
      session.tell(canceller)
      if let onCommitSent { session.onCommitSent = { onCommitSent() } }
      return session
    } end: {
      $0.close()
    }
    return thread
  }

  /// Runs `body` on the thread, and gives what it gives.
  ///
  /// When the task is cancelled, the server is asked to end the statement that runs.
  func perform<T: Sendable>(_ body: @escaping @Sendable (PQSession) throws -> T) async throws -> T {
    try await queue.perform(
      closed: SQLError(.connectionLost, "the connection is closed"), cancelled: Self.cancelled, interruption(), body)
  }
  private func interruption() -> Interruption {
    Interruption(intervalMilliseconds: 100) { [canceller] in canceller.cancel() }
  }
  private static var cancelled: SQLError { SQLError(.engine, "the task was cancelled", engineCode: "SQLSTATE 57014") }
  /// Ends the connection; the statement under way fails.
  func close() {
    queue.close()
    cutter.cut()
  }
  /// Runs a statement that gives its rows as they are asked for.
  ///
  /// - Parameter finished: see `RowFeed`; it is told whether a transaction is open then.
  func feed(
    _ sql: String, parameters: [SQLValue],
    finished: @escaping @Sendable (_ isInTransaction: Bool, _ error: SQLError?) -> SQLError?
  ) -> RowFeed<SQLRow, SQLError> {
    let closed = SQLError(.connectionLost, "the connection is closed", sql: sql)
    return RowFeed(queue, batch: 256, closed: closed, cancelled: Self.cancelled, interruption()) {
      session, sink throws(SQLError) in
      try session.forEachRow(sql, parameters: parameters) { more in
        sink.rows += more
        return sink.handOverBatch()
      }
    } finished: { [self] session, error in
      // The connection lasts as long as its rows are read.
      withExtendedLifetime(self) { finished(session?.isInTransaction ?? false, error) }
    }
  }
}
