import BorealisCore
import CBorealisSQLite
import BorealisSystem

/// The VFS's custom opcodes for `sqlite3_file_control(db, "main", number, &value)`.
package enum SQLiteFileControl {
  /// Sets the kind of access that the connection declares for its statements (`SQLiteIntent`) from an `Int32`.
  package static let intent: Int32 = 0x0B0A_0001
  /// Returns and resets the LSN that must be durable before results are exposed, as a `UInt64`.
  ///
  /// A connection with `SQLiteIntent.write` reads and commits changes without waiting until they are durable. Its
  /// caller must wait for this LSN before it passes on any result.
  package static let owed: Int32 = 0x0B0A_0002
  /// Sets the write lock timeout of a connection with `SQLiteIntent.write` from a `UInt64`, in milliseconds.
  package static let lockTimeout: Int32 = 0x0B0A_0003
}

/// The functions that SQLite calls for a database file.
enum FileMethods {
  // The method table, which is immutable after initialization.
  nonisolated(unsafe) static let table: UnsafeMutablePointer<sqlite3_io_methods> = {
    let table = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
    table.initialize(to: sqlite3_io_methods())
    // Version 1 of the interface has neither memory mapping nor the shared memory that WAL mode needs.
    table.pointee.iVersion = 1
    table.pointee.xClose = { file in close(file) }
    table.pointee.xRead = { file, buffer, count, offset in read(file, buffer, count, offset) }
    table.pointee.xWrite = { file, bytes, count, offset in write(file, bytes, count, offset) }
    table.pointee.xTruncate = { file, size in
      perform(file, .truncate) { try $0.truncate(to: UInt64(max(0, size))) }
    }
    table.pointee.xSync = { _, _ in SQLITE_OK }
    table.pointee.xFileSize = { file, size in
      perform(file, .size) { size?.pointee = Int64(try $0.fileSize()) }
    }
    table.pointee.xLock = { file, level in handle(file)?.lock(to: level) ?? SQLITE_MISUSE }
    table.pointee.xUnlock = { file, level in handle(file)?.unlock(to: level) ?? SQLITE_MISUSE }
    table.pointee.xCheckReservedLock = { file, result in
      result?.pointee = handle(file)?.file?.isReserved == true ? 1 : 0
      return SQLITE_OK
    }
    table.pointee.xFileControl = { file, operation, argument in control(file, operation, argument) }
    // A new database adopts the sector size as its page size. An existing one keeps its own.
    table.pointee.xSectorSize = { file in
      guard let handle = handle(file), (try? handle.fileSize()) == 0 else { return 512 }
      return Int32(handle.pageSize)
    }
    table.pointee.xDeviceCharacteristics = { _ in
      SQLITE_IOCAP_SAFE_APPEND | SQLITE_IOCAP_SEQUENTIAL | SQLITE_IOCAP_UNDELETABLE_WHEN_OPEN
    }
    return table
  }()

  /// Returns the handle of `file`, or nil if it is not a database on a volume.
  static func handle(_ file: UnsafeMutablePointer<sqlite3_file>?) -> DatabaseHandle? {
    guard file?.pointee.pMethods == UnsafePointer(table) else { return nil }
    return file?.withMemoryRebound(to: borealis_sqlite_file.self, capacity: 1) { file in
      file.pointee.object.map { Unmanaged<DatabaseHandle>.fromOpaque($0).takeUnretainedValue() }
    }
  }
  private static func perform(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ operation: SQLiteErrorCode.Operation,
    _ body: (DatabaseHandle) throws -> Void
  ) -> Int32 {
    guard let handle = handle(file) else { return SQLITE_MISUSE }
    do { try body(handle) } catch {
      let code = handle.fail(error, operation)
      borealis_sqlite_log(code, "\(error)")
      return code
    }
    return SQLITE_OK
  }

  private static func close(_ file: UnsafeMutablePointer<sqlite3_file>?) -> Int32 {
    file?.withMemoryRebound(to: borealis_sqlite_file.self, capacity: 1) { file in
      guard let object = file.pointee.object else { return }
      file.pointee.object = nil
      file.pointee.base.pMethods = nil
      Unmanaged<DatabaseHandle>.fromOpaque(object).takeRetainedValue().close()
    }
    return SQLITE_OK
  }
  private static func read(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ buffer: UnsafeMutableRawPointer?, _ count: Int32, _ offset: Int64
  ) -> Int32 {
    var isShort = false
    let code = perform(file, .read) { handle in
      let target = UnsafeMutableRawBufferPointer(start: buffer, count: Int(count))
      isShort = try handle.read(at: UInt64(offset), into: target) < Int(count)
      // In header bytes 18 and 19, SQLite is shown the rollback-journal format (1) instead of the unsupported WAL
      // format (2). That is safe if the WAL was empty when the file was copied to the volume, which `borealis fs`
      // checks.
      if offset <= 18, offset + Int64(count) >= 20 {
        for place in 18...19 where target[place - Int(offset)] == 2 { target[place - Int(offset)] = 1 }
      }
    }
    return code == SQLITE_OK && isShort ? SQLITE_IOERR | 2 << 8 : code
  }
  private static func write(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ bytes: UnsafeRawPointer?, _ count: Int32, _ offset: Int64
  ) -> Int32 {
    perform(file, .write) {
      try $0.write(at: UInt64(offset), UnsafeRawBufferPointer(start: bytes, count: Int(count)))
    }
  }

  // MARK: File controls

  private static func control(
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ operation: Int32, _ argument: UnsafeMutableRawPointer?
  ) -> Int32 {
    guard let handle = handle(file) else { return SQLITE_MISUSE }
    switch operation {
    case SQLITE_FCNTL_PDB:
      if let connection = argument?.load(as: OpaquePointer?.self) {
        handle.vfs.join(handle, connection: UInt(bitPattern: connection))
      }
      return SQLITE_OK
    case SQLITE_FCNTL_SYNC:
      // An argument names a super-journal, which means that the transaction also changes databases outside the volume.
      // SQLite would commit those databases even if the commit on the volume then failed in `COMMIT_PHASETWO`. Such a
      // transaction would not be atomic, so it is rejected now.
      if argument != nil { return SQLITE_IOERR }
      handle.prepare()
      return SQLITE_OK
    case SQLITE_FCNTL_COMMIT_PHASETWO: return handle.commitPhaseTwo()
    case SQLITE_FCNTL_OVERWRITE:
      guard let bytes = argument?.load(as: Int64.self) else { return SQLITE_MISUSE }
      return perform(file, .write) { try $0.overwrite(bytes: bytes) }
    case SQLITE_FCNTL_PRAGMA:
      return argument.map { pragma(handle, $0.assumingMemoryBound(to: UnsafeMutablePointer<CChar>?.self)) }
        ?? SQLITE_NOTFOUND
    case SQLITE_FCNTL_VFSNAME:
      argument?.storeBytes(of: borealis_sqlite_text(handle.vfs.name), as: UnsafeMutablePointer<CChar>?.self)
      return SQLITE_OK
    case SQLITE_FCNTL_HAS_MOVED:
      argument?.storeBytes(of: 0, as: Int32.self)
      return SQLITE_OK
    case SQLiteFileControl.intent:
      guard let value = argument?.load(as: Int32.self), let intent = SQLiteIntent(rawValue: value) else {
        return SQLITE_MISUSE
      }
      handle.scope.intent = intent
      handle.scope.isOwedWaitedFor = intent == .write
      return SQLITE_OK
    case SQLiteFileControl.owed:
      argument?.storeBytes(of: handle.scope.owed.value, as: UInt64.self)
      handle.scope.owed = .zero
      return SQLITE_OK
    case SQLiteFileControl.lockTimeout:
      guard let value = argument?.load(as: UInt64.self) else { return SQLITE_MISUSE }
      handle.scope.lockTimeoutMilliseconds = value
      return SQLITE_OK
    default: return SQLITE_NOTFOUND
    }
  }
  /// Handles the pragmas that this VFS adds or overrides.
  ///
  /// - `journal_mode` cannot be changed by users. The volume makes commits atomic, so the journal serves only for
  ///   rollbacks and need not survive a crash. WAL mode is unsupported.
  /// - `locking_mode` is fixed. In exclusive mode SQLite increments the file's change counter only for the first
  ///   commit, so other connections would not notice later commits and would use stale caches.
  /// - `busy_timeout` sets how long this VFS waits for the write lock, if the connection has declared an intent. The
  ///   pragma is then hidden from SQLite, whose busy handler would repeat that whole wait on each retry.
  private static func pragma(
    _ handle: DatabaseHandle, _ arguments: UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>
  ) -> Int32 {
    guard let name = arguments[1] else { return SQLITE_NOTFOUND }
    if strcasecmp(name, "parallel_query") == 0 || strcasecmp(name, "parallel_query_status") == 0 {
      let (code, text) = ParallelScans.pragma(
        String(cString: name).lowercased(), arguments[2].map { String(cString: $0) }, of: handle.scope.parallel)
      arguments[0] = text.flatMap { borealis_sqlite_text($0) }
      return code
    }
    if strcasecmp(name, "volume_lsn") == 0 {
      // The result includes the file's last commit, which may still be above the VDL.
      arguments[0] = borealis_sqlite_text("\(max(handle.vfs.origin.current, handle.file?.head.changed ?? .zero).value)")
      return SQLITE_OK
    }
    if strcasecmp(name, "locking_mode") == 0 {
      arguments[0] = borealis_sqlite_text("normal")
      return SQLITE_OK
    }
    if strcasecmp(name, "busy_timeout") == 0, handle.scope.intent != .undeclared {
      if let value = arguments[2] { handle.scope.lockTimeoutMilliseconds = UInt64(max(0, atoll(value))) }
      arguments[0] = borealis_sqlite_text("\(handle.scope.lockTimeoutMilliseconds)")
      return SQLITE_OK
    }
    // With `.changing`, Borealis itself is setting the mode in `ConnectionSetup`, so the pragma is left to SQLite.
    guard strcasecmp(name, "journal_mode") == 0, handle.journal != .changing else { return SQLITE_NOTFOUND }
    // Report `memory` instead of failing, just as SQLite itself ignores a request for a mode that it cannot use.
    arguments[0] = borealis_sqlite_text("memory")
    return SQLITE_OK
  }
}
