import BorealisCore
import BorealisFileSystem
import BorealisVolume
import BorealisVolumeHost
import CBorealisSQLite
import Synchronization

/// The implementation of `sqlite3_file` for a database that one connection has opened.
///
/// SHARED is implemented as a `Snapshot`, which is an open read point, and RESERVED as the file's write lock. PENDING
/// and EXCLUSIVE add nothing, because writes never block reads. Writes collect in `staging`, and `commitPhaseTwo`
/// submits them to the volume atomically. The *head* of a file is its latest version, which may not be durable yet.
///
/// A transaction can change several attached files, and SQLite runs each of the two commit phases on one file after
/// another. To keep the commit atomic, the earlier files *postpone* their second phase, and the last file submits the
/// changes of all. A connection *declares to write* with `SQLiteIntent.write`, before its first lock.
///
/// ## States
///
/// | state | `level` | `writing` | what the connection sees |
/// |---|---|---|---|
/// | unlocked | NONE | `.no` | only the header, when SQLite opens the file |
/// | reading | SHARED | `.no` | its `snapshot`, up to `readLSN` |
/// | staging | SHARED or above | `.staging` | the head of the file, with `staging` on top |
/// | postponed | SHARED or above | `.postponed` | the same: the commit waits for the connection's other files |
/// | final | SHARED or above | `.final` | the head, with its own commit if that has succeeded |
///
/// ## Transitions
///
/// | from | when | to |
/// |---|---|---|
/// | unlocked | `lock` | reading; staging, even at SHARED, if the connection has declared to write |
/// | reading | `lock` to RESERVED, with no commit since the snapshot | staging |
/// | staging | the first phase of a commit (`prepare`) | staging, with `isPrepared` if something is staged |
/// | staging, final | `commitPhaseTwo`, before another file that `isPrepared` has reached that phase | postponed |
/// | staging, final | `commitPhaseTwo` in the last file, which submits for all | final |
/// | postponed | `unlock` | postponed: the unlock is deferred |
/// | postponed | the last file commits or gives up | staging; reading or unlocked if a deferred unlock lowers `level` |
/// | staging, final | `unlock`, which drops what is still staged | reading or unlocked |
/// | reading | `unlock` to NONE | unlocked |
///
/// A handle that `isTentative` is always unlocked or reading, and has `staging` on top of its snapshot.
///
/// Only `unlock` clears `isPrepared`. If a file has reported a postponed commit to SQLite as successful, and the last
/// file then fails or rolls back, SQLite's cache has uncommitted pages. The handle then `isBroken`, and refuses all
/// locks.
final class DatabaseHandle: @unchecked Sendable {
  // @unchecked: only its connection uses the object, and calls on a connection are serialized.

  private static let numbers = Atomic<UInt64>(1)
  /// Numbers of SQLite's locks.
  enum Level {
    static let none = SQLITE_LOCK_NONE
    static let shared = SQLITE_LOCK_SHARED
    static let reserved = SQLITE_LOCK_RESERVED
  }
  /// Whether the handle has the file's write lock, and how far its commit has come.
  enum Writing: Equatable {
    /// It does not have the write lock.
    case no
    /// It has the write lock, and SQLite may write.
    case staging
    /// The second commit phase is waiting for other files.
    ///
    /// `level` is the lock level that SQLite expects the file to have. An unlock is deferred until the wait ends.
    case postponed(level: Int32)
    /// The second commit phase has begun and is not waiting for other files.
    case final
  }
  /// Where SQLite keeps the file's rollback journal.
  enum Journal {
    /// In SQLite's own memory, without a size limit.
    case inMemory
    /// `ConnectionSetup` is switching to `bounded` with `PRAGMA journal_mode`, which the VFS ignores at other times.
    case changing
    /// In a `JournalFile`, which the VFS provides.
    case bounded
  }
  /// The unique number that identifies this handle as the holder of a write lock.
  let number = DatabaseHandle.numbers.wrappingAdd(1, ordering: .relaxed).newValue
  let vfs: SQLiteVFS
  let path: String
  /// The state that all connections to this file share, or nil on a read-only instance.
  let file: DatabaseFile?
  /// The state that the connection's files share.
  ///
  /// The handle has a scope of its own until `SQLITE_FCNTL_PDB` identifies the connection.
  var scope: ConnectionScope
  let pageSize: Int

  /// The address of the connection, or 0 until SQLite has supplied it.
  var connection: UInt = 0
  var level = Level.none
  var snapshot: Snapshot?
  /// The LSN at which the file is read, or nil to read the head under the write lock.
  var readLSN: LSN?
  var layout = FileLayout.empty
  /// Bytes 24...39 of the database header, which SQLite reads to detect changes by other connections.
  var stamp: DatabaseFile.Stamp?
  let staging: Staging
  private var locator: PageLocator
  var journal = Journal.inMemory
  /// Whether writes are only staged, at the snapshot and without the write lock; such a handle never commits.
  var isTentative = false
  /// The table scans of the running statement that use Parallel Query.
  var scans: [TableScan] = []

  var writing = Writing.no
  /// Whether the first phase of a commit has found something staged, so that the other files wait for this one.
  var isPrepared = false
  /// Whether a commit has succeeded since the write lock was taken, which only exclusive locking mode keeps afterward.
  var hasCommitted: Bool = false
  /// Whether SQLite's page cache may differ from the database, so that all locks must be refused.
  ///
  /// The cache may hold pages of a failed commit, or pages from which Parallel Query has removed rows or columns.
  var isBroken = false

  var needsBoundedJournal: Bool { journal == .inMemory && (file != nil || isTentative) }
  var holdsWriteLock: Bool { writing != .no }
  /// Whether the second phase of a commit has begun.
  var isFinal: Bool { writing != .no && writing != .staging }

  init(_ vfs: SQLiteVFS, path: String, file: DatabaseFile?) {
    self.vfs = vfs
    self.path = path
    self.file = file
    pageSize = vfs.pageSize
    scope = vfs.makeScope()
    staging = Staging(pageSize: vfs.pageSize)
    locator = PageLocator(pageSize: vfs.pageSize)
    scope.add(self)
  }
  /// Moves the handle to its connection's scope, once SQLite has identified the connection.
  func join(_ other: ConnectionScope) {
    guard other !== scope, level == Level.none else { return }
    scope.remove(self)
    scope = other
    scope.add(self)
  }
  func close() {
    _ = unlock(to: Level.none)
    scope.remove(self)
    vfs.closed(self)
  }

  /// Records an error and returns its SQLite result code.
  func fail(_ error: any Error, _ operation: SQLiteErrorCode.Operation) -> Int32 {
    scope.lastError = error
    return SQLiteErrorCode.code(for: error, operation)
  }

  // MARK: Reading

  /// The size that the connection sees.
  var size: UInt64 { staging.size ?? layout.size }

  /// Runs `body` with a valid `layout`, even without a lock, because SQLite first reads the header unlocked.
  private func withLayout<T>(_ body: () throws -> T) throws -> T {
    guard level == Level.none else { return try body() }
    let now = scope.enter()
    (snapshot, readLSN) = (now, now.lsn)
    defer {
      snapshot = nil
      scope.leave()
    }
    layout = try file?.version(at: now).layout ?? now.file(at: path) ?? .empty
    return try body()
  }
  func fileSize() throws -> UInt64 {
    if level == Level.none, let file { return file.head.layout.size }
    return try withLayout { size }
  }
  /// Fills `buffer` from `offset`, and returns the number of bytes that lie within the file.
  func read(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws -> Int {
    if buffer.count == DatabaseFile.Stamp.count, offset == UInt64(DatabaseFile.Stamp.offset), !holdsWriteLock,
      level >= Level.shared, let stamp
    {
      buffer.storeBytes(of: stamp.bytes.0, as: UInt64.self)
      buffer.storeBytes(of: stamp.bytes.1, toByteOffset: 8, as: UInt64.self)
      return buffer.count
    }
    if !scans.isEmpty, buffer.count == pageSize,
      scans.contains(where: { $0.read(offset / UInt64(pageSize) + 1, into: buffer) })
    {
      scope.progress.count(isWrite: false, bytes: pageSize, of: size)
      return pageSize
    }
    return try withLayout { try readInLayout(at: offset, into: buffer) }
  }
  private func readInLayout(at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> Int {
    let size = size
    let count = offset >= size ? 0 : Int(min(UInt64(buffer.count), size - offset))
    var done = 0
    while done < count {
      let at = offset + UInt64(done)
      let inPage = Int(at % UInt64(pageSize))
      let part = min(pageSize - inPage, count - done)
      try readPart(
        at / UInt64(pageSize), inPage, UnsafeMutableRawBufferPointer(rebasing: buffer[done..<(done + part)]))
      done += part
      scope.progress.count(isWrite: false, bytes: part, of: size)
    }
    if count < buffer.count {
      UnsafeMutableRawBufferPointer(rebasing: buffer[count...]).initializeMemory(as: UInt8.self, repeating: 0)
    }
    return count
  }
  func readPart(_ page: UInt64, _ offset: Int, _ buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) {
    if let staged = staging.find(page) {
      buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: staged[offset..<(offset + buffer.count)]))
    } else if buffer.count == pageSize {
      if try !staging.readSpilled(page, into: buffer) { try readBase(page, into: buffer) }
    } else {
      try withPage { (whole: UnsafeMutableRawBufferPointer) throws(VolumeError) in
        try readPart(page, 0, whole)
        buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: whole[offset..<(offset + buffer.count)]))
      }
    }
  }
  private func withPage(_ body: (UnsafeMutableRawBufferPointer) throws(VolumeError) -> Void) throws(VolumeError) {
    let whole = UnsafeMutableRawBufferPointer.allocate(byteCount: pageSize, alignment: 16)
    defer { whole.deallocate() }
    try body(whole)
  }
  /// Reads a page, ignoring this transaction's staged writes.
  private func readBase(_ page: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) {
    let (start, end) = (page * UInt64(pageSize), (page + 1) * UInt64(pageSize))
    let validEnd = min(layout.size, staging.kept)
    guard start < validEnd,
      let id = try locator.locate(page, in: layout, { id, buffer throws(VolumeError) in try read(id, buffer) })
    else {
      buffer.initializeMemory(as: UInt8.self, repeating: 0)
      return
    }
    try read(id, buffer)
    guard validEnd < end else { return }
    UnsafeMutableRawBufferPointer(rebasing: buffer[Int(validEnd - start)...])
      .initializeMemory(as: UInt8.self, repeating: 0)
  }
  /// Returns the volume page for one of SQLite's page numbers, which begin at 1, or nil if it cannot be located.
  func location(of number: UInt64) -> PageID? {
    guard number >= 1, number <= layout.size / UInt64(pageSize) else { return nil }
    return try? locator.locate(number - 1, in: layout) { id, buffer throws(VolumeError) in try read(id, buffer) }
  }
  private func read(_ id: PageID, _ buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) {
    guard let snapshot else { throw VolumeError(.invalidArgument, operation: "read", detail: "SQLite holds no lock") }
    try scope.activity.waiting(for: .pageRead) { () throws(VolumeError) in
      try snapshot.read(id, at: readLSN, into: buffer)
    }
  }

  // MARK: Writing

  func write(at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws {
    guard holdsWriteLock || isTentative else {
      throw VolumeError(.invalidArgument, operation: "write", detail: "SQLite wrote without holding a RESERVED lock")
    }
    // In exclusive mode, SQLite increments the change counter only once, so other connections would miss this commit.
    guard !hasCommitted else {
      throw VolumeError(
        .invalidArgument, operation: "write",
        detail: "a database on a volume cannot use the exclusive locking mode of the local file to which it is "
          + "attached; open it as the main database, or run PRAGMA locking_mode = NORMAL")
    }
    var done = 0
    while done < bytes.count {
      let at = offset + UInt64(done)
      let inPage = Int(at % UInt64(pageSize))
      let part = min(pageSize - inPage, bytes.count - done)
      let source = UnsafeRawBufferPointer(rebasing: bytes[done..<(done + part)])
      let page = at / UInt64(pageSize)
      let target = try staging.find(page) ?? addStaged(page, isWhole: part == pageSize)
      UnsafeMutableRawBufferPointer(rebasing: target[inPage..<(inPage + part)]).copyMemory(from: source)
      if at == 0 { DatabaseHandle.leaveWAL(target) }
      done += part
      scope.progress.count(isWrite: true, bytes: part, of: size)
    }
    let end = offset + UInt64(bytes.count)
    if end > size { staging.size = end }
  }
  /// Clears WAL mode in a header that SQLite's backup API copies from another database.
  ///
  /// It also increments the change counter, so that the writing connection invalidates its cache, which still has the
  /// header in WAL mode.
  private static func leaveWAL(_ header: UnsafeMutableRawBufferPointer) {
    guard header.count >= 100, header[18] == 2 || header[19] == 2 else { return }
    header[18] = 1
    header[19] = 1
    let counter = UInt32(bigEndian: header.loadUnaligned(fromByteOffset: 24, as: UInt32.self)) &+ 1
    header.storeBytes(of: counter.bigEndian, toByteOffset: 24, as: UInt32.self)
    // The size in the header is valid only if this field matches the change counter.
    header.storeBytes(of: counter.bigEndian, toByteOffset: 92, as: UInt32.self)
  }
  private func addStaged(_ page: UInt64, isWhole: Bool) throws(VolumeError) -> UnsafeMutableRawBufferPointer {
    guard staging.count < vfs.options.transactionBytesMax / pageSize || staging.contains(page) else {
      throw VolumeError(
        .tooLarge, operation: "write", isFull: true,
        detail: "a transaction may change at most \(vfs.options.transactionBytesMax >> 20) MiB of pages; split the "
          + "transaction")
    }
    if staging.isAtEndOfSlab {
      // `staging` allocates memory in slabs, and the last slab is full. A transaction that has already spilled pages to
      // a temporary file spills again and reuses one slab, because repeatedly allocating and freeing many slabs would
      // fragment the heap.
      if staging.isLarge { try staging.spill() } else { try scope.spillToFit(within: vfs.options.memoryBytesMax) }
    }
    return try staging.add(page) { target throws(VolumeError) in
      if !isWhole { try readPart(page, 0, target) }
    }
  }
  /// Rejects a rewrite of the whole file, as by VACUUM, in advance if it would exceed the transaction limit.
  func overwrite(bytes: Int64) throws(VolumeError) {
    let most = vfs.options.transactionBytesMax
    guard bytes > most else { return }
    throw VolumeError(
      .tooLarge, operation: "write", isFull: true,
      detail:
        "VACUUM rewrites all \(bytes >> 20) MiB of the database in one transaction, which exceeds the limit "
        + "of \(most >> 20) MiB; free pages are reused without VACUUM")
  }
  func truncate(to size: UInt64) throws {
    guard holdsWriteLock || isTentative else {
      throw VolumeError(
        .invalidArgument, operation: "truncate", detail: "SQLite truncated the file without holding a RESERVED lock")
    }
    guard size < self.size else {
      staging.size = size
      return
    }
    let inPage = Int(size % UInt64(pageSize))
    if inPage > 0 {
      let page = size / UInt64(pageSize)
      let target = try staging.find(page) ?? addStaged(page, isWhole: false)
      UnsafeMutableRawBufferPointer(rebasing: target[inPage...]).initializeMemory(as: UInt8.self, repeating: 0)
    }
    staging.truncate(to: size)
  }
}
