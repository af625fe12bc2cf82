import Borealis
import Testing

/// Calls on an endpoint share neither a transaction nor settings.
@Suite struct PooledSessionTests {
  @Test func callsLeaveNothingToTheNextCaller() async throws {
    try await withCluster {
      Writer()
    } body: { cluster in
      let writer = cluster.writer.patient
      try await writer.execute("CREATE TABLE t (v)")
      let errors = [
        await #expect(throws: SQLError.self) { try await writer.execute("BEGIN; INSERT INTO t VALUES (1)") },
        await #expect(throws: SQLError.self) { try await writer.rows("SAVEPOINT a") },
        await #expect(throws: SQLError.self) { for try await _ in writer.query("BEGIN") {} },
      ]
      for error in errors { #expect(error?.message.contains("transaction { }") == true) }
      try await writer.execute("BEGIN; INSERT INTO t VALUES (2); COMMIT")
      #expect(try await writer.integer("SELECT sum(v) FROM t") == 2)
      // Ordinary statements keep the connection, with its caches.
      let opened = cluster.writer.currentEngine?.statistics.connectionsOpened
      try await writer.execute("INSERT INTO t VALUES (3)")
      #expect(opened != nil && cluster.writer.currentEngine?.statistics.connectionsOpened == opened)

      let changes = [
        ("SELECT 1; /* */ PRAGMA query_only(1)", "PRAGMA query_only"),
        ("CREATE TABLE temp.u (v)", "SELECT count(*) FROM sqlite_temp_master"),
        ("ATTACH ':memory:' AS a", "SELECT count(*) FROM pragma_database_list WHERE name = 'a'"),
      ]
      for (statements, probe) in changes {
        let change = statements + "; SELECT 1"
        try await writer.execute(change)
        #expect(try await writer.integer(probe) == 0, "\(change)")
        for try await _ in writer.query(change) {}
        #expect(try await writer.integer(probe) == 0, "\(change)")
      }
    }
  }

  @Test func aSetupAppliesToEverySession() async throws {
    try await withCluster {
      Writer()
      Readers(2)
    } body: { cluster in
      let setup = ["PRAGMA foreign_keys = ON"]
      let (writer, reader) = (cluster.writer.with(setup: setup).patient, cluster.reader.with(setup: setup).patient)
      try await writer.execute("CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (p REFERENCES p)")
      for failsOver in [false, true] {
        if failsOver { try await cluster.failover() }
        try await writer.execute("PRAGMA foreign_keys = OFF; SELECT 1")
        await withDiscardingTaskGroup { group in
          for _ in 0..<4 { group.addTask { _ = try? await writer.execute("INSERT INTO c VALUES (1)") } }
        }
        #expect(try await writer.integer("SELECT count(*) FROM c") == 0)
        for _ in 0..<2 { #expect(try await reader.integer("PRAGMA foreign_keys") == 1) }
      }
      let connection = try await writer.connect()
      defer { connection.close() }
      #expect(try await connection.rows("PRAGMA foreign_keys")[0][0] == 1)
      try await connection.execute("PRAGMA foreign_keys = OFF")
      #expect(try await connection.rows("PRAGMA foreign_keys")[0][0] == 0)
      for sql in ["BEGIN", "NONSENSE"] {
        await #expect(throws: SQLError.self) { try await writer.with(setup: [sql]).connect() }
      }
    }
  }

  @Test func aCancellationIsNotATimeout() async throws {
    try await withCluster {
      Writer()
    } body: { cluster in
      let (writer, endless) = (cluster.writer.patient, numbers(1 << 50) + " SELECT count(*) FROM n")
      let late = try await #require(throws: SQLError.self) {
        try await writer.with(statementTimeout: .milliseconds(1)).rows(endless)
      }
      #expect(late.isTimeout && !late.isCancelled)
      let task = Task { try await writer.with(statementTimeout: .seconds(3600)).rows(endless) }
      task.cancel()
      let cancelled = try await #require(throws: SQLError.self) { try await task.value }
      #expect(cancelled.isCancelled && !cancelled.isTimeout)
    }
  }
}
