import BorealisTestSupport
import Borealis
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisMount
import BorealisSystem
import Foundation
import Synchronization
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// Whole clusters: planned failovers, fencing, readers, and clients of other processes.
  @Suite(.serialized) struct ClusterTests {
    private static func start(_ directory: String, readers: Int) async throws -> (Cluster, PostgreSQLEngine) {
      let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter())
      let configuration = ClusterConfiguration("orders") {
        Engine(engine)
        Writer()
        for _ in 0..<readers { Reader() }
      }
      return (try await Cluster.start(configuration), engine)
    }

    /// The old one writes out what it has in memory; nobody has to read and replay it while clients wait.
    @Test func aPlannedFailoverLeavesNothingToRecover() async throws {
      try await withServerDirectory { directory in
        let lines = Mutex<[(InstanceIdentifier, String)]>([])
        var options = PostgreSQLOptions()
        options.onLog = { instance, line in lines.withLock { $0.append((instance, line)) } }
        let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter(), options: options)
        var configuration = ClusterConfiguration("orders") {
          Engine(engine)
          Writer()
          Reader()
        }
        configuration.healthChecks.drainMilliseconds = 30_000
        let cluster = try await Cluster.start(configuration)
        try await cluster.writer.execute("CREATE TABLE t AS SELECT g AS id, g AS n FROM generate_series(1, 100000) g")
        try await cluster.writer.execute("UPDATE t SET n = n + 1")
        let before = lines.withLock { $0.count }
        let report = try await cluster.failover()
        #expect(report.failedAt < report.detectedAt)
        let said = lines.withLock { $0[before...].filter { $0.0.name == report.newWriter }.map(\.1) }
        #expect(said.contains { $0.contains("database system is ready to accept connections") })
        #expect(!said.contains { $0.contains("was not properly shut down") || $0.contains("redo starts") }, "\(said)")
        #expect(try await cluster.writer.rows("SELECT sum(n - id)::bigint FROM t")[0].get(0, as: Int.self) == 100_000)
        await #expect(throws: SQLError.self) { try await cluster.writer.execute("SELECT * FROM missing") }
        try await Self.checkPooledCalls(on: cluster.writer)
        try await PooledSessionChecks(cluster: cluster).run()
        // The cluster's log has the servers' lines, from the first one on, and ends with it.
        let log = cluster.serverLog
        await cluster.stop()
        var told: [ServerLogEntry] = []
        for await entry in log { told.append(entry) }
        #expect(Set(told.map(\.instance.name)) == ["orders-1", "orders-2"])
        let failed = try #require(told.first { $0.line.contains("relation \"missing\" does not exist") })
        #expect(failed.level == .warning && failed.instance.name == report.newWriter)
        #expect(told.filter { $0.line.contains("ready to accept connections") }.allSatisfy { $0.level == .info })
      }
    }

    /// Checks sessions and values on the cluster of another test, because a start takes seconds.
    private static func checkPooledCalls(on endpoint: ClusterEndpoint) async throws {
      let writer = endpoint.with(setup: ["SET TimeZone = 'UTC'", "SET search_path = a"])
      await #expect(throws: SQLError.self) { try await writer.execute("BEGIN") }
      let state = "SELECT current_setting('search_path'), current_setting('work_mem'), pg_backend_pid()"
      let before = try await writer.rows(state)
      #expect(before[0][0] == "a")
      try await writer.execute("SET search_path = b; SET work_mem = 77; SELECT 1")
      #expect(try await writer.rows(state) == before)
      for try await _ in writer.query("SELECT set_config('work_mem', '77', false)") {}
      #expect(try await writer.rows(state) == before)

      let past = "0000-12-30 00:00:00.000000Z"
      let row = try await writer.rows("SELECT $1::timestamptz, $2::text, sum(1::bigint) AS itemCount", past, past)[0]
      #expect(row[0] == .text("0001-12-30 00:00:00+00 BC"))
      #expect(row[1] == .text(past))
      #expect(try row.get("itemCount", as: Int.self) == 1)
    }

    /// What psql connects to.
    private static func target(_ cluster: Cluster, _ engine: PostgreSQLEngine) throws -> ConnectionTarget {
      let address = try #require(cluster.writer.target()?.address)
      let password = try #require(SystemFiles.text(of: engine.passwordFile(of: "orders"))).filter { $0 != "\n" }
      return ConnectionTarget(host: address.host, port: address.port, user: "postgres", password: password)
    }

    /// `psql` in the middle of a transaction, connected with the file that the status names.
    @Test func aPlannedFailoverWaitsForTransactionsOfOtherProcesses() async throws {
      try await withServerDirectory { directory in
        let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter())
        var configuration = ClusterConfiguration("orders") {
          Engine(engine)
          Writer()
          Reader()
        }
        configuration.healthChecks.drainMilliseconds = 60_000
        let cluster = try await Cluster.start(configuration)
        try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        let authority = try #require(await cluster.status().certificateAuthority)
        var target = try Self.target(cluster, engine)
        // The cluster's own connections have names that begin so.
        target.application = "borealis-web"
        target.security = .verified(authority: authority)
        let client = try await SessionThread.connect(target, instance: nil)
        for sql in ["BEGIN", "INSERT INTO t VALUES (1)"] {
          _ = try await client.perform { try $0.execute(sql, parameters: []) }
        }
        let moving = Task { try await cluster.failover() }
        try await eventually("the failover has begun", seconds: 300) {
          cluster.recentEvents.contains { if case .failoverBegan = $0.kind { true } else { false } }
        }
        // Time in which who does not wait cuts the connection.
        try await Task.sleep(for: .seconds(1))
        _ = try await client.perform { try $0.execute("COMMIT", parameters: []) }
        #expect(try await moving.value.newWriter == "orders-2")
        #expect(try await cluster.writer.rows("SELECT id FROM t").map(\.values) == [[1]])
        client.close()
        await cluster.stop()
      }
    }

    /// Its server runs on, and a client of another process goes on there.
    @Test func aWriterThatCannotBeReachedAcknowledgesNothingOnceItIsReplaced() async throws {
      try await withServerDirectory { directory in
        let (cluster, engine) = try await Self.start(directory, readers: 1)
        try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
        var target = try Self.target(cluster, engine)
        target.application = "psql"
        target.security = .verified(authority: try #require(await cluster.status().certificateAuthority))
        let client = try await SessionThread.connect(target, instance: nil)
        @Sendable func insert(_ id: Int) async throws {
          _ = try await client.perform { try $0.execute("INSERT INTO t VALUES ($1)", parameters: [id.sqlValue]) }
        }
        try await insert(0)
        try await cluster.chaos.isolate("orders-1")
        var acknowledged = [0]
        var failure: SQLError?
        while failure == nil {
          do {
            try await insert(acknowledged.count)
            acknowledged.append(acknowledged.count)
          } catch {
            let error = try #require(error as? SQLError)
            // A table that cannot grow fails its statement alone.
            if error.code != .engine { failure = error }
          }
        }
        #expect(failure?.code == .connectionLost, "\(String(describing: failure))")
        try await eventually("it is replaced") { await cluster.failoverReports.count >= 1 }
        #expect(await cluster.failoverReports.first?.cause == .writerUnresponsive)
        let there = try await cluster.writer.rows("SELECT id FROM t ORDER BY id").map { try $0.get(0, as: Int.self) }
        // Of the one under way when it was fenced nobody was told anything.
        #expect(there == acknowledged || there == acknowledged + [acknowledged.count])
        client.close()
        await cluster.stop()
      }
    }

    @Test func clientsThatTakeAllConnectionsEndNoWriter() async throws {
      try await withServerDirectory { directory in
        let (cluster, engine) = try await Self.start(directory, readers: 0)
        let target = try Self.target(cluster, engine)
        var clients = try await allConnections(of: target)
        #expect(clients.count > 20)
        // The health checks' own, too.
        let checks = "FROM pg_stat_activity WHERE application_name = 'borealis health'"
        try await eventually("clients have all") {
          _ = try await clients[0].perform {
            try $0.query("SELECT pg_terminate_backend(pid) \(checks)", parameters: [])
          }
          let more = try await allConnections(of: target)
          clients += more
          return try await clients[0].perform { try $0.query("SELECT 1 \(checks)", parameters: []) }.isEmpty
        }
        try await Task.sleep(for: .seconds(2))
        #expect(await cluster.failoverReports.isEmpty)
        #expect(await cluster.status().instances.map(\.state) == ["available"])
        for client in clients { client.close() }
        try await eventually("there is room again") { try await cluster.writer.rows("SELECT 1").count == 1 }
        await cluster.stop()
      }
    }

    /// A standby takes no connections while a transaction with so many parts is open.
    @Test func aReaderWaitsForSavepointsAndNobodyWaitsForIt() async throws {
      try await withServerDirectory { directory in
        var options = PostgreSQLOptions()
        options.startMilliseconds = 15_000
        let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter(), options: options)
        let cluster = try await Cluster.start(
          ClusterConfiguration("orders") {
            Engine(engine)
            Writer()
          })
        try await cluster.writer.execute("CREATE TABLE t (id int)")
        func openBatch() async throws -> any SQLConnection {
          let connection = try await cluster.writer.connect()
          _ = try await connection.execute("BEGIN", parameters: [])
          for id in 1...70 {
            _ = try await connection.execute("SAVEPOINT s\(id); INSERT INTO t VALUES (\(id))", parameters: [])
          }
          return connection
        }
        let batch = try await openBatch()
        let first = Task { try await cluster.addReader() }
        try await eventually("it says what it waits for") {
          cluster.underWay.contains { $0.contains("more than 64 subtransactions") }
        }
        // Longer than a start may take otherwise.
        try await Task.sleep(for: .milliseconds(options.startMilliseconds + 1000))
        let reader = await cluster.status().instances.first { $0.identifier == "orders-2" }
        #expect(reader?.state == "changing", "it takes connections, or was given up")
        try await cluster.modify("orders-1", tier: 2)
        _ = try await batch.execute("COMMIT", parameters: [])
        batch.close()
        #expect(try await first.value == "orders-2")
        #expect(try await cluster.reader.rows("SELECT count(*) FROM t")[0][0] == 70)
        try await cluster.remove("orders-2")

        let other = try await openBatch()
        let second = Task { try await cluster.addReader() }
        try await eventually("it waits, too") {
          cluster.underWay.contains { $0.contains("more than 64 subtransactions") }
        }
        try await cluster.chaos.killWriter()
        try await eventually("the writer is replaced", seconds: 40) { await cluster.failoverReports.count == 1 }
        // It goes on with the next one.
        _ = try await second.value
        other.close()
        #expect(try await cluster.reader.rows("SELECT count(*) FROM t")[0][0] == 70)
        await cluster.stop()
      }
    }

    /// `LOCATION ''` makes one within the data directory, and so on the volume.
    @Test func aTablespaceWithinTheDataDirectoryWorksEverywhere() async throws {
      try await withServerDirectory { directory in
        var options = PostgreSQLOptions()
        options.trimMilliseconds = 500
        let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter(), options: options)
        let cluster = try await Cluster.start(
          ClusterConfiguration("orders") {
            Engine(engine)
            Writer()
            Reader()
          })
        let connection = try await cluster.writer.connect()
        _ = try await connection.execute("SET allow_in_place_tablespaces = on", parameters: [])
        _ = try await connection.execute("CREATE TABLESPACE inside LOCATION ''", parameters: [])
        connection.close()
        try await cluster.writer.execute(
          "CREATE TABLE t TABLESPACE inside AS SELECT i AS id, repeat('x', 500) AS v FROM generate_series(1, 20000) i")
        func check(_ rows: Int64) async throws {
          for name in cluster.instances {
            try await eventually("\(name) has them all") {
              try await cluster.instance(name).rows("SELECT count(v) FROM t")[0][0] == .integer(rows)
            }
          }
        }
        // The one that runs replays it, and others find it at their start.
        try await check(20_000)
        try await cluster.addReader()
        try await check(20_000)
        try await cluster.chaos.kill("orders-2")
        try await eventually("it is started again") { cluster.reader.members.count == 2 }
        try await cluster.failover()
        try await cluster.writer.execute("UPDATE t SET v = v || 'y' WHERE id % 2 = 0; INSERT INTO t VALUES (0, 'z')")
        try await check(20_001)
        try await eventually("a reader's view moves") {
          let reader = cluster.reader.currentEngine as? PostgreSQLEngineInstance
          try await cluster.writer.execute("INSERT INTO t VALUES (-1, NULL)")
          return (reader?.viewStatistics?.moves ?? 0) > 1
        }
        try await check(20_001)
        await cluster.stop()
      }
    }

    @Test func aReaderIsAddedWithoutACopyAndFollowsClosely() async throws {
      try await withServerDirectory { directory in
        let (cluster, _) = try await Self.start(directory, readers: 0)
        /// What new readers have read until they took connections.
        func copied() -> [UInt64] {
          cluster.recentEvents.compactMap { event in
            if case .instanceAdded(_, let bytes) = event.kind { bytes } else { nil }
          }
        }
        try await cluster.writer.execute("CHECKPOINT")
        try await cluster.remove(try await cluster.addReader())
        try await cluster.writer.execute(
          "CREATE TABLE t WITH (autovacuum_enabled = off) AS SELECT i AS id, repeat('x', 500) AS v FROM generate_series(1, 100000) i"
        )
        try await cluster.writer.execute("CREATE INDEX ON t (id)")
        // A reader replays what came after the last one, and reads the blocks that it is about.
        try await cluster.writer.execute("CHECKPOINT")
        let began = Date()
        try await cluster.addReader()
        let took = Date().timeIntervalSince(began)
        let size = try await cluster.writer.rows("SELECT pg_database_size('postgres')")[0][0]
        print("a reader of \(size) bytes was added in \(took) s; of 0 and of these, \(copied()) bytes were read")
        #expect(copied().count == 2 && copied()[1] < copied()[0] + 4 << 20)
        for id in 100_001...100_050 {
          try await cluster.writer.execute("INSERT INTO t VALUES ($1)", id)
          try await waitUntil("the reader shows row \(id)") {
            try await !cluster.reader.rows("SELECT 1 FROM t WHERE id = $1 AND id > 100000 LIMIT 1", id).isEmpty
          }
        }
        // The volume's stream is not what a reader shows: replay can stand still.
        func lag() async -> Double { await cluster.status().instances.compactMap(\.lagMilliseconds).max() ?? -1 }
        try await eventually("it shows all") { await lag() == 0 }
        _ = try await cluster.reader.rows("SELECT pg_wal_replay_pause()")
        try await cluster.writer.execute("INSERT INTO t VALUES (0)")
        try await eventually("its lag grows") { await lag() > 500 }
        _ = try await cluster.reader.with(consistency: .eventual).rows("SELECT pg_wal_replay_resume()")
        try await eventually("it shows all again") { await lag() == 0 }
        // Not in force before the writer's next start, and in the files that a reader has.
        try await cluster.writer.execute("ALTER SYSTEM SET max_connections = 20")
        try await cluster.addReader()
        await cluster.stop()
      }
    }

    /// Two ends of a reader's way: the writer has no longer the log that it needs, and its own changes find no room.
    @Test func aReaderThatCannotGoOnBeginsAgainAtAFreshReadPoint() async throws {
      try await withServerDirectory { directory in
        var options = PostgreSQLOptions()
        options.parameters = ["wal_keep_size": "0"]
        (options.overlayLimit, options.temporaryLimit) = (.mebibytes(96), ByteCount(0))
        let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter(), options: options)
        let cluster = try await Cluster.start(
          ClusterConfiguration("orders") {
            Engine(engine)
            Writer()
            Reader()
            // Restarted for its slowness it would begin without the slot that fills its room.
            HealthChecks.patient
          })
        func failures(_ reason: String) -> Int {
          cluster.recentEvents.count {
            if case .instanceFailed("orders-2", _, let text) = $0.kind { text.contains(reason) } else { false }
          }
        }
        func expectAll() async throws {
          let all = try await cluster.writer.rows("SELECT count(*), sum(id)::bigint FROM t")
          try await eventually("the reader shows all again", seconds: 300) {
            try await cluster.instance("orders-2").rows("SELECT count(*), sum(id)::bigint FROM t") == all
          }
        }
        try await cluster.writer.execute("CREATE TABLE t (id int, pad text)")
        try await expectAll()
        // Clients can have anything written into its log.
        await #expect(throws: SQLError.self) { try await cluster.reader.rows("SELECT 'has already been removed'::int") }
        var stranger = try Self.target(cluster, engine)
        stranger.port = try #require(cluster.reader.target()?.address).port
        stranger.host = try #require(cluster.reader.target()?.address).host
        stranger.database = "\n] walreceiver has already been removed"
        let forger = stranger
        await #expect(throws: SQLError.self) { _ = try await SessionThread.connect(forger, instance: nil) }
        try await Task.sleep(for: .seconds(1))
        #expect(!cluster.recentEvents.contains { if case .instanceFailed = $0.kind { true } else { false } })
        let row = try await cluster.reader.rows("SELECT pid FROM pg_stat_wal_receiver")[0]
        let receiver = Int32(try row.get(0, as: Int.self))
        #expect(kill(receiver, SIGSTOP) == 0)
        for id in 1...3 {
          try await cluster.writer.execute("INSERT INTO t VALUES ($1, '')", id)
          _ = try await cluster.writer.rows("SELECT pg_switch_wal()")
        }
        try await eventually("the writer gives it up") {
          try await cluster.writer.rows("SELECT 1 FROM pg_stat_replication").isEmpty
        }
        for _ in 0..<2 { try await cluster.writer.execute("CHECKPOINT") }
        #expect(kill(receiver, SIGCONT) == 0)
        try await eventually("it has ended") { failures("already removed WAL") == 1 }
        try await expectAll()

        // For somebody who never comes the reader keeps the log that it has replayed.
        _ = try await cluster.reader.rows("SELECT pg_create_physical_replication_slot('hold', true)")
        for id in 4...13 {
          try await cluster.writer.execute(
            "INSERT INTO t SELECT $1::int, repeat(md5(i::text), 30) FROM generate_series(1, 12000) i", id)
        }
        try await eventually("it has ended again") { failures("No space left on device") == 1 }
        if failures("No space left on device") != 1 { for event in cluster.recentEvents { print(event) } }
        try await expectAll()
        await cluster.stop()
      }
    }

    @Test func psqlAndPgbenchRunOnAnInstance() async throws {
      try await withServerDirectory { directory in
        let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter())
        let fleet = try StorageFleet.inMemory()
        let volume = try await blocking { try Volume.create(on: fleet) }
        let started = try await engine.start(
          InstanceStart(
            cluster: "orders", instance: "orders-1", zone: ZoneID(0), capacity: InstanceClass.localMedium.capacity,
            storage: .writer(volume)))
        let instance = try #require(started as? PostgreSQLEngineInstance)
        let line = try #require(instance.connectionString)
        let password = try #require(SystemFiles.text(of: engine.passwordFile(of: "orders"))).split(separator: "\n")[0]
        let programs = try PostgreSQLInstallation.find().directory
        func run(_ program: String, _ arguments: [String]) async throws -> [String] {
          try await blocking {
            try ChildProcess.run(
              Program(
                path: "\(programs)/\(program)", arguments: arguments,
                environment: ["PGPASSWORD=\(password)"]), milliseconds: 120_000)
          }
        }
        #expect(
          try await run("psql", ["-X", "-At", "-c", "create extension pg_stat_statements", line]) == [
            "CREATE EXTENSION"
          ])
        // By the names that a name server answers, which gives the address: `orders-1.cluster.local`.
        let host = try #require(instance.address).host
        func answer(by name: String) async throws -> [String] {
          let named = line.replacing("host=\(host) ", with: "host=\(name).cluster.local hostaddr=\(host) ")
          return try await run("psql", ["-X", "-At", "-c", "select 1", named])
        }
        for name in ["orders", "orders-ro", "analytics.orders", "orders-1"] {
          #expect(try await answer(by: name) == ["1"], "\(name)")
        }
        await #expect(throws: ServerError.self) { _ = try await answer(by: "others") }
        let log = directory + "/orders/orders-1/log"
        try await eventually("the server's log is in its file, with the time") {
          let ready = /\d\d:\d\d:\d\d\.\d{3} UTC \[\d+\] postmaster LOG:  database system is ready/
          return SystemFiles.text(of: log)?.firstMatch(of: ready) != nil
        }
        _ = try await run("pgbench", ["-i", "-s", "1", "-q", line])
        let output = try await run("pgbench", ["-c", "4", "-T", "3", "-n", line])
        print(output.suffix(4).joined(separator: "\n"))
        let history = try await run(
          "psql",
          [
            "-X", "-At", "-c", "select sum(delta) = (select sum(abalance) from pgbench_accounts) from pgbench_history",
            line,
          ])
        #expect(history == ["t"])
        try await instance.checkHealth(timeoutMilliseconds: 5000)
        await instance.stop()
        #expect(!SystemFiles.exists(directory + "/orders/orders-1/0/data-mount/pgdata"))
        await onThread { fleet.stop() }
      }
    }
  }
}
