import BorealisTestSupport
import Borealis
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisSystem
import Foundation
import Synchronization
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// The storage nodes' disks run out of room.
  @Suite(.serialized) struct FullDiskTests {
    /// Rows of about 1 KB each, which hardly compress.
    private static func fill(_ ids: ClosedRange<Int>) -> String {
      """
      INSERT INTO big SELECT i, (SELECT string_agg(md5(i::text || j), '') FROM generate_series(1, 30) j)
        FROM generate_series(\(ids.lowerBound), \(ids.upperBound)) i
      """
    }
    private static let tables = """
      CREATE TABLE big (id int PRIMARY KEY, v text); ALTER TABLE big ALTER v SET STORAGE PLAIN; CREATE TABLE t (id int)
      """
    private static func expectRefused(_ error: SQLError?) {
      #expect(error?.code == .full, "\(String(describing: error))")
      #expect(error?.engineCode == "SQLSTATE 53100")
      #expect(error?.message.contains("could not extend file") == true, "\(String(describing: error))")
      #expect(error?.message.contains("No space left on device") == true)
      #expect(error?.isOutcomeUnknown == false)
    }
    /// Waits until the writer has measured the free space again, and refuses or allows growth.
    private static func waitUntilGrowth(isRefused: Bool, on writer: TestWriter) async throws {
      let limit = try #require(writer.instance.attachment()?.database.limit)
      try await eventually("the writer notices the free space") { limit.refusesGrowth == isRefused }
    }

    /// What people meet: the error comes before the disks are full, from the statement that needs the room.
    @Test func whoNeedsMoreRoomIsToldAndEverythingElseGoesOn() async throws {
      let room = Mutex(MountCapacity(total: .gibibytes(10), free: .gibibytes(9)))
      let change: (inout PostgreSQLOptions) -> Void = { options in
        options.freeSpace = { room.withLock { $0 } }
        options.reserve = .mebibytes(512)
      }
      try await withEngine(change) { engine in
        let disks = TestDisks()
        let writer = try await TestWriter(engine, disks)
        try await writer.execute(Self.tables)
        try await writer.execute(Self.fill(1...2000))
        let mount = try #require(writer.instance.attachment()?.database.mount.path)
        let shown = try FileManager.default.attributesOfFileSystem(forPath: mount)
        #expect((shown[.systemFreeSize] as? NSNumber)?.uint64Value == 9 << 30)

        room.withLock { $0.free = .mebibytes(500) }
        try await Self.waitUntilGrowth(isRefused: true, on: writer)
        let error = await #expect(throws: SQLError.self) { try await writer.execute(Self.fill(2001...4000)) }
        Self.expectRefused(error)
        // Nothing of the statement is left; changes in place, new segments of the log and checkpoints go on.
        #expect(try await writer.value("SELECT count(*) FROM big") == 2000)
        for round in 1...3 {
          try await writer.execute("INSERT INTO t VALUES (\(round)); DELETE FROM big WHERE id % 100 = \(round)")
          _ = try await writer.value("SELECT pg_switch_wal()::text")
          try await writer.execute("CHECKPOINT")
        }
        // Recovery from a crash may need room, and has it.
        try await writer.execute("UPDATE t SET id = id + 10")
        await writer.terminate()
        let next = try await TestWriter(engine, disks)
        #expect(try await next.value("SELECT min(id) FROM t") == 11)
        #expect(try await next.value("SELECT count(*) FROM big") == 1940)
        Self.expectRefused(await #expect(throws: SQLError.self) { try await next.execute(Self.fill(2001...4000)) })
        // What makes room is possible.
        try await next.execute("CREATE TABLE kept AS SELECT id FROM big; DROP TABLE big")
        room.withLock { $0.free = .gibibytes(2) }
        try await Self.waitUntilGrowth(isRefused: false, on: next)
        try await next.execute("CREATE TABLE big (id int PRIMARY KEY, v text)")
        try await next.execute(Self.fill(1...4000))
        #expect(try await next.value("SELECT count(*) FROM big") == 4000)
        await next.stop()
      }
    }

    /// The disks show nothing of rows in the server's buffers, and little of pages that are mostly zeros.
    ///
    /// Here they show nothing at all: 40 MiB more than what is kept for the log stay free, whatever is written.
    @Test func roomThatWasGrantedDoesNotCountAsFree() async throws {
      let room = Mutex(MountCapacity(total: .gibibytes(1), free: .gibibytes(1)))
      // What the nodes reserve for compressed pages is free in addition, because written pages are to cost nothing.
      let reserved = Callback<@Sendable () -> UInt64>()
      let change: (inout PostgreSQLOptions) -> Void = { options in
        options.freeSpace = {
          let now = room.withLock { $0 }
          return MountCapacity(total: now.total, free: ByteCount(now.free.value + (reserved.current?() ?? 0)))
        }
      }
      func rows(_ count: Int) -> String { "INSERT INTO g SELECT repeat('x', 1000) FROM generate_series(1, \(count))" }
      try await withEngine(change) { engine in
        let writer = try await TestWriter(engine, TestDisks())
        // A new database has pages of zeros, too.
        let promised = try #require(writer.instance.attachment()?.database.limit?.promised)
        let nodes = try #require(writer.instance.attachment()?.database.files.reservedBytes)
        reserved.current = nodes
        let total = promised.bytes(now: SystemClock.now).value
        let own = total - min(total, nodes())
        room.withLock { $0.free = ByteCount(own + (64 + 64 + 48 + 40) << 20) }
        // 50 MiB, which the server's buffers hold.
        try await writer.execute("CREATE UNLOGGED TABLE g (b text)")
        Self.expectRefused(await #expect(throws: SQLError.self) { try await writer.execute(rows(45_000)) })
        try await writer.execute("DROP TABLE g; CREATE TABLE g (b text)")
        try await Self.waitUntilGrowth(isRefused: false, on: writer)
        // What is written out counts no more.
        for _ in 0..<5 {
          try await writer.execute(rows(9000))
          try await writer.execute("CHECKPOINT")
        }
        // One row on each page: 8 MiB of pages a round, of which records carry an eighth.
        try await writer.execute("DROP TABLE g; CREATE TABLE g (b text) WITH (fillfactor = 10)")
        let error = await #expect(throws: SQLError.self) {
          for _ in 0..<8 {
            try await writer.execute(rows(1000))
            try await writer.execute("CHECKPOINT")
          }
        }
        Self.expectRefused(error)
        await writer.stop()
      }
    }

    /// A change of these pages makes no file grow and cannot be refused, but needs their full size.
    @Test func roomThatCompressionSavesDoesNotCountAsFree() async throws {
      let room = MountCapacity(total: .gibibytes(1), free: .mebibytes(64 + 64 + 48 + 100))
      try await withEngine({ $0.freeSpace = { room } }) { engine in
        let writer = try await TestWriter(engine, TestDisks())
        try await writer.execute("CREATE TABLE g (b text)")
        let error = await #expect(throws: SQLError.self) {
          for _ in 0..<30 {
            try await writer.execute("INSERT INTO g SELECT repeat('x', 1000) FROM generate_series(1, 9000)")
            try await writer.execute("CHECKPOINT")
          }
        }
        Self.expectRefused(error)
        await writer.stop()
      }
    }

    @Test func promisedRoomEndsWithFoldingAndWithTheFile() {
      let (promised, file) = (PromisedSpace(pageSize: 8192), InodeNumber(7))
      func bytes(at seconds: UInt64) -> UInt64 {
        promised.bytes(now: Instant(nanoseconds: seconds * 1_000_000_000)).value
      }
      func write(page: UInt64, filled: Int) {
        let content = [UInt8](repeating: 0, count: 8192 - filled) + [UInt8](repeating: 1, count: filled)
        content.withUnsafeBytes { promised.wrote(file, at: page * 8192, $0) }
      }
      promised.grew(file, by: 0..<(4 * 8192))
      write(page: 0, filled: 0)
      #expect(bytes(at: 0) == 4 * 8192)
      // Only the first write of a page counts.
      for _ in 0..<2 { write(page: 0, filled: 8192) }
      write(page: 1, filled: 1024)
      #expect(bytes(at: 1) == 2 * 8192 + 7168)
      #expect(bytes(at: 61) == 2 * 8192 + 7168)
      #expect(bytes(at: 122) == 2 * 8192)
      promised.cut(file, to: 3 * 8192)
      #expect(bytes(at: 123) == 8192)
      write(page: 2, filled: 1024)
      promised.cut(file, to: 0)
      #expect(bytes(at: 124) == 0)
      // The nodes fold the pages of a large file even after it was removed.
      promised.grew(file, by: 0..<(200 * 8192))
      for page in UInt64(0)..<200 { write(page: page, filled: 1024) }
      promised.cut(file, to: 0)
      #expect(bytes(at: 125) == 200 * 7168)
      #expect(bytes(at: 190) == 200 * 7168 && bytes(at: 251) == 0)
    }

    @Test func itIsToldWhenTablesCannotGrowAndWhenTheyCanAgain() async throws {
      let room = Mutex(MountCapacity(total: .gibibytes(10), free: .gibibytes(9)))
      let told = Mutex<[String?]>([])
      var options = PostgreSQLOptions()
      options.freeSpace = { room.withLock { $0 } }
      let limit = try #require(GrowthLimit(options) { text in told.withLock { $0.append(text) } })
      limit.begin()
      #expect(!limit.refusesGrowth)
      room.withLock { $0.free = .mebibytes(5) }
      try await eventually("growth is refused") { limit.refusesGrowth }
      #expect(limit.refusesGrowth && limit.refusesGrowth)
      #expect(
        told.withLock { $0.count == 1 && $0[0]?.hasPrefix("free space for table growth: 5 MiB") == true })
      room.withLock { $0.free = .gibibytes(9) }
      try await eventually("growth is allowed again") {
        limit.recheck()
        return told.withLock { $0.count > 1 }
      }
      #expect(told.withLock { $0.count == 2 && $0[1] == nil })
    }

    /// Disks that are full all the same, because the room is somebody else's: commits wait, and nothing is lost.
    @Test func onFullDisksCommitsWaitAndGoOnWhenThereIsRoom() async throws {
      try await withEngine { engine in
        let disks = TestDisks()
        let writer = try await TestWriter(engine, disks)
        try await writer.execute(Self.tables)
        let started = try await writer.value("SELECT pg_postmaster_start_time()::text")
        let watching = try await writer.instance.connect()
        _ = try await watching.rows("SELECT count(*) FROM t", parameters: [])
        let acknowledged = Atomic(0)
        let isOver = Atomic(false)
        let step = 500
        let clients = Task {
          let connection = try await writer.instance.connect()
          defer { connection.close() }
          while !isOver.load(ordering: .relaxed) {
            let done = acknowledged.load(ordering: .relaxed)
            try await connection.execute(Self.fill((done + 1)...(done + step)), parameters: [])
            acknowledged.store(done + step, ordering: .relaxed)
            // The database stays small: it is the log that goes on and on.
            if done > 0, done % 5000 == 0 { try await connection.execute("CHECKPOINT", parameters: []) }
          }
        }
        try await eventually("rows are acknowledged") { acknowledged.load(ordering: .relaxed) >= 2 * step }
        // Three of six: what is left is no write quorum.
        disks.fill(3)
        var settled = -1
        try await eventually("acknowledgements cease", seconds: 300) {
          settled = acknowledged.load(ordering: .relaxed)
          try await Task.sleep(for: .milliseconds(1500))
          return acknowledged.load(ordering: .relaxed) == settled
        }
        #expect(try await watching.rows("SELECT count(*) FROM t", parameters: []).first?.values == [0])
        try await eventually("nodes say that their disks are full") {
          writer.fleet.topology.contains { writer.fleet.host($0.node)?.statistics.isFull == true }
        }
        disks.fill(0)
        try await eventually("commits go on", seconds: 300) {
          acknowledged.load(ordering: .relaxed) >= settled + 2 * step
        }
        isOver.store(true, ordering: .relaxed)
        try await clients.value
        watching.close()
        let count = Int64(acknowledged.load(ordering: .relaxed))
        #expect(try await writer.value("SELECT count(*) FROM big") == .integer(count))
        #expect(try await writer.value("SELECT pg_postmaster_start_time()::text") == started)
        #expect(writer.volume.checkInvariants() == [])
        // And after a crash, from what the nodes have.
        await writer.terminate()
        let next = try await TestWriter(engine, disks)
        #expect(try await next.value("SELECT count(*) FROM big") == .integer(count))
        #expect(try await next.damages() == [])
        await next.stop()
      }
    }
  }
}
