import BorealisTestSupport
import BorealisComputeEngine
import BorealisCore
import Foundation
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  /// Health checks of a server whose clients have taken all connections, those for the cluster too.
  @Suite(.serialized) struct HealthTests {
    /// What a check says of an instance; nil: it is healthy.
    private static func failure(
      of instance: PostgreSQLEngineInstance, within milliseconds: UInt64 = 20_000
    ) async -> EngineError.Code? {
      do throws(EngineError) { try await instance.checkHealth(timeoutMilliseconds: milliseconds) } catch {
        return error.code
      }
      return nil
    }
    /// The server's process for a connection, by the name that its client gives.
    private static func process(_ application: String, _ watcher: SessionThread) async throws -> Int32? {
      let rows = try await watcher.perform {
        try $0.query("SELECT pid FROM pg_stat_activity WHERE application_name = $1", parameters: [.text(application)])
      }
      return try rows.first.map { row in Int32(try row.get(0, as: Int.self)) }
    }

    @Test func aLateAnswerIsNoEndAndSilenceIsFound() async throws {
      try await withEngine { engine in
        let writer = try await TestWriter(engine, TestDisks())
        let instance = writer.instance
        var target = try #require(instance.attachment()?.database.server).ownTarget()
        target.application = "test"
        let watcher = try await SessionThread.connect(target, instance: nil)
        var found = try await Self.process("borealis health", watcher)
        let checks = try #require(found, "the checks' connection is there before clients are")
        try await eventually("the one for a handover follows") {
          found = try await Self.process("borealis handover", watcher)
          return found != nil
        }
        let handover = try #require(found)

        var clients = try await allConnections(of: target)
        #expect(kill(checks, SIGSTOP) == 0)
        for _ in 0..<2 { #expect(await Self.failure(of: instance, within: 100) == .unresponsive) }
        #expect(kill(checks, SIGCONT) == 0)
        #expect(await Self.failure(of: instance) == nil)
        #expect(try await Self.process("borealis health", watcher) == checks)

        // Somebody ends that connection, and a client takes its place: the server refuses, and the other one tells why.
        _ = try await watcher.perform { try $0.query("SELECT pg_terminate_backend(\(checks))", parameters: []) }
        try await eventually("a client has its place") {
          let more = try await allConnections(of: target)
          clients += more
          return !more.isEmpty
        }
        #expect(await Self.failure(of: instance) == nil)
        #expect(kill(handover, SIGSTOP) == 0)
        #expect(await Self.failure(of: instance, within: 100) == .unresponsive)
        #expect(kill(handover, SIGCONT) == 0)
        #expect(await Self.failure(of: instance) == nil)
        for client in clients + [watcher] { client.close() }
        await writer.stop()
      }
    }

    /// Who is connected already goes on, the health checks among them.
    @Test func aServerThatTakesNoNewClientsIsFound() async throws {
      try await withEngine { engine in
        let writer = try await TestWriter(engine, TestDisks())
        let instance = writer.instance
        let server = try #require(instance.attachment()?.database.server)
        #expect(await Self.failure(of: instance) == nil)
        #expect(kill(server.pid, SIGSTOP) == 0)
        try await eventually("its silence is noticed", seconds: 60) {
          await Self.failure(of: instance, within: 200) == .unresponsive
        }
        #expect(kill(server.pid, SIGCONT) == 0)
        // What it did not answer then it answers now.
        try await eventually("it is healthy again", seconds: 60) { await Self.failure(of: instance) == nil }

        // It ends when its clients have: the checks are one.
        #expect(kill(server.pid, SIGTERM) == 0)
        try await eventually("a server that waits for its end is no writer", seconds: 60) {
          await Self.failure(of: instance) == .unresponsive
        }
        #expect(server.isRunning)
        await writer.terminate()
      }
    }

    /// Each of these once looked like a server that hangs.
    @Test func whatUsersDropLockRenameAndForbidIsNoSilence() async throws {
      try await withEngine { engine in
        let writer = try await TestWriter(engine, TestDisks())
        let instance = writer.instance
        let server = try #require(instance.attachment()?.database.server)
        try await writer.execute("CREATE DATABASE app")
        var target = server.ownTarget(database: "app")
        target.application = "psql"
        // Nobody can rename himself.
        target.user = ClusterRole.name
        let (client, locker) = (
          try await SessionThread.connect(target, instance: nil), try await SessionThread.connect(target, instance: nil)
        )
        func run(_ sql: String, on client: SessionThread) async throws {
          _ = try await client.perform { try $0.execute(sql, parameters: []) }
        }
        /// Several times, and on a new connection, too.
        func isHealthy(_ comment: Comment) async throws {
          #expect(await Self.failure(of: instance) == nil, comment)
          try await run(
            """
            SELECT pg_terminate_backend(pid) FROM pg_stat_get_activity(null) WHERE application_name = 'borealis health'
            """, on: client)
          for _ in 0..<12 {
            #expect(await Self.failure(of: instance) == nil, comment)
            try await Task.sleep(for: .milliseconds(100))
          }
        }
        try await isHealthy("as it is made")
        try await run("SET statement_timeout = 0", on: client)
        try await run("ALTER SYSTEM SET local_preload_libraries = 'nolib'", on: client)
        try await run("ALTER SYSTEM SET statement_timeout = '1ms'", on: client)
        try await run("SELECT pg_reload_conf()", on: client)
        try await isHealthy("a library that is not there")
        try await run("ALTER SYSTEM RESET ALL", on: client)
        try await run("SELECT pg_reload_conf()", on: client)

        // Who comes later waits behind who waits.
        try await run("BEGIN; SELECT count(*) FROM pg_stat_activity", on: locker)
        async let rewriting: Void = run("VACUUM FULL pg_authid", on: client)
        try await eventually("it waits") {
          try await locker.perform {
            try $0.query("SELECT 1 FROM pg_locks WHERE NOT granted", parameters: []).count > 0
          }
        }
        for _ in 0..<12 {
          #expect(await Self.failure(of: instance) == nil, "a catalog that is locked")
          try await Task.sleep(for: .milliseconds(100))
        }
        try await run("COMMIT", on: locker)
        try await rewriting

        try await run("ALTER ROLE postgres RENAME TO boss", on: client)
        try await isHealthy("another name of the superuser")
        try await run("ALTER ROLE boss RENAME TO postgres", on: client)

        try await run("ALTER DATABASE postgres ALLOW_CONNECTIONS false", on: client)
        try await isHealthy("a database that is closed")
        await #expect(throws: SQLError.self, "no other database is taken") { try await writer.execute("SELECT 1") }
        try await run("DROP DATABASE postgres WITH (FORCE)", on: client)
        try await isHealthy("a database that is gone")
        #expect(try await writer.value("SELECT current_database()::text") == "template1")
        // Whatever is asked there ends at once.
        try await run("CREATE DATABASE other", on: client)
        try await run("ALTER DATABASE template1 ALLOW_CONNECTIONS false", on: client)
        try await isHealthy("no database but the users'")
        #expect(instance.statistics.connections >= 2, "it was asked, and has counted them")
        await instance.prepareHandover()
        for client in [client, locker] { client.close() }
        await writer.stop()
      }
    }
  }
}
