import BorealisComputeEngine
import CBorealisSQLite

/// A prepared statement of one session.
final class SQLiteStatement {
  let sql: String
  let isReadOnly: Bool
  /// Whether the statement may commit.
  ///
  /// It is true for statements that write. SQLite classifies COMMIT and RELEASE as read-only, so to include those two,
  /// it is also true for every statement without result columns.
  let mayCommit: Bool
  private let handle: OpaquePointer
  private let connection: OpaquePointer
  private var names: (preparation: Int32, columns: [String]) = (-1, [])
  private var preparationWithoutScan: Int32?

  /// Prepares the first statement of `sql`, and returns the remaining text.
  ///
  /// The statement is nil on an error, or if there are only whitespace and comments.
  static func prepare(
    _ connection: OpaquePointer, _ sql: Substring
  ) -> (code: Int32, statement: SQLiteStatement?, rest: Substring) {
    var handle: OpaquePointer?
    var used = 0
    let text = String(sql)
    // The size includes the null terminator, so that SQLite need not copy the text to append one.
    let size = Int32(clamping: text.utf8.count + 1)
    let code = text.withCString { start -> Int32 in
      var tail: UnsafePointer<CChar>?
      let code = sqlite3_prepare_v3(connection, start, size, 0, &handle, &tail)
      if let tail { used = tail - start }
      return code
    }
    let rest = sql.utf8.dropFirst(used)
    guard let handle else { return (code, nil, Substring(rest)) }
    let own = used >= text.utf8.count ? text : String(sql.utf8.prefix(used)) ?? text
    return (code, SQLiteStatement(handle, connection, own), Substring(rest))
  }
  private init(_ handle: OpaquePointer, _ connection: OpaquePointer, _ sql: String) {
    self.handle = handle
    self.connection = connection
    self.sql = sql
    isReadOnly = sqlite3_stmt_readonly(handle) != 0
    mayCommit = !isReadOnly || sqlite3_column_count(handle) == 0
  }
  deinit { sqlite3_finalize(handle) }

  /// The column names as of the last call of `step`.
  ///
  /// They can change, because SQLite prepares the statement again in the first step after a schema change.
  var columns: [String] {
    let preparation = sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_REPREPARE, 0)
    if names.preparation != preparation {
      let columns = (0..<sqlite3_column_count(handle)).map {
        sqlite3_column_name(handle, $0).map { String(cString: $0) } ?? ""
      }
      names = (preparation, columns)
    }
    return names.columns
  }
  /// The index of the supplied value for each of SQLite's parameters.
  ///
  /// `$2` takes the second value, as in PostgreSQL. SQLite itself treats `$2` as a name, and numbers names in order of
  /// appearance.
  private lazy var places: [Int] = (0..<sqlite3_bind_parameter_count(handle)).map { i in
    guard let name = sqlite3_bind_parameter_name(handle, i + 1), name[0] == 36,
      let number = Int(String(cString: name + 1)),
      number > 0
    else { return Int(i) }
    return number - 1
  }
  var parameterCount: Int { (places.max() ?? -1) + 1 }
  /// Binds the values; a length that is clamped exceeds SQLite's limit, and so fails with `SQLITE_TOOBIG`.
  func bind(_ values: [SQLValue]) -> Int32 {
    for (i, place) in places.enumerated() {
      let (n, value) = (Int32(i + 1), values[place])
      let code: Int32 =
        switch value {
        case .null: sqlite3_bind_null(handle, n)
        case .integer(let value): sqlite3_bind_int64(handle, n, value)
        case .real(let value): sqlite3_bind_double(handle, n, value)
        case .text(let value), .decimal(let value):
          borealis_sqlite_bind_text(handle, n, value, Int32(clamping: value.utf8.count))
        case .blob(let value): borealis_sqlite_bind_blob(handle, n, value, Int32(clamping: value.count))
        }
      guard code == SQLITE_OK else { return code }
    }
    return SQLITE_OK
  }
  /// For each supplied value, how the statement uses it.
  private(set) lazy var decimalUses: [DecimalUse] = {
    // SQLite has several notations for parameters, so it is asked to replace them with recognizable numbers.
    _ = bind((0..<parameterCount).map { .integer(DecimalUse.firstMark + Int64($0)) })
    defer { sqlite3_clear_bindings(handle) }
    let text: UnsafeMutablePointer<CChar>? = sqlite3_expanded_sql(handle)
    defer { sqlite3_free(text) }
    return DecimalUse.uses(in: text.map { String(cString: $0) } ?? "", count: parameterCount)
  }()
  /// Returns the value that `bind` gives to a parameter; `number` is SQLite's own index of the parameter, from 1.
  func value(ofParameter number: Int, in values: [SQLValue]) -> SQLValue? {
    places.indices.contains(number - 1) ? values[places[number - 1]] : nil
  }
  /// Whether this is a PRAGMA.
  ///
  /// Parallel Query and model calls may run a statement more than once, so neither feature is applied to a PRAGMA,
  /// which can have side effects.
  private(set) lazy var isPragma = keyword == "pragma"
  /// The first keyword in lowercase.
  private(set) lazy var keyword: String = {
    let word: String = StatementKind.firstWord(of: sql)
    // The text includes the empty statements that precede this one.
    return word.isEmpty ? StatementWords(sql, .sqlite).statements.first?.first ?? "" : word
  }()
  /// Whether this is a statement whose rows `sqlite3_changes` counts.
  private(set) lazy var changesRows: Bool =
    !isReadOnly && ["insert", "replace", "update", "delete", "with"].contains(keyword)
  /// Returns whether running the statement now may commit, which is narrower than `mayCommit`.
  func mayCommitNow(isInTransaction: Bool) -> Bool {
    guard mayCommit, isReadOnly == isInTransaction else { return false }
    return keyword != "begin" && keyword != "savepoint" && keyword != "rollback"
  }
  /// Returns whether the statement may change something other than the temporary database.
  func changesStoredData() -> Bool {
    guard !isReadOnly, sqlite3_stmt_isexplain(handle) == 0 else { return false }
    guard let program = Self.prepare(connection, ("EXPLAIN " + sql)[...]).statement else { return true }
    var (code, changesTemporary) = (program.step(), false)
    while code == SQLITE_ROW {
      // The operands of this instruction are the database, which is 1 for the temporary one, and whether it is written.
      if program.value(1) == .text("Transaction"), program.value(3) != .integer(0) {
        guard program.value(2) == .integer(1) else { return true }
        changesTemporary = true
      }
      code = program.step()
    }
    return code != SQLITE_DONE || !(changesTemporary || isPragma)
  }
  /// Whether the text names a SQL function that calls a machine learning model.
  private(set) lazy var callsModels = sql.withCString { text in
    sqlite3_strlike("%ml!_%", text, 33) == 0
      && ModelFunctions.names.contains { sqlite3_strlike("%\($0.name)%", text, 0) == 0 }
  }
  /// Whether the statement may have a table scan for Parallel Query.
  ///
  /// After `noteHasNoScan`, the value is false until SQLite prepares the statement again.
  var mayScan: Bool { preparationWithoutScan != sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_REPREPARE, 0) }
  func noteHasNoScan() { preparationWithoutScan = sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_REPREPARE, 0) }
  var runCount: Int32 { sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_RUN, 0) }
  /// Resets the count of executed bytecode instructions, which determines when SQLite calls the progress handler.
  func resetInstructionCount() { sqlite3_stmt_status(handle, SQLITE_STMTSTATUS_VM_STEP, 1) }

  func step() -> Int32 { sqlite3_step(handle) }
  /// Resets the statement, and releases its locks and bindings.
  @discardableResult func reset() -> Int32 {
    let code = sqlite3_reset(handle)
    sqlite3_clear_bindings(handle)
    return code
  }
  func row() -> SQLRow {
    let columns = columns
    return SQLRow(columns: columns, values: (0..<Int32(columns.count)).map { value($0) })
  }
  private func value(_ column: Int32) -> SQLValue {
    switch sqlite3_column_type(handle, column) {
    case SQLITE_INTEGER: return .integer(sqlite3_column_int64(handle, column))
    case SQLITE_FLOAT: return .real(sqlite3_column_double(handle, column))
    case SQLITE_TEXT:
      let text = sqlite3_column_text(handle, column)
      let count = Int(sqlite3_column_bytes(handle, column))
      return .text(String(decoding: UnsafeBufferPointer(start: text, count: count), as: UTF8.self))
    case SQLITE_BLOB:
      let bytes = sqlite3_column_blob(handle, column)
      let count = Int(sqlite3_column_bytes(handle, column))
      return .blob(Array(UnsafeRawBufferPointer(start: bytes, count: count)))
    default: return .null
    }
  }
}
