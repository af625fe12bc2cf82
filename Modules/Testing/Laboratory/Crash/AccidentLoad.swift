import Borealis
import Synchronization

/// The workload of a child process that tests a cluster under faults.
///
/// It runs on SQLite and PostgreSQL. Each transaction adds a ledger row and increments a counter. A client retries
/// until its transaction is acknowledged, and then prints a line for the parent process that runs the test.
final class AccidentLoad: Sendable {
  static let clients = 4
  private let cluster: Cluster
  /// The last transaction of each client that is known to be committed.
  private let last = Mutex([Int](repeating: 0, count: clients))
  private let tasks = Mutex<[Task<Void, Never>]>([])
  private let isPaused = Atomic(false)

  init(_ cluster: Cluster) { self.cluster = cluster }

  /// The total number of transactions that are known to be committed.
  var count: Int { last.withLock { $0.reduce(0, +) } }

  func makeTables() async throws {
    try await cluster.writer.execute("CREATE TABLE ledger (client int, number int, PRIMARY KEY (client, number))")
    try await cluster.writer.execute("CREATE TABLE counter (n int)")
    try await cluster.writer.execute("INSERT INTO counter VALUES (0)")
  }

  /// Checks that the ledger has no gaps and matches the counter, and prints each client's last transaction.
  func audit() async throws {
    for client in 0..<Self.clients {
      let row = try await cluster.writer.rows(
        "SELECT count(*), coalesce(max(number), 0) FROM ledger WHERE client = \(client)" as String)[0]
      let (rows, highest) = (try row.get(0, as: Int.self), try row.get(1, as: Int.self))
      guard rows == highest else { throw BenchError("client \(client) has \(rows) transactions up to \(highest)") }
      last.withLock { $0[client] = highest }
      say("found \(client) \(highest)")
    }
    let counted = try await cluster.writer.rows("SELECT n FROM counter")[0].get(0, as: Int.self)
    guard counted == count else {
      throw BenchError("the counter is \(counted), but the ledger has \(count) transactions")
    }
  }

  func start() {
    isPaused.store(false, ordering: .relaxed)
    tasks.withLock { $0 = (0..<Self.clients).map { client in Task { await self.work(client) } } }
  }
  /// Stops the clients, and returns when no transaction is in progress.
  func pause() async {
    isPaused.store(true, ordering: .relaxed)
    for task in tasks.withLock({ $0 }) { await task.value }
  }

  /// Waits until each client has had some more transactions acknowledged.
  func awaitCommits(_ when: String) async throws {
    say("step commits \(when)")
    let before = last.withLock { $0 }
    while !zip(last.withLock { $0 }, before).allSatisfy({ $0 > $1 + 10 }) {
      try await Task.sleep(for: .milliseconds(10))
    }
  }

  private func work(_ client: Int) async {
    while !isPaused.load(ordering: .relaxed) {
      let number = last.withLock { $0[client] } + 1
      let insert = "INSERT INTO ledger VALUES (\(client), \(number)) ON CONFLICT DO NOTHING"
      while (try? await add(insert)) == nil { try? await Task.sleep(for: .milliseconds(5)) }
      last.withLock { $0[client] = number }
      say("acked \(client) \(number)")
    }
  }
  private func add(_ insert: String) async throws {
    try await cluster.writer.transaction(.write) { session in
      // An earlier attempt with an unknown outcome may already have inserted the row.
      let added = try session.execute(insert, parameters: [])
      try session.execute("UPDATE counter SET n = n + \(added)", parameters: [])
    }
  }
}
