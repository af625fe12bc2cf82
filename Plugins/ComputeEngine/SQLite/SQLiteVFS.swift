import BorealisComputeEngine
public import BorealisCore
public import BorealisFileSystem
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost
import CBorealisSQLite
import Synchronization

/// The limits of a `SQLiteVFS`.
public struct SQLiteVFSOptions: Sendable {
  /// The maximum number of page bytes that one transaction may change in one database.
  ///
  /// A larger transaction fails with `SQLITE_FULL`. By default, only disk space limits a transaction.
  public var transactionBytesMax = Int.max
  /// The number of bytes of changed pages that a connection keeps in memory, from 1 MiB to 256 MiB.
  ///
  /// A transaction up to this size is one mini-transaction, and uses three times its size in memory while it commits. A
  /// larger one is buffered in a temporary file and written in several mini-transactions, of which the last makes it
  /// visible.
  public var memoryBytesMax = 16 << 20 {
    didSet { memoryBytesMax = min(max(memoryBytesMax, 1 << 20), 256 << 20) }
  }
  /// The number of bytes by which a database's free pages may grow before they are released to the volume.
  ///
  /// With `.max`, they are never released.
  public var freeBytesKept = 16 << 20
  /// Creates the default limits.
  public init() {}
}

/// A SQLite VFS that stores databases on a volume, for one writer or reader instance.
///
/// The VFS is registered under `name` for the lifetime of this object, and any code that opens a database with it
/// (through `sqlite3_open_v2`, `?vfs=` in a URI, or GRDB) works on the volume. Transactions are atomic, the volume
/// never contains a journal, and a read transaction never waits for a lock, because it uses a *snapshot*, which here
/// means an open read point.
///
///     let vfs = try SQLiteVFS(writer: try VolumeFileSystem.format(on: volume))
///     let session = try SQLiteSession(vfs, "/orders.db")
///     try session.execute("CREATE TABLE orders (id INTEGER PRIMARY KEY, what TEXT)")
public final class SQLiteVFS: Sendable {
  private struct ScopeEntry {
    var scope: ConnectionScope
    var handles: Int
  }
  private static let numbers = Atomic<UInt64>(1)

  /// The name under which the VFS is registered with SQLite.
  public let name: String
  /// Whether databases are read-only, because the instance is not the writer.
  public var isReadOnly: Bool { fileSystem == nil }
  /// The limits of the VFS.
  public let options: SQLiteVFSOptions
  let origin: PageOrigin
  let pageSize: Int
  let fileSystem: VolumeFileSystem?
  private let files = Mutex<[InodeNumber: DatabaseFile]>([:])
  /// The maintenance state of large databases, retained so that their freelists are not scanned on every open.
  ///
  /// *Maintenance* merges a file's shadow pages and releases its free pages in the background.
  private let maintenanceByFile = Mutex<[InodeNumber: FileMaintenance]>([:])
  private let scopes = Mutex<[UInt: ScopeEntry]>([:])
  private let registry = SnapshotRegistry()
  private let shared: SharedSnapshot?
  private let registration = Mutex<VFSRegistration?>(nil)
  private let submissions = Atomic<UInt64>(0)
  private let commitTime = Atomic<UInt64>(0)
  private let submitHook = Callback<@Sendable () -> Void>()

  /// Creates a VFS for a file system that the volume's writer has mounted.
  ///
  /// While a database is open, only this VFS may change its files.
  ///
  /// - Throws: `.invalidArgument` if the file system is not mounted read-write on a volume.
  public init(
    writer fileSystem: VolumeFileSystem, options: SQLiteVFSOptions = SQLiteVFSOptions()
  ) throws(FileSystemError) {
    guard let volume = fileSystem.space as? Volume, !fileSystem.isReadOnly else {
      throw FileSystemError(
        .invalidArgument, operation: "open",
        detail: "SQLite requires a file system that is mounted read-write on a volume")
    }
    name = "borealis-\(SQLiteVFS.numbers.wrappingAdd(1, ordering: .relaxed).newValue)"
    origin = .writer(volume)
    pageSize = fileSystem.pageSize
    self.fileSystem = fileSystem
    self.options = options
    shared = nil
    register()
  }
  /// Creates a read-only VFS in which each transaction sees the reader's state at the start of that transaction.
  public convenience init(reader: VolumeReaderHost, options: SQLiteVFSOptions = SQLiteVFSOptions()) {
    self.init(.reader(reader), options)
  }
  /// Creates a read-only VFS for pages that do not change, such as those of a read point.
  public convenience init(still space: any PageSpace, options: SQLiteVFSOptions = SQLiteVFSOptions()) {
    self.init(.still(space), options)
  }
  private init(_ origin: PageOrigin, _ options: SQLiteVFSOptions) {
    name = "borealis-\(SQLiteVFS.numbers.wrappingAdd(1, ordering: .relaxed).newValue)"
    self.origin = origin
    self.options = options
    pageSize = origin.space.pageSize
    fileSystem = nil
    shared = SharedSnapshot()
    register()
  }
  deinit { registration.withLock { $0?.end() } }

  private func register() {
    let new = VFSRegistration(self, name: name)
    registration.withLock { $0 = new }
  }

  /// Blocks until everything up to `lsn` is durable.
  public func waitUntilDurable(_ lsn: LSN) throws(VolumeError) {
    guard lsn > .zero, case .writer(let volume) = origin else { return }
    try volume.waitUntilDurable(lsn)
  }

  // MARK: Connections

  func makeScope() -> ConnectionScope { ConnectionScope(origin, registry, shared) }
  /// Adds a handle to the `ConnectionScope` of its connection, whose files share a read point and commit together.
  func join(_ handle: DatabaseHandle, connection: UInt) {
    guard handle.connection == 0 else { return }
    handle.connection = connection
    let scope = scopes.withLock { scopes in
      scopes[connection, default: ScopeEntry(scope: handle.scope, handles: 0)].handles += 1
      return scopes[connection]?.scope ?? handle.scope
    }
    handle.join(scope)
  }
  /// The number of open connections that use this VFS.
  var connections: Int { scopes.withLock { $0.count } }
  /// The connections that are running a statement, for Performance Insights.
  var activeSessions: [ActiveSession] {
    scopes.withLock { $0.values.map(\.scope.activity) }.compactMap(\.session)
  }
  /// Returns a connection's scope, or nil if it has no file in this VFS.
  func scope(of connection: OpaquePointer) -> ConnectionScope? {
    scopes.withLock { $0[UInt(bitPattern: connection)]?.scope }
  }

  // MARK: Files

  func open(_ path: String, flags: Int32) throws -> DatabaseHandle {
    guard let fileSystem else {
      let snapshot = shared?.current(origin) ?? Snapshot(origin)
      guard try snapshot.file(at: path) != nil else {
        throw FileSystemError(
          .notFound, operation: "open", path: path, detail: "the database does not exist, and a reader cannot create it"
        )
      }
      return DatabaseHandle(self, path: path, file: nil)
    }
    let open: OpenFile
    if flags & SQLITE_OPEN_CREATE != 0 {
      open = try fileSystem.file(at: path, flags & SQLITE_OPEN_EXCLUSIVE != 0 ? .exclusive : .openExisting)
    } else {
      open = try fileSystem.file(at: path)
    }
    guard try fileSystem.attributes(of: open).type == .file else {
      throw FileSystemError(.isDirectory, operation: "open", path: path)
    }
    while true {
      // Make the file's name and earlier writes visible to snapshots. Sync only this file, because writes to others may
      // be waiting for a write quorum.
      if files.withLock({ $0[open.inode]?.isOutdated ?? true }) { try fileSystem.sync(open, .data) }
      if let file = try databaseFile(open, fileSystem) { return DatabaseHandle(self, path: path, file: file) }
    }
  }
  /// Returns the file's shared state, or nil if that is missing or outdated and the file's last change is not durable.
  private func databaseFile(_ open: OpenFile, _ fileSystem: VolumeFileSystem) throws(FileSystemError) -> DatabaseFile? {
    try files.withLock { files throws(FileSystemError) -> DatabaseFile? in
      if let file = files[open.inode], !file.isOutdated {
        file.opened(by: .handle)
        return file
      }
      guard try fileSystem.lastChange(of: open) <= origin.current else { return nil }
      let attributes = try fileSystem.attributes(of: open)
      let known = files[open.inode] == nil ? maintenanceByFile.withLock { $0[open.inode] } : nil
      let file = DatabaseFile(open, layout: attributes.layout, lsn: .zero, maintenance: known ?? FileMaintenance())
      files[open.inode] = file
      file.opened(by: .handle)
      // An earlier writer may have left shadow pages to merge or free pages to discard.
      if attributes.isUnsettled || known == nil && attributes.size >= UInt64(clamping: options.freeBytesKept) {
        maintenanceByFile.withLock { $0[open.inode] = file.maintenance }
        file.maintenance.request(for: file, after: origin.current, self)
      }
      return file
    }
  }
  func closed(_ handle: DatabaseHandle) {
    if handle.connection != 0 {
      scopes.withLock { scopes in
        scopes[handle.connection]?.handles -= 1
        if scopes[handle.connection]?.handles == 0 { scopes[handle.connection] = nil }
      }
    }
    if let file = handle.file { release(file, by: .handle) }
  }
  /// Ends one use of a file.
  func release(_ file: DatabaseFile, by user: DatabaseFile.User) {
    // Do not wait for durability, because this may run on Swift's cooperative pool. The next `open` waits until the
    // file's changes are durable. `last` keeps the file alive until the lock is released, because closing the file may
    // write its timestamps.
    let last = files.withLock { files in
      file.closed(by: user) && files[file.file.inode] === file ? files.removeValue(forKey: file.file.inode) : nil
    }
    withExtendedLifetime(last) {}
  }
  func remove(_ path: String) throws {
    guard let fileSystem else { throw FileSystemError(.readOnly, operation: "remove", path: path) }
    let (directory, name) = try fileSystem.parent(of: path)
    try fileSystem.unlink(name, in: directory)
    try fileSystem.sync(directory)
  }
  func exists(_ path: String) throws -> Bool {
    guard let fileSystem else { return try (shared?.current(origin) ?? Snapshot(origin)).file(at: path) != nil }
    do throws(FileSystemError) { _ = try fileSystem.attributes(at: path) } catch {
      guard error.code == .notFound || error.code == .notDirectory else { throw error }
      return false
    }
    return true
  }

  /// The total size of the open databases and the size of their free pages, in bytes; nil on a reader.
  var space: (bytes: UInt64, free: UInt64)? {
    guard !isReadOnly else { return nil }
    return files.withLock { $0.values.map(\.space) }.reduce((0, 0)) { ($0.0 + $1.bytes, $0.1 + $1.free) }
  }

  // MARK: Commits

  /// Transactions submitted so far.
  var commits: UInt64 { submissions.load(ordering: .relaxed) }
  /// The total time spent submitting transactions and waiting for their durability.
  var commitNanoseconds: UInt64 { commitTime.load(ordering: .relaxed) }
  func addCommitTime(since start: Instant) {
    commitTime.wrappingAdd(SystemClock.now.nanoseconds(since: start), ordering: .relaxed)
  }
  /// Sets a hook that is called after each submission, before the commit is acknowledged.
  func onSubmit(_ hook: @escaping @Sendable () -> Void) { submitHook.current = hook }

  /// Submits the uncommitted pages of these files of one connection; one mini-transaction makes all of them visible.
  func commit(_ parts: [DatabaseHandle]) throws -> LSN {
    guard let fileSystem, case .writer(let volume) = origin else {
      throw FileSystemError(.readOnly, operation: "commit")
    }
    let start = SystemClock.now
    defer { addCommitTime(since: start) }
    var prepared: [PreparedPages] = []
    defer {
      for pages in prepared { fileSystem.abandon(pages) }
      // A large transaction that has failed may have left pages beyond the end of its file, which maintenance frees.
      for part in parts where part.staging.isLarge {
        if let file = part.file { file.maintenance.request(for: file, after: .zero, self) }
      }
    }
    let writes = try parts.compactMap { part in
      let pages = try part.prepareLarge(in: fileSystem)
      if let pages { prepared.append(pages) }
      return part.engineWrite(pages)
    }
    let (floor, submitted) = (volume.vdl, prepared.isEmpty ? start : SystemClock.now)
    for part in parts { part.file?.beginCommit(above: floor, at: submitted) }
    defer { for part in parts { part.file?.endCommit() } }
    let lsn = try fileSystem.commit(writes)
    prepared = []
    submissions.wrappingAdd(1, ordering: .relaxed)
    defer {
      if let hook = submitHook.current {
        // The volume defers sending the records until a caller waits for them. Begin such a wait now, so that the
        // records are sent even if the hook kills the instance.
        volume.whenDurable(lsn) { _ in }
        hook()
      }
    }
    let lowest = min(registry.lowest ?? .max, floor)
    for part in parts {
      guard let file = part.file else { continue }
      part.committed(at: lsn, try fileSystem.attributes(of: file.file), lowest: lowest)
    }
    return lsn
  }
  /// Merges some of a file's shadow pages, and returns the LSN of that step, or nil if no work remains.
  ///
  /// The caller must hold the write lock.
  func settleStep(_ file: DatabaseFile) throws(FileSystemError) -> LSN? {
    guard let lsn = try fileSystem?.settleStep(file.lease) else { return nil }
    try publishLayout(of: file, at: lsn)
    return lsn
  }
  /// Makes a file's layout, which locates its pages on the volume, known to the connections after a merge step.
  ///
  /// `commit` calls `beginCommit`, so that a snapshot that may include the commit waits for the new layout. A merge
  /// step needs no such wait: it only copies pages, so the previous layout yields the same contents until the next
  /// commit.
  func publishLayout(of file: DatabaseFile, at lsn: LSN) throws(FileSystemError) {
    guard let fileSystem else { return }
    var version = file.head
    (version.lsn, version.layout) = (lsn, try fileSystem.attributes(of: file.file).layout)
    // Read the current LSN (`floor`) before the lowest registered snapshot. A snapshot that is not registered by then
    // is at or above `floor`, so the version that it needs is kept.
    let floor = origin.current
    file.committed(version, lowest: min(registry.lowest ?? .max, floor))
  }
}
