import BorealisMachines

/// Runs bank transfers from a Region with an 80 ms round trip to the writer, without and then with `MultipleWriters`.
///
/// With that option, a transaction runs in the client's Region first, and is then sent to the writer as a whole.
///
///     swift run -c release SeveralWriters [SECONDS]
@main
struct SeveralWriters {
  static let accounts = 100_000

  /// Runs one transfer, whose closure is repeated after a conflict and so must have no effect outside the database.
  static func transfer(on endpoint: ClusterEndpoint) async throws {
    let (from, to) = (Int.random(in: 1...accounts), Int.random(in: 1...accounts))
    try await endpoint.transaction { db in
      let balance: Int = try db.query("SELECT balance FROM accounts WHERE id = $1", from)[0].get(0)
      guard balance >= 10, try !db.query("SELECT 1 FROM accounts WHERE id = $1", to).isEmpty else { return }
      try db.execute("UPDATE accounts SET balance = $1 WHERE id = $2", balance - 10, from)
      try db.execute("UPDATE accounts SET balance = balance + 10 WHERE id = $1", to)
      try db.execute("INSERT INTO transfers (source, target) VALUES ($1, $2)", from, to)
    }
  }
  /// Returns the commits per second and the median latency in milliseconds, without transfers that time out on a lock.
  static func load(_ endpoint: ClusterEndpoint, clients: Int, for time: Duration) async throws -> (rate: Int, p50: Int)
  {
    let begin = ContinuousClock.now
    let latencies = try await withThrowingTaskGroup { group in
      for _ in 0..<clients {
        group.addTask {
          var latencies: [Duration] = []
          while .now < begin + time {
            do {
              latencies.append(try await ContinuousClock().measure { try await transfer(on: endpoint) })
            } catch let error as SQLError where error.code == .busy { continue }
          }
          return latencies
        }
      }
      return try await group.reduce([], +).sorted()
    }
    let median = latencies.isEmpty ? .zero : latencies[latencies.count / 2]
    return (Int(Double(latencies.count) * (.seconds(1) / (.now - begin))), Int(median / .milliseconds(1)))
  }

  static func run(hasMultipleWriters: Bool, for time: Duration) async throws {
    let database = try await GlobalDatabase.start(
      ClusterConfiguration("bank") {
        Region("europe") { Writer(.provisioned(.localMedium)) }
        Region("america") { Reader(.provisioned(.localMedium)) }
        Link(delay: .milliseconds(40))
        if hasMultipleWriters { MultipleWriters() }
      })
    let (near, far) = (try database.region("europe"), try database.region("america"))
    try await near.writer.execute(
      """
      CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL);
      CREATE TABLE transfers (id INTEGER PRIMARY KEY, source, target);
      WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(accounts))
      INSERT INTO accounts SELECT i, 100 FROM n
      """)
    _ = try await far.reader.with(consistency: .global).rows("SELECT sum(balance) FROM accounts")

    print(hasMultipleWriters ? "With MultipleWriters:" : "With one writer, to which America forwards each statement:")
    print(
      "  1 client in America:   \(try await load(far.writer, clients: 1, for: time).p50) ms for a transfer (median)")
    // Without `MultipleWriters`, more clients would only wait for SQLite's single write lock.
    let clients = hasMultipleWriters ? 32 : 2
    print("  \(clients) clients in America: \(try await load(far.writer, clients: clients, for: time).rate) commits/s")
    var (alone, beside) = (0, 0)
    for _ in 0..<4 {
      alone += try await load(near.writer, clients: 1, for: time / 2).rate / 4
      async let distant = load(far.writer, clients: 1, for: time / 2)
      beside += try await load(near.writer, clients: 1, for: time / 2).rate / 4
      _ = try await distant
    }
    print("  1 client in Europe:    \(alone) commits/s alone, and \(beside) beside a client in America")

    let total: Int = try await near.writer.rows("SELECT sum(balance) FROM accounts")[0].get(0)
    precondition(total == 100 * accounts, "the transfers have changed the total")
    await database.stop()
  }

  static func main() async throws {
    let seconds = CommandLine.arguments.dropFirst().first.flatMap { Double($0) } ?? 1
    for isOn in [false, true] { try await run(hasMultipleWriters: isOn, for: .seconds(seconds)) }
  }
}
