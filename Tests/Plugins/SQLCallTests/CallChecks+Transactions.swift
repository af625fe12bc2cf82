import Borealis
import BorealisSystem
import BorealisTestSupport
import Testing

extension CallChecks {
  var transactionChecks: [@Sendable () async throws -> Void] {
    [
      aReadOnlyTransactionCannotWrite, aScriptReportsWhatItHasCommitted, aScriptThatHasCommittedNothingSaysSo,
      aClosureThatHasCommittedIsNotRepeated, aProcedureReportsWhatItMayHaveCommitted, anAbandonedStreamKeepsItsWrites,
      aCancelledTransactionStops, aCancelledCallLeavesAnOpenTransactionOpen, aTimeoutEndsTheWaitForALock,
      aScriptThatIsInterruptedBetweenStatementsIsSettled, aTimeoutEndsTheWaitForAQuorum,
      aClosureCannotWriteOutsideATransaction, aRoutineMayUseItsSession,
    ]
  }

  private func aReadOnlyTransactionCannotWrite() async throws {
    let connection = try await db.connect()
    defer { connection.close() }
    try await connection.execute("INSERT INTO t VALUES (1)")
    var writes = ["DELETE FROM t", "SELECT 1; DELETE FROM t", "COMMIT; DELETE FROM t", "DROP TABLE t"]
    if kind != .sqlite { writes.append("START TRANSACTION READ WRITE; DELETE FROM t") }
    for sql in writes {
      let error = try await failure { _ = try await connection.transaction(.read) { try $0.execute(sql) } }
      #expect(error.code == .readOnly && !error.isOutcomeUnknown, "\(error)")
    }
    try await connection.execute("INSERT INTO t VALUES (2)")
    #expect(try await ids() == [1, 2])
    guard kind == .sqlite else { return }
    let copied = try await connection.transaction(.read) { session in
      try session.execute("CREATE TEMP TABLE copy AS SELECT * FROM t; DELETE FROM copy WHERE id = 1")
      return try session.rows("SELECT * FROM copy").count
    }
    #expect(copied == 1)
    try await connection.execute("BEGIN IMMEDIATE")
    let nested = try await failure { _ = try await connection.transaction(.read) { try $0.execute("DELETE FROM t") } }
    #expect(nested.code == .readOnly)
    try await connection.execute("ROLLBACK")
  }

  private func aScriptReportsWhatItHasCommitted() async throws {
    var scripts = [
      "BEGIN; INSERT INTO t VALUES (1); COMMIT; BEGIN; INSERT INTO t VALUES (1); COMMIT",
      "BEGIN; INSERT INTO t VALUES (1); COMMIT; BEGIN",
    ]
    if kind != .postgreSQL { scripts.append("INSERT INTO t VALUES (1); INSERT INTO t VALUES (1)") }
    if kind == .sqlite { scripts.append("INSERT OR FAIL INTO t VALUES (1), (1)") }
    if isMySQL { scripts.append("BEGIN; INSERT INTO t VALUES (1); CREATE TABLE t (a INT)") }
    for sql in scripts {
      let error = try await failure { try await db.execute(sql) }
      #expect(error.isOutcomeUnknown, "\(error)")
      #expect(try await db.execute("DELETE FROM t") == 1, "\(sql)")
    }
  }

  private func aScriptThatHasCommittedNothingSaysSo() async throws {
    let scripts = [
      "BEGIN; INSERT INTO t VALUES (1); INSERT INTO t VALUES (1); COMMIT", "BEGIN; INSERT INTO t VALUES (1)",
      "INSERT INTO t VALUES (1), (1)", "CREATE TABLE t (a INT)",
    ]
    for sql in scripts {
      let error = try await failure { try await db.execute(sql) }
      #expect(!error.isOutcomeUnknown, "\(error)")
    }
    #expect(try await ids().isEmpty)
  }

  /// Runs a statement and then fails with a conflict, in up to three attempts, and returns their number.
  private func attempts(after sql: String) async throws -> Int {
    let count = Guarded(0)
    let error = try await failure {
      try await db.transaction(maxAttempts: 3) { (session: any SQLSession) throws -> Void in
        count.withLock { $0 += 1 }
        try session.execute("INSERT INTO t VALUES ($1)", count.withLock { $0 })
        try session.execute(sql)
        throw SQLError(.busy, "a conflict")
      }
    }
    #expect(try await db.execute("DELETE FROM t") == (error.isOutcomeUnknown ? 1 : 0), "\(sql): \(error)")
    return count.withLock { $0 }
  }
  private func aClosureThatHasCommittedIsNotRepeated() async throws {
    for sql in ["COMMIT", "SELECT 1; COMMIT; BEGIN"] { #expect(try await attempts(after: sql) == 1, "\(sql)") }
    #expect(try await attempts(after: "SELECT '; COMMIT'; SAVEPOINT a; ROLLBACK TO a") == 3)
    #expect(try await attempts(after: "CREATE TABLE implicit (a INT)") == (isMySQL ? 1 : 3))
  }

  private func aClosureCannotWriteOutsideATransaction() async throws {
    let insert: String = "INSERT INTO t VALUES (1)"
    for texts in [["ROLLBACK", insert], ["rollback", insert], ["COMMIT", insert], ["ROLLBACK; \(insert)"]] {
      _ = try await failure {
        try await db.transaction { (session: any SQLSession) throws -> Void in
          for sql in texts { try session.execute(sql) }
          throw SQLError(.engine, "the closure has failed")
        }
      }
      #expect(try await ids().isEmpty, "\(texts)")
    }
  }

  /// Only what a routine leaves for later calls is an error.
  private func aRoutineMayUseItsSession() async throws {
    guard kind != .sqlite else { return }
    let (working, locking): (String, String) =
      isMySQL
      ? ("BEGIN SET @s = 'DO 1'; PREPARE s FROM @s; EXECUTE s; END", "DO GET_LOCK('a', 0)")
      : (
        "LANGUAGE plpgsql AS 'BEGIN SET LOCAL ROLE pg_monitor; SET work_mem = 999; END'",
        "LANGUAGE sql AS 'SELECT pg_advisory_lock(1)'"
      )
    try await db.execute("CREATE PROCEDURE working() \(working)")
    try await db.execute("CREATE PROCEDURE locking() \(locking)")
    try await db.execute("CALL working()")
    let error = try await failure { try await db.execute("CALL locking()") }
    #expect(error.code == .invalidArgument && error.message.contains("locks") && !error.isRetryable, "\(error)")
    _ = try await db.transaction { try $0.execute("CALL locking()") }
  }

  private func aProcedureReportsWhatItMayHaveCommitted() async throws {
    guard kind != .sqlite else { return }
    let body = "BEGIN INSERT INTO t VALUES (1); COMMIT; INSERT INTO t VALUES (1); END"
    try await db.execute("CREATE PROCEDURE twice() " + (isMySQL ? body : "LANGUAGE plpgsql AS $$\(body)$$"))
    for sql in ["CALL twice()"] + (isMySQL ? [] : ["DO $$\(body)$$"]) {
      #expect(try await failure { try await db.execute(sql) }.isOutcomeUnknown, "\(sql)")
      #expect(try await db.execute("DELETE FROM t") == 1)
    }
    guard isMySQL else { return }
    try await db.execute("CREATE PROCEDURE harmless() SELECT 1")
    try await db.execute("CREATE PROCEDURE chained() COMMIT AND CHAIN")
    #expect(try await attempts(after: "CALL harmless()") == 3)
    #expect(try await attempts(after: "CALL chained()") == 1)
  }

  private func anAbandonedStreamKeepsItsWrites() async throws {
    let digits = "(" + (0...9).map { "SELECT \($0) AS i" }.joined(separator: " UNION ALL ") + ")"
    let numbers =
      "SELECT a.i * 1000 + b.i * 100 + c.i * 10 + d.i AS n FROM \(digits) a, \(digits) b, \(digits) c, \(digits) d"
    // The rows are larger than the buffers of a socket.
    let padding = kind == .sqlite ? "zeroblob(300)" : "repeat('x', 300)"
    let insert = "INSERT INTO t \(numbers) RETURNING id, \(padding)"
    var statements = kind == .mysql ? [] : [insert]
    if kind == .postgreSQL { statements.append("WITH added AS (\(insert)) SELECT * FROM added") }
    if isMySQL { statements.append("SELECT n, \(padding) FROM (\(numbers)) AS s; INSERT INTO t \(numbers)") }
    for sql in statements {
      var rows = db.query(sql).makeAsyncIterator()
      #expect(try await rows.next() != nil)
      #expect(try await db.execute("DELETE FROM t") == 10_000)
    }
  }

  private func aCancelledTransactionStops() async throws {
    for hasNextStatement in [true, false] {
      let (hasBegun, goesOn, hasContinued) = (Flag(), ThreadSignal(), Flag())
      let task = Task {
        try await db.transaction { (session: any SQLSession) throws -> Void in
          try session.execute("INSERT INTO t VALUES (1)")
          hasBegun.isOn = true
          goesOn.wait()
          guard hasNextStatement else { return }
          try session.execute("INSERT INTO t VALUES (2)")
          hasContinued.isOn = true
        }
      }
      try await waitUntil("the first row is inserted") { hasBegun.isOn }
      task.cancel()
      goesOn.raise()
      let error = try await failure { try await task.value }
      #expect(error.isCancelled && !error.isOutcomeUnknown && !hasContinued.isOn, "\(error)")
      #expect(try await ids().isEmpty)
    }
  }

  /// After most interrupts during a commit, the server neither continues the script nor finishes its reply.
  private func aScriptThatIsInterruptedBetweenStatementsIsSettled() async throws {
    guard isMySQL else { return }
    let script = (1...20_000).map { "INSERT INTO t VALUES (\($0))" }.joined(separator: "; ")
    for _ in 1...4 {
      let task = Task { try await db.execute(script) }
      try await waitUntil("the first row is stored") { try await !ids().isEmpty }
      task.cancel()
      if case .failure(let error) = await task.result { #expect((error as? SQLError)?.isOutcomeUnknown == true) }
      try await eventually("the call is settled", seconds: 120) { try await db.execute("DELETE FROM t") > 0 }
      #expect(try await ids().isEmpty)
    }
  }

  private func aCancelledCallLeavesAnOpenTransactionOpen() async throws {
    let connection = try await db.connect()
    defer { connection.close() }
    try await connection.execute("BEGIN")
    let task = Task {
      withUnsafeCurrentTask { $0?.cancel() }
      try await connection.execute("INSERT INTO t VALUES (1)")
    }
    #expect(try await failure { try await task.value }.isCancelled)
    #expect(connection.isInTransaction)
  }

  private func aTimeoutEndsTheWaitForALock() async throws {
    let holder = try await db.connect()
    defer { holder.close() }
    try await holder.execute("BEGIN; INSERT INTO t VALUES (1)")
    let hasty = db.with(statementTimeout: .milliseconds(200))
    let error = try await failure { _ = try await hasty.transaction { try $0.execute("INSERT INTO t VALUES (1)") } }
    #expect(error.isTimeout && !error.isOutcomeUnknown && !error.engineCode.contains("BUSY"), "\(error)")
    try await holder.execute("ROLLBACK")
    #expect(try await ids().isEmpty)
  }

  private func aTimeoutEndsTheWaitForAQuorum() async throws {
    let (hasty, nodes) = (db.with(statementTimeout: .milliseconds(500)), [NodeID(0), NodeID(1), NodeID(3)])
    let calls: [@Sendable () async throws -> Void] = [
      { try await hasty.execute("INSERT INTO t VALUES (1)") },
      { _ = try await hasty.transaction { try $0.execute("INSERT INTO t VALUES (1)") } },
      { for try await _ in hasty.query("INSERT INTO t VALUES (1)") {} },
    ]
    for call in calls {
      try await db.execute("INSERT INTO t VALUES (0); DELETE FROM t")
      try await eventually("the pool has a connection") { try await hasty.rows("SELECT * FROM t").isEmpty }
      for node in nodes { try await cluster.chaos.stopNode(node) }
      // On a slow machine, the timeout can expire before the commit.
      try await waitUntil("a commit is pending") {
        let error = try await failure(call)
        #expect(error.isTimeout, "\(error)")
        return error.isOutcomeUnknown
      }
      let early: [SQLRow]? = try? await hasty.rows("SELECT id FROM t")
      for node in nodes { try await cluster.chaos.startNode(node) }
      var first: [Int] = []
      try await eventually("the commit is settled") {
        first = try await ids()
        return true
      }
      let stored: Int = try await db.execute("DELETE FROM t")
      #expect(first.count == stored && (early?.count ?? stored) == stored)
    }
  }
}
