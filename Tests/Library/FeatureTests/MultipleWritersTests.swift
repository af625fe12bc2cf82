import BorealisMachines
import BorealisSystem
import BorealisTestSupport
import Testing

@Suite("Several writers") struct MultipleWritersTests {
  private typealias Step = ListAppendHistory.Step

  /// Runs `body` with a writer and a reader in `eu`, two readers in `us`, and the table `t`.
  private func withRegions(
    _ writers: MultipleWriters = MultipleWriters(), _ body: (Cluster, Cluster) async throws -> Void
  )
    async throws
  {
    let database = try await GlobalDatabase.start(
      ClusterConfiguration("shop") {
        Region("eu") {
          Writer(identifier: "eu-1")
          Reader(identifier: "eu-2")
        }
        Region("us") {
          Reader(identifier: "us-1")
          Reader(identifier: "us-2")
        }
        Link(delay: .milliseconds(3))
        writers
      })
    var failure: (any Error)?
    do {
      let (eu, us) = (try database.region("eu"), try database.region("us"))
      try await eu.writer.patient.execute(
        "CREATE TABLE t (id INTEGER PRIMARY KEY, v NOT NULL); INSERT INTO t VALUES (-1, 0)")
      for reader in [us.instance("us-1"), us.instance("us-2")] {
        try await eventually("the reader has the table") { try await reader.integer("SELECT count(*) FROM t") == 1 }
      }
      try await body(eu, us)
    } catch { failure = error }
    await database.stop()
    if let failure { throw failure }
  }

  /// Runs a transaction of random steps, whose appends write back the list that the client has read.
  private static func listAppend(on endpoint: ClusterEndpoint, keys: Range<Int>, number: Int) async throws -> [Step] {
    let plan = (0..<Int.random(in: 1...4)).map {
      (key: Int.random(in: keys), number: Bool.random() ? number + $0 : nil)
    }
    return try await endpoint.transaction { db in
      try plan.flatMap { key, number -> [Step] in
        let text: String = try db.query("SELECT v FROM t WHERE id = $1", key).first?.get(0) ?? ""
        let read = Step.read(key: key, text.split(separator: " ").compactMap { Int($0) })
        guard let number else { return [read] }
        try db.execute("INSERT OR REPLACE INTO t VALUES ($1, $2)", key, "\(text) \(number)")
        return [read, .append(key: key, number)]
      }
    }
  }
  private func anomalies(_ writers: MultipleWriters, rounds: Int, failovers: Int) async throws -> [String] {
    var found: [String] = []
    try await withRegions(writers) { eu, us in
      let endpoints = [eu.instance("eu-1"), eu.instance("eu-2"), us.instance("us-1"), us.instance("us-2")].map(
        \.patient)
      let (history, clock) = (Guarded(ListAppendHistory()), Guarded(0))
      try await withThrowingDiscardingTaskGroup { group in
        for (client, endpoint) in (endpoints + endpoints).enumerated() {
          group.addTask {
            for round in 0..<rounds {
              let begin = clock.withLock { exchange(&$0, with: $0 + 1) }
              // The keys change with time, which keeps the lists short.
              let steps = try await Self.listAppend(
                on: endpoint, keys: begin / 200..<begin / 200 + 12, number: (client * rounds + round) * 4)
              let end = clock.withLock { exchange(&$0, with: $0 + 1) }
              history.withLock { $0.transactions.append(.init(steps: steps, time: begin...end)) }
            }
          }
        }
        for done in 0..<failovers {
          try await waitUntil {
            history.withLock { $0.transactions.count } >= 8 * rounds * (done + 1) / (failovers + 1)
          }
          _ = try await eu.failover()
        }
      }
      let lists = try await eu.writer.patient.rows("SELECT id, v FROM t WHERE id >= 0").map { row in
        (try row.get(0, as: Int.self), try row.get(1, as: String.self).split(separator: " ").compactMap { Int($0) })
      }
      found = history.withLock { $0.anomalies(final: Dictionary(uniqueKeysWithValues: lists)) }
    }
    return found
  }

  @Test func fourInstancesInTwoRegionsAreStrictlySerializable() async throws {
    let rounds = environment("BOREALIS_ROUNDS", default: 60)
    #expect(try await anomalies(MultipleWriters(), rounds: rounds, failovers: rounds / 30).prefix(5) == [])
  }
  @Test func theCheckerRejectsAWriterThatDoesNotValidate() async throws {
    var planted = MultipleWriters()
    planted.skipsValidation = true
    #expect(try await anomalies(planted, rounds: 30, failovers: 0) != [])
  }
  @Test func theCheckerFindsWriteSkewAndStaleReads() {
    func check(_ first: [Step], _ second: [Step], at time: ClosedRange<Int>) -> [String] {
      ListAppendHistory(transactions: [.init(steps: first, time: 0...2), .init(steps: second, time: time)])
        .anomalies(final: [1: [10], 2: [20]])
    }
    let blind: [Step] = [.read(key: 1, []), .append(key: 2, 20)]
    #expect(check([.append(key: 1, 10)], blind, at: 1...3) == [])
    #expect(check([.append(key: 1, 10)], blind, at: 3...4) != [])
    #expect(check([.read(key: 2, []), .append(key: 1, 10)], blind, at: 1...3) != [])
  }

  @Test func anOpenTransactionHoldsNoLockAndAConflictIsReported() async throws {
    try await withRegions { eu, us in
      let connection = try await us.writer.patient.connect()
      for changesSameRow in [false, true] {
        try await connection.execute("BEGIN")
        let before: Int = try await connection.rows("SELECT v FROM t WHERE id = -1")[0].get(0)
        try await connection.execute("UPDATE t SET v = $1 WHERE id = -1", before + 1)
        #expect(try await connection.rows("SELECT changes()")[0][0] == 1)
        try await eu.writer.execute("INSERT OR REPLACE INTO t VALUES ($1, 50)", changesSameRow ? -1 : 7)
        var code: SQLError.Code?
        do throws(SQLError) { try await connection.execute("COMMIT") } catch { code = error.code }
        #expect(code == (changesSameRow ? .busy : nil) && !connection.isInTransaction)
        #expect(try await eu.writer.integer("SELECT v FROM t WHERE id = -1") == (changesSameRow ? 50 : 1))
      }
    }
  }
  @Test func rowidsErrorsAndRandomValuesAreThoseOfTheWriter() async throws {
    try await withRegions { eu, us in
      let connection = try await us.writer.patient.connect()
      try await connection.execute("INSERT INTO t VALUES (40, 0)")
      try await connection.execute("INSERT INTO t VALUES (41, last_insert_rowid())")
      #expect(try await eu.writer.integer("SELECT v FROM t WHERE id = 41") == 40)

      let returned = try await us.writer.rows("INSERT INTO t VALUES (42, random()) RETURNING v")
      #expect(try await eu.writer.rows("SELECT v FROM t WHERE id = 42") == returned)
      let error = await #expect(throws: SQLError.self) { try await us.writer.execute("INSERT INTO t VALUES (42, 0)") }
      #expect(error?.code == .constraint)
      await #expect(throws: CancellationError.self) {
        try await us.writer.transaction { db in
          try db.execute("DELETE FROM t")
          throw CancellationError()
        }
      }
      // A closure that hides a COMMIT in its text cannot be validated, and is applied once under the lock.
      _ = try await us.writer.transaction { try $0.execute("INSERT INTO t (v) VALUES (1); COMMIT") }
      #expect(try await eu.writer.integer("SELECT count(*) FROM t") == 5)
      let partial = await #expect(throws: SQLError.self) {
        try await us.writer.transaction(maxAttempts: 3) { db in
          try db.execute("INSERT INTO t (v) VALUES (1); COMMIT")
          throw SQLError(.busy, "a conflict")
        }
      }
      #expect(partial?.isOutcomeUnknown == true)
      #expect(try await eu.writer.integer("SELECT count(*) FROM t") == 6)
    }
  }
  @Test func largeTransactionsAndSchemaChangesAreAppliedOnce() async throws {
    try await withRegions { eu, us in
      try await us.writer.patient.transaction { db in
        try db.execute("CREATE TABLE large (v)")
        for _ in 0..<6 {
          try db.execute("INSERT INTO large VALUES ($1)", SQLValue.blob([UInt8](repeating: 7, count: 1 << 20)))
        }
      }
      try await us.writer.execute("INSERT INTO large \(numbers(6000)) SELECT zeroblob(4000) FROM n")
      #expect(try await eu.writer.integer("SELECT count(*) FROM large") == 6006)
    }
  }

  @Test func anAttemptThatWasGivenUpCannotCommit() async throws {
    try await withCluster {
      Writer()
    } body: { cluster in
      try await cluster.writer.execute("CREATE TABLE t (v)")
      func send(_ request: SQLValue) async throws -> Bool {
        try await cluster.writer.rows(TransactionRecord.statement, request).first?[0] == 1
      }
      var record = TransactionRecord()
      _ = record.add("INSERT INTO t VALUES (?)", ["ü"], isQuery: false, .changes(1))
      _ = record.add("SELECT v FROM t", [], isQuery: true, .rows([SQLRow(columns: ["v"], values: ["ü"])]))
      let (late, stored) = (CommitTicket(client: 5, attempt: 1), SQLValue.blob(try fixture("transaction-record-1.hex")))
      #expect(record.request(late.next, commits: true) == stored)

      #expect(try await !cluster.writer.transaction { try late.resolve(in: $0) })
      await #expect(throws: SQLError.self) { try await send(record.request(late, commits: true)) }
      #expect(try await send(stored))
      await #expect(throws: SQLError.self) { try await send(stored) }
      await #expect(throws: SQLError.self) { try await send(.blob([2, 1])) }
      #expect(try await cluster.writer.transaction { try late.next.resolve(in: $0) })
      #expect(try await cluster.writer.integer("SELECT count(*) FROM t") == 1)

      var decimals = TransactionRecord()
      _ = decimals.add("UPDATE t SET v = 1 WHERE ? <= ?", [.decimal("9"), .decimal("10")], isQuery: false, .changes(1))
      #expect(try await send(decimals.request(late.next.next, commits: true)))
    }
  }
}
