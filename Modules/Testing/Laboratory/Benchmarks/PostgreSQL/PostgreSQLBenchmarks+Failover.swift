import Borealis
import BorealisControl
import BorealisPostgreSQL
import BorealisRouter
import BorealisService
import BorealisSystem
import Foundation

extension PostgreSQLBenchmarks {
  /// The maximum duration of the load before a writer failure, in milliseconds.
  ///
  /// The next writer replays the WAL from the start of the last complete checkpoint. A checkpoint starts every 30 s and
  /// takes 9 s, so the worst case is 39 s of WAL.
  private static let loadMax: UInt64 = 39_000
  /// Returns the duration of the load before failure number `run`, which is counted from 0.
  ///
  /// The durations increase in equal steps, from just above 0 to just below `longest`. The kinds of failure rotate, so
  /// each kind follows both short and long loads.
  static func loadMilliseconds(before run: Int, of runs: Int, longest: UInt64) -> UInt64 {
    longest * UInt64(2 * run + 1) / UInt64(2 * runs)
  }

  /// Repeatedly kills a component of the writer under load, measures the outage, and checks for lost commits.
  static func failover(_ options: PGBenchOptions, in directory: String) throws -> [Measurement] {
    try wait {
      try await BenchCluster.with(options.interruption, in: directory, readers: 2) { bench in
        let clients = 8
        // The table has the same row count and row width as `pgbench_accounts`.
        let accounts = options.scale * 100_000
        let (outages, transfers) = try await outages(
          options, bench, clients: clients, accounts: accounts, loadMax: UInt64(options.effort(Int(loadMax)))
        ) { run in
          let part = PostgreSQLEngineInstance.Part.allCases[run % PostgreSQLEngineInstance.Part.allCases.count]
          guard let writer = bench.cluster.writer.currentEngine as? PostgreSQLEngineInstance else {
            throw BenchError("the cluster has no writer")
          }
          writer.lose(part)
          return part.rawValue
        }
        let detection = await bench.cluster.failoverReports.map { Double($0.detectedAt - $0.failedAt) / 1e6 }.sorted()
        return [
          Measurement(
            name: "failover-pg", value: outages[min(outages.count - 1, outages.count * 95 / 100)], unit: "ms",
            target: "< 5000 ms (p95)",
            note: note(
              """
              p50 %.0f ms, slowest %.0f ms; %d runs that rotate among kill -9 of the postmaster, an abort of its \
              mount by the storage process (which keeps running), and kill -9 of all server processes; each after \
              up to 39 s of load by %d clients on %d MB; detection p50 %.0f ms; %d transfers acknowledged, 0 lost
              """, outages[outages.count / 2], outages[outages.count - 1], outages.count, clients, options.scale * 15,
              detection[detection.count / 2], transfers))
        ]
      }
    }
  }
  /// Measures how long planned failovers under load delay clients; the first one follows a bulk load.
  static func plannedFailover(_ options: PGBenchOptions, in directory: String) throws -> [Measurement] {
    try wait {
      try await BenchCluster.with(options.interruption, in: directory, readers: 1) { bench in
        let clients = 32
        try await bench.clients.fill(scale: options.scale)
        let (outages, transfers) = try await outages(options, bench, clients: clients) { _ in
          let report = try await bench.cluster.failover()
          return note("prepared in %.1f s", Double(report.detectedAt - report.failedAt) / 1e9)
        }
        return [
          Measurement(
            name: "failover-planned-pg", value: outages[outages.count - 1], unit: "ms", target: "< 2000 ms",
            note: note(
              "the slowest of %d, p50 %.0f ms; %d clients, the first right after a load of %d MB; %d transfers acknowledged, 0 lost",
              outages.count, outages[outages.count / 2], clients, options.scale * 15, transfers))
        ]
      }
    }
  }

  /// Runs `body` with a TCP address for the writer endpoint, like the one that `borealis up` provides.
  private static func withEndpoint<T>(
    _ bench: BenchCluster, _ body: (ConnectionTarget) async throws -> T
  ) async throws -> T {
    #if Router
      let router = try await EndpointRouter.start(bench.cluster, [Route(bench.cluster.writer)])
      let address = router.routes[0].address
      let result: Result<T, any Error>
      do {
        result = .success(
          try await body(
            ConnectionTarget(
              host: address.host, port: address.port, user: "postgres", password: bench.clients.password,
              application: "transfers")))
      } catch { result = .failure(error) }
      await router.stop()
      return try result.get()
    #else
      throw BenchError("the clients require an endpoint address; build with `--traits Router`")
    #endif
  }

  /// Runs transfers between accounts while `happen` causes failovers, after increasing delays of up to `loadMax` ms.
  ///
  /// The clients use only the TCP address of the writer endpoint.
  ///
  /// - Returns: The longest client pause of each failover in milliseconds, sorted, and the number of acknowledged
  ///   transfers.
  /// - Throws: An error if a transfer is lost, the total balance has changed, or `pg_amcheck` finds corruption.
  private static func outages(
    _ options: PGBenchOptions, _ bench: BenchCluster, clients: Int, accounts: Int = 10_000, loadMax: UInt64 = 0,
    _ happen: (Int) async throws -> String
  ) async throws -> ([Double], transfers: Int) {
    try await withEndpoint(bench) { endpoint in
      let load = TransferLoad(bench.cluster, clients: clients, accounts: accounts, seed: 1, through: endpoint)
      return try await outages(options, bench, load, loadMax: loadMax, happen)
    }
  }
  private static func outages(
    _ options: PGBenchOptions, _ bench: BenchCluster, _ load: TransferLoad, loadMax: UInt64,
    _ happen: (Int) async throws -> String
  ) async throws -> ([Double], transfers: Int) {
    let cluster = bench.cluster
    try await load.prepare()
    // The checkpoint keeps the first failover from replaying the WAL that filling the tables has produced.
    try await cluster.writer.execute("CHECKPOINT")
    let running = Task { await load.run() }
    var outages: [Double] = []
    let result: Result<Void, any Error>
    do {
      for run in 0..<options.runs {
        try await moreTransfers(load, options)
        let length = loadMilliseconds(before: run, of: options.runs, longest: loadMax)
        let end = SystemClock.now.advanced(byMilliseconds: length)
        try await options.interruption.until("the load has run for a while") { SystemClock.now >= end }
        load.forgetPauses()
        let done = await cluster.failoverReports.count
        let what = try await happen(run)
        try await options.interruption.until("a failover is complete") { await cluster.failoverReports.count > done }
        // The outage ends only when every client has committed again.
        try await moreTransfers(load, options)
        outages.append(load.longestPause)
        printToStderr("failover \(run + 1) of \(options.runs), \(what): \(Int(load.longestPause)) ms")
        try await options.interruption.until("all instances are available") {
          await cluster.status().instances.allSatisfy(\.isAvailable) && !cluster.writer.members.isEmpty
        }
      }
      result = .success(())
    } catch { result = .failure(error) }
    load.stop()
    await running.value
    try result.get()
    try await load.audit()
    guard let address = cluster.writer.target()?.address else {
      throw BenchError("the cluster has no writer at the end of the run")
    }
    printToStderr("pg_amcheck")
    let problems = load.totals.problems + (try await bench.clients.on(address).amcheck())
    guard problems.isEmpty else { throw BenchError(problems.joined(separator: "; ")) }
    return (outages.sorted(), load.totals.audited)
  }
  /// Waits until every client has committed several more transfers.
  private static func moreTransfers(_ load: TransferLoad, _ options: PGBenchOptions) async throws {
    let before = load.counts
    try await options.interruption.until("every client commits") { zip(load.counts, before).allSatisfy { $0 > $1 + 5 } }
  }
}
