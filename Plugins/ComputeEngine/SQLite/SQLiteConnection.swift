@_exported public import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import CBorealisSQLite
import Synchronization

/// An asynchronous connection to a database on a volume.
///
/// Calls suspend the task and run serially on a dedicated thread.
///
///     let db = try await SQLiteConnection(vfs, "/orders.db")
///     try await db.execute("INSERT INTO orders (what) VALUES (?)", "tea")     // durable on a write quorum
///     for try await row in db.query("SELECT id, what FROM orders") { print(row["what"] ?? .null) }
///
/// Code that may block its thread can use `SQLiteSession` or `blockingPerform` instead.
public final class SQLiteConnection: Sendable {
  private let queue = SessionQueue<SQLiteSession>()
  private let running = RunningStatement()
  package let interrupter: Interrupter

  /// Opens a database.
  ///
  /// On the writer, this creates the database if it does not exist.
  public convenience init(
    _ vfs: SQLiteVFS, _ path: String, busyTimeoutMilliseconds: UInt64 = 5000
  ) async throws(SQLiteError) {
    try await self.init(vfs, path, busyTimeoutMilliseconds: busyTimeoutMilliseconds, account: nil)
  }
  typealias InterruptFlag = Guarded<Bool>
  /// Opens a database, and counts the CPU time of the connection's thread in `account`, if one is given.
  ///
  /// With `isTentative`, the connection runs tentative transactions. `setUp` is called once on the connection's thread,
  /// with the new session and the flag that `interrupt` sets.
  init(
    _ vfs: SQLiteVFS, _ path: String, busyTimeoutMilliseconds: UInt64, account: ThreadAccount?,
    isTentative: Bool = false, setUp: @escaping @Sendable (SQLiteSession, InterruptFlag) -> Void = { _, _ in }
  ) async throws(SQLiteError) {
    interrupter = Interrupter(intervalMilliseconds: 5) { [running] in running.interrupt() }
    try await queue.start { [running] () throws(SQLiteError) in
      let session =
        isTentative
        ? try SQLiteSession(tentativelyOn: vfs, path)
        : try SQLiteSession(vfs, path, busyTimeoutMilliseconds: busyTimeoutMilliseconds)
      setUp(session, running.isInterrupted)
      running.begin(on: session.handle)
      account?.enter()
      return session
    } end: { [running] session in
      running.end()
      session.close()
      account?.leave()
    }
  }
  deinit { queue.close() }

  /// Closes the connection after pending calls finish.
  ///
  /// Later calls fail with `SQLITE_MISUSE`.
  public func close() { queue.close() }
  /// Interrupts the running statement with `SQLITE_INTERRUPT`.
  ///
  /// If the statement writes, its transaction is rolled back.
  public func interrupt() { running.interrupt() }

  /// Runs `body` with the connection's session, on the connection's thread.
  ///
  /// If the task is cancelled, the running statement and all later ones except `ROLLBACK` fail with
  /// `SQLITE_INTERRUPT`. If the running statement writes, its transaction is rolled back. A commit that has been
  /// submitted is not interrupted.
  public func perform<T: Sendable>(_ body: @escaping @Sendable (SQLiteSession) throws -> T) async throws -> T {
    try await queue.perform(
      closed: SQLiteConnection.closed, cancelled: SQLiteConnection.cancelled, interruption(), body)
  }
  /// Returns the handler that interrupts the running statement when its task is cancelled.
  private func interruption() -> Interruption { Interruption(interrupter) }
  private static var cancelled: SQLiteError { SQLiteError(code: SQLITE_INTERRUPT, message: "the task was cancelled") }
  /// Runs `body` with the connection's session, blocking the calling thread until it returns.
  public func blockingPerform<T: Sendable>(_ body: @escaping @Sendable (SQLiteSession) throws -> T) throws -> T {
    let done = ThreadSignal()
    let result = Mutex<Result<T, any Error>?>(nil)
    queue.add { session in
      let value = Result<T, any Error> {
        guard let session else { throw SQLiteConnection.closed }
        return try body(session)
      }
      result.withLock { $0 = value }
      done.raise()
    }
    done.wait()
    guard let value = result.withLock({ $0 }) else { throw SQLiteConnection.closed }
    return try value.get()
  }
  private static var closed: SQLiteError { SQLiteError(code: SQLITE_MISUSE, message: "the connection is closed") }

  /// Runs statements, discards their rows, and returns when the changes that they have committed are durable.
  ///
  /// - Returns: The number of rows that the last statement changed.
  @discardableResult
  public func execute(_ sql: String, _ parameters: any SQLConvertible...) async throws(SQLiteError) -> Int {
    let values = parameters.map(\.sqlValue)
    return try await typed { session throws(SQLiteError) in try session.execute(sql, parameters: values) }
  }
  /// Returns a sequence that runs the statement when it is iterated.
  ///
  /// A read-only statement streams its rows from one snapshot. A statement that writes returns its rows only when it
  /// has finished, which includes its durable commit unless a transaction is open. If the connection is used for
  /// another call during the iteration, the remaining rows are first loaded into memory.
  public func query(_ sql: String, _ parameters: any SQLConvertible...) -> SQLiteRows {
    SQLiteRows(connection: self, sql: sql, parameters: parameters.map(\.sqlValue))
  }
  /// Runs a statement and returns all of its rows.
  public func rows(_ sql: String, _ parameters: any SQLConvertible...) async throws(SQLiteError) -> [SQLRow] {
    let values = parameters.map(\.sqlValue)
    return try await typed { session throws(SQLiteError) in try session.query(sql, parameters: values) }
  }
  /// Runs `body` in one transaction on the connection's thread, and returns when the commit is durable.
  ///
  /// If `body` throws, the transaction is rolled back. `body` must use the session that it receives, and must not wait
  /// for any task, because that task could be waiting for this connection or for its locks.
  public func transaction<T: Sendable>(
    _ kind: SQLiteSession.TransactionKind = .write, _ body: @escaping @Sendable (SQLiteSession) throws -> T
  ) async throws -> T {
    try await perform { session in try session.transaction(kind) { try body(session) } }
  }

  private func typed<T: Sendable>(
    _ body: @escaping @Sendable (SQLiteSession) throws(SQLiteError) -> T
  ) async throws(SQLiteError) -> T {
    do { return try await perform(body) } catch let error as SQLiteError { throw error } catch {
      throw SQLiteError(code: SQLITE_ERROR, message: "\(error)")
    }
  }
  /// Runs a statement that produces its rows on demand.
  ///
  /// - Parameter finished: Called once on the connection's thread, before the feed reports its end or error. It
  ///   receives whether a transaction is open then, and whether the statement failed.
  func feed(
    _ sql: String, parameters: [SQLValue], caller: CallerCounters? = nil,
    finished: (@Sendable (_ isInTransaction: Bool, _ failed: Bool) -> Void)? = nil
  ) -> RowFeed<SQLRow, SQLiteError> {
    let closed = SQLiteError(code: SQLITE_MISUSE, message: "the connection is closed", sql: sql)
    return RowFeed(queue, batch: 64, closed: closed, cancelled: SQLiteConnection.cancelled, interruption()) {
      SQLiteError(code: SQLITE_INTERRUPT, message: $0.message, sql: sql, isOutcomeUnknown: $0.isOutcomeUnknown)
    } produce: { session, sink throws(SQLiteError) in
      session.counters.caller = caller
      defer { session.counters.caller = nil }
      guard try session.isReadOnly(sql), StatementWords.onlyReads(sql, .sqlite) else {
        return sink.rows = try session.query(sql, parameters: parameters)
      }
      try session.forEachRow(sql, parameters: parameters) { row in
        sink.rows.append(row)
        return sink.handOverBatch()
      }
    } finished: { session, error in
      finished?(session.map { !$0.isAutocommit } ?? false, error != nil)
      return error
    }
  }
}

extension SQLiteConnection: ConnectionThread {}

/// Lets another thread interrupt a statement safely while its connection is open.
private final class RunningStatement: Sendable {
  /// The address of SQLite's handle, or 0 if it is not open.
  private let handle = Mutex<UInt>(0)
  /// The flag that cancels a call of a machine learning model, which `sqlite3_interrupt` cannot do.
  let isInterrupted = Guarded(false)

  func begin(on open: OpaquePointer) { handle.withLock { $0 = UInt(bitPattern: open) } }
  func end() { handle.withLock { $0 = 0 } }
  func interrupt() {
    isInterrupted.withLock { $0 = true }
    // The lock prevents the connection from being closed during the call.
    handle.withLock { if let open = OpaquePointer(bitPattern: $0) { sqlite3_interrupt(open) } }
  }
}
