import Borealis
import BorealisSystem
import Synchronization

/// A workload that places orders through the writer endpoint and checks totals through the reader endpoint.
///
/// It counts the acknowledged orders, so that `verify` can detect lost commits. It also records their latencies.
package final class OrderLoad: Sendable {
  /// The results that the clients have observed.
  package struct Seen: Sendable {
    /// The number of acknowledged orders of each client, whose orders are numbered consecutively from 0.
    package var acknowledged: [Int64]
    /// The acknowledgement time and the latency of each order, in nanoseconds.
    package var writes: [(at: UInt64, took: UInt64)] = []
    /// The number of successful reads.
    package var reads: UInt64 = 0
    /// The number of commits with an unknown outcome that a client resolved with a query.
    package var lookedUp = 0
    /// The number of transactions that were retried because they were rejected or had not committed.
    package var repeated = 0
    /// Descriptions of inconsistent reads and of errors that stopped a client.
    package var wrong: [String] = []
  }
  /// The number of clients that place orders.
  package static let clients = 4
  private static let itemCount: Int64 = 50
  private let cluster: Cluster
  private let seen: Mutex<Seen>
  private let isRunning = Atomic<Bool>(true)

  /// Creates a workload for a cluster.
  package init(_ cluster: Cluster) {
    self.cluster = cluster
    seen = Mutex(Seen(acknowledged: Array(repeating: 0, count: OrderLoad.clients)))
  }
  /// A snapshot of the results so far.
  package var now: Seen { seen.withLock { $0 } }
  /// The total number of acknowledged orders.
  package var acknowledged: Int64 { seen.withLock { $0.acknowledged.reduce(0, +) } }
  /// Makes `run` return after the current transactions have finished.
  package func stop() { isRunning.store(false, ordering: .releasing) }

  /// Creates the tables and inserts the items.
  package func prepare() async throws {
    try await cluster.writer.execute(
      """
      CREATE TABLE items (id INTEGER PRIMARY KEY, name TEXT NOT NULL, sold INTEGER NOT NULL);
      CREATE TABLE orders (client INTEGER, number INTEGER, item INTEGER REFERENCES items, note TEXT,
        PRIMARY KEY (client, number)) WITHOUT ROWID;
      """)
    try await cluster.writer.execute(
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < $1) INSERT INTO items SELECT i, 'item ' || i, 0 FROM n",
      OrderLoad.itemCount)
  }

  /// Runs until `stop`.
  package func run(readers: Int) async {
    await withTaskGroup(of: Void.self) { group in
      for client in 0..<OrderLoad.clients { group.addTask { await self.order(client) } }
      for _ in 0..<readers { group.addTask { await self.read() } }
    }
  }

  private func order(_ client: Int) async {
    var number: Int64 = 0
    while isRunning.load(ordering: .acquiring) {
      let (item, next) = (number % OrderLoad.itemCount + 1, number)
      let start = SystemClock.now
      while true {
        do {
          try await cluster.writer.transaction { db in
            try db.execute("INSERT INTO orders VALUES ($1, $2, $3, 'as before')", client, next, item)
            try db.execute("UPDATE items SET sold = sold + 1 WHERE id = $1", item)
          }
          break
        } catch let error as SQLError where error.isOutcomeUnknown {
          // The order may have committed, so the client must check for it before a retry.
          seen.withLock { $0.lookedUp += 1 }
          if await orderExists(client, next) { break }
          seen.withLock { $0.repeated += 1 }
        } catch let error as SQLError where error.isRetryable {
          seen.withLock { $0.repeated += 1 }
          try? await Task.sleep(for: .milliseconds(1))
        } catch {
          seen.withLock { $0.wrong.append("client \(client) cannot continue: \(error)") }
          return
        }
      }
      number += 1
      let (count, end) = (number, SystemClock.now)
      seen.withLock { seen in
        seen.acknowledged[client] = count
        seen.writes.append((end.nanoseconds, end.nanoseconds(since: start)))
      }
    }
  }
  private func orderExists(_ client: Int, _ number: Int64) async -> Bool {
    while true {
      if let rows = try? await cluster.writer.rows(
        "SELECT count(*) FROM orders WHERE client = $1 AND number = $2", client, number)
      {
        return rows.first?.values == [1]
      }
      try? await Task.sleep(for: .milliseconds(5))
    }
  }

  private func read() async {
    while isRunning.load(ordering: .acquiring) {
      do {
        let rows = try await cluster.reader.rows(
          "SELECT (SELECT count(*) FROM orders), (SELECT sum(sold) FROM items)")
        let (orders, sold): (Int64, Int64) = (try rows[0].get(0), try rows[0].get(1))
        seen.withLock { seen in
          seen.reads += 1
          if orders != sold { seen.wrong.append("a reader saw \(orders) orders and \(sold) items sold") }
        }
      } catch {
        // Reads are expected to fail when an instance stops. The endpoint then routes the next read to another
        // instance.
        try? await Task.sleep(for: .milliseconds(2))
      }
      // The pause leaves CPU time for the rest of the demo, which may have only two cores.
      try? await Task.sleep(for: .milliseconds(10))
    }
  }

  /// Checks that all acknowledged orders exist and the database is consistent, and returns the problems found.
  package func verify() async throws -> [String] {
    var problems = now.wrong
    for (client, count) in now.acknowledged.enumerated() {
      let rows = try await cluster.writer.rows(
        "SELECT count(*) FROM orders WHERE client = $1 AND number < $2", client, count)
      let there: Int64 = try rows[0].get(0)
      if there != count { problems.append("client \(client): \(count - there) acknowledged orders are missing") }
    }
    let sums = try await cluster.writer.rows("SELECT (SELECT count(*) FROM orders) - (SELECT sum(sold) FROM items)")
    if sums[0][0] != 0 { problems.append("orders and items sold differ by \(sums[0][0])") }
    let check = try await cluster.writer.rows("PRAGMA integrity_check")
    if check.map(\.values) != [["ok"]] { problems.append("integrity_check: \(check)") }
    return problems
  }
}
