import BorealisSQLite
import CBorealisSQLite
import Foundation

/// Runs a shell's statements on a session in this process.
package final class SessionExecutor: SQLExecutor {
  private let session: SQLiteSession

  /// Creates an executor, which must be the only user of the session.
  package init(_ session: SQLiteSession) { self.session = session }

  /// Whether a transaction is in progress.
  package var isInTransaction: Bool { !session.isAutocommit }
  /// Cancels the running statement.
  package func interrupt() { sqlite3_interrupt(session.handle) }
  /// Sets the callback that receives the progress of long statements.
  package func onProgress(_ report: ((String) -> Void)?) { session.onProgress(report) }

  /// Runs one statement; if it writes, its result rows are passed to `sink` only once it has completed.
  ///
  /// Outside a transaction, the write is durable by then.
  package func run(_ sql: String, _ sink: (SQLResultPart) throws -> Void) throws -> SQLSummary {
    let start = ContinuousClock.now
    let shape = try session.describe(sql)
    var changes: Int?
    var isFirst = true
    // The columns come from the first row instead of `shape`, because SQLite may notice a change of the schema only
    // when it runs the statement.
    func give(_ row: SQLRow) throws {
      if isFirst { try sink(.columns(row.columns)) }
      isFirst = false
      try sink(.row(row.values))
    }
    if shape.isReadOnly {
      var failure: (any Error)?
      try session.forEachRow(sql) { row in
        do { try give(row) } catch { failure = error }
        return failure == nil
      }
      if let failure { throw failure }
    } else {
      let before = sqlite3_total_changes64(session.handle)
      for row in try session.query(sql) { try give(row) }
      let isChange = sqlite3_total_changes64(session.handle) != before
      changes = isChange ? Int(sqlite3_changes64(session.handle)) : 0
    }
    if isFirst, !shape.columns.isEmpty { try sink(.columns(shape.columns)) }
    return SQLSummary(changes: changes, elapsed: ContinuousClock.now - start)
  }

  // MARK: Import

  /// Copies a database from a file with SQLite's backup, as one transaction.
  package func importDatabase(_ path: String, replacing: Bool) throws -> SQLImportReport {
    guard session.isAutocommit else {
      throw SQLiteError(
        code: SQLITE_MISUSE, message: "cannot import a database inside a transaction; commit or roll back first")
    }
    try checkIsEmpty(path, replacing)
    guard FileManager.default.fileExists(atPath: path) else {
      throw SQLiteError(code: SQLITE_CANTOPEN, message: "file \(path) does not exist")
    }
    let source = try SQLiteSession(localFile: path)
    defer { source.close() }
    let pageSize = try source.query("PRAGMA page_size")[0].get(0, as: Int.self)
    // The PRAGMA takes effect only on a new database. It has no effect on a database that was emptied or whose first
    // transaction failed, so the resulting size is read back.
    try session.execute("PRAGMA page_size = \(pageSize)")
    let ownSize = try count("PRAGMA page_size")
    // Another session may have committed since `checkIsEmpty` was called above. `copy` detects still later commits.
    try checkIsEmpty(path, replacing)
    let emptyVersion = replacing ? nil : dataVersion
    if pageSize != ownSize {
      try copyThroughFile(of: source, pageSize: ownSize, over: emptyVersion)
    } else {
      try copy(source, over: emptyVersion)
    }
    let tables = try session.query(
      "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'")
    var rows = 0
    for table in tables { rows += try count("SELECT count(*) FROM \(SQLDump.identifier(table.get(0)))") }
    let bytes = try count("PRAGMA page_count") * count("PRAGMA page_size")
    return SQLImportReport(tables: tables.count, rows: rows, bytes: bytes)
  }
  private func checkIsEmpty(_ path: String, _ replacing: Bool) throws {
    guard try replacing || count("SELECT count(*) FROM sqlite_master") == 0 else {
      throw SQLiteError(
        code: SQLITE_MISUSE, message: "the database is not empty; use .import \(path) --replace to discard its contents"
      )
    }
  }
  /// Returns a number that changes when this session sees a commit of another one.
  private var dataVersion: UInt32 {
    var version = UInt32(0)
    _ = sqlite3_file_control(session.handle, "main", SQLITE_FCNTL_DATA_VERSION, &version)
    return version
  }
  /// The size of the database file.
  ///
  /// `copy` uses it because a failed commit can also change `dataVersion`. A size of 0 proves that the database is
  /// nevertheless still empty.
  private var fileSize: Int64 {
    var file: UnsafeMutablePointer<sqlite3_file>?
    var size: Int64 = 0
    _ = sqlite3_file_control(session.handle, "main", SQLITE_FCNTL_FILE_POINTER, &file)
    _ = file?.pointee.pMethods?.pointee.xFileSize?(file, &size)
    return size
  }
  private func count(_ sql: String) throws -> Int { try session.query(sql)[0].get(0) }

  /// Copies `source` through a temporary file with `pageSize`, because the target's page size can no longer change.
  private func copyThroughFile(of source: SQLiteSession, pageSize: Int, over version: UInt32?) throws {
    // Only this user can read the temporary copy, because the source may contain confidential data.
    let folder = NSTemporaryDirectory() + "/borealis-import-\(UUID().uuidString)"
    guard mkdir(folder, 0o700) == 0 else {
      throw ShellError("cannot create directory \(folder): \(String(cString: strerror(errno)))")
    }
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let temporary = folder + "/copy.db"
    try source.execute("PRAGMA page_size = \(pageSize)")
    try source.execute("VACUUM INTO ?", temporary)
    let whole = try SQLiteSession(localFile: temporary)
    defer { whole.close() }
    try copy(whole, over: version)
  }
  /// Copies all of `source` with SQLite's online backup API.
  ///
  /// - Parameter version: The `dataVersion` at which the target was found empty, or nil to overwrite any contents. The
  ///   copy fails if another session has written to the target since that version.
  private func copy(_ source: SQLiteSession, over version: UInt32?) throws {
    // If the target must be empty, an empty source is skipped. Even the step of zero pages below would complete the
    // copy of such a source, and so overwrite the target before `version` is checked.
    if version != nil, try source.query("PRAGMA page_count")[0][0] == 0 { return }
    // The intent tells Borealis's VFS which kind of access follows. With `.undeclared`, the VFS returns from the commit
    // only when it is durable.
    var intent = SQLiteIntent.undeclared.rawValue
    _ = sqlite3_file_control(session.handle, "main", SQLiteFileControl.intent, &intent)
    guard let backup = sqlite3_backup_init(session.handle, "main", source.handle, "main") else {
      throw failure(sqlite3_errcode(session.handle))
    }
    // A step of zero pages takes the write lock, and updates `dataVersion` if another session has committed.
    var code = sqlite3_backup_step(backup, 0)
    if code == SQLITE_OK, let version, version != dataVersion, fileSize > 0 {
      sqlite3_backup_finish(backup)
      throw SQLiteError(
        code: SQLITE_BUSY,
        message: "nothing was imported because another session wrote to the database during the import")
    }
    if code == SQLITE_OK { code = sqlite3_backup_step(backup, -1) }
    let ended = sqlite3_backup_finish(backup)
    guard code == SQLITE_DONE, ended == SQLITE_OK else { throw failure(code == SQLITE_DONE ? ended : code) }
  }
  private func failure(_ code: Int32) -> SQLiteError {
    var message = String(cString: sqlite3_errstr(code))
    if code == SQLITE_FULL, let cause = session.lastCause { message += ": \(cause)" }
    // The code SQLITE_IOERR_FSYNC means that the commit was submitted but not confirmed, so its outcome is unknown.
    return SQLiteError(code: code, message: message, isOutcomeUnknown: code == SQLITE_IOERR | 4 << 8)
  }
}
