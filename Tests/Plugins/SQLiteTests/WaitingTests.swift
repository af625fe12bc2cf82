import Borealis
import BorealisCore
import BorealisFileSystem
import BorealisSQLite
import BorealisVolume
import CBorealisSQLite
import Synchronization
import Testing
import BorealisSystem

@Suite("SQLite on a volume: who waits for whom", .timeLimit(.minutes(20)))
struct WaitingTests {
  @Test("who holds one database and finds an attached one busy gets it when its writer has committed")
  func attachedBusy() throws {
    let one = try Instance()
    defer { one.fleet.stop() }
    let (raw, other) = (try one.raw("/a.db"), try one.raw("/b.db"))
    try raw.execute("ATTACH '/b.db' AS b; CREATE TABLE main.t (v); CREATE TABLE b.u (v)")
    try other.execute("BEGIN IMMEDIATE; INSERT INTO u VALUES (1)")
    // SQLite calls this when it finds /b.db busy, and tries again for 1.
    sqlite3_busy_handler(
      raw.handle,
      { other, calls in
        if calls == 0, let other { sqlite3_exec(OpaquePointer(other), "COMMIT", nil, nil, nil) }
        return calls < 5 ? 1 : 0
      }, UnsafeMutableRawPointer(other.handle))
    try raw.execute("BEGIN IMMEDIATE; INSERT INTO t SELECT v FROM u; COMMIT")
    #expect(try raw.query("SELECT v FROM t") == ["1"])
  }

  @Test("readers do not wait for a commit that cannot be submitted yet")
  func commitHeldUp() throws {
    let fleet = try StorageFleet.inMemory()
    defer { fleet.stop() }
    let isHeld = Atomic<Bool>(false)
    let isWaiting = Atomic<Bool>(false)
    var options = FileSystemOptions()
    // Asked for the time of a commit that changes the file's size, just before that is submitted.
    options.clock = {
      while isHeld.load(ordering: .relaxed) {
        isWaiting.store(true, ordering: .relaxed)
        usleep(1000)
      }
      return 1
    }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    let one = try Instance(fleet, volume, try VolumeFileSystem.format(on: volume, options: options))
    let (writer, reader) = (try one.raw(), try one.raw())
    try writer.execute("CREATE TABLE t (v); INSERT INTO t VALUES (1)")
    isHeld.store(true, ordering: .relaxed)
    let committing = WorkerThread { try? writer.execute("INSERT INTO t VALUES (zeroblob(100000))") }
    #expect(comesTrue { isWaiting.load(ordering: .relaxed) })
    // Something else becomes durable meanwhile.
    try volume.waitUntilDurable(
      try volume.write { $0.write(PageID(object: ObjectID(1 << 40), index: 0), at: 0, [1]) })
    let seen = Mutex<[String]>([])
    let reading = WorkerThread {
      let rows = try? reader.query("SELECT v FROM t")
      seen.withLock { $0 = rows ?? ["an error"] }
    }
    #expect(comesTrue { seen.withLock { !$0.isEmpty } })
    isHeld.store(false, ordering: .relaxed)
    for thread in [committing, reading] { thread.join() }
    #expect(seen.withLock { $0 } == ["1"])
    #expect(try reader.query("SELECT count(*) FROM t") == ["2"])
  }

  @Test("who closes a connection does not wait for durability; who opens the file anew does")
  func closing() throws {
    let one = try Instance()
    defer { one.fleet.stop() }
    let (fleet, vfs) = (one.fleet, one.vfs)
    let isClosed = Atomic<Bool>(false)
    let seen = Mutex<[String]>([])
    let thread = WorkerThread {
      do {
        do {
          let raw = try RawConnection("/test.db", vfs: vfs.name)
          try raw.execute("CREATE TABLE t (v)")
          // From now on COMMIT does not wait.
          var intent = SQLiteIntent.write.rawValue
          sqlite3_file_control(raw.handle, "main", SQLiteFileControl.intent, &intent)
          for node in 0..<3 { fleet.stop(NodeID(UInt32(node))) }
          try raw.execute("INSERT INTO t VALUES (1)")
        }
        isClosed.store(true, ordering: .relaxed)
        let rows = try RawConnection("/test.db", vfs: vfs.name).query("SELECT v FROM t")
        seen.withLock { $0 = rows }
      } catch { seen.withLock { $0 = ["\(error)"] } }
    }
    #expect(comesTrue { isClosed.load(ordering: .relaxed) })
    for node in 0..<3 { try fleet.start(NodeID(UInt32(node))) }
    thread.join()
    #expect(seen.withLock { $0 } == ["1"])
  }

  @Test("rows that are given out one by one wait until what they tell is durable")
  func streamedRows() async throws {
    let one = try Instance()
    defer { one.fleet.stop() }
    let reader = try await SQLiteConnection(one.vfs, "/test.db")
    let writer = try await SQLiteConnection(one.vfs, "/other.db")
    try await writer.execute("CREATE TABLE u (v)")
    // A transaction that has written sees other databases at their heads, too.
    try await reader.execute("ATTACH '/other.db' AS other; CREATE TABLE t (v); BEGIN; INSERT INTO t VALUES (1)")
    for node in 0..<3 { one.fleet.stop(NodeID(UInt32(node))) }
    let before = one.volume.statistics.commits
    let fill = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 500) "
    let writing = Task { try await writer.execute(fill + "INSERT INTO u SELECT i FROM n") }
    while one.volume.statistics.commits == before { try await Task.sleep(for: .milliseconds(1)) }
    let seen = Mutex(0)
    let reading = Task {
      for try await _ in reader.query("SELECT v FROM u") { seen.withLock { $0 += 1 } }
    }
    try await Task.sleep(for: .milliseconds(100))
    #expect(seen.withLock { $0 } == 0)
    for node in 0..<3 { try one.fleet.start(NodeID(UInt32(node))) }
    _ = try await writing.value
    try await reading.value
    #expect(seen.withLock { $0 } == 500)
  }

  @Test("PRAGMA busy_timeout says how long a session waits, and not how long at each try")
  func busyTimeout() throws {
    // The session starts with a timeout of one day, so this test hangs if the PRAGMA has no effect.
    let one = try Instance()
    defer { one.fleet.stop() }
    let holder = try SQLiteSession(one.vfs, "/a.db")
    try holder.execute("CREATE TABLE t (v); BEGIN IMMEDIATE")
    let other = try SQLiteSession(one.vfs, "/a.db", busyTimeoutMilliseconds: 86_400_000)
    try other.execute("PRAGMA busy_timeout = 50")
    let error = #expect(throws: SQLiteError.self) { try other.execute("INSERT INTO t VALUES (1)") }
    #expect(error?.code == SQLITE_BUSY)
    #expect("\(try other.query("PRAGMA busy_timeout")[0][0])" == "50")
  }
}
