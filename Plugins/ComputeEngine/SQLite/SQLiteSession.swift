public import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import BorealisVolume
import CBorealisSQLite

/// A connection to a database on a volume, for one thread at a time: every call blocks.
///
/// Statements say beforehand whether they write. So a writer waits for its turn in line, lets the next one go on as
/// soon as its transaction is submitted, and only then waits until it is durable: many sessions share the flushes of
/// the storage. Nothing is returned before it is durable: neither that a transaction is committed nor what was read.
/// `SQLiteConnection` is the same for tasks.
public final class SQLiteSession {
  /// What a transaction may do.
  public enum TransactionKind: Sendable {
    /// Reads, all at one moment.
    case read
    /// Reads and writes; waits for its turn first.
    case write
  }
  private static let statementsMax = 64

  /// SQLite's own handle, for what is not here; to be used on the session's thread.
  public let handle: OpaquePointer
  /// The VFS of the database; nil for a local file.
  public let vfs: SQLiteVFS?
  let scope: ConnectionScope?
  /// The functions that call models, if the cluster has any.
  var models: ModelFunctions?
  private var statements: [String: SQLiteStatement] = [:]
  private var order: [String] = []
  /// The transaction under way was begun by `transaction` and only reads.
  private var isReading = false
  /// `transaction` runs a body, whose result is given out when all is durable.
  private var isInBody = false
  /// The transaction of that body has begun, and the body has not ended it itself.
  private var isBegun = false
  /// SQLite has rolled that transaction back, as it does after some errors; what the body does now would be committed
  /// by itself.
  private var isRolledBack: Bool { isBegun && isAutocommit }
  /// The transaction under way has a statement that writes, so that all databases are seen at their heads.
  private var isWriting = false
  /// Receives the slow and the failed statements; only a session that has a log is visible to Performance Insights.
  var log: StatementLog? { didSet { log?.trace(handle) } }

  /// Opens a database on a volume; the writer makes it where there is none.
  ///
  /// - Parameter busyTimeoutMilliseconds: how long a transaction waits for its turn to write.
  /// - Throws: `SQLITE_CANTOPEN` where there is no such database (reader), or its path is no file.
  public convenience init(
    _ vfs: SQLiteVFS, _ path: String, busyTimeoutMilliseconds: UInt64 = 5000
  ) throws(SQLiteError) {
    try self.init(path, vfs: vfs, busyTimeoutMilliseconds)
  }
  /// Opens a database on the local file system, with the same interface: what a test or a benchmark compares with.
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
    // On a volume the VFS waits, in line; SQLite's own way is to sleep and try again.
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

  /// Runs statements and throws rows away; the parameters are those of the first one.
  ///
  /// - Returns: rows changed by the last one. - Throws: SQLite's error; what came before the one that failed is done.
  @discardableResult
  public func execute(_ sql: String, _ parameters: any SQLiteConvertible...) throws(SQLiteError) -> Int {
    try execute(sql, parameters: parameters.map(\.sqlValue))
  }
  /// `execute` with the parameters in an array.
  @discardableResult
  public func execute(_ sql: String, parameters: [SQLiteValue]) throws(SQLiteError) -> Int {
    try run(sql, parameters) { _ in true }
    return Int(sqlite3_changes64(handle))
  }
  /// Runs statements of a script, of which each comes once.
  func executeOnce(_ sql: String) throws(SQLiteError) { try run(sql, [], isKept: false) { _ in true } }
  /// Runs one statement and gives all its rows.
  public func query(_ sql: String, _ parameters: any SQLiteConvertible...) throws(SQLiteError) -> [SQLiteRow] {
    try query(sql, parameters: parameters.map(\.sqlValue))
  }
  /// `query` with the parameters in an array.
  public func query(_ sql: String, parameters: [SQLiteValue]) throws(SQLiteError) -> [SQLiteRow] {
    var rows: [SQLiteRow] = []
    try run(sql, parameters) { row in
      rows.append(row())
      return true
    }
    return rows
  }
  /// Runs a statement that only reads, row by row, until `body` says false.
  ///
  /// - Throws: `SQLITE_MISUSE` for a statement that writes: its rows must wait until it is durable (`query`).
  public func forEachRow(
    _ sql: String, parameters: [SQLiteValue] = [], _ body: (SQLiteRow) -> Bool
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

  /// The columns that a statement will give, and whether it only reads; runs nothing.
  public func describe(_ sql: String) throws(SQLiteError) -> (columns: [String], isReadOnly: Bool) {
    // Not the one that is kept: until it runs again it has the columns of its last run.
    let prepared = try prepare(sql)
    return (prepared.columns, prepared.isReadOnly)
  }
  /// Whether a statement only reads.
  func isReadOnly(_ sql: String) throws(SQLiteError) -> Bool {
    if let known = statements[sql] { return known.isReadOnly }
    return try prepare(sql).isReadOnly
  }
  private func prepare(_ sql: String) throws(SQLiteError) -> SQLiteStatement {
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
  /// Prepares the first statement in a part of `sql`.
  private func prepareFirst(
    _ part: Substring, of sql: String
  ) -> (failure: SQLiteError?, statement: SQLiteStatement?, rest: Substring) {
    if isAutocommit { scope?.intent = .read }
    scope?.lastError = nil
    let (code, statement, rest) = SQLiteStatement.prepare(handle, part)
    guard code != SQLITE_OK else { return (nil, statement, rest) }
    guard code == SQLITE_ERROR, let cause = scope?.lastError else { return (error(code, sql), nil, rest) }
    // SQLite ignores a failure to check its cached schema, and reports a table that was created since as missing.
    let failure = SQLiteError(
      code: SQLiteErrorCode.code(for: cause, .read), message: "the database schema could not be read", sql: sql,
      volumeError: SQLiteError.volumeError(in: cause))
    return (failure, nil, rest)
  }
  /// - Parameter isStreaming: `body` gives rows out as they come.
  private func run(
    _ sql: String, _ parameters: [SQLiteValue], isStreaming: Bool = false, isKept: Bool = true,
    _ body: (() -> SQLiteRow) -> Bool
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
    _ sql: String, _ parameters: [SQLiteValue], _ isStreaming: Bool, _ isKept: Bool,
    _ body: (() -> SQLiteRow) -> Bool
  ) throws(SQLiteError) {
    if isKept, let known = statements.removeValue(forKey: sql) {
      defer { statements[sql] = known }
      return try run(known, parameters, body)
    }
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
          // Behind one that reads: what it tells is given out when it is durable.
          var rows: [SQLiteRow] = []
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
    _ statement: SQLiteStatement, _ parameters: [SQLiteValue], _ body: (() -> SQLiteRow) -> Bool
  ) throws(SQLiteError) {
    guard let models else { return try runScanning(statement, parameters, body) }
    try models.run(statement, body) { [self] body throws(SQLiteError) in try runScanning(statement, parameters, body) }
  }
  private func runScanning(
    _ statement: SQLiteStatement, _ parameters: [SQLiteValue], _ body: (() -> SQLiteRow) -> Bool
  ) throws(SQLiteError) {
    guard let parallel = scope?.parallel else { return try runOnce(statement, parameters, body) }
    try parallel.run(statement, parameters, body) { [self] statement, body throws(SQLiteError) in
      try runOnce(statement, parameters, body)
    }
  }
  private func runOnce(
    _ statement: SQLiteStatement, _ parameters: [SQLiteValue], _ body: (() -> SQLiteRow) -> Bool
  ) throws(SQLiteError) {
    noteCommitByHandle()
    if isRolledBack { throw rolledBack(statement.sql) }
    guard parameters.count == statement.parameterCount else {
      throw SQLiteError(
        code: SQLITE_RANGE,
        message: "wrong number of parameters: \(parameters.count) given, \(statement.parameterCount) expected",
        sql: statement.sql)
    }
    declare(statement)
    // What is done through `handle` itself is declared by nobody, be it the COMMIT of a transaction that was begun
    // here: it has to wait until that is durable.
    defer {
      scope?.intent = .undeclared
      scope?.isOwedWaitedFor = false
    }
    let bound = statement.bind(parameters)
    guard bound == SQLITE_OK else { throw error(bound, statement.sql) }
    var code = statement.step()
    // Rows that are read may be given out one by one. The first step has locked all files: no more will be owed.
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
    // With a COMMIT or ROLLBACK of its own.
    if isRolledBack, refusal == nil { isBegun = false }
    // An error can tell of what others have written, too.
    if isAutocommit || !isInBody { try settle(statement.sql) }
    if refusal == nil { boundNewJournals() }
    if let refusal { throw refusal }
  }
  /// Does for databases that were attached what `ConnectionSetup` does for the main one.
  private func boundNewJournals() {
    guard let scope, scope.handles.contains(where: \.needsBoundedJournal), isAutocommit else { return }
    scope.intent = .read
    ConnectionSetup.boundJournals(handle)
  }
  /// Has `report` told once a second how far a long statement is, on the thread that runs it; it must not use the
  /// session.
  package func onProgress(_ report: ((String) -> Void)?) { scope?.progress.report = report }
  /// Tells the VFS what is coming.
  private func declare(_ statement: SQLiteStatement) {
    guard let scope else { return }
    scope.lastError = nil
    scope.hasSubmitted = false
    scope.progress.begin()
    isWriting = !statement.isReadOnly && !isReading || isWriting && !isAutocommit
    scope.intent = isWriting ? .write : .read
    scope.isOwedWaitedFor = statement.mayCommit
  }
  /// Waits until what was committed or read from a head is durable.
  private func settle(_ sql: String) throws(SQLiteError) {
    guard let scope, let vfs, scope.owed > .zero else { return }
    let (owed, isCommitted) = (scope.owed, scope.hasSubmitted)
    scope.owed = .zero
    let start = SystemClock.now
    defer { if scope.intent == .write { vfs.addCommitTime(since: start) } }
    do throws(VolumeError) {
      try scope.activity.waiting(for: .commit) { () throws(VolumeError) in try vfs.waitUntilDurable(owed) }
    } catch {
      throw SQLiteError(
        code: SQLITE_IOERR | 4 << 8,
        message: isCommitted
          ? "the transaction was submitted, but its durability could not be confirmed"
          : "the result was withheld because the data that it read did not become durable; nothing was committed",
        sql: sql, isOutcomeUnknown: isCommitted, volumeError: error)
    }
  }
  /// What the volume has said when a call by `handle` failed last.
  package var lastCause: String? { error(SQLITE_FULL, "").cause }
  private func error(_ code: Int32, _ sql: String) -> SQLiteError {
    let cause = SQLiteError.volumeError(in: scope?.lastError)
    // Waiting for somebody else's commit may end so, too.
    let isUnknown = scope?.hasSubmitted == true && cause?.outcome == .unknown && code & 0xFF == SQLITE_IOERR
    return SQLiteError(
      code: code, message: String(cString: sqlite3_errmsg(handle)), sql: sql, isOutcomeUnknown: isUnknown,
      volumeError: code & 0xFF == SQLITE_BUSY ? nil : cause)
  }

  // MARK: Transactions

  /// Whether no transaction is under way.
  public var isAutocommit: Bool { sqlite3_get_autocommit(handle) != 0 }
  /// The row id of the last row inserted.
  public var lastInsertRowID: Int64 { sqlite3_last_insert_rowid(handle) }

  /// Runs `body` as one transaction: all of it is committed, or, where it throws, nothing.
  ///
  /// Within a transaction it is a savepoint of that. The result is returned when the transaction is durable.
  /// - Throws: what `body` throws; `SQLITE_BUSY` where its turn did not come in time; where `isOutcomeUnknown`, it may
  ///   have been committed.
  public func transaction<T>(_ kind: TransactionKind = .write, _ body: () throws -> T) throws -> T {
    noteCommitByHandle()
    if isRolledBack { throw rolledBack("BEGIN") }
    guard isAutocommit else { return try savepoint(body) }
    isInBody = true
    defer { isInBody = false }
    switch kind {
    case .read: try execute("BEGIN")
    case .write: try execute("BEGIN IMMEDIATE")
    }
    isReading = kind == .read
    isBegun = true
    defer { (isReading, isBegun) = (false, false) }
    let result: T
    do {
      result = try body()
      noteCommitByHandle()
      if isRolledBack { throw rolledBack("COMMIT") }
      // Who has committed by `handle` may have read what others have submitted.
      if isAutocommit { try settle("COMMIT") } else { try execute("COMMIT") }
    } catch {
      let owed = scope?.owed ?? .zero
      scope?.owed = .zero
      if !isAutocommit { _ = try? execute("ROLLBACK") }
      // What the error says may come of what others have written.
      scope?.owed = owed
      try settle("ROLLBACK")
      throw error
    }
    return result
  }
  /// A body may commit its transaction by `handle`: that was no rollback.
  private func noteCommitByHandle() { if isRolledBack, scope?.hasSubmitted == true { isBegun = false } }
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
      if !isAutocommit { _ = try? execute("ROLLBACK TO borealis; RELEASE borealis") }
      throw error
    }
  }
}
