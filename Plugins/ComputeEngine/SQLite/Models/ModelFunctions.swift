import BorealisComputeEngine
import BorealisModelEndpoint
import BorealisSystem
import CBorealisSQLite

/// The SQL functions of one connection that call models, in batches although SQLite calls them row by row.
///
/// A statement first runs in *gathering passes*, in which the functions collect arguments and return placeholders, and
/// whose changes are rolled back. The models are called between the passes, when the connection holds no lock unless
/// its client has an open transaction. The last pass then normally finds all answers in memory.
final class ModelFunctions {
  /// The names of the SQL functions, with the task that each gives to its model.
  static let names: [(name: String, task: ModelTask)] = [
    ("ml_embed", .embedding), ("ml_predict", .prediction), ("ml_sentiment", .sentiment),
  ]
  private struct Call: Hashable {
    struct Group: Hashable {
      let model: String
      let task: ModelTask
      let language: String
      /// The number of arguments, which is the same in all rows of a request.
      let width: Int
    }
    let group: Group
    /// The arguments for the model, as bytes because Swift would consider differently normalized strings equal.
    let row: [[UInt8]]
  }
  private enum Mode {
    /// An answer that is not in `answers` is fetched from the model at once.
    case calling
    /// Calls without an answer return NULL or an empty value, and are collected until they fill `batches` batches.
    case gathering(batches: Int, usesNull: Bool)
    /// A call without an answer aborts the statement, which is repeated after another gathering pass.
    ///
    /// This avoids calling a model while the statement holds the write lock.
    case refusing
  }
  /// The maximum number of bytes for the inputs and the answers of one statement.
  private static let bytesMax = 512 << 20

  /// Whether the client is a remote application, which may call only the models that set `allowsApplications`.
  var isForApplication = false
  private let connection: OpaquePointer
  private unowned let scope: ConnectionScope
  private let models: [InferenceModel]
  private let isInterrupted: Guarded<Bool>
  private var mode = Mode.calling
  private var answers: [Call: [UInt8]] = [:]
  private var bytes = 0
  /// The calls of this pass that had no answer; `hasStopped` tells whether the pass was ended early to fetch answers.
  private var missing: [Call] = []
  private var hasStopped = false

  init(_ connection: OpaquePointer, _ scope: ConnectionScope, _ models: [InferenceModel], isInterrupted: Guarded<Bool>)
  {
    (self.connection, self.scope, self.models, self.isInterrupted) = (connection, scope, models, isInterrupted)
    typealias Function = @convention(c) (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Void
    let functions: [Function] = [
      { ModelFunctions.answer($0, $1, $2, .embedding) }, { ModelFunctions.answer($0, $1, $2, .prediction) },
      { ModelFunctions.answer($0, $1, $2, .sentiment) },
    ]
    // `SQLITE_DIRECTONLY` keeps a view or a trigger of an imported database from sending data to a model.
    let (flags, own) = (SQLITE_UTF8 | SQLITE_DIRECTONLY, Unmanaged.passUnretained(self).toOpaque())
    for (entry, function) in zip(Self.names, functions) {
      sqlite3_create_function_v2(connection, entry.name, -1, flags, own, function, nil, nil, nil)
    }
    VectorSimilarity.add(to: connection)
  }

  // MARK: Passes

  func run(
    _ statement: SQLiteStatement, _ body: (() -> SQLRow) -> Bool,
    with run: @escaping (_ body: (() -> SQLRow) -> Bool) throws(SQLiteError) -> Void
  ) throws(SQLiteError) {
    isInterrupted.withLock { $0 = false }
    defer { (mode, answers, bytes, missing) = (.calling, [:], 0, []) }
    guard statement.callsModels, !statement.isPragma, !(statement.isReadOnly && statement.mayCommit) else {
      return try run(body)
    }
    // Other clients may change the rows between the passes, so the last pass can need answers that were not gathered. A
    // write outside an explicit transaction gets three attempts in `.refusing` mode before it runs in `.calling` mode,
    // which fetches such answers directly. Any other statement runs in `.calling` mode after gathering once.
    for _ in 0..<3 {
      try gather(statement, run)
      guard !statement.isReadOnly, sqlite3_get_autocommit(connection) != 0 else { break }
      (mode, hasStopped) = (.refusing, false)
      do { return try run(body) } catch { guard hasStopped else { throw error } }
    }
    try gather(statement, passes: statement.isReadOnly || sqlite3_get_autocommit(connection) == 0 ? 0 : 1, run)
    mode = .calling
    try run(body)
  }
  private func gather(
    _ statement: SQLiteStatement, passes: Int? = nil,
    _ run: (_ body: (() -> SQLRow) -> Bool) throws(SQLiteError) -> Void
  ) throws(SQLiteError) {
    // The argument of one call may be the result of another, and each level of such nesting needs its own pass. The
    // number of function names in the text is an estimate of the depth.
    var remaining = passes ?? min(4, statement.sql.lowercased().ranges(of: "ml_").count)
    // With `OR ROLLBACK`, a NULL placeholder that violates a constraint would roll back the client's transaction.
    var (batches, usesNull) = (1, !statement.sql.lowercased().contains("rollback"))
    while remaining > 0 {
      (mode, missing, hasStopped) = (.gathering(batches: batches, usesNull: usesNull), [], false)
      let failure = try rollingBack(statement) { () throws(SQLiteError) in try run { _ in true } }
      if let failure, !hasStopped {
        guard ![SQLITE_BUSY, SQLITE_INTERRUPT].contains(failure.code) else { throw failure }
        // A NULL placeholder may have caused the error, for example in a NOT NULL column, so the pass is repeated with
        // empty values. A real error occurs again in the last pass, which reports it.
        guard usesNull, !missing.isEmpty else { return }
        usesNull = false
        continue
      }
      guard !missing.isEmpty else { return }
      do { try fetch(missing) } catch {
        throw SQLiteError(
          code: error.code == .cancelled ? SQLITE_INTERRUPT : SQLITE_ERROR, message: "\(error)", sql: statement.sql)
      }
      if hasStopped { batches = min(batches * 4, 1 << 20) } else { remaining -= 1 }
    }
  }
  /// Runs a pass, undoes its changes, and returns its error, or throws if the caller's transaction was rolled back too.
  private func rollingBack(_ statement: SQLiteStatement, _ pass: () throws(SQLiteError) -> Void) throws(SQLiteError)
    -> SQLiteError?
  {
    let (wasAutocommit, rowid) = (sqlite3_get_autocommit(connection) != 0, sqlite3_last_insert_rowid(connection))
    guard statement.isReadOnly || sqlite3_exec(connection, "SAVEPOINT borealis_gather", nil, nil, nil) == SQLITE_OK
    else {
      throw SQLiteError(code: sqlite3_errcode(connection), message: String(cString: sqlite3_errmsg(connection)))
    }
    var failure: SQLiteError?
    do { try pass() } catch { failure = error }
    guard !statement.isReadOnly else { return failure }
    sqlite3_set_last_insert_rowid(connection, rowid)
    let undo = wasAutocommit ? "ROLLBACK" : "ROLLBACK TO borealis_gather; RELEASE borealis_gather"
    if sqlite3_get_autocommit(connection) == 0, sqlite3_exec(connection, undo, nil, nil, nil) == SQLITE_OK {
      return failure
    }
    // The placeholders must never be committed, so the rollback, which can itself be interrupted, is repeated until the
    // transaction has ended.
    while sqlite3_get_autocommit(connection) == 0 { sqlite3_exec(connection, "ROLLBACK", nil, nil, nil) }
    guard wasAutocommit else {
      throw failure ?? SQLiteError(code: SQLITE_INTERRUPT, message: "the transaction was interrupted and rolled back")
    }
    return failure
  }

  private func fetch(_ calls: [Call]) throws(ModelError) {
    var seen: Set<Call> = []
    for (group, all) in Dictionary(grouping: calls.filter { seen.insert($0).inserted }, by: \.group) {
      let model = try models.named(group.model)
      let size = max(1, model.batchSize(for: group.task))
      for start in stride(from: 0, to: all.count, by: size) {
        let batch = all[start...].prefix(size)
        let rows = batch.map { $0.row.map { String(decoding: $0, as: UTF8.self) } }
        let outputs = try scope.activity.waiting(for: .model) { () throws(ModelError) in
          try model.call(group.task, language: group.language, rows: rows) { isInterrupted.withLock { $0 } }
        }
        for (call, answer) in zip(batch, outputs.map(\.bytes)) {
          answers[call] = answer
          bytes += call.row.reduce(200 + answer.count) { $0 + $1.count }
        }
        scope.progress.calledModel(answers: answers.count)
        guard bytes <= Self.bytesMax else {
          throw ModelError(.refused, "the inputs and results of models exceed 512 MiB; split the statement with LIMIT")
        }
      }
    }
  }

  // MARK: Functions

  private static func answer(
    _ context: OpaquePointer?, _ count: Int32, _ values: UnsafeMutablePointer<OpaquePointer?>?, _ task: ModelTask
  ) {
    guard let own = sqlite3_user_data(context) else { return }
    var arguments: [[UInt8]] = []
    for value in UnsafeBufferPointer(start: values, count: Int(count)) {
      guard let text = sqlite3_value_text(value) else { return sqlite3_result_null(context) }
      arguments.append(Array(UnsafeBufferPointer(start: text, count: Int(sqlite3_value_bytes(value)))))
    }
    do throws(ModelError) {
      let functions = Unmanaged<ModelFunctions>.fromOpaque(own).takeUnretainedValue()
      guard let answer = try functions.answer(functions.call(task, arguments)) else { return }
      borealis_sqlite_result_bytes(context, answer, Int32(clamping: answer.count), task == .embedding ? 0 : 1)
    } catch {
      sqlite3_result_error(context, "\(error)", -1)
      if error.code == .cancelled { sqlite3_result_error_code(context, SQLITE_INTERRUPT) }
    }
  }
  private func call(_ task: ModelTask, _ arguments: [[UInt8]]) throws(ModelError) -> Call {
    guard arguments.count >= 2, task == .prediction || arguments.count <= (task == .sentiment ? 3 : 2) else {
      throw ModelError(
        .refused, "use ml_embed(model, text), ml_predict(model, feature, …) or ml_sentiment(model, text[, language])")
    }
    let model = try models.named(String(decoding: arguments[0], as: UTF8.self))
    guard model.allowsApplications || !isForApplication else {
      throw ModelError(.refused, "applications may not call the model '\(model.name)'; allow that in its configuration")
    }
    let row = Array(task == .prediction ? arguments[1...] : arguments[1...1])
    let language = task == .sentiment && arguments.count == 3 ? String(decoding: arguments[2], as: UTF8.self) : "en"
    return Call(group: .init(model: model.name, task: task, language: language, width: row.count), row: row)
  }
  /// Returns the answer or a placeholder, or nil for NULL.
  private func answer(_ call: Call) throws(ModelError) -> [UInt8]? {
    if let known = answers[call] { return known }
    switch mode {
    case .calling:
      try fetch([call])
      return answers[call]
    case .gathering(let batches, let usesNull):
      // An empty argument may be a placeholder, which no model should be asked about.
      if usesNull || !call.row.contains([]) { missing.append(call) }
      let size = try models.named(call.group.model).batchSize(for: call.group.task)
      if missing.count / batches < size { return usesNull ? nil : [] }
    case .refusing: break
    }
    hasStopped = true
    throw ModelError(.unavailable, "the statement is repeated when the model has answered")
  }
}
