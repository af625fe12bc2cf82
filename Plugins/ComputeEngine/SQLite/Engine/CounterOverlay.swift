import BorealisComputeEngine
import CBorealisSQLite

/// Makes `last_insert_rowid()`, `changes()` and `total_changes()` describe the caller of a pooled connection.
final class CounterOverlay {
  /// The counters of the current pooled call; without them, the functions describe the connection.
  var caller: CallerCounters?
  private var running: SQLiteStatement?
  /// The connection's `total_changes()` when the running statement began.
  private var totalBefore: Int64 = 0

  /// Replaces the two functions whose values SQLite cannot set; the connection must not outlive this object.
  func install(on handle: OpaquePointer) {
    let (flags, context) = (SQLITE_UTF8 | SQLITE_INNOCUOUS, Unmanaged.passUnretained(self).toOpaque())
    sqlite3_create_function_v2(
      handle, "changes", 0, flags, context,
      { call, _, _ in
        sqlite3_result_int64(call, CounterOverlay.of(call).changes(sqlite3_context_db_handle(call)))
      }, nil, nil, nil)
    sqlite3_create_function_v2(
      handle, "total_changes", 0, flags, context,
      { call, _, _ in
        sqlite3_result_int64(call, CounterOverlay.of(call).totalChanges(sqlite3_context_db_handle(call)))
      }, nil, nil, nil)
  }
  private static func of(_ call: OpaquePointer?) -> CounterOverlay {
    Unmanaged<CounterOverlay>.fromOpaque(sqlite3_user_data(call)).takeUnretainedValue()
  }
  private func changes(_ handle: OpaquePointer?) -> Int64 {
    // If a writing statement does not name the function, a trigger asks about its own previous statement.
    guard let caller, let running, running.isReadOnly || sqlite3_strlike("%changes%", running.sql, 0) == 0 else {
      return sqlite3_changes64(handle)
    }
    return caller.values.changes ?? 0
  }
  private func totalChanges(_ handle: OpaquePointer?) -> Int64 {
    sqlite3_total_changes64(handle) &+ (caller.map { $0.values.totalChanges &- totalBefore } ?? 0)
  }

  /// Gives the connection the caller's values before a statement runs.
  func begin(_ statement: SQLiteStatement, on handle: OpaquePointer) {
    guard let caller else { return }
    (running, totalBefore) = (statement, sqlite3_total_changes64(handle))
    sqlite3_set_last_insert_rowid(handle, caller.values.lastRowID ?? 0)
  }
  /// Records what the statement has done, even if it has failed.
  func end(on handle: OpaquePointer) {
    guard let statement = running.take(), let caller else { return }
    var values: SessionCounters = caller.values
    guard !statement.isReadOnly else { return }
    if statement.changesRows { values.changes = sqlite3_changes64(handle) }
    guard !CommitTicket.isOwn(statement.sql) else { return }
    let rowID: Int64 = sqlite3_last_insert_rowid(handle)
    if rowID != 0 || values.lastRowID != nil { values.lastRowID = rowID }
    values.totalChanges = totalChanges(handle)
    caller.values = values
  }
}
