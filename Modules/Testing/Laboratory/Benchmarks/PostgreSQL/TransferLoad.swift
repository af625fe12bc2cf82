import Borealis
import BorealisPostgreSQL
import Foundation
import Synchronization

/// A workload that can run for hours without growing the database.
///
/// Clients transfer money between accounts and record each transfer in a ledger. `audit` compares the ledger with the
/// acknowledged transfers, and deletes the verified rows.
final class TransferLoad: Sendable {
  private struct Client: Sendable {
    /// The number of the current or next transfer; all lower numbers have finished.
    var number = 1
    /// The total number of acknowledged transfers.
    var count = 0
    /// The transfers that were acknowledged since the last audit.
    var acknowledged: [Int] = []
    /// All transfers whose outcome is unknown, including those before the last audit.
    var unknown: Set<Int> = []
    var last = ContinuousClock.now
    var longest = Duration.zero
  }
  /// The counts of all clients since the start.
  struct Totals: Sendable {
    var audited = 0
    /// The consistency violations found.
    var problems: [String] = []
  }
  private let cluster: Cluster
  private let accounts: Int
  private let seed: UInt64
  private let clients: Mutex<[Client]>
  private let seen = Mutex(Totals())
  private let isOver = Atomic(false)
  /// One network connection per client, or none if the clients use the cluster's API.
  private let outside: [AddressClient]

  /// Creates a workload whose clients connect to `endpoint`, or use the cluster's API if it is nil.
  init(_ cluster: Cluster, clients: Int, accounts: Int, seed: UInt64, through endpoint: ConnectionTarget? = nil) {
    self.cluster = cluster
    outside = endpoint.map { endpoint in (0..<clients).map { _ in AddressClient(endpoint) } } ?? []
    self.accounts = accounts
    self.seed = seed
    self.clients = Mutex(Array(repeating: Client(), count: clients))
  }
  var totals: Totals { seen.withLock { $0 } }
  func stop() { isOver.store(true, ordering: .releasing) }
  private var goesOn: Bool { !isOver.load(ordering: .acquiring) }

  func prepare() async throws {
    let writer = cluster.writer
    try await writer.execute(
      "CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL, filler char(84) NOT NULL DEFAULT '')")
    try await writer.execute("INSERT INTO accounts SELECT i, 0 FROM generate_series(1, $1) i", accounts)
    try await writer.execute("CREATE TABLE ledger (client int, number int, PRIMARY KEY (client, number))")
    try await writer.execute("VACUUM ANALYZE")
  }

  /// Runs until `stop`.
  func run() async {
    let count = clients.withLock { $0.count }
    await withTaskGroup(of: Void.self) { group in
      for client in 0..<count { group.addTask { await self.transfer(client) } }
    }
  }

  private func transfer(_ client: Int) async {
    var random = DeterministicGenerator(seed: seed &* 1000 &+ UInt64(client))
    while goesOn {
      let number = clients.withLock { $0[client].number }
      // Accounts are locked in ascending order, so transfers cannot deadlock.
      let (a, b) = (1 + Int(random.below(UInt64(accounts))), 1 + Int(random.below(UInt64(accounts))))
      let (low, high, amount) = (min(a, b), max(a, b), Int(random.below(200)) - 100)
      do {
        try await transaction(client) { db in
          try db.execute("UPDATE accounts SET balance = balance - $1 WHERE id = $2", amount, low)
          try db.execute("UPDATE accounts SET balance = balance + $1 WHERE id = $2", amount, high)
          try db.execute("INSERT INTO ledger VALUES ($1, $2)", client, number)
        }
        let now = ContinuousClock.now
        clients.withLock { clients in
          clients[client].acknowledged.append(number)
          clients[client].count += 1
          clients[client].longest = max(clients[client].longest, now - clients[client].last)
          clients[client].last = now
          clients[client].number = number + 1
        }
      } catch {
        let isUnknown = (error as? SQLError)?.isOutcomeUnknown ?? true
        clients.withLock { clients in
          if isUnknown { clients[client].unknown.insert(number) }
          clients[client].number = number + 1
        }
        try? await Task.sleep(for: .milliseconds(2))
      }
    }
    if !outside.isEmpty { outside[client].close() }
  }
  private func transaction(_ client: Int, _ body: @escaping @Sendable (any SQLSession) throws -> Void) async throws {
    guard outside.isEmpty else { return try await outside[client].transaction(body) }
    try await cluster.writer.transaction(.write, body)
  }

  // MARK: Pauses

  /// The number of acknowledged transfers of each client.
  var counts: [Int] { clients.withLock { $0.map { $0.count } } }
  func forgetPauses() { clients.withLock { for i in $0.indices { $0[i].longest = .zero } } }
  /// The longest time that any client was without an acknowledgement since `forgetPauses`, in milliseconds.
  var longestPause: Double {
    let now = ContinuousClock.now
    return clients.withLock { clients in
      clients.map { max($0.longest, now - $0.last).seconds * 1000 }.max() ?? 0
    }
  }

  // MARK: Auditing

  /// Compares the ledger with what was acknowledged since the last audit, and deletes the compared rows.
  func audit() async throws {
    for client in clients.withLock({ $0.indices }) {
      // All transfers before the one in progress have finished.
      let (acknowledged, unknown, end) = clients.withLock { clients in
        defer { clients[client].acknowledged = [] }
        return (Set(clients[client].acknowledged), clients[client].unknown, clients[client].number)
      }
      let rows = try await withRetries {
        try await self.cluster.writer.rows("SELECT number FROM ledger WHERE client = $1 AND number < $2", client, end)
      }
      let there = Set(try rows.map { try $0.get(0, as: Int.self) })
      let lost = acknowledged.subtracting(there)
      let invented = there.subtracting(acknowledged).subtracting(unknown)
      seen.withLock { seen in
        seen.audited += acknowledged.count
        if let first = lost.min() {
          seen.problems.append("client \(client): \(lost.count) acknowledged transfers are lost, starting at \(first)")
        }
        if let first = invented.min() {
          seen.problems.append(
            "client \(client): \(invented.count) rejected transfers are present, starting at \(first)")
        }
      }
      _ = try await withRetries {
        try await self.cluster.writer.execute("DELETE FROM ledger WHERE client = $1 AND number < $2", client, end)
      }
    }
    let rows = try await withRetries {
      try await self.cluster.writer.rows("SELECT sum(balance)::bigint, count(*) FROM accounts")
    }
    if try rows[0].get(0, as: Int.self) != 0 || rows[0].get(1, as: Int.self) != accounts {
      seen.withLock { $0.problems.append("the accounts add up to \(rows[0]) instead of 0 and \(accounts)") }
    }
  }
  /// Runs a statement that is safe to repeat, and retries it for up to three minutes.
  private func withRetries<T>(_ body: () async throws -> T) async throws -> T {
    let deadline = ContinuousClock.now + .seconds(180)
    while true {
      do { return try await body() } catch {
        guard ContinuousClock.now < deadline else { throw BenchError("still failing after three minutes: \(error)") }
        try await Task.sleep(for: .milliseconds(20))
      }
    }
  }
}
