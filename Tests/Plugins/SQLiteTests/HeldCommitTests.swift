import Borealis
import BorealisCore
import BorealisFileSystem
import BorealisSQLite
import CBorealisSQLite
import Synchronization
import Testing
import BorealisSystem

/// How a transaction may come to its end: what is done before storage holds its acknowledgements back, and what
/// commits.
struct Ending: Sendable, CustomTestStringConvertible {
  let testDescription: String
  let begin: @Sendable (SQLiteSession) throws -> Void
  let commit: @Sendable (SQLiteSession) throws -> Void

  init(
    _ name: String, _ begin: @escaping @Sendable (SQLiteSession) throws -> Void,
    _ commit: @escaping @Sendable (SQLiteSession) throws -> Void
  ) {
    testDescription = name
    self.begin = begin
    self.commit = commit
  }
  /// SQL on SQLite's own handle.
  static func raw(_ session: SQLiteSession, _ sql: String) throws {
    let code = sqlite3_exec(session.handle, sql, nil, nil, nil)
    if code != SQLITE_OK { throw SQLiteError(code: code, message: String(cString: sqlite3_errmsg(session.handle))) }
  }

  static let all = [
    Ending("COMMIT by the handle", { try $0.execute("BEGIN; INSERT INTO t VALUES (1)") }) { try raw($0, "COMMIT") },
    Ending("RELEASE by the handle", { try $0.execute("SAVEPOINT a; INSERT INTO t VALUES (1)") }) {
      try raw($0, "RELEASE a")
    },
    Ending("a statement and COMMIT by the handle", { try $0.execute("BEGIN IMMEDIATE") }) {
      try raw($0, "INSERT INTO t VALUES (1); COMMIT")
    },
    Ending("COMMIT by the handle in a body", { _ in }) { session in
      try session.transaction {
        try session.execute("INSERT INTO t VALUES (1)")
        try raw(session, "COMMIT")
      }
    },
    Ending("COMMIT by the handle while rows are read", { try $0.execute("BEGIN; INSERT INTO t VALUES (1)") }) {
      session in
      var failure: (any Error)?
      try session.forEachRow("SELECT v FROM t") { _ in
        do { try raw(session, "COMMIT") } catch { failure = error }
        return false
      }
      if let failure { throw failure }
    },
    Ending(
      "COMMIT by the handle, of two databases",
      {
        try $0.execute("ATTACH '/other.db' AS other; BEGIN; INSERT INTO t VALUES (1); INSERT INTO other.u VALUES (1)")
      }
    ) { try raw($0, "COMMIT") },
    Ending("synchronous and journal off", { try raw($0, "PRAGMA synchronous = OFF; PRAGMA journal_mode = OFF") }) {
      try raw($0, "INSERT INTO t VALUES (1)")
    },
    Ending("COMMIT by a session, begun by the handle", { try raw($0, "BEGIN; INSERT INTO t VALUES (1)") }) {
      try $0.execute("COMMIT")
    },
    Ending("a statement that commits by itself, behind one that reads", { _ in }) {
      try $0.execute("SELECT 1; INSERT INTO t VALUES (1)")
    },
  ]
}

@Suite("SQLite on a volume: commits that wait for storage", .timeLimit(.minutes(20)))
struct HeldCommitTests {
  /// Three of six nodes: what is left can be read, and is no write quorum.
  private static let half = (0..<3).map { NodeID(UInt32($0)) }

  @Test("however a transaction ends, nobody is told before it is durable", arguments: Ending.all)
  func acknowledged(ending: Ending) throws {
    let one = try Instance()
    defer { one.fleet.stop() }
    try one.session("/other.db").execute("CREATE TABLE u (v)")
    try one.session().execute("CREATE TABLE t (v); INSERT INTO t VALUES (0)")
    let (vfs, volume) = (one.vfs, one.volume)
    let hasBegun = Atomic<Bool>(false)
    let isHeld = Atomic<Bool>(false)
    // VDL before the commit, and when its caller had been told.
    let told = Mutex<Result<LSN, any Error>?>(nil)
    let thread = WorkerThread {
      let result = Result {
        let session = try SQLiteSession(vfs, "/test.db")
        defer { session.close() }
        do { try ending.begin(session) } catch {
          hasBegun.store(true, ordering: .releasing)
          throw error
        }
        hasBegun.store(true, ordering: .releasing)
        while !isHeld.load(ordering: .acquiring) { usleep(100) }
        try ending.commit(session)
        return volume.vdl
      }
      told.withLock { $0 = result }
    }
    #expect(comesTrue { hasBegun.load(ordering: .acquiring) })
    for node in HeldCommitTests.half { one.fleet.stop(node) }
    let (before, commits) = (volume.vdl, volume.statistics.commits)
    isHeld.store(true, ordering: .releasing)
    #expect(comesTrue { volume.statistics.commits > commits || told.withLock { $0 != nil } })
    // Time for a commit that does not wait to return.
    usleep(50_000)
    for node in HeldCommitTests.half { try one.fleet.start(node) }
    thread.join()
    let after = try #require(told.withLock { $0 }).get()
    #expect(after > before)
    #expect(try integer(one.session(), "SELECT count(*) FROM t") == 2)
  }

  @Test("rows that a statement tells while it writes are given out when it is durable, behind one that reads, too")
  func streamedBehindAQuery() throws {
    let one = try Instance()
    defer { one.fleet.stop() }
    let session = try one.session()
    try session.execute("CREATE TABLE t (v)")
    var seen: [(SQLValue, Bool)] = []
    try session.forEachRow("SELECT 1; INSERT INTO t VALUES (2), (3) RETURNING v") { row in
      // Not within the transaction that writes them.
      seen.append((row[0], session.isAutocommit && (try? integer(one.session(), "SELECT count(*) FROM t")) == 2))
      return true
    }
    #expect(seen.map { $0.0 } == [1, 2, 3])
    #expect(seen.map { $0.1 } == [false, true, true])
  }

  @Test("while great commits wait for a write quorum, all that is committed can be read, and connections come and go")
  func readsGoOn() throws {
    // Less cache than one of them changes.
    let one = try Instance(cache: .mebibytes(4))
    defer { one.fleet.stop() }
    // Each is one mini-transaction, and takes all the room that there is.
    var options = SQLiteVFSOptions()
    options.memoryBytesMax = 64 << 20
    let (vfs, volume, files) = (try SQLiteVFS(writer: one.files, options: options), one.volume, one.files)
    let fill = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2500) "
    let first = try SQLiteSession(vfs, "/test.db")
    try first.execute(
      "CREATE TABLE small (v); INSERT INTO small VALUES (1); CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)")
    try first.execute(fill + "INSERT INTO t SELECT i, zeroblob(7000) FROM n")
    for path in ["/other.db", "/idle.db"] {
      try SQLiteSession(vfs, path).execute("CREATE TABLE u (v); INSERT INTO u VALUES (1)")
    }
    try files.syncAll()
    for node in HeldCommitTests.half { one.fleet.stop(node) }
    let before = volume.statistics
    let results = Mutex<[Int32]>([])
    func begin(_ body: @escaping @Sendable () throws -> Void) -> WorkerThread {
      WorkerThread {
        let code = codeOf(body)
        results.withLock { $0.append(code) }
      }
    }
    var writers = [begin { try SQLiteSession(vfs, "/test.db").execute("UPDATE t SET v = randomblob(7000)") }]
    #expect(comesTrue { volume.statistics.commits > before.commits })
    // These wait for room: one whose file grows, so that the file system's own pages change, too, and changes of other
    // files.
    writers.append(
      begin { try SQLiteSession(vfs, "/other.db").execute(fill + "INSERT INTO u SELECT randomblob(7000) FROM n") })
    writers.append(
      begin {
        let file = try files.file(at: "/great", .exclusive)
        try files.write(file, at: 0, [UInt8](repeating: 1, count: 100_000))
        try files.write(file, at: 0, [UInt8](repeating: 2, count: 100_000))
      })
    #expect(comesTrue { volume.statistics.commitsBlocked > before.commitsBlocked })
    let seen = Mutex<[String]>([])
    let reader = WorkerThread {
      do {
        for path in ["/test.db", "/other.db", "/idle.db"] {
          let session = try SQLiteSession(vfs, path)
          let tables = try session.query("SELECT name FROM sqlite_schema ORDER BY name").map { "\($0[0])" }
          seen.withLock { $0.append(tables.joined(separator: " ")) }
          session.close()
        }
        let raw = try RawConnection("/test.db", vfs: vfs.name)
        let row = try raw.query("SELECT (SELECT v FROM small), count(*), sum(v = zeroblob(7000)) FROM t")
        let names = try files.list(.root).map { "\($0.name)" }.filter { $0 != "great" }.sorted()
        seen.withLock { $0 += row + names }
      } catch { seen.withLock { $0.append("\(error)") } }
      seen.withLock { $0.append("end") }
    }
    #expect(comesTrue { seen.withLock { $0.last == "end" } })
    #expect(results.withLock { $0 } == [])
    let shown = seen.withLock { $0 }
    for node in HeldCommitTests.half { try one.fleet.start(node) }
    for thread in writers + [reader] { thread.join() }
    #expect(shown.dropFirst(3) == ["1|2500|2500", "idle.db", "other.db", "test.db", "end"])
    #expect(shown.first?.contains("small") == true)
    #expect(results.withLock { $0 } == [0, 0, 0])
    #expect(try first.query("PRAGMA integrity_check")[0][0] == "ok")
    #expect(try files.check().problems == [])
    #expect(volume.checkInvariants() == [])
  }
}
