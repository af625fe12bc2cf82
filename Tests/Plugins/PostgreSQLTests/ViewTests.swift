import BorealisTestSupport
import Borealis
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisFileSystem
import BorealisMount
import BorealisSystem
import Foundation
import Synchronization
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// A reader whose view moves on and whose overlay is trimmed while it answers queries.
  @Suite(.serialized) struct ViewTests {
    /// A writer and readers of one volume, without a cluster that would start them again.
    final class Pair: Sendable {
      let engine: PostgreSQLEngine
      let fleet: StorageFleet
      let volume: Volume
      let writer: PostgreSQLEngineInstance
      let capacity = InstanceClass.localMedium.capacity

      init(_ directory: String, _ options: PostgreSQLOptions, _ nodes: StorageNodeConfiguration) async throws {
        engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter(), options: options)
        let fleet = try StorageFleet.inMemory(configuration: nodes)
        self.fleet = fleet
        let volume = try await blocking { try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora)) }
        self.volume = volume
        let start = InstanceStart(
          cluster: "view", instance: "view-1", zone: ZoneID(0), capacity: capacity, storage: .writer(volume))
        writer = try #require(try await engine.start(start) as? PostgreSQLEngineInstance)
      }
      func reader(_ name: InstanceIdentifier = "view-2") async throws -> PostgreSQLEngineInstance {
        let volume = volume
        let reader = try await blocking { try VolumeReaderHost(of: volume) }
        let start = InstanceStart(
          cluster: "view", instance: name, zone: ZoneID(0), capacity: capacity,
          storage: .reader(reader, writer: writer.address))
        return try #require(try await engine.start(start) as? PostgreSQLEngineInstance)
      }
      func end(_ readers: PostgreSQLEngineInstance...) async {
        for reader in readers { await reader.stop() }
        await writer.stop()
        let fleet = fleet
        await onThread { fleet.stop() }
      }
    }
    static func withPair(
      nodes: StorageNodeConfiguration = StorageNodeConfiguration(), _ change: (inout PostgreSQLOptions) -> Void,
      _ body: (Pair) async throws -> Void
    ) async throws {
      let directory = "/tmp/bpg-view-\(getpid())-\(UInt32.random(in: 0...UInt32.max))"
      var options = PostgreSQLOptions()
      // Little of it in the server's own buffers, so that pages are read from the view all the time.
      options.parameters = ["shared_buffers": "4MB", "autovacuum_naptime": "1s"]
      options.trimMilliseconds = 500
      change(&options)
      do {
        let pair = try await Pair(directory, options, nodes)
        do { try await body(pair) } catch {
          await pair.end()
          throw error
        }
      } catch {
        await removeWhenUnmounted(directory)
        throw error
      }
      await removeWhenUnmounted(directory)
    }

    private static let rows = 16_000
    private static let schema = [
      "CREATE EXTENSION amcheck",
      "CREATE TABLE t (id int PRIMARY KEY, v int8 NOT NULL, pad text NOT NULL)",
      "INSERT INTO t SELECT i, 0, repeat('x', 600) FROM generate_series(1, \(rows)) i",
      "CREATE INDEX t_v ON t (v)",
      // A queue: it grows, and vacuum cuts it off again.
      "CREATE TABLE q (id serial PRIMARY KEY, pad text)",
      "INSERT INTO q (pad) SELECT repeat('q', 900) FROM generate_series(1, 2000)",
      "CREATE SEQUENCE s", "CREATE DATABASE gone", "VACUUM",
    ]
    /// What both sides must agree on.
    private static let digest = """
      SELECT 1 AS n, md5(string_agg(md5(t::text), '' ORDER BY id)) FROM t
      UNION ALL SELECT 2, md5(string_agg(md5(q::text), '' ORDER BY id)) FROM q
      UNION ALL SELECT 3, md5(string_agg(relname || relkind::text || relfilenode, '' ORDER BY oid)) FROM pg_class ORDER BY n
      """
    private static let integrity = """
      SELECT bt_index_check(c.oid, i.indisunique) FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid
      WHERE c.relam = (SELECT oid FROM pg_am WHERE amname = 'btree') AND c.relpersistence = 'p'
      """

    /// Queries until told to stop, each of which must see whole transactions.
    private static func query(_ reader: PostgreSQLEngineInstance, until flag: Flag) async throws -> Int {
      let connection = try await reader.connect()
      defer { connection.close() }
      var count = 0
      while !flag.isOn {
        let plain = try await connection.rows(
          "SELECT count(*), sum(v), min(length(pad)), max(length(pad)) FROM t", parameters: [])[0]
        #expect(plain.values == [.integer(Int64(rows)), .text("0"), .integer(600), .integer(600)])
        // By way of the index, and without the table where the visibility map says so.
        let indexed = try await connection.rows(
          """
          WITH a AS (SELECT set_config('enable_seqscan', 'off', true))
          SELECT count(*), sum(v) FROM t, a WHERE v > -1000000000
          """, parameters: [])[0]
        #expect(indexed.values == [.integer(Int64(rows)), .text("0")])
        let queue = try await connection.rows("SELECT count(*) % 1000, count(DISTINCT pad) FROM q", parameters: [])[0]
        #expect(queue.values[0] == .integer(0))
        count += 1
      }
      return count
    }
    /// Rewrites all rows, a part at a time; the sum stays 0.
    private static func rewrite(_ writer: any SQLConnection, pass: Int) async throws {
      let part = 2000
      for first in stride(from: 1, to: rows, by: part) {
        _ = try await writer.execute(
          """
          UPDATE t SET v = v + CASE WHEN id % 2 = 0 THEN 1 ELSE -1 END * \(pass),
            pad = repeat(chr(97 + \(pass % 26)), 600) WHERE id BETWEEN \(first) AND \(first + part - 1)
          """, parameters: [])
      }
      _ = try await writer.execute(
        "INSERT INTO q (pad) SELECT repeat('r', 900) FROM generate_series(1, 1000)", parameters: [])
      if pass % 2 == 0 {
        _ = try await writer.execute("DELETE FROM q WHERE id > 1000", parameters: [])
        _ = try await writer.execute("VACUUM q", parameters: [])
        _ = try await writer.execute(
          "INSERT INTO q (pad) SELECT repeat('s', 900) FROM generate_series(1, 1000)", parameters: [])
      }
      _ = try await writer.execute("VACUUM t", parameters: [])
      _ = try await writer.execute("CHECKPOINT", parameters: [])
    }

    @Test func aWriterThatRewritesMoreThanAnOverlayHoldsDoesNotEndItsReaders() async throws {
      let limit: UInt64 = 128 << 20
      let readerLog = Mutex<[String]>([])
      try await Self.withPair { options in
        options.overlayLimit = ByteCount(limit)
        // On a slow machine, replay can lag so far that it would cancel every query that delays a VACUUM record.
        options.parameters["max_standby_streaming_delay"] = "-1"
        options.onLog = { instance, line in
          if instance == "view-2" { readerLog.withLock { $0.append(line) } }
        }
      } _: { pair in
        let connection = try await pair.writer.connect()
        defer { connection.close() }
        for statement in Self.schema { _ = try await connection.execute(statement, parameters: []) }
        let reader = try await pair.reader()
        let first = try #require(reader.readPoint)
        let flag = Flag()
        var highest: UInt64 = 0
        var passes = 0
        var queries = 0
        let start = try await connection.rows("SELECT pg_current_wal_lsn()::text", parameters: [])[0].values[0]
        try await withThrowingTaskGroup(of: Int.self) { group in
          group.addTask { try await Self.query(reader, until: flag) }
          let deadline = Date().addingTimeInterval(240)
          var written: Int64 = 0
          // Twice what the overlay may hold, and until the view has moved now and then.
          while written < Int64(2 * limit) || (reader.viewStatistics?.moves ?? 0) < 5, Date() < deadline {
            passes += 1
            try await Self.rewrite(connection, pass: passes)
            if passes == 3 { _ = try await connection.execute("DROP DATABASE gone", parameters: []) }
            let rows = try await connection.rows(
              "SELECT (pg_current_wal_lsn() - $1::pg_lsn)::int8", parameters: [start])
            if case .integer(let bytes) = rows[0].values[0] { written = bytes }
            highest = max(highest, reader.overlayStatistics?.bytes ?? .max)
          }
          flag.isOn = true
          queries = try await group.reduce(0, +)
          print("\(passes) passes, \(written >> 20) MiB of log; the overlay held \(highest >> 20) MiB at most")
          #expect(written >= Int64(2 * limit))
        }
        let overlay = try #require(reader.overlayStatistics)
        let view = try #require(reader.viewStatistics)
        print("\(queries) rounds of queries; \(view); \(overlay)")
        #expect(queries > 3)
        #expect(overlay.refused == 0)
        #expect(highest < limit)
        #expect(view.pagesGivenBack * 8192 > limit, "more than it may hold at all")
        #expect(view.moves >= 5 && view.pagesGivenBack > 0 && view.logFilesEmptied > 0, "\(view)")
        #expect(try #require(reader.readPoint) > first)
        #expect(
          readerLog.withLock { $0.filter { $0.contains("entering standby mode") }.count } == 1, "it was not restarted")
        // The first read point was given back: storage may collect what it kept for it.
        guard case .reader(let shared, _) = try #require(reader.attachment()).database.storage else {
          Issue.record("it is no reader any more")
          return
        }
        #expect(shared.lowestReadPoint > first)
        // After it has caught up, and the view has moved to that: the same, page for page where it is read anew.
        try await Self.catchUp(reader, with: connection, after: view.moves)
        let there = try await reader.connect()
        defer { there.close() }
        let (mine, its) = (
          try await connection.rows(Self.digest, parameters: []), try await there.rows(Self.digest, parameters: [])
        )
        #expect(mine.map(\.values) == its.map(\.values))
        _ = try await there.rows(Self.integrity, parameters: [])
        await pair.end(reader)
      }
    }
    /// Writes until the reader's view has moved twice more than `moves`, and waits until the reader shows all of it.
    private static func catchUp(
      _ reader: PostgreSQLEngineInstance, with connection: any SQLConnection, after moves: UInt64
    ) async throws {
      #expect(await reader.waitUntilVisible(.zero, timeoutMilliseconds: 60_000))
      _ = try await connection.execute("CHECKPOINT", parameters: [])
      try await eventually("the view has moved twice more", seconds: 300) {
        _ = try await connection.execute(
          "INSERT INTO q (pad) SELECT 's' FROM generate_series(1, 1000)", parameters: [])
        return reader.viewStatistics?.moves ?? 0 > moves + 1
      }
      #expect(await reader.waitUntilVisible(.zero, timeoutMilliseconds: 60_000))
    }

    /// Files of which no block may ever be half written, and others, which are not written in blocks.
    @Test func forksOfRelationsAreWrittenInWholeBlocks() {
      let isIncluded = DataLayout.wholeBlocks.isIncluded
      for name in ["1259", "16384.1", "16384_fsm", "16384_vm.2", "2619_init"] { #expect(isIncluded(FileName(name))) }
      for name in ["pg_filenode.map", "PG_VERSION", "t3_16400", "pgsql_tmp7.0", "pg_internal.init", "1_x", "1.a", ""] {
        #expect(!isIncluded(FileName(name)), "\(name)")
      }
    }

    /// A table and its index, greater than the overlay may become, made and filled while the reader runs.
    @Test func aTableMadeSinceIsSharedAsWell() async throws {
      let limit: UInt64 = 96 << 20
      try await Self.withPair { options in
        options.overlayLimit = ByteCount(limit)
      } _: { pair in
        let connection = try await pair.writer.connect()
        defer { connection.close() }
        _ = try await connection.execute("CREATE EXTENSION amcheck", parameters: [])
        let reader = try await pair.reader()
        _ = try await connection.execute("CREATE TABLE big (id int PRIMARY KEY, pad text NOT NULL)", parameters: [])
        for part in 0..<18 {
          _ = try await connection.execute(
            """
            INSERT INTO big SELECT i, repeat(chr(97 + \(part)), 900)
            FROM generate_series(\(part * 8000 + 1), \(part * 8000 + 8000)) i
            """, parameters: [])
          // The view moves when the writer has written; how quickly is not what this is about.
          try await eventually("there is room in the overlay", seconds: 300) {
            _ = try await connection.execute("CHECKPOINT", parameters: [])
            return reader.overlayStatistics?.bytes ?? .max < limit / 2
          }
        }
        #expect(await reader.waitUntilVisible(.zero, timeoutMilliseconds: 60_000))
        let there = try await reader.connect()
        defer { there.close() }
        let digest =
          "SELECT count(*), md5(string_agg(md5(b::text), '' ORDER BY id)), pg_relation_size('big') FROM big b"
        let (mine, its) = (
          try await connection.rows(digest, parameters: [])[0].values,
          try await there.rows(digest, parameters: [])[0].values
        )
        #expect(mine == its)
        guard case .integer(let size) = its[2] else {
          Issue.record("no size")
          return
        }
        #expect(UInt64(size) > limit)
        _ = try await there.rows(Self.integrity, parameters: [])
        let overlay = try #require(reader.overlayStatistics)
        print("a table of \(size >> 20) MiB; \(overlay); \(String(describing: reader.viewStatistics))")
        #expect(overlay.refused == 0)
        await pair.end(reader)
      }
    }

    /// A reader that replays nothing is told to begin again: its read point would hold storage's garbage for ever.
    @Test func aReaderThatStandsStillBeginsAgainAtAFreshReadPoint() async throws {
      try await Self.withPair {
        $0.readPointMillisecondsMax = 3000
      } _: { pair in
        let connection = try await pair.writer.connect()
        defer { connection.close() }
        _ = try await connection.execute("CREATE TABLE t (id int)", parameters: [])
        let reader = try await pair.reader()
        try await reader.checkHealth(timeoutMilliseconds: 5000)
        let first = try #require(reader.readPoint)
        try await eventually("the view moves with the writer") {
          _ = try await connection.execute("INSERT INTO t VALUES (1)", parameters: [])
          return try #require(reader.readPoint) > first
        }
        let there = try await reader.connect()
        _ = try await there.rows("SELECT pg_wal_replay_pause()", parameters: [])
        there.close()
        let told = try await Self.end(of: reader) {
          _ = try await connection.execute("INSERT INTO t VALUES (1)", parameters: [])
        }
        #expect(told?.contains("new read point") == true, "\(told ?? "")")
        await pair.end(reader)
      }
    }
    /// What a reader's health check says when it has ended, while `body` is done again and again; nil: it has not
    /// ended.
    private static func end(
      of reader: PostgreSQLEngineInstance, while body: () async throws -> Void
    ) async throws -> String? {
      var told: String?
      try await eventually("it ends", seconds: 120) {
        try await body()
        do throws(EngineError) { try await reader.checkHealth(timeoutMilliseconds: 5000) } catch {
          if error.code == .terminated { told = error.detail }
        }
        return told != nil
      }
      return told
    }

    /// Storage keeps a read point for half of a node's log, and the overlay has room in memory for much less.
    @Test func aReaderWhoseReadPointWouldExpireMovesAheadOfItsReplay() async throws {
      let limit: UInt64 = 128 << 20
      try await Self.withPair(nodes: StorageNodeConfiguration(chunkSize: 4 << 20, logLimit: limit)) {
        $0.overlayLimit = .mebibytes(32)
      } _: { pair in
        let connection = try await pair.writer.connect()
        defer { connection.close() }
        let rows = "SELECT i, repeat(md5(i::text), 30) FROM generate_series(1, 3000) i"
        _ = try await connection.execute(
          "CREATE TABLE t (id, pad) AS \(rows); CREATE TABLE gone AS TABLE t; CHECKPOINT", parameters: [])
        let reader = try await pair.reader()
        let there = try await reader.connect()
        defer { there.close() }
        _ = try await there.rows("SELECT pg_wal_replay_pause()", parameters: [])
        let total = "SELECT count(*), sum(id)::bigint FROM t"
        let before = try await connection.rows(total, parameters: [])
        _ = try await connection.execute("UPDATE t SET id = -id; DROP TABLE gone; CHECKPOINT", parameters: [])
        // The load waits for the view, so that the test does not depend on the speed of the machine.
        var looked = (at: pair.volume.statistics.recordBytes, point: reader.readPoint)
        while pair.volume.statistics.recordBytes < limit {
          _ = try await connection.execute("INSERT INTO t \(rows)", parameters: [])
          guard pair.volume.statistics.recordBytes - looked.at > limit / 6 else { continue }
          try await eventually("its view moves", seconds: 120) { reader.readPoint != looked.point }
          looked = (pair.volume.statistics.recordBytes, reader.readPoint)
        }
        try await reader.checkHealth(timeoutMilliseconds: 20_000)
        #expect(reader.viewStatistics?.movesAheadOfReplay ?? 0 > 2)
        #expect(try await there.rows(total, parameters: []) == before)
        #expect(try await there.rows("SELECT count(*), sum(id)::bigint FROM gone", parameters: []) == before)
        _ = try await there.rows("SELECT pg_wal_replay_resume()", parameters: [])
        _ = try await connection.execute("CHECKPOINT", parameters: [])
        #expect(await reader.waitUntilVisible(.zero, timeoutMilliseconds: 120_000))
        try await eventually("pages in the file are dropped", seconds: 120) {
          reader.viewStatistics?.pagesGivenBack ?? 0 > (32 << 20) / 8192
        }
        #expect(try await there.rows(total, parameters: []) == connection.rows(total, parameters: []))
        await pair.end(reader)
      }
    }

    /// Its view moves as often as that takes, not only every ten seconds.
    @Test func aFastLoadDoesNotEndAReaderThatKeepsUp() async throws {
      let limit: UInt64 = 256 << 20
      try await Self.withPair(nodes: StorageNodeConfiguration(chunkSize: 4 << 20, logLimit: limit)) {
        $0.trimMilliseconds = 600_000
      } _: { pair in
        let connection = try await pair.writer.connect()
        defer { connection.close() }
        _ = try await connection.execute("CREATE TABLE t (id int, pad text)", parameters: [])
        let reader = try await pair.reader()
        // Storage keeps a read point for half of the limit.
        var looked = (at: pair.volume.statistics.recordBytes, vdl: pair.volume.vdl)
        while pair.volume.statistics.recordBytes < limit {
          _ = try await connection.execute(
            "INSERT INTO t SELECT i, repeat(md5(i::text), 30) FROM generate_series(1, 3000) i", parameters: [])
          #expect(await reader.waitUntilVisible(.zero, timeoutMilliseconds: 60_000))
          if pair.volume.statistics.recordBytes - looked.at > limit / 6 {
            try await eventually("its view moves") { reader.readPoint ?? .zero > looked.vdl }
            looked = (pair.volume.statistics.recordBytes, pair.volume.vdl)
          }
          try await reader.checkHealth(timeoutMilliseconds: 20_000)
        }
        #expect(reader.viewStatistics?.moves ?? 0 > 1)
        await pair.end(reader)
      }
    }
    /// What the server says of its position when the last record ends with its page, or its segment.
    @Test(arguments: [
      ("0/5000028", "0/5000000"), ("1A/5002018", "1A/5002000"), ("0/5002028", "0/5002028"), ("0/5000060", "0/5000060"),
      ("0/5000018", "0/5000018"),
    ])
    func aPositionBehindAPagesHeaderIsThePagesBeginning(position: String, end: String) {
      #expect(ViewMaintenance.endOfRecord(position, segmentSize: 16 << 20) == end)
    }

    /// The superuser's password is its user's, and the roles of another cluster have passwords of their own.
    @Test func readersFollowWhateverPasswordsAreChanged() async throws {
      try await Self.withPair { _ in
      } _: { pair in
        let connection = try await pair.writer.connect()
        defer { connection.close() }
        _ = try await connection.execute("ALTER ROLE postgres PASSWORD 'its user''s'", parameters: [])
        let first = try await pair.reader()
        #expect(await first.waitUntilVisible(.zero, timeoutMilliseconds: 60_000))
        for change in [
          "ALTER ROLE borealisadmin PASSWORD 'x'", "ALTER ROLE borealisadmin NOLOGIN", "DROP ROLE borealisadmin",
        ] {
          _ = try await connection.execute(change, parameters: [])
          try await eventually("readers can log in after: \(change)") {
            try await pair.writer.checkHealth(timeoutMilliseconds: 20_000)
            return await first.waitUntilVisible(.zero, timeoutMilliseconds: 20_000)
          }
        }
        let second = try await pair.reader("view-3")
        _ = try await connection.execute("CREATE TABLE t (id int)", parameters: [])
        for reader in [first, second] {
          #expect(await reader.waitUntilVisible(.zero, timeoutMilliseconds: 60_000))
          let there = try await reader.connect()
          #expect(try await there.rows("SELECT count(*) FROM t", parameters: [])[0].values == [.integer(0)])
          there.close()
        }
        await pair.end(first, second)
      }
    }

    /// PostgreSQL's manual says that it can be dropped; and no own connection may be in the way of that.
    @Test func aReadersViewMovesOnWithoutTheDatabasePostgres() async throws {
      try await Self.withPair { _ in
      } _: { pair in
        let reader = try await pair.reader()
        let connection = try await pair.writer.connect()
        _ = try await connection.execute("CREATE DATABASE app", parameters: [])
        connection.close()
        var target = try #require(pair.writer.attachment()?.database.server).ownTarget(database: "app")
        target.application = "psql"
        let client = try await SessionThread.connect(target, instance: nil)
        defer { client.close() }
        @Sendable func run(_ sql: String) async throws {
          _ = try await client.perform { try $0.execute(sql, parameters: []) }
        }
        try await run("DROP DATABASE postgres WITH (FORCE)")
        try await run("CREATE TABLE t (id int)")
        #expect(await reader.waitUntilVisible(.zero, timeoutMilliseconds: 60_000))
        let moves = reader.viewStatistics?.moves ?? 0
        try await eventually("its view moves", seconds: 60) {
          try await run("INSERT INTO t VALUES (1)")
          return (reader.viewStatistics?.moves ?? 0) > moves + 1
        }
        try await reader.checkHealth(timeoutMilliseconds: 20_000)
        await pair.end(reader)
      }
    }

    /// The writer writes whole pages of its log when nobody commits, and a part of a record is nothing to replay.
    @Test func aReaderShowsAllWhileATransactionGoesOnAndNobodyCommits() async throws {
      try await Self.withPair { _ in
      } _: { pair in
        let connection = try await pair.writer.connect()
        defer { connection.close() }
        _ = try await connection.execute("CREATE TABLE t (pad text)", parameters: [])
        let reader = try await pair.reader()
        _ = try await connection.execute("BEGIN", parameters: [])
        var shown = 0
        for round in 1...5 {
          _ = try await connection.execute(
            "INSERT INTO t SELECT repeat('x', 500) FROM generate_series(1, \(round * 37))", parameters: [])
          // The writer's log is written by then, a page of it after the other.
          try await Task.sleep(for: .milliseconds(500))
          if await reader.waitUntilVisible(.zero, timeoutMilliseconds: 10_000) { shown += 1 }
        }
        // By itself a server ends its records every 15 s; a machine may stand still once.
        #expect(shown >= 4)
        _ = try await connection.execute("COMMIT", parameters: [])
        await pair.end(reader)
      }
    }

    /// It shows what was committed, and there is no writer by which it could begin again.
    @Test func aReaderIsNotBehindWhileThereIsNoWriter() async throws {
      try await Self.withPair { _ in
      } _: { pair in
        let connection = try await pair.writer.connect()
        _ = try await connection.execute("CREATE TABLE t (id int)", parameters: [])
        let reader = try await pair.reader()
        _ = try await connection.execute("INSERT INTO t VALUES (1)", parameters: [])
        pair.writer.terminate()
        connection.close()
        let maintenance = try #require(reader.attachment()?.database.maintenance)
        var longest: UInt64 = 0
        try await eventually("its time begins anew", seconds: 60) {
          let held = maintenance.heldMilliseconds
          defer { longest = max(longest, held) }
          return held < longest
        }
        await pair.end(reader)
      }
    }

    /// A replication slot of the writer's is none of the reader's, which would keep its log for it.
    @Test func aReaderHasNoneOfTheWritersSlots() async throws {
      try await Self.withPair { _ in
      } _: { pair in
        let connection = try await pair.writer.connect()
        defer { connection.close() }
        _ = try await connection.rows("SELECT pg_create_physical_replication_slot('kept', true)", parameters: [])
        let reader = try await pair.reader()
        let there = try await reader.connect()
        defer { there.close() }
        let slots = "SELECT count(*) FROM pg_replication_slots"
        #expect(try await connection.rows(slots, parameters: [])[0].values == [.integer(1)])
        #expect(try await there.rows(slots, parameters: [])[0].values == [.integer(0)])
        await pair.end(reader)
      }
    }

    /// Log that was replayed is emptied, unless somebody is to read it: a slot of the reader's own.
    @Test func logThatSomebodyReadsIsNotEmptied() async throws {
      try await Self.withPair { _ in
      } _: { pair in
        let connection = try await pair.writer.connect()
        defer { connection.close() }
        _ = try await connection.execute("CREATE TABLE t (id int)", parameters: [])
        let reader = try await pair.reader()
        let there = try await reader.connect()
        defer { there.close() }
        func goOn(_ what: String, until isDone: (ViewStatistics) -> Bool) async throws {
          var rounds = 0
          try await eventually(what, seconds: 300) {
            rounds += 1
            _ = try await connection.execute("INSERT INTO t VALUES (1)", parameters: [])
            // Each sends the reader a whole segment, which stays in its overlay while the slot is there.
            if rounds % 25 == 1 { _ = try await connection.rows("SELECT pg_switch_wal()", parameters: []) }
            return isDone(try #require(reader.viewStatistics))
          }
        }
        func moves() -> UInt64 { reader.viewStatistics?.moves ?? 0 }
        _ = try await there.rows("SELECT pg_create_physical_replication_slot('own', true)", parameters: [])
        let first = moves()
        try await goOn("the view moves") { $0.moves > first + 1 }
        let (emptied, second) = (try #require(reader.viewStatistics).logFilesEmptied, moves())
        try await goOn("the view moves on") { $0.moves > second + 2 }
        #expect(reader.viewStatistics?.logFilesEmptied == emptied)
        _ = try await there.rows("SELECT pg_drop_replication_slot('own')", parameters: [])
        try await goOn("the log is emptied") { $0.logFilesEmptied > emptied }
        await pair.end(reader)
      }
    }
  }
}
