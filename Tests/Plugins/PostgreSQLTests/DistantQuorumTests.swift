import Borealis
import BorealisComputeEngine
import BorealisCore
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisPostgreSQL

extension PostgreSQLTests {
  @Suite(.serialized) struct DistantQuorumTests {
    private static let query: String =
      "SELECT current_setting('commit_delay') || ' ' || current_setting('commit_siblings')"
    private static let commits: String =
      "DO $$ BEGIN FOR i IN 1..10 LOOP INSERT INTO t VALUES (i); COMMIT; END LOOP; END $$"

    /// Commits and runs health checks, as a cluster would, until a new session has the delay and the siblings.
    private func expect(_ settings: String, on writer: TestWriter) async throws {
      try await eventually("the settings are \(settings)", seconds: 120) {
        try await writer.execute(Self.commits)
        try await writer.instance.checkHealth(timeoutMilliseconds: 60_000)
        return try await writer.value(Self.query) == .text(settings)
      }
    }

    @Test func theWriterSetsACommitDelayUnlessTheUserHas() async throws {
      try await withEngine { engine in
        let disks: TestDisks = TestDisks()
        let writer: TestWriter = try await TestWriter(engine, disks)
        try await writer.execute("CREATE TABLE t (n int)")
        #expect(try await writer.value(Self.query) == .text("0 5"))
        disks.syncMicroseconds.withLock { $0 = 30_000 }
        try await expect("1000 0", on: writer)

        try await blocking { try engine.parameters.set(["commit_siblings": "2"]) }
        try await expect("1000 2", on: writer)
        try await blocking { try engine.parameters.set(["commit_delay": "0"]) }
        try await expect("0 5", on: writer)
        try await blocking { try engine.parameters.set([:]) }
        try await expect("1000 0", on: writer)
        for (change, settings) in [("SET commit_delay = 7", "7 5"), ("RESET commit_delay", "1000 0")] {
          try await writer.execute("ALTER SYSTEM \(change)")
          try await writer.execute("SELECT pg_reload_conf()")
          try await expect(settings, on: writer)
        }
        try await writer.execute("ALTER DATABASE postgres SET commit_delay = 9")
        try await expect("9 0", on: writer)
        try await writer.execute("ALTER DATABASE postgres RESET commit_delay")

        // The next writer finds no delay in the database, and measures the latency itself.
        await writer.terminate()
        disks.syncMicroseconds.withLock { $0 = 0 }
        let successor: TestWriter = try await TestWriter(engine, disks)
        #expect(try await successor.value(Self.query) == .text("0 5"))
        disks.syncMicroseconds.withLock { $0 = 30_000 }
        try await expect("1000 0", on: successor)
        await successor.terminate()
      }
    }
  }
}
