import Borealis
import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// Pauses and stops of a server that is slow, stuck or busy with work of its own.
  @Suite(.serialized) struct StopTests {
    private static func start(_ engine: PostgreSQLEngine, pauses: Bool) async throws -> Cluster {
      var configuration = ClusterConfiguration("orders") {
        Engine(engine)
        Writer(.serverless(0...2, pauseAfter: .seconds(pauses ? 1 : 3600)))
      }
      configuration.healthChecks = .patient
      return try await Cluster.start(configuration)
    }
    /// Suspends the writer's process with that `backend_type`, and returns its ID.
    private static func suspend(_ type: String, through connection: any SQLConnection) async throws -> pid_t {
      let rows = try await connection.rows(
        "SELECT pid FROM pg_stat_activity WHERE backend_type = $1", parameters: [.text(type)])
      let pid = pid_t(try #require(rows.first).get(0, as: Int.self))
      try #require(kill(pid, SIGSTOP) == 0)
      return pid
    }
    private static func kills(_ cluster: Cluster) -> Int { cluster.recentEvents.count { $0.name == "instanceKilled" } }
    /// Waits until a shutdown has been reported for so many seconds.
    private static func awaitShutdown(_ cluster: Cluster, seconds: Int) async throws {
      try await waitUntil("the shutdown is reported") { cluster.underWay.contains { $0.contains("to shut down") } }
      try await Task.sleep(for: .seconds(seconds))
    }

    @Test func aPauseKillsOnlyForAClientThatWaits() async throws {
      try await withEngine({ $0.stopTimeout = .seconds(1) }) { engine in
        let cluster = try await Self.start(engine, pauses: true)
        var connection = try await cluster.writer.connect()
        _ = try await connection.execute("CREATE UNLOGGED TABLE u AS SELECT generate_series(1, 1000)", parameters: [])
        let pid = try await Self.suspend("background writer", through: connection)
        connection.close()
        try await Self.awaitShutdown(cluster, seconds: 3)
        #expect(kill(pid, SIGCONT) == 0)
        try await waitUntil("the cluster has paused") { await cluster.isPaused }
        connection = try await cluster.writer.connect()
        #expect(try await connection.rows("SELECT count(*) FROM u", parameters: [])[0][0] == 1000)
        #expect(Self.kills(cluster) == 0)

        _ = try await connection.execute("CREATE TABLE t AS SELECT 7", parameters: [])
        _ = try await Self.suspend("background writer", through: connection)
        connection.close()
        try await Self.awaitShutdown(cluster, seconds: 0)
        try await cluster.resume()
        #expect(Self.kills(cluster) == 1)
        #expect(try await cluster.writer.rows("SELECT * FROM t")[0][0] == 7)
        await cluster.stop()
      }
    }

    @Test func aStopWaitsForProgressAndReportsAKill() async throws {
      // The archiver runs at shutdown. Each process that this command starts is progress, until the file exists.
      let release = "/tmp/bpg-release-\(getpid())"
      defer { unlink(release) }
      let configure = { (options: inout PostgreSQLOptions) in
        options.stopTimeout = .seconds(8)
        options.parameters = ["archive_mode": "on", "archive_command": "until [ -e \(release) ]; do sleep 0.2; done"]
      }
      try await withEngine(configure) { engine in
        let slow = try await Self.start(engine, pauses: false)
        try await slow.writer.execute("CREATE TABLE t (id int)")
        async let stopped: Void = slow.stop()
        try await Self.awaitShutdown(slow, seconds: 8)
        #expect(slow.underWay.contains { $0.contains("to shut down") })
        try SystemFiles.write("", to: release, mode: 0o644)
        await stopped
        #expect(Self.kills(slow) == 0)

        let stuck = try await Self.start(engine, pauses: false)
        let connection = try await stuck.writer.connect()
        _ = try await Self.suspend("checkpointer", through: connection)
        connection.close()
        await stuck.stop()
        #expect(Self.kills(stuck) == 1)
      }
    }

    @Test func autovacuumCountsAsUseForALimitedTime() async throws {
      try await withEngine({ $0.parameters = ["autovacuum_naptime": "1s"] }) { engine in
        let writer = try await TestWriter(engine, TestDisks())
        let instance = writer.instance
        try await waitUntil("the server is unused") { await !instance.hasOtherClients() }
        try await writer.execute(
          """
          CREATE TABLE slow WITH (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1, fillfactor = 10)
          AS SELECT generate_series(1, 20000)
          """)
        try await waitUntil("autovacuum has begun") {
          try await writer.value("SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'autovacuum:%slow%'") == 1
        }
        #expect(await instance.hasOtherClients())
        instance.state.withLock { $0.own.vacuumLimit = .zero }
        try await waitUntil("autovacuum no longer counts") { await !instance.hasOtherClients() }
        await writer.stop()
      }
    }
  }

  /// The cluster's own connections to a server on which every connection starts slowly.
  @Suite(.serialized) struct SlotTests {
    private static func failure(of instance: PostgreSQLEngineInstance, within milliseconds: UInt64) async -> String? {
      do throws(EngineError) { try await instance.checkHealth(timeoutMilliseconds: milliseconds) } catch {
        return error.detail
      }
      return nil
    }

    @Test func healthChecksLeaveNoBackendsBehindAndStuckOnesAreReported() async throws {
      try await withEngine { engine in
        let writer = try await TestWriter(engine, TestDisks())
        let instance = writer.instance
        let server = try #require(instance.attachment()?.database.server)
        try await waitUntil("the role has been checked") {
          instance.state.withLock { $0.own.reserve != nil && !$0.own.isRepairingRole }
        }
        let watcher = try await SessionThread.connect(server.ownTarget(), instance: nil)
        func run(_ sql: String) async throws -> SQLValue? {
          try await watcher.perform { try $0.query(sql, parameters: []).first?.values.first }
        }
        func starting() async -> Int {
          await onThread { ProcessTree.children(of: server.pid, titled: SlotWatch.isOwnStartup).count }
        }
        _ = try await run("ALTER SYSTEM SET post_auth_delay = 1000")
        let loaded = try await run("SELECT pg_conf_load_time()::text")
        _ = try await run("SELECT pg_reload_conf()")
        try await waitUntil("the setting applies") { try await run("SELECT pg_conf_load_time()::text") != loaded }
        instance.dropProbe()
        for _ in 0..<30 { #expect(await Self.failure(of: instance, within: 100) != nil) }
        try await waitUntil("the attempts have reached the server") { await starting() >= 2 }
        #expect(await starting() <= 3)

        // Connections that were abandoned in their startup take all other slots.
        let target = server.ownTarget(for: .position)
        try await waitUntil("the server refuses") {
          do throws(SQLError) {
            try await SessionThread.connect(target, instance: nil, timeoutMilliseconds: 100).close()
          } catch { return error.code == .tooManyConnections }
          return false
        }
        instance.state.withLock { $0.own.probe = watcher }
        try await waitUntil("the check fails although its connection answers") {
          _ = try? await SessionThread.connect(target, instance: nil, timeoutMilliseconds: 1000)
          return await Self.failure(of: instance, within: 20_000)?.contains("stuck in their startup") == true
        }
        await writer.terminate()
      }
    }
  }
}
