import BorealisTestSupport
import BorealisSystem
import Testing

@testable import BorealisMachines

@Suite("Connections to an instance of another host") struct RemoteConnectionTests {
  private struct Own: Error {}
  private static func numbers(to last: Int) -> String {
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(last)) "
  }
  private static let endless = numbers(to: 1 << 40) + "SELECT count(*) FROM n"

  /// Runs `body` with the writer's host and another one, whose endpoint leads there.
  private func withHosts(_ body: (_ writer: ClusterHost, _ client: ClusterHost) async throws -> Void) async throws {
    try await TestMachines.with { machines in
      try await body(try await machines.writingHost(), try await machines.host("two", isCandidate: false))
    }
  }
  /// Runs `body` with a connection of the writer's own host, and then with one of the other: both mean the same.
  private func onBoth(_ body: (any SQLConnection, ClusterEndpoint) async throws -> Void) async throws {
    try await withHosts { writer, client in
      for host in [writer, client] {
        let connection = try await host.cluster.patientWriter.connect()
        #expect(connection is RemoteConnection == (host === client))
        try await connection.execute("DELETE FROM t")
        try await body(connection, host.cluster.patientWriter)
        connection.close()
      }
    }
  }
  private func error(of body: () async throws -> Void) async -> SQLError? {
    do { try await body() } catch { return error as? SQLError }
    return nil
  }
  private func ids(_ connection: any SQLConnection) async throws -> [Int] {
    try await connection.rows("SELECT id FROM t ORDER BY id").map { try $0.get(0) }
  }

  @Test func pooledSessionsKeepOnlyTheirSetup() async throws {
    // The form in which a setup is sent never changes, and has no statements that an earlier release would run.
    let call = SQLCall(SessionSetup(["a"], isPooled: true), session: 1)
    #expect(call == SQLCall(step: .batch, session: 1, number: 2, values: ["a"]))
    try await onBoth { _, endpoint in
      await #expect(throws: SQLError.self) { try await endpoint.execute("BEGIN") }
      try await endpoint.execute("PRAGMA foreign_keys = ON; SELECT 1")
      #expect(try await endpoint.rows("PRAGMA foreign_keys")[0][0] == 0)
      let prepared = endpoint.with(setup: ["PRAGMA foreign_keys = ON"])
      try await prepared.execute("PRAGMA foreign_keys = OFF; SELECT 1")
      #expect(try await prepared.rows("PRAGMA foreign_keys")[0][0] == 1)
    }
  }

  @Test func countersFollowWhatEarlierReleasesRead() {
    let counters = SessionCounters(lastRowID: -2, totalChanges: 3)
    var suffix: [UInt8] = []
    suffix.append(values: [-2, .null, 3])
    var (call, reply) = (SQLCall(step: .execute, session: 1, texts: ["a"]), SQLReply(count: 1))
    let (plainCall, plainReply) = (call.encoded, reply.encoded)
    (call.counters, reply.counters) = (counters, counters)
    #expect(call.encoded == plainCall + suffix && reply.encoded == plainReply + suffix)
    #expect(SQLCall(call.encoded) == call && SQLReply(reply.encoded, of: "a", to: nil) == reply)
  }

  @Test func transactionsErrorsAndClosing() async throws {
    try await onBoth { connection, endpoint in
      let seen = try await connection.transaction { session in
        #expect(try session.execute("INSERT INTO t (id) VALUES (1), (2)") == 2)
        #expect(
          #expect(throws: SQLError.self) { try session.execute("INSERT INTO t (id) VALUES (1)") }?.code == .constraint)
        return try session.query("SELECT id FROM t").count
      }
      #expect(seen == 2 && !connection.isInTransaction)
      await #expect(throws: Own.self) {
        try await connection.transaction { session in
          try session.execute("DELETE FROM t")
          throw Own()
        }
      }
      try await connection.execute("BEGIN; INSERT INTO t (id) VALUES (3)")
      #expect(connection.isInTransaction)
      try await connection.execute("ROLLBACK")
      #expect(try await ids(connection) == [1, 2] && !connection.isInTransaction)

      let wrong = try #require(await error { try await connection.execute("SELECT nothing FROM t") })
      #expect(wrong.code == .statement && wrong.sql == "SELECT nothing FROM t" && wrong.engineCode.contains("SQLITE"))
      #expect(wrong.instance == connection.instance.name && !wrong.isOutcomeUnknown && connection.isUsable)
      let batch = [4, 4, 5].map { "INSERT INTO t (id) VALUES (\($0))" }
      let outcome = try await #require(connection as? any SQLBatchConnection).execute(batch: batch)
      #expect(outcome.done == 1 && outcome.failure?.code == .constraint)
      try await withThrowingTaskGroup { group in
        for id in 5...20 {
          group.addTask { try await connection.transaction { try $0.execute("INSERT INTO t (id) VALUES (?)", id) } }
        }
        try await group.waitForAll()
      }

      try await connection.execute("BEGIN; DELETE FROM t")
      connection.close()
      let closed = await error { try await connection.execute("COMMIT") }
      #expect(closed?.code == .connectionLost && closed?.isOutcomeUnknown == false && !connection.isUsable)
      try await eventually("its lock is free") { try await endpoint.execute("UPDATE t SET v = 1") == 19 }
    }
  }

  @Test func rowsOfAnyNumberAndKind() async throws {
    try await onBoth { connection, _ in
      let values: [SQLValue] = [
        .null, .integer(.min), .real(-0.5), .text("grüß 🌍"), .text(""), .blob([0, 255]), .blob([]),
      ]
      let row = try await connection.rows("SELECT ? AS a, ?, ?, ?, ?, ?, ?", parameters: values)[0]
      #expect(row.values == values && row.columns.first == "a")
      let many = Self.numbers(to: 12_000) + "SELECT i, zeroblob(200) FROM n"
      let expected = (1...12_000).map { SQLValue.integer($0) }
      #expect(try await connection.rows(many).map { $0[0] } == expected)
      #expect(try await connection.transaction(.read) { try $0.query(many).map { $0[0] } } == expected)
      var streamed: [SQLValue] = []
      for try await row in connection.query(many) { streamed.append(row[0]) }
      #expect(streamed == expected)

      // A loop over rows may run other statements, and other loops.
      for try await outer in connection.query(Self.numbers(to: 600) + "SELECT i FROM n")
      where try outer.get(0) % 200 == 1 {
        for try await inner in connection.query("SELECT ?", outer[0]) {
          try await connection.execute("INSERT INTO t (id) VALUES (?)", inner[0])
        }
      }
      #expect(try await ids(connection) == [1, 201, 401])
      // Rows that nobody wants end their statement.
      for try await _ in connection.query(Self.numbers(to: 1 << 40) + "SELECT i FROM n") { break }
      #expect(try await ids(connection).count == 3)
      let failing = Self.numbers(to: 2000) + "SELECT abs(-9223372036854775807 - i / 2000) FROM n"
      #expect(await error { for try await _ in connection.query(failing) {} }?.message.contains("overflow") == true)
      #expect(connection.isUsable)
    }
  }

  @Test("Large values cost other connections nothing but time, and those beyond the limit are refused")
  func largeValues() async throws {
    try await withHosts { _, client in
      let endpoint = client.cluster.patientWriter
      let (large, small) = (try await endpoint.connect(), try await endpoint.connect())
      let beside = Task { while !Task.isCancelled { _ = try await Task { try await small.rows("SELECT 1") }.value } }
      let blob = SQLValue.blob([UInt8](repeating: 7, count: 40 << 20))
      let isSame = try await large.rows("SELECT ?", blob)[0][0] == blob
      #expect(isSame)
      beside.cancel()
      try await beside.value
      let tooLarge = SQLValue.blob([UInt8](repeating: 7, count: 64 << 20))
      #expect(await error { try await large.execute("INSERT INTO t VALUES (1, ?)", tooLarge) }?.code == .full)
      #expect(await error { _ = try await large.rows("SELECT zeroblob(64 << 20)") }?.code == .full)
      #expect(try await ids(large).isEmpty)
    }
  }

  @Test func aLongStatementTellsHowFarItIs() async throws {
    try await onBoth { connection, _ in
      try await connection.execute(
        "CREATE TABLE IF NOT EXISTS wide AS \(Self.numbers(to: 8000)) SELECT printf('%.1000c', 'x') AS v FROM n")
      // The table is larger than SQLite's cache, so each round reads its pages again.
      let scans = Self.numbers(to: 1 << 40) + "SELECT sum(i + unicode(v)) FROM n CROSS JOIN wide"
      let task = Task { try await connection.rows(scans) }
      try await eventually("it tells its progress") {
        (connection as? any SQLBatchConnection)?.takeProgress()?.contains("read") == true
      }
      task.cancel()
      _ = await task.result
    }
  }

  @Test func cancellationEndsTheStatementAndNoOther() async throws {
    try await onBoth { connection, endpoint in
      let works: [@Sendable () async throws -> Void] = [
        { _ = try await connection.rows(Self.endless) },
        { for try await _ in connection.query(Self.endless) {} },
        {
          try await connection.transaction { session in
            try session.execute("INSERT INTO t (id) VALUES (1)")
            _ = try session.query(Self.endless)
          }
        },
      ]
      for work in works {
        for pause in [0, 100] {
          let task = Task { try await work() }
          if pause > 0 { try await Task.sleep(for: .milliseconds(pause)) }
          task.cancel()
          #expect(await error { try await task.value }?.isRetryable == false)
          #expect(try await connection.transaction { try $0.query("SELECT id FROM t") }.isEmpty)
        }
      }
      let hasty = endpoint.with(statementTimeout: .milliseconds(50))
      #expect(await error { for try await _ in hasty.query(Self.endless) {} } != nil)
    }
  }

  @Test func aCancelledTransactionStopsAtItsNextStatement() async throws {
    try await onBoth { connection, _ in
      let (hasBegun, goesOn, hasContinued) = (Flag(), ThreadSignal(), Flag())
      let task = Task {
        try await connection.transaction { session in
          try session.execute("INSERT INTO t (id) VALUES (1)")
          hasBegun.isOn = true
          goesOn.wait()
          try session.execute("INSERT INTO t (id) VALUES (2)")
          hasContinued.isOn = true
        }
      }
      try await waitUntil("the first row is inserted") { hasBegun.isOn }
      task.cancel()
      goesOn.raise()
      #expect(await error { try await task.value }?.isCancelled == true)
      #expect(try await ids(connection).isEmpty && !hasContinued.isOn)
    }
  }

  @Test func aLostConnectionDoesNotUndoWhatTheClosureHasCommitted() async throws {
    try await withHosts { writer, client in
      let connection = try await client.cluster.patientWriter.connect()
      let failure = await error {
        try await connection.transaction { session in
          try session.execute("INSERT INTO t (id) VALUES (1); COMMIT")
          connection.close()
        }
      }
      #expect(failure?.code == .connectionLost && failure?.isOutcomeUnknown == true)
      #expect(try await writer.cluster.ids() == [1])
    }
  }

  @Test("When the writer's host vanishes, the outcome is unknown only where something may have been committed")
  func outcomes() async throws {
    try await withHosts { writer, client in
      var all: [any SQLConnection] = []
      for _ in 0..<5 { all.append(try await client.cluster.patientWriter.connect()) }
      let connections = all
      let insert = Self.numbers(to: 1000) + "INSERT INTO t (id) SELECT i FROM n RETURNING id"
      let committed = try await connections[0].source(of: insert, parameters: [])
      #expect(try await !committed.next().isEmpty)
      try await connections[1].execute("BEGIN")
      let tasks = [
        Task { _ = try await connections[1].rows(Self.endless) },
        Task { _ = try await connections[2].transaction(.read) { try $0.query(Self.endless) } },
        Task { _ = try await connections[3].execute("INSERT INTO t (id) " + Self.endless) },
      ]
      try await Task.sleep(for: .milliseconds(500))
      let probe = try await writer.cluster.patientWriter.connect()
      try await probe.execute("PRAGMA busy_timeout = 1")
      try await eventually("the INSERT holds the write lock") {
        await error { try await probe.execute("BEGIN IMMEDIATE; ROLLBACK") }?.code == .busy
      }
      probe.close()
      writer.vanish()
      var errors: [SQLError?] = []
      for task in tasks { errors.append(await error { try await task.value }) }
      errors.append(await error { try await connections[4].execute("INSERT INTO t (id) VALUES (0)") })
      errors.append(await error { _ = try await committed.next() })
      #expect(errors.allSatisfy { $0?.code == .connectionLost } && !connections.contains { $0.isUsable })
      #expect(errors.map { $0?.isOutcomeUnknown } == [false, false, true, false, true])
    }
  }

  @Test(arguments: [false, true]) func theLocksOfAHostThatHasVanishedAreFreed(isWithinBody: Bool) async throws {
    try await withHosts { writer, client in
      let connection = try await client.cluster.patientWriter.connect()
      let (isLocked, goesOn) = (Guarded(false), ThreadSignal())
      let task = Task {
        guard isWithinBody else {
          try await connection.execute("BEGIN; INSERT INTO t (id) VALUES (1)")
          return isLocked.withLock { $0 = true }
        }
        try await connection.transaction { session in
          try session.execute("INSERT INTO t (id) VALUES (1)")
          isLocked.withLock { $0 = true }
          goesOn.wait()
        }
      }
      defer { goesOn.raise() }
      try await eventually("it has the lock") { isLocked.withLock { $0 } }
      client.vanish()
      try await writer.cluster.insert(2)
      goesOn.raise()
      #expect(await error { try await task.value }?.code == (isWithinBody ? .connectionLost : nil))
      #expect(try await writer.cluster.ids() == [2])
      connection.close()
    }
  }
}
