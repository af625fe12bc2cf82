// Tests an application against an in-memory cluster, with a failover in the middle of a commit.
//
//     swift run -c release TestYourApp
//
// Output:
//
//     careful bank: three transfers through three failovers, each exactly once
//     hasty bank: the bank confirmed transfers of 10, but transferred 20
//     timid bank: the bank confirmed transfers of 0, but transferred 10

import Borealis

/// The application, which must transfer money exactly once for each idempotency key.
protocol Bank: Sendable {
  init(_ database: ClusterEndpoint)
  func transfer(_ amount: Int, from: Int, to: Int, key: String) async throws
}

/// Retries after an unknown outcome, and first checks whether the key has already been processed.
struct CarefulBank: Bank {
  let database: ClusterEndpoint
  init(_ database: ClusterEndpoint) { self.database = database }
  func transfer(_ amount: Int, from: Int, to: Int, key: String) async throws {
    while true {
      do {
        return try await database.transaction { db in
          guard try db.query("SELECT 1 FROM done WHERE key = $1", key).isEmpty else { return }
          try db.execute("INSERT INTO done VALUES ($1)", key)
          try move(amount, from, to, db)
        }
      } catch let error as SQLError where error.isRetryable || error.isOutcomeUnknown { continue }
    }
  }
}

/// Retries after every error, so a transfer that was committed despite the error is made twice.
struct HastyBank: Bank {
  let database: ClusterEndpoint
  init(_ database: ClusterEndpoint) { self.database = database }
  func transfer(_ amount: Int, from: Int, to: Int, key: String) async throws {
    while true {
      do { return try await database.transaction { try move(amount, from, to, $0) } } catch is SQLError { continue }
    }
  }
}

/// Reports every error as a failure, although the money may have been transferred.
struct TimidBank: Bank {
  let database: ClusterEndpoint
  init(_ database: ClusterEndpoint) { self.database = database }
  func transfer(_ amount: Int, from: Int, to: Int, key: String) async throws {
    try await database.transaction { try move(amount, from, to, $0) }
  }
}

func move(_ amount: Int, _ from: Int, _ to: Int, _ db: any SQLSession) throws {
  try db.execute("UPDATE account SET balance = balance - $1 WHERE id = $2", amount, from)
  try db.execute("UPDATE account SET balance = balance + $1 WHERE id = $2", amount, to)
}

/// Tests a bank as the application's own test would, and returns its problem or nil.
func problem<B: Bank>(with _: B.Type) async throws -> String? {
  let cluster = try await Cluster.inMemory("bank")
  try await cluster.writer.execute(
    "CREATE TABLE account (id INTEGER PRIMARY KEY, balance INTEGER); CREATE TABLE done (key TEXT PRIMARY KEY)")
  try await cluster.writer.execute("INSERT INTO account VALUES (1, 100), (2, 0)")
  let bank = B(cluster.writer)
  var (confirmed, problem): (Int, String?) = (0, nil)
  for order in 1...3 where problem == nil {
    try await cluster.chaos.killWriterDuringNextCommit()
    do {
      try await bank.transfer(10, from: 1, to: 2, key: "order-\(order)")
      confirmed += 10
    } catch {}
    let received = try await cluster.writer.rows("SELECT balance FROM account WHERE id = 2")[0].get(0, as: Int.self)
    let sum = try await cluster.writer.rows("SELECT sum(balance) FROM account")[0].get(0, as: Int.self)
    if sum != 100 { problem = "the total balance is \(sum) instead of 100" }
    if received != confirmed { problem = "the bank confirmed transfers of \(confirmed), but transferred \(received)" }
  }
  let failovers = await cluster.failoverReports.count
  if failovers == 0 { problem = "no failover occurred, so the test proves nothing" }
  await cluster.stop()
  return problem
}

@main
enum TestYourApp {
  static func main() async throws {
    let careful = try await problem(with: CarefulBank.self)
    let hasty = try await problem(with: HastyBank.self)
    let timid = try await problem(with: TimidBank.self)
    for (name, found) in [("careful", careful), ("hasty", hasty), ("timid", timid)] {
      print("\(name) bank: \(found ?? "three transfers through three failovers, each exactly once")")
    }
    precondition(careful == nil && hasty != nil && timid != nil, "only the careful bank must pass the test")
  }
}
