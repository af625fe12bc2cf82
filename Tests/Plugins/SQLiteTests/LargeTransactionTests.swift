import Borealis
import BorealisCore
import BorealisFileSystem
import BorealisMetadataStore
import BorealisSQLite
import BorealisSystem
import CBorealisSQLite
import Synchronization
import Testing

/// Disks that fill: what is free on them falls with each look of the thread that commits.
private final class Room: Sendable {
  let state = Mutex<(thread: pthread_t, free: UInt64)?>(nil)
  /// Returns the space that the nodes reserve for compressed pages, which the disks have in addition.
  let reserved = Callback<@Sendable () -> UInt64>()
}
private final class Disk: WrappingStorageBackend {
  let base: any StorageBackend
  private let room: Room

  init(_ base: InMemoryStorageBackend, room: Room) throws(StorageBackendError) {
    try base.reopen()
    (self.base, self.room) = (base, room)
  }
  var freeBytes: ByteCount? {
    room.state.withLock { state in
      guard let (thread, free) = state, pthread_equal(thread, pthread_self()) != 0 else { return nil }
      state = (thread, free - min(free, 2 << 20))
      return ByteCount(free + (room.reserved.current?() ?? 0))
    }
  }
}

/// A volume whose transactions are large from 1 MiB on, and whose read points expire after 4 MiB.
private final class Small {
  let fleet: StorageFleet
  let volume: Volume
  let files: VolumeFileSystem
  let vfs: SQLiteVFS

  init(after former: Small? = nil, freeBytesKept: Int = .max, room: Room = Room()) throws {
    let nodes = StorageNodeConfiguration(chunkSize: 1 << 20, logLimit: 8 << 20, openingPause: 0)
    let disks = (0..<6).map { _ in InMemoryStorageBackend() }
    for disk in disks { disk.close() }
    fleet =
      try former?.fleet
      ?? StorageFleet(
        volume: VolumeID(7), topology: StorageFleet.topology(for: AuroraPolicy()),
        metadataStore: InMemoryMetadataStore(), configuration: nodes
      ) { place throws(StorageBackendError) in try Disk(disks[Int(place.node.value)], room: room) }
    volume =
      former == nil ? try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora)) : try Volume.open(on: fleet)
    files = former == nil ? try VolumeFileSystem.format(on: volume) : try VolumeFileSystem.mount(volume)
    var options = SQLiteVFSOptions()
    (options.memoryBytesMax, options.freeBytesKept) = (1 << 20, freeBytesKept)
    vfs = try SQLiteVFS(writer: files, options: options)
  }
  func session(_ path: String = "/test.db") throws -> SQLiteSession {
    let session = try SQLiteSession(vfs, path, busyTimeoutMilliseconds: 60_000)
    try session.execute("PRAGMA cache_size = 20")
    return session
  }
  var isSettled: Bool {
    (try? files.attributes(at: "/test.db").isUnsettled) == false && (try? files.check().doomed) == 0
  }
  /// Pages of the database that are not all zeros.
  func pagesWithData() throws -> Int {
    let bytes = try files.read(try files.file(at: "/test.db"), at: 0, count: .max)
    return stride(from: 0, to: bytes.count, by: 8192).count { bytes[$0...].prefix(8192).contains { $0 != 0 } }
  }
}

@Suite("SQLite on a volume: transactions of any size", .timeLimit(.minutes(20)))
struct LargeTransactionTests {
  /// A table of 8 MiB, with two rows in a page.
  private static let fill =
    "CREATE TABLE t (id INTEGER PRIMARY KEY, k INTEGER, v TEXT); WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL "
    + "SELECT i + 1 FROM n WHERE i < 2000) INSERT INTO t SELECT i, i, printf('%.3900c', char(65 + i % 26)) FROM n"
  private static let summary = "SELECT count(*), sum(k * id), sum(unicode(v) * length(v)) FROM t"
  /// One of each kind: all pages, a fifth of them, new ones, and fewer.
  private static let changes = [
    "UPDATE t SET k = k + 1", "UPDATE t SET k = k + 1 WHERE id % 10 = 0",
    "BEGIN; CREATE INDEX i ON t (v); UPDATE t SET k = 0 WHERE id = 7; COMMIT",
    "DELETE FROM t WHERE id > 1200; VACUUM", "DELETE FROM t WHERE id > 20; VACUUM",
    "BEGIN; UPDATE t SET k = 1 WHERE id % 10 = 0; SAVEPOINT s; UPDATE t SET v = v || 'x'; ROLLBACK TO s; COMMIT",
  ]
  private static func expected(after sql: [String]) throws -> [String] {
    let local = try RawConnection(":memory:", vfs: nil)
    for one in [fill] + sql { try local.execute(one) }
    return try local.query(summary)
  }

  @Test("it gives what a local database gives, also to the next writer", arguments: changes, [true, false])
  func likeLocal(sql: String, byHandle: Bool) throws {
    let one = try Small()
    defer { one.fleet.stop() }
    let (session, raw) = (try one.session(), try RawConnection("/test.db", vfs: one.vfs.name))
    let later = "UPDATE t SET k = -k WHERE id BETWEEN 5 AND 45"
    for step in [Self.fill, sql, later] {
      if byHandle { try raw.execute(step) } else { try session.execute(step) }
    }
    let wanted = try Self.expected(after: [sql, later])
    #expect(try raw.query(Self.summary) == wanted)
    let next = try Small(after: one)
    let check = try RawConnection("/test.db", vfs: next.vfs.name)
    #expect(comesTrue { next.isSettled })
    #expect(try check.query(Self.summary) == wanted && check.query("PRAGMA integrity_check") == ["ok"])
    #expect(try next.files.check().problems == [])
  }

  @Test("reads that began before it go on to their end, on every instance", arguments: changes.prefix(3))
  func readers(sql: String) throws {
    let one = try Small()
    defer { one.fleet.stop() }
    let session = try one.session()
    try session.execute(Self.fill)
    #expect(comesTrue { one.isSettled })
    let host = try VolumeReaderHost(of: one.volume)
    defer { host.close() }
    #expect(host.waitUntilApplied(one.volume.vdl))
    let other = SQLiteVFS(reader: host)
    let reads = [try RawConnection("/test.db", vfs: one.vfs.name), try RawConnection("/test.db", vfs: other.name)]
    for read in reads { try read.execute("PRAGMA cache_size = 5; BEGIN; SELECT k FROM t WHERE id = 1") }
    try session.execute(sql)
    // Twice as much as makes a read point expire.
    try one.session("/other.db").execute(Self.fill)
    #expect(host.waitUntilApplied(one.volume.vdl) && !one.isSettled)
    let (before, after) = (try Self.expected(after: []), try Self.expected(after: [sql]))
    for read in reads { #expect(try read.query(Self.summary) == before) }
    for vfs in [one.vfs, other] { #expect(try RawConnection("/test.db", vfs: vfs.name).query(Self.summary) == after) }
    for read in reads { try read.execute("COMMIT") }
    #expect(comesTrue { one.isSettled })
    for read in reads { #expect(try read.query(Self.summary) == after) }
  }

  @Test(
    "while it waits for a write quorum the state before can be read, and then it goes on", arguments: changes.prefix(3))
  func held(sql: String) throws {
    let one = try Small()
    defer { one.fleet.stop() }
    try one.session().execute(Self.fill)
    #expect(comesTrue { one.isSettled })
    try one.files.syncAll()
    let (vfs, before) = (one.vfs, one.volume.statistics.commits)
    let code = Mutex<Int32?>(nil)
    let half = one.fleet.topology.prefix(3).map(\.node)
    for node in half { one.fleet.stop(node) }
    let writer = WorkerThread {
      let result = codeOf { try SQLiteSession(vfs, "/test.db").execute(sql) }
      code.withLock { $0 = result }
    }
    #expect(comesTrue { one.volume.statistics.commits > before })
    #expect(try RawConnection("/test.db", vfs: vfs.name).query(Self.summary) == Self.expected(after: []))
    #expect(code.withLock { $0 } == nil)
    for node in half { try one.fleet.start(node) }
    writer.join()
    #expect(code.withLock { $0 } == SQLITE_OK)
    #expect(try RawConnection("/test.db", vfs: vfs.name).query(Self.summary) == Self.expected(after: [sql]))
  }

  @Test("attached databases are committed together, or rolled back together", arguments: ["COMMIT", "ROLLBACK"])
  func attached(end: String) throws {
    let one = try Small()
    defer { one.fleet.stop() }
    let session = try one.session()
    try session.execute(Self.fill)
    try one.session("/other.db").execute(Self.fill)
    // To give back what the fills have replaced takes records, too.
    #expect(comesTrue { (try? one.files.attributes(at: "/other.db").isUnsettled) == false && one.isSettled })
    try session.execute("ATTACH '/other.db' AS o; BEGIN; UPDATE t SET k = 0; UPDATE o.t SET k = 0 WHERE id % 10 = 0")
    let before = one.volume.statistics.recordBytes
    try session.execute(end)
    #expect((one.volume.statistics.recordBytes == before) == (end == "ROLLBACK"))
    let next = try Small(after: one).session()
    try next.execute("ATTACH '/other.db' AS o")
    let zeros = try ["t", "o.t"].map { try integer(next, "SELECT count(*) FROM \($0) WHERE k = 0") }
    #expect(zeros == (end == "COMMIT" ? [2000, 200] : [0, 0]))
    #expect(try next.query("PRAGMA integrity_check")[0][0] == "ok")
  }

  @Test(
    "one that would fill the disks is refused, and what it has written goes",
    arguments: ["UPDATE t SET k = 0", "INSERT INTO t SELECT NULL, k, v FROM t"])
  func full(sql: String) throws {
    let room = Room()
    let one = try Small(room: room)
    defer { one.fleet.stop() }
    let session = try one.session()
    try session.execute(Self.fill)
    let before = one.volume.statistics.records
    room.reserved.current = { [weak fleet = one.fleet] in
      fleet?.topology.reduce(0) { $0 + (fleet?.host($1.node)?.reservedBytes ?? 0) } ?? 0
    }
    room.state.withLock { $0 = (pthread_self(), 56 << 20) }
    let error = #expect(throws: SQLiteError.self) { try session.execute(sql) }
    room.state.withLock { $0 = nil }
    #expect(error?.code == SQLITE_FULL && error?.description.contains("nothing was committed. Free up") == true)
    #expect(one.volume.statistics.records >= before + UInt64((1 << 20) / one.volume.pageSize))
    #expect(comesTrue { one.isSettled })
    #expect(try one.files.check().problems == [])
    #expect(try RawConnection("/test.db", vfs: one.vfs.name).query(Self.summary) == Self.expected(after: []))
    try session.execute(sql)
  }

  @Test("SQLite keeps no journal of it in its own memory", arguments: ["main", "o"])
  func journal(schema: String) throws {
    let one = try Small()
    defer { one.fleet.stop() }
    for path in ["/test.db", "/other.db"] { try one.session(path).execute(Self.fill) }
    let session = try one.session()
    try session.execute("ATTACH '/other.db' AS o; BEGIN; UPDATE \(schema).t SET k = 0")
    var file: UnsafeMutablePointer<sqlite3_file>?
    #expect(sqlite3_file_control(session.handle, schema, SQLITE_FCNTL_JOURNAL_POINTER, &file) == SQLITE_OK)
    // SQLite's own journal in memory has no locks.
    #expect(file?.pointee.pMethods?.pointee.xLock != nil)
    #expect(try session.query("PRAGMA \(schema).journal_mode")[0][0] == "memory")
  }

  @Test(
    "free pages go back to the volume while a program commits that waits for no lock", arguments: [1024, 8192, 32768])
  func freePages(pageSize: Int) throws {
    let one = try Small(freeBytesKept: 1 << 20)
    defer { one.fleet.stop() }
    let raw = try RawConnection("/test.db", vfs: one.vfs.name)
    try raw.execute("PRAGMA page_size = \(pageSize); \(Self.fill); CREATE TABLE u (v); DROP TABLE t")
    var rows = 0
    while try one.pagesWithData() > 250, rows < 100_000 {
      try raw.execute("INSERT INTO u VALUES (1)")
      rows += 1
    }
    #expect(try one.pagesWithData() <= 250)
    try raw.execute(Self.fill)
    #expect(try raw.query(Self.summary) == Self.expected(after: []) && raw.query("PRAGMA integrity_check") == ["ok"])
    #expect(try raw.query("SELECT count(*) FROM u") == ["\(rows)"])
  }

  @Test("a file that is written anew after its last connection is left alone, and seen as it is")
  func replacedWhileClosed() throws {
    let one = try Small(freeBytesKept: 1 << 20)
    defer { one.fleet.stop() }
    let session = try one.session()
    try session.execute(Self.fill)
    let file = try one.files.file(at: "/test.db")
    let whole = try one.files.read(file, at: 0, count: .max)
    // The read point keeps the upkeep from its work until the file is another one.
    try one.volume.withReadPoint { _ in
      try session.execute("UPDATE t SET k = 0 WHERE id % 10 = 0; DROP TABLE t")
      session.close()
      try one.files.write(file, at: 0, whole)
    }
    let raw = try RawConnection("/test.db", vfs: one.vfs.name)
    #expect(comesTrue { one.isSettled })
    #expect(try raw.query(Self.summary) == Self.expected(after: []) && raw.query("PRAGMA integrity_check") == ["ok"])
  }
}
