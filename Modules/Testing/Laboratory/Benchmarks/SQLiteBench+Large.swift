import Borealis
import BorealisSQLite
import BorealisSystem
import Foundation
import Synchronization

// Benchmarks of transactions that write several gigabytes.
extension SQLiteBenchmarks {
  private static let largeStatements = [
    (name: "update-4g", sql: "UPDATE t SET k = k + 1"),
    (name: "index-4g", sql: "CREATE INDEX i ON t (k, substr(v, 1, 100))"),
    (name: "vacuum-4g", sql: "VACUUM"),
  ]

  /// Loads, updates, indexes and vacuums a large table, and measures commits to another database during an update.
  static func large(in directory: String, mebibytes: Int, _ effort: Effort) throws -> [Measurement] {
    let bench = try SQLiteBench(in: directory)
    defer { bench.remove() }
    let sessions = [try bench.ours("large.db"), try bench.local("large.db", "DELETE")]
    let size = effort(mebibytes, least: 24)
    let load =
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < \(size << 10)) "
      + "INSERT INTO t SELECT i, i * 7919 % 1000003, hex(randomblob(8)) || printf('%.980c', 'x') FROM n"
    for session in sessions { try session.execute(SQLiteBench.table) }
    try bench.ours("small.db").execute(SQLiteBench.table)
    var results: [Measurement] = []
    func measure(_ name: String, _ sql: String) throws {
      let peer = try SQLiteBench.seconds { try sessions[1].execute(sql) }
      let ours = try SQLiteBench.seconds { try sessions[0].execute(sql) }
      results.append(
        Measurement(
          name: name, value: ours, unit: "s", peer: peer, ratio: peer / ours,
          target: name == "load-4g" ? "ratio >= 0.4" : "ratio >= 0.3",
          note: "\(size) MiB, one transaction; peer: local file, journal DELETE"))
      if !effort.isTrial { Settling.wait() }
    }
    try measure("load-4g", load)
    for (name, sql) in largeStatements { try measure(name, sql) }
    let alone = try smallCommits(bench.vfs) { Thread.sleep(forTimeInterval: effort.isTrial ? 0.1 : 5) }
    var seconds = 0.0
    let beside = try smallCommits(bench.vfs) {
      seconds = try SQLiteBench.seconds { try sessions[0].execute(largeStatements[0].sql) }
    }
    let (p99, peer) = (beside.microseconds(0.99), alone.microseconds(0.99))
    return results + [
      Measurement(
        name: "beside-4g", value: p99, unit: "us", peer: peer, ratio: p99 / peer, target: "<= 3000 us",
        note: note(
          "p99 of one-row commits during the UPDATE, which took %.1f s; peer: without the UPDATE; p50 %.0f and %.0f us",
          seconds,
          beside.microseconds(0.5), alone.microseconds(0.5)))
    ]
  }

  /// Commits one row to `small.db` every few milliseconds while `body` runs, and returns the latencies.
  private static func smallCommits(_ vfs: SQLiteVFS, during body: () throws -> Void) throws -> Latencies {
    let (isOver, outcome) = (ThreadSignal(), Guarded<Result<[UInt64], any Error>>(.success([])))
    let client = WorkerThread {
      let result = Result {
        let session = try SQLiteSession(vfs, "/small.db")
        var latencies: [UInt64] = []
        repeat { latencies += try SQLiteBench.commits(1, session) } while !isOver.wait(milliseconds: 2)
        return latencies
      }
      outcome.withLock { $0 = result }
    }
    let ended = Result { try body() }
    isOver.raise()
    client.join()
    try ended.get()
    return Latencies(try outcome.withLock { $0 }.get())
  }
}
