import BorealisComputeEngine
import CBorealisSQLite

/// Applies the pragmas that a connection to a volume needs before the application uses it.
enum ConnectionSetup {
  /// Sets up a new connection from within `sqlite3_open`, if its main database is on a volume.
  static func opened(_ connection: OpaquePointer) {
    guard handle(of: "main", connection) != nil else { return }
    // A SQLite library that is built with SECURE_DELETE, such as Debian's, zeroes every freed page, so DROP TABLE would
    // rewrite the whole table. The zeroing protects nothing, because the volume's earlier log records still contain the
    // data. With FAST, which attached databases inherit, SQLite zeroes data only if that causes no additional I/O.
    if sqlite3_compileoption_used("SECURE_DELETE") != 0 {
      sqlite3_exec(connection, "PRAGMA secure_delete = FAST", nil, nil, nil)
    }
    boundJournals(connection)
    // The empty statement clears any error of the pragmas, which `sqlite3_open` would otherwise return. If the file is
    // not a database, the application's first statement reports that.
    sqlite3_exec(connection, "", nil, nil, nil)
  }

  /// Makes SQLite write the rollback journals of a connection's databases to a `JournalFile`, which can spill to disk.
  ///
  /// SQLite's in-memory journal would hold every page that a transaction changes. A database on which the connection
  /// holds the write lock is skipped, because its journal mode cannot change during a write. `SQLiteSession` calls this
  /// again between transactions if a database still needs the change.
  static func boundJournals(_ connection: OpaquePointer) {
    var number: Int32 = 0
    while let name = borealis_sqlite_database_name(connection, number).map({ String(cString: $0) }) {
      number += 1
      guard let handle = handle(of: name, connection), handle.needsBoundedJournal, !handle.holdsWriteLock else {
        continue
      }
      handle.journal = .changing
      let code = sqlite3_exec(connection, "PRAGMA \(name.asSQLIdentifier).journal_mode = DELETE", nil, nil, nil)
      handle.journal = code == SQLITE_OK ? .bounded : .inMemory
    }
  }

  private static func handle(of name: String, _ connection: OpaquePointer) -> DatabaseHandle? {
    var file: UnsafeMutablePointer<sqlite3_file>?
    guard sqlite3_file_control(connection, name, SQLITE_FCNTL_FILE_POINTER, &file) == SQLITE_OK else { return nil }
    return FileMethods.handle(file)
  }
}
