import Borealis
import BorealisCore

/// Generates the scenarios of one caller from a seed.
struct ScenarioGenerator {
  private let tables: Tables
  private var random: DeterministicGenerator
  private var lastKey: Int64 = 0
  private var dialect: Dialect { tables.dialect }

  init(_ tables: Tables, seed: UInt64) { (self.tables, random) = (tables, DeterministicGenerator(seed: seed)) }

  /// Returns a scenario that leaves the cluster alone.
  mutating func next() -> Scenario {
    switch number(0...19) {
    case 0: Scenario(name: "statement", calls: [Call(.single(chance(3) ? failing() : write()))])
    case 1, 2: Scenario(name: "values", calls: (0..<3).map { _ in Call(.single(expression())) })
    case 3: Scenario(name: "script", calls: [Call(script())])
    case 4: Scenario(name: "script of transactions", calls: [Call(scriptOfTransactions())])
    case 5: Scenario(name: "transaction", calls: [Call(transaction())])
    case 6:
      Scenario(name: "read-only", calls: [Call(.transaction(.read, [read(), chance(3) ? read() : write()], .commit))])
    case 7:
      Scenario(name: "own commit", calls: [Call(transactionWithOwnCommit(), .plainResultOrRefusal)])
    case 8: Scenario(name: "stream", calls: [Call(stream())])
    case 9: sessionChange(of: dialect.sessionChanges)
    case 10: chance(2) ? foreignKeys() : sessionWithinCall()
    case 11: lastInsert()
    case 12: interruptedTransaction()
    case 14: rowCounts()
    case 15: Scenario(name: "own end", calls: [Call(transactionWithOwnEnd(), .plainResultOrRefusal)])
    case 16: decimals()
    case 17 where dialect != .sqlite: chance(2) ? sessionChange(of: dialect.routineChanges) : functionInStream()
    case 13 where chance(3):
      Scenario(name: "NUL", calls: [Call(.single("UPDATE \(tables.item) SET v = v + 1\0 WHERE k = -5"), .refusal)])
    default:
      Scenario(
        name: "race with a timeout or a cancellation",
        calls: [Call(writingForm(), fault: chance(2) ? .timeout(moment()) : .cancellation(after: moment()))])
    }
  }
  /// Returns a scenario during which the writer is replaced.
  mutating func failover(isDuringCommit: Bool) -> Scenario {
    let fault: Call.Fault =
      isDuringCommit ? .killDuringCommit : pick([.kill(after: moment()), .killDuringCommit, .plannedFailover])
    return Scenario(name: "failover", calls: [Call(writingForm(), fault: fault)])
  }
  /// Returns a scenario whose commit has no write quorum.
  mutating func lostQuorum() -> Scenario {
    let form: Call.Form = chance(2) ? .single(insert()) : .transaction(.write, [insert(), write()], .commit)
    return Scenario(name: "lost quorum", calls: [Call(form, .interruption, fault: .lostQuorum(isCancelled: chance(2)))])
  }

  // MARK: Calls

  private mutating func writingForm() -> Call.Form {
    switch number(0...3) {
    case 0: .single(insert())
    case 1: script()
    case 2: scriptOfTransactions()
    default: transaction()
    }
  }
  private mutating func script() -> Call.Form { .script([insert(), write(), chance(2) ? failing() : write()]) }
  private mutating func scriptOfTransactions() -> Call.Form {
    let last: Statement = pick([write(), failing(), dialect.deadlock ?? failing()])
    return .script(["BEGIN", insert(), "COMMIT", "BEGIN", write(), last, "COMMIT"])
  }
  private mutating func transaction() -> Call.Form {
    let statements: [Statement] = [insert(), read(), chance(4) ? failing() : write()]
    return .transaction(.write, statements, pick([.commit, .commit, .abort, .deadlockOnce]))
  }
  private mutating func transactionWithOwnCommit() -> Call.Form {
    let statements: [Statement] = [increment(), "COMMIT", "BEGIN", chance(4) ? failing() : write()]
    return .transaction(.write, statements, pick([.commit, .abort, .deadlockOnce, .deadlockOnce]))
  }
  private mutating func transactionWithOwnEnd() -> Call.Form {
    let statements: [Statement] = [increment(), chance(3) ? "COMMIT" : "ROLLBACK", insert(), write()]
    return .transaction(.write, statements, pick([.abort, .abort, .commit, .deadlockOnce]))
  }
  /// The count of a statement that changes no rows must not be that of an earlier one.
  private mutating func rowCounts() -> Scenario {
    let index: String = "counted_\(tables.caller)"
    let drop: Statement = "DROP INDEX \(index)"
    var forms: [Call.Form] = [
      .single(insert()), .single(read().discardingRows), .script([insert(), read().discardingRows]),
      .transaction(.write, [insert(), read().discardingRows], .commit),
    ]
    // MySQL commits DDL at once, so a failover could leave the index in only one cluster.
    if !dialect.isMySQL {
      forms.append(.transaction(.write, [insert(), "CREATE INDEX \(index) ON \(tables.child) (k)", drop], .commit))
    }
    if dialect.hasReturning {
      forms.append(.single(Statement("INSERT INTO \(tables.bulk) VALUES ($1), ($2) RETURNING n", 1, 2).discardingRows))
    }
    return Scenario(name: "row counts", calls: forms.map { Call($0) })
  }
  private mutating func decimals() -> Scenario {
    var calls: [Call] = [
      Statement("SELECT CASE WHEN $1 <= $2 THEN 1 ELSE 0 END", decimal(), decimal()),
      Statement("SELECT count(*) FROM \(tables.item) HAVING sum(v) + 50 > $1", decimal()),
      Statement("SELECT CASE WHEN (max(k) + 7) / $1 > 0 THEN 1 ELSE 0 END FROM \(tables.item)", decimal()),
      Statement("UPDATE \(tables.item) SET v = v + 1 WHERE $1 <= $2", decimal(), decimal()),
    ].map { Call(.single($0)) }
    if dialect == .postgresql {
      let comparison = Statement("SELECT '{\"n\": 9}'::jsonb ->> 'n' > $1", chance(2) ? integer() : decimal())
      calls.append(Call(.single(comparison), .plainResultOrRefusal))
      calls.append(Call(.single(Statement("SELECT '[4, 5]'::jsonb ->> $1", .integer(number(0...2))))))
    }
    return Scenario(name: "decimals", calls: calls)
  }
  private func functionInStream() -> Scenario {
    let form: Call.Form = .stream("SELECT \(tables.addBulk), \(dialect.longText) \(source)", taking: 1)
    return Scenario(name: "function in a stream", calls: [Call(form)])
  }
  /// So many rows that a stream of long ones exceeds the buffers between the server and the caller.
  private var source: String {
    let ten: String = "(SELECT 0 AS n" + (1...9).map { " UNION ALL SELECT \($0)" }.joined() + ")"
    return "FROM \(ten) a, \(ten) b, \(ten) c, \(ten) d WHERE d.n < 4"
  }
  private mutating func stream() -> Call.Form {
    let taking: Int = Int(number(1...3))
    guard dialect.hasReturning, !chance(3) else {
      return .stream(chance(2) ? read() : "SELECT \(dialect.longText) \(source)", taking: taking)
    }
    return .stream("INSERT INTO \(tables.bulk) SELECT a.n \(source) RETURNING \(dialect.longText)", taking: taking)
  }
  private mutating func sessionChange(of changes: [(change: Statement, probe: Statement)]) -> Scenario {
    let (change, probe) = pick(changes)
    let calls: [Call] = [Call(.single(change), .plainResultOrRefusal), Call(.single(probe), endsSession: true)]
    return Scenario(name: "session state", calls: calls)
  }
  private mutating func foreignKeys() -> Scenario {
    let orphan: Call = Call(.single(Statement("INSERT INTO \(tables.child) VALUES ($1)", -7)))
    let settings: [Call] = [true, false].map { Call(.single(dialect.foreignKeys($0)), .plainResultOrRefusal) }
    var last: Call = orphan
    last.endsSession = true
    return Scenario(name: "foreign keys", calls: [settings[0], orphan, settings[1], last])
  }
  private mutating func sessionWithinCall() -> Scenario {
    let (create, probe) = dialect.sessionChanges[0]
    let table: String = "\(dialect.schema)scratch"
    let statements: [Statement] = [
      create, "INSERT INTO \(table) VALUES (5)", "UPDATE \(tables.item) SET v = v + (SELECT max(n) FROM \(table))",
    ]
    let form: Call.Form = chance(2) ? .script(statements) : .transaction(.write, statements, .commit)
    return Scenario(name: "session state within a call", calls: [Call(form, endsSession: true), Call(.single(probe))])
  }
  private mutating func lastInsert() -> Scenario {
    let query: Statement = "SELECT k FROM \(tables.item) WHERE id = \(dialect.lastInsertID)"
    let expectation: Call.Expectation = dialect == .sqlite ? .plainResult : .plainResultOrRefusal
    return Scenario(name: "last insert", calls: [Call(.single(insert())), Call(.single(query), expectation)])
  }
  private mutating func interruptedTransaction() -> Scenario {
    guard chance(2) else {
      let form: Call.Form = .transaction(.write, [insert(), write(), write()], .cancel(before: Int(number(1...2))))
      return Scenario(name: "cancelled transaction", calls: [Call(form, .interruption)])
    }
    let statements: [Statement] = [insert(), dialect.endless(on: tables.item)]
    let form: Call.Form = chance(2) ? .script(statements) : .transaction(.write, statements, .commit)
    let fault: Call.Fault = chance(2) ? .timeout(.milliseconds(100)) : .cancellation(after: .milliseconds(100))
    return Scenario(name: "endless statement", calls: [Call(form, .interruption, fault: fault)])
  }

  // MARK: Statements

  private mutating func insert() -> Statement {
    lastKey += 1
    return Statement("INSERT INTO \(tables.item) (k, v) VALUES ($1, $2)", .integer(lastKey), .integer(number(0...99)))
  }
  private func increment() -> Statement { "UPDATE \(tables.item) SET v = v + 1" }
  private mutating func write() -> Statement {
    switch number(0...4) {
    case 0: insert()
    case 1: Statement("DELETE FROM \(tables.item) WHERE k = $1", .integer(number(1...max(1, lastKey))))
    case 2: Statement("UPDATE \(tables.item) SET v = v + 1 WHERE $1 <= $2", integer(), integer())
    default: increment()
    }
  }
  private mutating func read() -> Statement {
    Statement("SELECT k, v FROM \(tables.item) WHERE k <= $1 ORDER BY k", .integer(number(0...lastKey)))
  }
  private mutating func failing() -> Statement {
    pick([
      "INSERT INTO \(tables.item) (k, v) VALUES (0, 0)", "UPDATE \(tables.item) SET missing = 1",
      "INSERT INTO \(tables.item) (k, v) VALUES (-9, NULL)",
    ])
  }
  private mutating func expression() -> Statement {
    let (left, right): (SQLValue, SQLValue) = chance(3) ? (real(), real()) : (integer(), integer())
    switch number(0...5) {
    case 0: return Statement("SELECT CASE WHEN $1 <= $2 THEN 1 ELSE 0 END", left, right)
    case 1: return Statement("SELECT \(dialect.greatest)($1, $2)", left, right)
    case 2: return Statement("SELECT $1 - $2", left, right)
    case 3: return Statement("SELECT substr($1, $2)", text(), .integer(number(1...3)))
    case 4: return Statement("SELECT count(*) FROM \(tables.item) WHERE v + 1 > $1", left)
    default: return Statement("SELECT $1", pick([left, text(), .null, .blob([0, 39, 255]), .integer(.max)]))
    }
  }

  // MARK: Values

  /// These numbers have another order as text.
  private mutating func integer() -> SQLValue { .integer(pick([-30, -4, 0, 9, 10, 25, 100, 5_000_000_000])) }
  private mutating func real() -> SQLValue { .real(pick([-10.5, -2.25, 0.5, 9.75, 10.5, 100.125])) }
  private mutating func decimal() -> SQLValue {
    .decimal(pick(["-10.5", "-2", "0.00001", "9.75", "25", "100", "3.3333333333333333333333"]))
  }
  private mutating func text() -> SQLValue { .text(pick(["", "100", "it's", "a\\b", "$1; --", "größer"])) }
  /// A delay of about the time that a call takes.
  private mutating func moment() -> Duration { .microseconds(1 << number(6...14)) }
  private mutating func number(_ range: ClosedRange<Int64>) -> Int64 { Int64.random(in: range, using: &random) }
  private mutating func chance(_ count: Int64) -> Bool { number(1...count) == 1 }
  private mutating func pick<Element>(_ all: [Element]) -> Element { all[Int(number(0...Int64(all.count - 1)))] }
}
