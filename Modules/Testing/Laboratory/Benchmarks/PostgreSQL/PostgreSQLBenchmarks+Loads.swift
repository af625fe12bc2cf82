import Borealis
import BorealisControl
import BorealisService
import Foundation

// Benchmarks of bulk operations on about a gigabyte: a load, table rewrites, an index build and a scan.
extension PostgreSQLBenchmarks {
  static let loadNames = ["load-pg", "rewrite-pg", "index-pg", "scan-after-load-pg", "beside-load-pg"]
  private static let statements = [
    (name: "rewrite-pg", sql: "VACUUM FULL pgbench_accounts"),
    (name: "rewrite-pg-type", sql: "ALTER TABLE pgbench_accounts ALTER abalance TYPE bigint"),
    (name: "index-pg", sql: "CREATE INDEX ON pgbench_accounts (bid, aid)"),
  ]
  private static let scan = "SELECT sum(abalance) FROM pgbench_accounts"

  /// Runs the same work on a plain server, a volume with one copy and a volume with six, all without a backup.
  static func loads(_ options: PGBenchOptions, scale: Int, in directory: String) throws -> [Measurement] {
    try wait {
      let (plain, plainLatency) = try await LocalServers.with(options, in: directory + "/local") { servers in
        let clients = try await servers.startPrimary()
        return (try await work(options, scale: scale, clients) {}, try await besideLoad(options, scale: scale, clients))
      }
      var lines: [Measurement] = []
      for (policy, most) in [(SingleCopyPolicy(), 1.6), (AuroraPolicy(), 2.5)] as [(any ReplicationPolicy, Double)] {
        lines += try await BenchCluster.with(
          options.interruption, in: directory + "/cluster", replication: policy, backup: .off, effort: options.effort
        ) {
          var more: [Measurement] = []
          let bench = $0
          let times = try await work(options, scale: scale, bench.clients) {
            if options.wants("scan-after-load-pg") { more.append(try await scanAfterLoad(bench)) }
          }
          if let ours = try await besideLoad(options, scale: scale, bench.clients), let peer = plainLatency {
            more.append(
              Measurement(
                name: "beside-load-pg", value: ours.loading, unit: "us", peer: peer.loading,
                ratio: ours.loading / peer.loading, target: "ratio <= 3",
                note: note(
                  "p99 of one-row commits during CREATE TABLE AS (%.0f us without it); peer: a plain server", ours.quiet
                )))
          }
          let own = zip(times, plain).map { ours, peer in
            Measurement(
              name: ours.name, value: ours.seconds, unit: "s", peer: peer.seconds, ratio: ours.seconds / peer.seconds,
              target: "ratio <= \(most)", note: "\(ours.what); peer: a plain server")
          }
          return (own + more).map { line in
            var line = line
            (line.name, line.scale) = (line.name + "-\(policy.copies)", scale)
            printToStderr(line.row)
            return line
          }
        }
      }
      return lines
    }
  }

  static func seconds(_ body: () async throws -> Void) async rethrows -> Double {
    let start = ContinuousClock.now
    try await body()
    return (ContinuousClock.now - start).seconds
  }
  private static func work(
    _ options: PGBenchOptions, scale: Int, _ clients: PGBench, afterLoad: () async throws -> Void
  ) async throws -> [(name: String, what: String, seconds: Double)] {
    let load = try await seconds { try await clients.fill(scale: scale) }
    var times = options.wants("load-pg") ? [(name: "load-pg", what: "pgbench -i", seconds: load)] : []
    try await afterLoad()
    for (name, sql) in statements where options.wants(name) {
      times.append((name, sql, try await seconds { try await clients.sql(sql) }))
    }
    return times
  }

  /// Compares a scan on a new reader right after the load with one on another new reader after coalescing.
  private static func scanAfterLoad(_ bench: BenchCluster) async throws -> Measurement {
    var times: [Double] = []
    for _ in 0..<2 {
      try await bench.clients.sql("CHECKPOINT")
      let name = try await bench.cluster.addReader(.provisioned(.localMedium))
      times.append(try await seconds { _ = try await bench.cluster.instance(name).rows(scan) })
      try await bench.cluster.remove(name)
      // Unlike the SQL statement above, `checkpoint()` also waits for coalescing.
      if times.count == 1 { try await bench.clients.checkpoint() }
    }
    return Measurement(
      name: "scan-after-load-pg", value: times[0], unit: "s", peer: times[1], ratio: times[0] / times[1],
      target: "ratio <= 2", note: "on a new reader; peer: the same scan after the nodes have coalesced their logs")
  }

  /// Returns the p99 latency of one client's one-row commits in microseconds, without and during a bulk load.
  ///
  /// The result is nil if the options do not select this benchmark.
  private static func besideLoad(_ options: PGBenchOptions, scale: Int, _ clients: PGBench) async throws
    -> (quiet: Double, loading: Double)?
  {
    guard options.wants("beside-load-pg") else { return nil }
    try await clients.sql("CREATE TABLE beside (microseconds float, is_loading bool)")
    try await clients.checkpoint()
    func commits(isLoading: Bool, while condition: String) -> String {
      """
      DO $$ DECLARE began timestamptz; took float; first timestamptz := clock_timestamp(); BEGIN
        WHILE took IS NULL OR \(condition) LOOP
          began := clock_timestamp(); INSERT INTO beside VALUES (took, \(isLoading)); COMMIT;
          took := extract(epoch FROM clock_timestamp() - began) * 1e6; PERFORM pg_sleep(0.002);
        END LOOP; END $$
      """
    }
    try await clients.sql(commits(isLoading: false, while: "clock_timestamp() < first + '\(options.effort(5)) s'"))
    // The loop ends when the load has committed the table `loaded`, or after nine minutes in case the load fails.
    let untilLoaded =
      "NOT EXISTS (SELECT FROM pg_class WHERE relname = 'loaded') AND clock_timestamp() < first + '9 min'"
    async let beside = clients.sql(commits(isLoading: true, while: untilLoaded))
    try await clients.sql("CREATE TABLE loaded AS SELECT * FROM pgbench_accounts WHERE aid <= \(scale * 50_000)")
    _ = try await beside
    let p99 = try await clients.sql(
      "SELECT coalesce(percentile_disc(0.99) WITHIN GROUP (ORDER BY microseconds), 0) FROM beside "
        + "GROUP BY is_loading ORDER BY is_loading"
    ).compactMap { Double($0) }
    guard p99.count == 2 else { throw BenchError("no commits were timed") }
    return (p99[0], p99[1])
  }
}
