import BorealisCore
import CBorealisSQLite
import BorealisSystem

/// Registers a `SQLiteVFS` with the SQLite library, and implements its `sqlite3_vfs` callbacks.
final class VFSRegistration: @unchecked Sendable {
  // @unchecked: `init` fills in `vfs` before it registers that structure, and only SQLite changes it afterward.

  private let vfs: UnsafeMutablePointer<sqlite3_vfs>
  /// The maximum length of a database path in bytes, which matches the file system's limit.
  private static let pathMax: Int32 = 4096

  init(_ owner: SQLiteVFS, name: String) {
    // This is never freed, because a connection may refer to it until the process ends.
    vfs = .allocate(capacity: 1)
    vfs.initialize(to: sqlite3_vfs())
    // Third-party code selects this VFS with a URI as the file name, so URIs are enabled for all connections. The call
    // fails if SQLite is already in use; `SQLiteVFS.readsURIs` reports whether URIs work.
    _ = borealis_sqlite_enable_uris()
    sqlite3_initialize()
    _ = VFSRegistration.setsUpConnections
    guard let base = sqlite3_vfs_find(nil) else { preconditionFailure("SQLite has no default VFS") }
    vfs.pointee.iVersion = 2
    vfs.pointee.szOsFile = max(Int32(MemoryLayout<borealis_sqlite_file>.size), base.pointee.szOsFile)
    vfs.pointee.mxPathname = VFSRegistration.pathMax
    vfs.pointee.zName = UnsafePointer(borealis_sqlite_text(name))
    vfs.pointee.pAppData = Unmanaged.passUnretained(owner).toOpaque()
    // The default implementations can be reused, because they ignore their VFS argument.
    vfs.pointee.xDlOpen = base.pointee.xDlOpen
    vfs.pointee.xDlError = base.pointee.xDlError
    vfs.pointee.xDlSym = base.pointee.xDlSym
    vfs.pointee.xDlClose = base.pointee.xDlClose
    vfs.pointee.xRandomness = base.pointee.xRandomness
    vfs.pointee.xSleep = base.pointee.xSleep
    vfs.pointee.xCurrentTime = base.pointee.xCurrentTime
    vfs.pointee.xCurrentTimeInt64 = base.pointee.xCurrentTimeInt64
    vfs.pointee.xGetLastError = { _, _, _ in 0 }
    vfs.pointee.xOpen = { vfs, name, file, flags, out in VFSRegistration.open(vfs, name, file, flags, out) }
    vfs.pointee.xDelete = { vfs, name, _ in VFSRegistration.delete(vfs, name) }
    vfs.pointee.xAccess = { vfs, name, _, result in VFSRegistration.access(vfs, name, result) }
    vfs.pointee.xFullPathname = { _, name, count, out in VFSRegistration.fullPath(name, count, out) }
    let code = sqlite3_vfs_register(vfs, 0)
    precondition(code == SQLITE_OK, "SQLite cannot register a VFS: \(code)")
  }
  /// Makes SQLite call `ConnectionSetup` for every new connection, even one that a library such as GRDB opens.
  private static let setsUpConnections: Bool = {
    borealis_sqlite_on_open { connection, _, _ in
      if let connection { ConnectionSetup.opened(connection) }
      return SQLITE_OK
    } == SQLITE_OK
  }()
  /// Unregisters the VFS, so that no new connection can use it.
  func end() { sqlite3_vfs_unregister(vfs) }

  private static func owner(_ vfs: UnsafeMutablePointer<sqlite3_vfs>?) -> SQLiteVFS? {
    vfs?.pointee.pAppData.map { Unmanaged<SQLiteVFS>.fromOpaque($0).takeUnretainedValue() }
  }
  /// Returns whether the path names a journal or WAL, which the volume never holds.
  private static func isJournal(_ name: UnsafePointer<CChar>) -> Bool {
    let path = UnsafeBufferPointer(start: name, count: strlen(name))
    return ends(path, "-journal") || ends(path, "-wal")
  }

  private static func open(
    _ vfs: UnsafeMutablePointer<sqlite3_vfs>?, _ name: UnsafePointer<CChar>?,
    _ file: UnsafeMutablePointer<sqlite3_file>?, _ flags: Int32, _ out: UnsafeMutablePointer<Int32>?
  ) -> Int32 {
    guard let owner = owner(vfs), let file else { return SQLITE_MISUSE }
    file.pointee.pMethods = nil
    // SQLite uses a super-journal to commit atomically to several attached databases that are outside the volume. That
    // file is refused, because this VFS could store it only on the volume or in a temporary file, where the crash
    // recovery of those databases would not find it.
    if flags & SQLITE_OPEN_SUPER_JOURNAL != 0 { return SQLITE_CANTOPEN }
    // A database that is attached to a local file can inherit WAL mode, whose commits would never reach the volume.
    if flags & SQLITE_OPEN_WAL != 0 {
      borealis_sqlite_log(SQLITE_CANTOPEN, "a database on a volume cannot use WAL mode; open it as the main database")
      return SQLITE_CANTOPEN
    }
    // SQLite's own temporary files cannot be encrypted, so a process that must encrypt temporary data stores sorts and
    // temporary tables in a `JournalFile`, which encrypts what it writes to disk.
    let isProtected = (flags & SQLITE_OPEN_MAIN_DB == 0 || name == nil) && ProcessKeys.protectsTemporaryFiles
    if flags & (SQLITE_OPEN_MAIN_JOURNAL | SQLITE_OPEN_SUBJOURNAL) != 0 || isProtected {
      let database = flags & SQLITE_OPEN_MAIN_JOURNAL != 0 ? name.flatMap { sqlite3_database_file_object($0) } : nil
      JournalFile(scope: FileMethods.handle(database)?.scope, expecting: 4 * owner.pageSize).open(as: file)
      out?.pointee = flags
      return SQLITE_OK
    }
    guard flags & SQLITE_OPEN_MAIN_DB != 0, let name else {
      // Only this connection uses its temporary data, so that data goes to an unnamed local file instead of the volume.
      guard let base = sqlite3_vfs_find(nil) else { return SQLITE_ERROR }
      let kinds = SQLITE_OPEN_TEMP_DB | SQLITE_OPEN_TRANSIENT_DB | SQLITE_OPEN_TEMP_JOURNAL
      let kind = flags & kinds != 0 ? flags & kinds : SQLITE_OPEN_TEMP_JOURNAL
      let all = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_EXCLUSIVE | SQLITE_OPEN_DELETEONCLOSE | kind
      var given: Int32 = 0
      let code = base.pointee.xOpen(base, nil, file, all, &given)
      out?.pointee = given
      return code
    }
    do {
      let handle = try owner.open(String(cString: name), flags: flags)
      // SQLite needs no super-journal for a database that reports SQLITE_OPEN_MEMORY, so a transaction can still change
      // several databases on the volume.
      var given = flags | SQLITE_OPEN_MEMORY
      handle.isTentative = sqlite3_uri_boolean(name, "tentative", 0) != 0
      if owner.isReadOnly, !handle.isTentative {
        given = given & ~(SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE) | SQLITE_OPEN_READONLY
      }
      out?.pointee = given
      file.withMemoryRebound(to: borealis_sqlite_file.self, capacity: 1) { file in
        file.pointee.object = Unmanaged.passRetained(handle).toOpaque()
        file.pointee.base.pMethods = UnsafePointer(FileMethods.table)
      }
      return SQLITE_OK
    } catch {
      let code = SQLiteErrorCode.code(for: error, .open)
      borealis_sqlite_log(code, "\(error)")
      return code
    }
  }
  private static func delete(_ vfs: UnsafeMutablePointer<sqlite3_vfs>?, _ name: UnsafePointer<CChar>?) -> Int32 {
    guard let owner = owner(vfs), let name else { return SQLITE_MISUSE }
    if isJournal(name) { return SQLITE_OK }
    do { try owner.remove(String(cString: name)) } catch { return SQLiteErrorCode.code(for: error, .write) }
    return SQLITE_OK
  }
  private static func access(
    _ vfs: UnsafeMutablePointer<sqlite3_vfs>?, _ name: UnsafePointer<CChar>?, _ result: UnsafeMutablePointer<Int32>?
  ) -> Int32 {
    guard let owner = owner(vfs), let name else { return SQLITE_MISUSE }
    result?.pointee = 0
    // SQLite checks for a hot journal and a WAL in each transaction. Neither ever exists.
    if isJournal(name) { return SQLITE_OK }
    do { result?.pointee = try owner.exists(String(cString: name)) ? 1 : 0 } catch {
      return SQLiteErrorCode.code(for: error, .read)
    }
    return SQLITE_OK
  }
  private static func ends(_ path: UnsafeBufferPointer<CChar>, _ suffix: StaticString) -> Bool {
    let count = suffix.utf8CodeUnitCount
    guard path.count >= count else { return false }
    for i in 0..<count where UInt8(bitPattern: path[path.count - count + i]) != suffix.utf8Start[i] { return false }
    return true
  }
  private static func fullPath(
    _ name: UnsafePointer<CChar>?, _ count: Int32, _ out: UnsafeMutablePointer<CChar>?
  ) -> Int32 {
    guard let name, let out else { return SQLITE_MISUSE }
    var parts: [Substring] = []
    for part in String(cString: name).split(separator: "/") where part != "." {
      if part == ".." { _ = parts.popLast() } else { parts.append(part) }
    }
    let path = Array(("/" + parts.joined(separator: "/")).utf8CString)
    guard path.count <= Int(count) else { return SQLITE_CANTOPEN }
    for i in path.indices { out[i] = path[i] }
    return SQLITE_OK
  }
}
