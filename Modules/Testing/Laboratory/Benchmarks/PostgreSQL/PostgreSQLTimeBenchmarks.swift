import Borealis
import BorealisService
import BorealisSystem

/// The PostgreSQL benchmarks of `borealis bench time`.
enum PostgreSQLTimeBenchmarks {
  private static let answers = ["pg-clone-answer", "pg-restore-answer", "pg-backtrack-answer"]
  static let names = ["pg-backup-commits"] + answers

  static func run(_ options: PGBenchOptions, in directory: String) async throws -> [Measurement] {
    try await BenchCluster.with(options.interruption, in: directory + "/with") { backedUp in
      try await prepare(backedUp, options)
      var found: [Measurement] = []
      if options.wants("pg-backup-commits"), options.effort.isTrial {
        // A trial compares the cluster with itself, because starting a second cluster would dominate its duration.
        found.append(try await cost(of: backedUp, beside: backedUp, options))
      } else if options.wants("pg-backup-commits") {
        found += try await BenchCluster.with(options.interruption, in: directory + "/without", backup: .off) { bare in
          try await prepare(bare, options)
          return [try await cost(of: backedUp, beside: bare, options)]
        }
      }
      for name in answers where options.wants(name) {
        try options.interruption.check()
        let took = try await answer(name, of: backedUp.cluster, in: directory + "/with")
        found.append(Measurement(name: name, value: took.seconds, unit: "s", target: "under 5"))
      }
      return found
    }
  }
  private static func prepare(_ bench: BenchCluster, _ options: PGBenchOptions) async throws {
    if options.effort.isTrial { return try await bench.clients.fill(scale: options.scale) }
    try await bench.clients.prepare(scale: options.scale)
  }

  /// Runs pgbench with 8 clients, alternately with a backup on the same disk and without one.
  private static func cost(of backedUp: BenchCluster, beside bare: BenchCluster, _ options: PGBenchOptions)
    async throws -> Measurement
  {
    var (transactions, seconds) = ([0, 0], [0.0, 0.0])
    for side in (0..<options.runs).flatMap({ $0 % 2 == 0 ? [0, 1] : [1, 0] }) {
      let clients = [backedUp, bare][side].clients
      let result = try await clients.run(
        .tpcb, clients: 8, options.effort.isTrial ? .transactions(10) : .seconds(options.seconds))
      // The time to archive the remaining log is charged to the cluster with the backup.
      let begin = ContinuousClock.now
      if side == 0 { try await backedUp.cluster.archive() }
      transactions[side] += result.transactions
      seconds[side] += Double(result.transactions) / result.tps + (ContinuousClock.now - begin).seconds
      // `checkpoint` also waits for the storage nodes to finish coalescing, so that this work does not slow down the
      // next run. The wait is not timed.
      if !options.effort.isTrial { try await clients.checkpoint() }
    }
    let rates = zip(transactions, seconds).map { Double($0) / $1 }
    return Measurement(
      name: "pg-backup-commits", value: rates[0], unit: "1/s", peer: rates[1], ratio: rates[0] / rates[1],
      target: "0.95 of the rate without a backup")
  }

  /// Times a clone, restore or backtrack to a point before a deletion, up to the first query result.
  private static func answer(_ name: String, of cluster: Cluster, in directory: String) async throws -> Duration {
    guard let engine = cluster.configuration.engine else { throw BenchError("the cluster has no engine") }
    let first = (answers.firstIndex(of: name) ?? 0) * 1000 + 1
    try await cluster.snapshot(name)
    try await cluster.writer.execute("DELETE FROM pgbench_accounts WHERE aid BETWEEN \(first) AND \(first + 999)")
    let (history, point) = (try await cluster.backups(), PointInTime.snapshot(name))
    let new = ClusterConfiguration(name) { Storage(.files(at: "\(directory)/\(name)")) }
    let begin = ContinuousClock.now
    var answering = cluster
    switch name {
    case "pg-clone-answer": answering = try await cluster.clone(new, at: point)
    case "pg-restore-answer":
      answering = try await Cluster.restore(new, from: history, to: point, defaultEngine: engine)
    default: try await cluster.backtrack(to: point)
    }
    let rows: Result<Int, SQLError>
    do {
      rows = .success(try await answering.writer.rows("SELECT 1 FROM pgbench_accounts WHERE aid = \(first)").count)
    } catch { rows = .failure(error) }
    let took = ContinuousClock.now - begin
    if answering !== cluster { await answering.stop() }
    guard try rows.get() == 1 else { throw BenchError("\(name): a row is missing") }
    return took
  }
}
