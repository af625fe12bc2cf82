public import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import BorealisVolume
import CBorealisSQLite

/// A blocking connection to a database on a volume, for use by one thread at a time.
///
/// Before each statement, the session tells SQLite's file system layer (the VFS) whether the statement writes. A
/// writing session queues for the write lock, releases it once its transaction is submitted to the volume, and then
/// waits for durability, so that sessions share storage flushes. The next writing session can thus read data that is
/// not durable yet, but neither a commit nor a query returns before its data is durable. `SQLiteConnection` is the
/// asynchronous equivalent.
public final class SQLiteSession {
  /// What a transaction may do.
  public enum TransactionKind: Sendable {
    /// The transaction reads from one snapshot, and a change of stored data fails with `SQLITE_READONLY`.
    case read
    /// The transaction acquires the write lock first, and can read and write.
    case write
  }
  private static let statementsMax = 64

  /// The raw SQLite handle, which must be used only on the session's thread.
  public let handle: OpaquePointer
  /// The VFS of the database; nil for a local file.
  public let vfs: SQLiteVFS?
  let scope: ConnectionScope?
  /// The functions that call models, if the cluster has any.
  var models: ModelFunctions?
  let authorizer = SessionAuthorizer()
  let counters = CounterOverlay()
  private var statements: [String: SQLiteStatement] = [:]
  private var order: [String] = []
  /// Whether `transaction` is running a read-only transaction.
  private var isReading = false
  /// Whether `transaction` is running a body, whose result is withheld until it is durable.
  private var isInBody = false
  /// Whether that body's transaction has begun, and the body has not ended it explicitly.
  private var isBegun = false
  /// Whether SQLite has rolled that transaction back after an error, so that further statements would autocommit.
  private var isRolledBack: Bool { isBegun && isAutocommit }
  /// Whether the current transaction has a writing statement.
  ///
  /// Such a transaction reads the latest version of each database, even if that version is not durable yet.
  private var isWriting = false
  /// The number of statements that have submitted a transaction.
  private var commits = 0
  /// The value of `commits` when the outermost call of `transaction` began, or nil outside such a call.
  private var commitsBeforeBody: Int?
  /// Whether the body of `transaction` has committed something itself, so that no later error can undo all its work.
  private var hasBodyCommitted: Bool { commitsBeforeBody.map { commits > $0 } ?? false }
  /// Whether SQLite's count of changed rows is that of the last statement, and not that of an earlier one.
  private var hasChangedRows = false
  /// Whether `rollBack` is running its statements, which a cancellation does not prevent.
  private var isUndoing = false
  /// Receives the slow and the failed statements; only a session that has a log is visible to Performance Insights.
  var log: StatementLog? { didSet { log?.trace(handle) } }

  /// Opens a database on a volume, and creates it on the writer if it does not exist.
  ///
  /// - Parameter busyTimeoutMilliseconds: The time that a transaction waits for the write lock.
  /// - Throws: `SQLITE_CANTOPEN` if the database does not exist on a reader, or if the path is not a file.
  public convenience init(
    _ vfs: SQLiteVFS, _ path: String, busyTimeoutMilliseconds: UInt64 = 5000
  ) throws(SQLiteError) {
    try self.init(path, vfs: vfs, busyTimeoutMilliseconds)
  }
  /// Opens a database on the local file system, as a baseline for tests and benchmarks.
  public convenience init(localFile path: String, busyTimeoutMilliseconds: UInt64 = 5000) throws(SQLiteError) {
    try self.init(path, vfs: nil, busyTimeoutMilliseconds)
  }
  /// Opens a database whose writes stay private to their transaction, also on a reader, and can never be committed.
  convenience init(tentativelyOn vfs: SQLiteVFS, _ path: String) throws(SQLiteError) {
    try self.init(vfs.uri(path) + "&tentative=1", vfs: vfs, 0, flags: SQLITE_OPEN_URI)
    sqlite3_commit_hook(handle, { _ in 1 }, nil)
  }
  private init(_ path: String, vfs: SQLiteVFS?, _ timeout: UInt64, flags: Int32 = 0) throws(SQLiteError) {
    var opened: OpaquePointer?
    let flags = flags | SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX
    let code = sqlite3_open_v2(path, &opened, flags, vfs?.name)
    guard code == SQLITE_OK, let opened else {
      let message = opened.map { String(cString: sqlite3_errmsg($0)) } ?? "out of memory"
      sqlite3_close_v2(opened)
      throw SQLiteError(code: code, message: "\(message): \(path)")
    }
    sqlite3_extended_result_codes(opened, 1)
    SQLiteFunctions.add(to: opened)
    // On a volume, the VFS queues writers instead of using SQLite's sleep-and-retry handler.
    if vfs == nil { sqlite3_busy_timeout(opened, Int32(clamping: timeout)) }
    handle = opened
    self.vfs = vfs
    scope = vfs?.scope(of: opened)
    scope?.lockTimeoutMilliseconds = timeout
  }
  deinit { close() }
  private var isClosed = false
  /// Closes the connection; what was not committed is rolled back.
  public func close() {
    guard !isClosed else { return }
    isClosed = true
    statements = [:]
    sqlite3_close_v2(handle)
  }

  // MARK: Statements

  /// Runs statements and discards their rows, binding the parameters to the first statement.
  ///
  /// - Returns: The number of rows that the last statement changed.
  /// - Throws: SQLite's error. The statements before the failed one have been executed.
  @discardableResult
  public func execute(_ sql: String, _ parameters: any SQLConvertible...) throws(SQLiteError) -> Int {
    try execute(sql, parameters: parameters.map(\.sqlValue))
  }
  /// `execute` with the parameters in an array.
  @discardableResult
  public func execute(_ sql: String, parameters: [SQLValue]) throws(SQLiteError) -> Int {
    hasChangedRows = false
    try run(sql, parameters) { _ in true }
    return hasChangedRows ? Int(sqlite3_changes64(handle)) : 0
  }
  /// Runs statements without caching their prepared forms.
  func executeOnce(_ sql: String) throws(SQLiteError) { try run(sql, [], isKept: false) { _ in true } }
  /// Runs one statement and returns all of its rows.
  public func query(_ sql: String, _ parameters: any SQLConvertible...) throws(SQLiteError) -> [SQLRow] {
    try query(sql, parameters: parameters.map(\.sqlValue))
  }
  /// `query` with the parameters in an array.
  public func query(_ sql: String, parameters: [SQLValue]) throws(SQLiteError) -> [SQLRow] {
    var rows: [SQLRow] = []
    try run(sql, parameters) { row in
      rows.append(row())
      return true
    }
    return rows
  }
  /// Passes each row of a read-only statement to `body`, until that returns false.
  ///
  /// - Throws: `SQLITE_MISUSE` for a statement that writes. Use `query`, which withholds the rows until they are
  ///   durable.
  public func forEachRow(
    _ sql: String, parameters: [SQLValue] = [], _ body: (SQLRow) -> Bool
  ) throws(SQLiteError) {
    guard try isReadOnly(sql) else {
      throw SQLiteError(
        code: SQLITE_MISUSE, message: "the rows of a statement that writes cannot be fetched incrementally", sql: sql)
    }
    try run(sql, parameters, isStreaming: true) { next in
      let row = next()
      return scope?.activity.waiting(for: .client) { body(row) } ?? body(row)
    }
  }

  /// Returns a statement's columns and whether it is read-only, without running it.
  public func describe(_ sql: String) throws(SQLiteError) -> (columns: [String], isReadOnly: Bool) {
    // Bypass the statement cache, whose entries have the columns of their last execution.
    let prepared = try prepare(sql)
    return (prepared.columns, prepared.isReadOnly)
  }
  /// Whether a statement only reads.
  func isReadOnly(_ sql: String) throws(SQLiteError) -> Bool {
    if let known = statements[sql] { return known.isReadOnly }
    return try prepare(sql).isReadOnly
  }
  private func prepare(_ sql: String) throws(SQLiteError) -> SQLiteStatement {
    try checkText(sql)
    let (failure, prepared, _) = prepareFirst(sql[...], of: sql)
    if let failure {
      log?.add(sql, nanoseconds: 0, error: failure.message)
      throw failure
    }
    guard let prepared else {
      throw SQLiteError(code: SQLITE_MISUSE, message: "the SQL text contains no statement", sql: sql)
    }
    return prepared
  }
  /// Rejects a zero byte, at which SQLite would end the text.
  private func checkText(_ sql: String) throws(SQLiteError) {
    guard sql.withCString({ strlen($0) }) != sql.utf8.count else { return }
    throw SQLiteError(code: SQLITE_MISUSE, message: SQLError.zeroByte, sql: sql)
  }
  /// Prepares the first statement in a part of `sql`.
  private func prepareFirst(
    _ part: Substring, of sql: String
  ) -> (failure: SQLiteError?, statement: SQLiteStatement?, rest: Substring) {
    if isAutocommit { scope?.intent = .read }
    scope?.lastError = nil
    let (code, statement, rest) = Interruption.inEngine { SQLiteStatement.prepare(handle, part) }
    guard code != SQLITE_OK else { return (nil, statement, rest) }
    guard code == SQLITE_ERROR, let cause = scope?.lastError else { return (error(code, sql), nil, rest) }
    // If SQLite cannot read the database to check its cached schema, it ignores that error and reports a newer table as
    // missing. Report the read error instead.
    let failure = SQLiteError(
      code: SQLiteErrorCode.code(for: cause, .read), message: "the database schema could not be read", sql: sql,
      volumeError: SQLiteError.volumeError(in: cause))
    return (failure, nil, rest)
  }
  /// Runs and logs statements.
  ///
  /// `isStreaming` means that `body` exposes each row to the client immediately.
  private func run(
    _ sql: String, _ parameters: [SQLValue], isStreaming: Bool = false, isKept: Bool = true,
    _ body: (() -> SQLRow) -> Bool
  ) throws(SQLiteError) {
    do throws(SQLiteError) {
      try Interruption.inEngine { () throws(SQLiteError) in try runLogged(sql, parameters, isStreaming, isKept, body) }
    } catch { throw error.after(hasBodyCommitted) }
  }
  private func runLogged(
    _ sql: String, _ parameters: [SQLValue], _ isStreaming: Bool, _ isKept: Bool,
    _ body: (() -> SQLRow) -> Bool
  ) throws(SQLiteError) {
    guard let log, let activity = scope?.activity else { return try runAll(sql, parameters, isStreaming, isKept, body) }
    let start = SystemClock.now
    var failure: String?
    activity.publish(sql)
    defer {
      activity.publish(nil)
      log.add(sql, nanoseconds: SystemClock.now.nanoseconds(since: start), error: failure)
    }
    do { try runAll(sql, parameters, isStreaming, isKept, body) } catch {
      failure = error.message
      throw error
    }
  }
  private func runAll(
    _ sql: String, _ parameters: [SQLValue], _ isStreaming: Bool, _ isKept: Bool,
    _ body: (() -> SQLRow) -> Bool
  ) throws(SQLiteError) {
    if isKept, let known = statements.removeValue(forKey: sql) {
      defer { statements[sql] = known }
      return try run(known, parameters, body)
    }
    try checkText(sql)
    var rest = sql[...]
    var isFirst = true
    var hasCommitted = false
    while true {
      let (failure, prepared, after) = prepareFirst(rest, of: sql)
      if let failure { throw failure.after(hasCommitted) }
      guard let prepared else { return }
      let isWhole = isFirst && after.allSatisfy(\.isWhitespace)
      do throws(SQLiteError) {
        if isStreaming, !prepared.isReadOnly {
          // `forEachRow` checks only the first statement, so a later one can write. Buffer its rows until they are
          // durable.
          var rows: [SQLRow] = []
          try run(prepared, isFirst ? parameters : []) { row in
            rows.append(row())
            return true
          }
          _ = rows.allSatisfy { row in body { row } }
        } else {
          try run(prepared, isFirst ? parameters : [], body)
        }
      } catch { throw error.after(hasCommitted) }
      hasCommitted = hasCommitted || scope?.hasSubmitted == true
      if isWhole { return isKept ? keep(prepared, sql) : () }
      isFirst = false
      rest = after
    }
  }
  private func keep(_ statement: SQLiteStatement, _ sql: String) {
    statements[sql] = statement
    order.append(sql)
    if order.count > SQLiteSession.statementsMax { statements[order.removeFirst()] = nil }
  }
  private func run(
    _ statement: SQLiteStatement, _ parameters: [SQLValue], _ body: (() -> SQLRow) -> Bool
  ) throws(SQLiteError) {
    let parameters: [SQLValue] = try statement.convertingDecimals(parameters)
    if isInBody, statement.keyword == "savepoint" || !statement.isReadOnly,
      !["begin", "vacuum", "pragma"].contains(statement.keyword)
    {
      try continueBody()
    }
    counters.begin(statement, on: handle)
    defer {
      counters.end(on: handle)
      hasChangedRows = statement.changesRows
    }
    guard let models else { return try runScanning(statement, parameters, body) }
    try models.run(statement, body) { [self] body throws(SQLiteError) in try runScanning(statement, parameters, body) }
  }
  private func runScanning(
    _ statement: SQLiteStatement, _ parameters: [SQLValue], _ body: (() -> SQLRow) -> Bool
  ) throws(SQLiteError) {
    guard let parallel = scope?.parallel else { return try runOnce(statement, parameters, body) }
    try parallel.run(statement, parameters, body) { [self] statement, body throws(SQLiteError) in
      try runOnce(statement, parameters, body)
    }
  }
  private func runOnce(
    _ statement: SQLiteStatement, _ parameters: [SQLValue], _ body: (() -> SQLRow) -> Bool
  ) throws(SQLiteError) {
    noteCommitByHandle()
    if isRolledBack { throw rolledBack(statement.sql) }
    guard parameters.count == statement.parameterCount else {
      throw SQLiteError(
        code: SQLITE_RANGE,
        message: "wrong number of parameters: \(parameters.count) given, \(statement.parameterCount) expected",
        sql: statement.sql)
    }
    try admit(statement)
    declare(statement)
    // If the statement may commit, `declare` has told the VFS not to wait for durability, because `settle` waits
    // instead. That is undone afterward, because code that uses the raw `handle` never calls `settle`.
    defer {
      scope?.intent = .undeclared
      scope?.isOwedWaitedFor = false
    }
    let bound = statement.bind(parameters)
    guard bound == SQLITE_OK else { throw error(bound, statement.sql) }
    var code = statement.step()
    // One wait for durability covers all rows, because the first `step` has determined which version of each database
    // file the statement reads.
    if code == SQLITE_ROW, statement.isReadOnly, !isInBody {
      do throws(SQLiteError) { try settle(statement.sql) } catch {
        statement.reset()
        throw error
      }
    }
    while code == SQLITE_ROW, body({ statement.row() }) { code = statement.step() }
    if code == SQLITE_ROW { code = SQLITE_DONE }
    let failure = code == SQLITE_DONE ? nil : error(code, statement.sql)
    let ended = statement.reset()
    let refusal = failure ?? (ended == SQLITE_OK ? nil : error(ended, statement.sql))
    let hasSubmitted: Bool = scope?.hasSubmitted == true
    if hasSubmitted { commits += 1 }
    // Without an error, only an explicit statement such as COMMIT or BEGIN ends or begins a transaction.
    if isInBody, refusal == nil { isBegun = !isAutocommit }
    // Wait even after a failure, because an error can reveal data that is not durable yet.
    if isAutocommit || !isInBody { try settle(statement.sql) }
    if refusal == nil { boundNewJournals() }
    if let refusal { throw refusal.after(hasSubmitted, "the statement's preceding changes") }
  }
  /// Throws if a statement must not start, because its call has been cancelled or its transaction is read-only.
  private func admit(_ statement: SQLiteStatement) throws(SQLiteError) {
    guard !isUndoing else { return }
    let mayCommit: Bool = !isReading && statement.mayCommitNow(isInTransaction: !isAutocommit)
    let isWanted: Bool = mayCommit ? Interruption.permitCommit() : !Interruption.isCancelled
    guard isWanted || statement.keyword == "rollback" else {
      throw SQLiteError(code: SQLITE_INTERRUPT, message: "the task was cancelled", sql: statement.sql)
    }
    guard isReading, statement.changesStoredData() else { return }
    throw SQLiteError(
      code: SQLITE_READONLY, message: "a read-only transaction cannot write; use `transaction(.write)`",
      sql: statement.sql)
  }
  /// Limits the memory of the rollback journals of newly attached databases, as `ConnectionSetup` does for the main
  /// database.
  private func boundNewJournals() {
    guard let scope, scope.handles.contains(where: \.needsBoundedJournal), isAutocommit else { return }
    scope.intent = .read
    // These pragmas are not changes that the caller has made.
    let observer = exchange(&authorizer.onSessionChange, with: nil)
    ConnectionSetup.boundJournals(handle)
    authorizer.onSessionChange = observer
  }
  /// Sets a callback that receives a long statement's progress once per second.
  ///
  /// It runs on the statement's thread, and must not use the session.
  package func onProgress(_ report: ((String) -> Void)?) { scope?.progress.report = report }
  /// Declares the statement's intent to the VFS.
  private func declare(_ statement: SQLiteStatement) {
    guard let scope else { return }
    scope.lastError = nil
    scope.hasSubmitted = false
    scope.progress.begin()
    isWriting = !statement.isReadOnly && !isReading || isWriting && !isAutocommit
    scope.intent = isWriting ? .write : .read
    scope.isOwedWaitedFor = statement.mayCommit
  }
  /// Waits until everything that the session has committed or read is durable.
  private func settle(_ sql: String) throws(SQLiteError) {
    guard let scope, let vfs, scope.owed > .zero else { return }
    let (owed, isCommitted) = (scope.owed, scope.hasSubmitted)
    scope.owed = .zero
    let start = SystemClock.now
    defer { if scope.intent == .write { vfs.addCommitTime(since: start) } }
    do throws(VolumeError) {
      try Interruption.inEngine { () throws(VolumeError) in
        try scope.activity.waiting(for: .commit) { () throws(VolumeError) in try vfs.waitUntilDurable(owed) }
      }
    } catch {
      throw SQLiteError(
        code: SQLITE_IOERR | 4 << 8,
        message: isCommitted
          ? "the transaction was submitted, but its durability could not be confirmed"
          : "the result was withheld because the data that it read did not become durable; nothing was committed",
        sql: sql, isOutcomeUnknown: isCommitted, volumeError: error)
    }
  }
  /// The volume's error message for the last failed call through `handle`.
  package var lastCause: String? { error(SQLITE_FULL, "").cause }
  private func error(_ code: Int32, _ sql: String) -> SQLiteError {
    let cause = SQLiteError.volumeError(in: scope?.lastError)
    // The volume reports an unknown outcome even if the failed wait was for another connection's commit. This
    // statement's outcome is unknown only if this connection has submitted a transaction.
    let isUnknown = scope?.hasSubmitted == true && cause?.outcome == .unknown && code & 0xFF == SQLITE_IOERR
    return SQLiteError(
      code: code, message: String(cString: sqlite3_errmsg(handle)), sql: sql, isOutcomeUnknown: isUnknown,
      volumeError: code & 0xFF == SQLITE_BUSY ? nil : cause)
  }

  // MARK: Transactions

  /// Whether no transaction is in progress.
  public var isAutocommit: Bool { sqlite3_get_autocommit(handle) != 0 }
  /// The row id of the last row inserted.
  public var lastInsertRowID: Int64 { sqlite3_last_insert_rowid(handle) }

  /// Runs `body` in a transaction, which is rolled back if `body` throws.
  ///
  /// A nested call uses a savepoint. The outermost call returns when the transaction is durable.
  ///
  /// - Throws: The error of `body`, or `SQLITE_BUSY` on a lock timeout. If `isOutcomeUnknown` is set, the transaction
  ///   may have been committed, or `body` has committed a part of it.
  public func transaction<T>(_ kind: TransactionKind = .write, _ body: () throws -> T) throws -> T {
    noteCommitByHandle()
    if isRolledBack { throw rolledBack("BEGIN") }
    if kind == .write { try continueBody() }
    let (wasReading, outerCommits) = (isReading, commitsBeforeBody)
    (isReading, commitsBeforeBody) = (wasReading || kind == .read, outerCommits ?? commits)
    defer { (isReading, commitsBeforeBody) = (wasReading, outerCommits) }
    do {
      guard isAutocommit else { return try savepoint(body) }
      return try outermost(kind, body)
    } catch let error as SQLiteError {
      throw error.after(hasBodyCommitted)
    } catch let error as SQLError {
      throw error.after(partialCommit: hasBodyCommitted)
    }
  }
  private func outermost<T>(_ kind: TransactionKind, _ body: () throws -> T) throws -> T {
    let wasInBody: Bool = exchange(&isInBody, with: true)
    defer { isInBody = wasInBody }
    switch kind {
    case .read: try execute("BEGIN")
    case .write: try execute("BEGIN IMMEDIATE")
    }
    isBegun = true
    defer { isBegun = false }
    let result: T
    do {
      result = try body()
      noteCommitByHandle()
      if isRolledBack { throw rolledBack("COMMIT") }
      // A body that committed through `handle` may still have read data that is not durable yet.
      if isAutocommit { try settle("COMMIT") } else { try execute("COMMIT") }
    } catch {
      let owed = scope?.owed ?? .zero
      scope?.owed = .zero
      rollBack("ROLLBACK")
      // The error may depend on other transactions' writes, which must be durable before it is thrown.
      scope?.owed = owed
      try settle("ROLLBACK")
      throw error
    }
    return result
  }
  /// Begins another transaction if the body has ended its own, so that the body's later writes can be rolled back.
  private func continueBody() throws(SQLiteError) {
    noteCommitByHandle()
    if isInBody, !isReading, !isBegun, isAutocommit { try execute("BEGIN IMMEDIATE") }
  }
  /// Prevents `isRolledBack` from mistaking a commit through the raw `handle` for a rollback.
  private func noteCommitByHandle() {
    guard isRolledBack, scope?.hasSubmitted == true else { return }
    (isBegun, commits) = (false, commits + 1)
  }
  private func rolledBack(_ sql: String) -> SQLiteError {
    SQLiteError(
      code: SQLITE_ABORT | 2 << 8,
      message: "the transaction was rolled back after an error, and nothing was committed; retry the transaction",
      sql: sql
    )
  }
  private func savepoint<T>(_ body: () throws -> T) throws -> T {
    try execute("SAVEPOINT borealis")
    do {
      let result = try body()
      try execute("RELEASE borealis")
      return result
    } catch {
      // If the savepoint cannot be undone, the outer transaction must fail. `execute` is bypassed, because it would
      // treat the ROLLBACK as intended by the caller, and `transaction` would then return without an error.
      if !rollBack("ROLLBACK TO borealis; RELEASE borealis") { sqlite3_exec(handle, "ROLLBACK", nil, nil, nil) }
      throw error
    }
  }
  /// Runs a rollback, unless the transaction has ended, and returns false if it failed.
  ///
  /// A cancelled task interrupts its connection repeatedly, which can also interrupt the rollback, so the rollback is
  /// retried. The attempts are limited, because SQLite keeps an interrupt in effect while another statement is active,
  /// in which case every attempt fails.
  @discardableResult private func rollBack(_ sql: String) -> Bool {
    isUndoing = true
    defer { isUndoing = false }
    for _ in 0..<16 where !isAutocommit {
      do throws(SQLiteError) {
        try execute(sql)
        return true
      } catch {
        if error.code != SQLITE_INTERRUPT { break }
      }
    }
    return isAutocommit
  }
}
