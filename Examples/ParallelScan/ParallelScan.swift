import Borealis
import Foundation

/// Runs a query on a table that is larger than the cache, alternately with and without Parallel Query.
///
///     swift run -c release ParallelScan [MEBIBYTES]
@main
struct ParallelScan {
  /// A query that selects about 2 % of the rows and reads only a few columns, like query 6 of TPC-H.
  static let report = """
    SELECT round(sum(price * discount)) FROM items
    WHERE shipped >= '2024-01-01' AND shipped < '2025-01-01' AND discount BETWEEN 0.05 AND 0.07 AND quantity < 24
    """
  static let rowsPerMebibyte = 7500

  static func fill(_ cluster: Cluster, mebibytes: Int) async throws {
    try await cluster.writer.execute(
      """
      CREATE TABLE items (id INTEGER PRIMARY KEY, part INTEGER, supplier INTEGER, quantity INTEGER, price REAL,
        discount REAL, tax REAL, shipped TEXT, received TEXT, mode TEXT, comment TEXT)
      """)
    for loaded in stride(from: 0, to: mebibytes, by: 16) {
      try await cluster.writer.execute(
        """
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(16 * rowsPerMebibyte))
        INSERT INTO items SELECT NULL, abs(random() % 200000), abs(random() % 10000), 1 + abs(random() % 50),
          abs(random() % 10000000) / 100.0, abs(random() % 11) / 100.0, abs(random() % 9) / 100.0,
          date(2458850 + abs(random() % 2555)), date(2458880 + i % 2555), 'DELIVER IN PERSON', hex(randomblob(27)) FROM n
        """)
      if loaded % 128 == 112 { print("Loaded \(loaded + 16) of \(mebibytes) MiB.") }
    }
  }
  /// Returns the median time of `body` without and with Parallel Query, in milliseconds.
  static func compare(on connection: any SQLConnection, rounds: Int, _ body: () async throws -> Void) async throws
    -> (off: Double, on: Double)
  {
    var times = ["off": [Duration](), "on": []]
    for mode in (0..<rounds).flatMap({ _ in ["off", "on"] }) {
      try await connection.execute("PRAGMA parallel_query = \(mode)")
      times[mode]?.append(try await ContinuousClock().measure { try await body() })
    }
    func median(_ mode: String) -> Double { times[mode, default: []].sorted()[rounds / 2] / .milliseconds(1) }
    return (median("off"), median("on"))
  }

  static func main() async throws {
    let mebibytes = max(192, CommandLine.arguments.dropFirst().first.flatMap { Int($0) } ?? 0)
    let directory = NSTemporaryDirectory() + "parallel-scan-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let cluster = try await Cluster.start(
      ClusterConfiguration("warehouse") {
        Storage(.files(at: directory))
        Writer(.provisioned(.localSmall))
        ParallelQuery()
      })
    try await fill(cluster, mebibytes: mebibytes)

    let connection = try await cluster.writer.connect()
    var results: Set<[SQLRow]> = []
    let scan = try await compare(on: connection, rounds: 3) { results.insert(try await connection.rows(report)) }
    precondition(results.count == 1, "the results differ")
    let size = try await connection.rows("PRAGMA page_count")[0].get(0, as: Int.self)
    print(String(format: "The report takes %.0f ms without Parallel Query, and %.0f ms with it.", scan.off, scan.on))
    for row in try await connection.rows("PRAGMA parallel_query_status") {
      print("\(try row.get(0, as: String.self)); the table has \(size) pages.")
    }
    let reads = try await compare(on: connection, rounds: 101) {
      try await connection.transaction(.read) { db in
        for id in 1...500 { _ = try db.query("SELECT price FROM items WHERE id = $1", id) }
      }
    }
    print(String(format: "500 point reads take %.3f ms without it, and %.3f ms with it.", reads.off, reads.on))
    await cluster.stop()
  }
}
