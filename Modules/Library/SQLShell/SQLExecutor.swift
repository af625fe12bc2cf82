import BorealisSQLite

/// Runs a shell's statements, in a session of this process or in the cluster of another one.
///
/// All calls except `interrupt` come from one thread.
package protocol SQLExecutor: AnyObject {
  /// Runs one statement, and passes its columns and then its rows to `sink` as they arrive.
  ///
  /// An error from `sink` ends the statement and is rethrown.
  /// - Throws: `SQLiteError` with SQLite's code.
  func run(_ sql: String, _ sink: (SQLResultPart) throws -> Void) throws -> SQLSummary
  /// Runs statements in order until one fails, and discards their rows.
  ///
  /// - Returns: The number of statements that have succeeded, and the error of the next one.
  func run(batch: [String]) -> (done: Int, failure: (any Error)?)
  /// Whether a transaction is open.
  var isInTransaction: Bool { get }
  /// Whether the session has ended, so that every statement fails until `acceptNewSession` is called.
  var isSessionLost: Bool { get }
  /// Lets the next statement run in a new session.
  func acceptNewSession()
  /// Cancels the running statement with `SQLITE_INTERRUPT`; it is safe to call from a signal handler.
  func interrupt()
  /// Imports a whole SQLite database from a local file into the open one.
  ///
  /// - Parameter replacing: Whether the contents of the open database may be replaced.
  /// - Throws: `SQLITE_CANTOPEN`, `SQLITE_NOTADB`, or `SQLITE_MISUSE` for existing contents or an open transaction.
  func importDatabase(_ path: String, replacing: Bool) throws -> SQLImportReport
  /// Reports the progress of `run` and `importDatabase` to `report` about once a second.
  func onProgress(_ report: ((String) -> Void)?)
}

/// A part of a statement's result.
package enum SQLResultPart {
  /// The names of the columns, which come first.
  case columns([String])
  case row([SQLValue])
}

/// The row count and duration of a completed statement.
package struct SQLSummary: Sendable {
  /// The number of rows that it has inserted, updated or deleted, or nil for a read.
  package var changes: Int?
  /// The time from the call until the last row, or for a commit until it is durable.
  package var elapsed: Duration
  /// A line about how the statement ran, such as what Parallel Query has saved, or an empty string.
  package var note = ""
  /// Creates a summary.
  package init(changes: Int?, elapsed: Duration) {
    self.changes = changes
    self.elapsed = elapsed
  }
}

/// What an import has copied.
package struct SQLImportReport: Sendable, Equatable {
  /// The number of tables, excluding SQLite's internal tables.
  package var tables: Int
  /// The number of rows in all tables.
  package var rows: Int
  /// The size of the database after the import.
  package var bytes: Int
  /// Creates a report.
  package init(tables: Int, rows: Int, bytes: Int) {
    self.tables = tables
    self.rows = rows
    self.bytes = bytes
  }
}

extension SQLExecutor {
  /// The default is false, for a session that is never replaced.
  package var isSessionLost: Bool { false }
  /// Does nothing.
  package func acceptNewSession() {}
  /// Reports nothing.
  package func onProgress(_ report: ((String) -> Void)?) {}
  /// Runs each statement separately.
  package func run(batch: [String]) -> (done: Int, failure: (any Error)?) {
    for (done, sql) in batch.enumerated() {
      do { try execute(sql) } catch { return (done, error) }
    }
    return (batch.count, nil)
  }
  /// Runs one statement and returns all its rows.
  package func rows(_ sql: String) throws -> [[SQLValue]] {
    var rows: [[SQLValue]] = []
    _ = try run(sql) { part in
      if case .row(let row) = part { rows.append(row) }
    }
    return rows
  }
  /// Runs a statement and discards its rows.
  package func execute(_ sql: String) throws { _ = try run(sql) { _ in } }
}
