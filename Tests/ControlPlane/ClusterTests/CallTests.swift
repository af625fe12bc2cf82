import Borealis
import BorealisTestSupport
import Testing

/// Statements as applications write them.
@Suite struct CallTests {
  private static let endless =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n WHERE i < 0"
  private static let configuration = ClusterConfiguration("calls") { Writer() }

  @Test func aQuoteBeforeACombiningMarkIsEscaped() async throws {
    #expect("a'\u{301}; b".asShellWord() == "'a'\\''\u{301}; b'")
    try await Cluster.with(Self.configuration) { cluster in
      let table = "t\"\u{301} (a); --"
      try await cluster.writer.execute(literal: "CREATE TABLE \(identifier: table) (a)")
      #expect(try await cluster.writer.rows("SELECT count(*) FROM sqlite_schema WHERE name = $1", table)[0].get(0) == 1)
    }
  }

  @Test func valuesBelongToTheirNumbers() async throws {
    try await Cluster.with(Self.configuration) { cluster in
      let db = cluster.writer
      try await db.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT, b TEXT)")
      try await db.execute("INSERT INTO t (b, a) VALUES ($2, $1)", "a", "b")
      try await db.execute("INSERT INTO t (b, a) VALUES ($2, $1)", parameters: ["a", "b"])
      let (a, table) = ("a", "t")
      try await db.execute(literal: "INSERT INTO \(identifier: table) (a, b) VALUES (\(a), \("b"))")
      try await db.execute("INSERT INTO t (a, b) VALUES (?, ?)", "a", "b")
      #expect(try await db.rows("SELECT count(*) FROM t WHERE a = 'a' AND b = 'b'")[0].get(0) == 4)
      for wrong in [["a"], ["a", "b", "c"]] {
        let error = await #expect(throws: SQLError.self) {
          try await db.execute("INSERT INTO t (a, b) VALUES ($1, $2)", parameters: wrong)
        }
        #expect(error?.code == .invalidArgument)
      }
      #expect(try await db.rows(literal: "SELECT * FROM t WHERE a = \("a'--")").isEmpty)
    }
  }

  @Test func timesCanBeDurations() async throws {
    var checks = HealthChecks()
    (checks.interval, checks.timeout, checks.drain) = (.microseconds(20_900), .seconds(2), .seconds(-1))
    #expect([checks.intervalMilliseconds, checks.timeoutMilliseconds, checks.drainMilliseconds] == [20, 2000, 0])
    #expect([checks.interval, checks.timeout, checks.drain] == [.milliseconds(20), .seconds(2), .zero])
    try await Cluster.with(Self.configuration) { cluster in
      #expect(cluster.writer.with(connectTimeout: .seconds(1.5)).connectTimeoutMilliseconds == 1500)
      #expect(cluster.writer.with(connectTimeout: .seconds(Int64.max)).connectTimeoutMilliseconds == UInt64(Int64.max))
    }
  }

  @Test func aTimeLimitEndsAStatement() async throws {
    try await Cluster.with(Self.configuration) { cluster in
      let hurried = cluster.writer.with(statementTimeout: .milliseconds(100))
      let error = await #expect(throws: SQLError.self) { try await hurried.rows(Self.endless) }
      #expect(error?.message.contains("exceeded the timeout") == true && error?.isRetryable == false)
      let streamed = await #expect(throws: SQLError.self) { for try await _ in hurried.query(Self.endless) {} }
      #expect(streamed?.isRetryable == false)
      // What runs when the time is over ends, and its transaction with it; the endpoint goes on.
      try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
      await #expect(throws: SQLError.self) {
        try await hurried.transaction { db in
          try db.execute("INSERT INTO t VALUES (1)")
          _ = try db.query(Self.endless)
        }
      }
      try await eventually { try await hurried.rows("SELECT count(*) FROM t")[0].get(0) == 0 }
    }
  }

  @Test func aCancelledTaskIsAnsweredAlsoBeforeItsTurn() async throws {
    try await Cluster.with(Self.configuration) { cluster in
      let connection = try await cluster.writer.connect()
      let first = Task { try await connection.rows(Self.endless, parameters: []) }
      // A statement that overtakes the first one succeeds.
      try await waitUntil("a waiting statement is cancelled") {
        let second = Task { try await connection.rows("SELECT 1", parameters: []) }
        try await Task.sleep(for: .milliseconds(50))
        second.cancel()
        do { _ = try await second.value } catch is SQLError { return true }
        return false
      }
      first.cancel()
      let error = await #expect(throws: SQLError.self) { try await first.value }
      #expect(error?.isRetryable == false)
      #expect(try await connection.rows("SELECT 2", parameters: [])[0].get(0) == 2)
      connection.close()
    }
  }

  @Test func whatIsOverForGoodIsNotRetryable() async throws {
    let cluster = try await Cluster.inMemory("over", readers: 0)
    await cluster.stop()
    let error = await #expect(throws: SQLError.self) { try await cluster.writer.execute("SELECT 1") }
    #expect(error?.isRetryable == false)
  }

  @Test func aTransactionIsRunAgainAfterAFailover() async throws {
    try await Cluster.with(
      ClusterConfiguration("again") {
        Writer(); Reader()
      }
    ) { cluster in
      try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
      let writer = cluster.writer
      try await withThrowingTaskGroup(of: Void.self) { group in
        group.addTask {
          for id in 1...200 {
            do {
              _ = try await writer.transaction(maxAttempts: 100) { try $0.execute("INSERT INTO t VALUES ($1)", id) }
            } catch let error as SQLError {
              // Whether it was committed is looked up, as an application does.
              guard error.isOutcomeUnknown else { throw error }
              if try await writer.rows("SELECT 1 FROM t WHERE id = $1", id).isEmpty {
                _ = try await writer.transaction(maxAttempts: 100) { try $0.execute("INSERT INTO t VALUES ($1)", id) }
              }
            }
          }
        }
        group.addTask {
          try await Task.sleep(for: .milliseconds(20))
          try await cluster.chaos.killWriter()
        }
        try await group.waitForAll()
      }
      #expect(try await cluster.writer.rows("SELECT count(*) FROM t")[0].get(0) == 200)
    }
  }
  @Test func theErrorOfTheBodyIsNotTriedAgain() async throws {
    struct Refusal: Error {}
    _ = try await Cluster.with(Self.configuration) { cluster in
      await #expect(throws: Refusal.self) {
        try await cluster.writer.transaction(maxAttempts: 5) { _ in throw Refusal() }
      }
    }
  }
}
