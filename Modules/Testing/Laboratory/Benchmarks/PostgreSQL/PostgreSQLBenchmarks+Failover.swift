import Borealis
import BorealisControl
import BorealisPostgreSQL
import BorealisRouter
import BorealisService
import BorealisSystem
import Foundation

extension PostgreSQLBenchmarks {
  /// The longest load before a part of the writer is lost, in milliseconds.
  ///
  /// The next writer replays the log from where the last complete checkpoint began. One begins every 30 s and is spread
  /// over 9: just before its end, that is 39 s of log.
  private static let loadMax: UInt64 = 39_000
  /// How long the load runs before loss `run`, counted from 0, in milliseconds: all together cover 0 to `longest`
  /// evenly.
  ///
  /// Each is longer than the one before: as the parts of the writer are lost in turn, each part has short ones and long
  /// ones.
  static func loadMilliseconds(before run: Int, of runs: Int, longest: UInt64) -> UInt64 {
    longest * UInt64(2 * run + 1) / UInt64(2 * runs)
  }

  /// Parts of the writer are killed under load, again and again: how long a client is without it, and what is lost.
  static func failover(_ options: PGBenchOptions, in directory: String) throws -> [Measurement] {
    try wait {
      try await BenchCluster.with(options.interruption, in: directory, readers: 2) { bench in
        let clients = 8
        // As many as pgbench has accounts, and as wide.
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
  /// Planned failovers under load, the first right after a bulk load: how long a client is held up.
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

  /// Runs `body` with the address of the cluster endpoint, as `borealis up` has one.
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

  /// Has clients move money while `happen` ends the writer again and again, after ever longer loads: up to `loadMax`
  /// ms.
  ///
  /// They are connected to the cluster endpoint's address and know nothing of the cluster.
  ///
  /// - Parameter accounts: among which the money goes around.
  /// - Returns: for each time how long the client that was worst off was without an acknowledgement, in milliseconds,
  ///   sorted; and how many transfers were acknowledged.
  /// - Throws: where one of them is lost, money has come or gone, or `pg_amcheck` finds damage.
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
    // The first failover is one after a load of its own length, too.
    try await cluster.writer.execute("CHECKPOINT")
    let running = Task { await load.run(readers: 0) }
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
        // Every client has to be back.
        try await moreTransfers(load, options)
        outages.append(load.longestPause)
        tell("failover \(run + 1) of \(options.runs), \(what): \(Int(load.longestPause)) ms")
        try await options.interruption.until("all instances are available") {
          await cluster.status().instances.allSatisfy { $0.state == "available" } && !cluster.writer.members.isEmpty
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
    tell("pg_amcheck")
    let problems = load.totals.problems + (try await bench.clients.on(address).amcheck())
    guard problems.isEmpty else { throw BenchError(problems.joined(separator: "; ")) }
    return (outages.sorted(), load.totals.audited)
  }
  /// Every client has committed some transfers more.
  private static func moreTransfers(_ load: TransferLoad, _ options: PGBenchOptions) async throws {
    let before = load.counts
    try await options.interruption.until("every client commits") { zip(load.counts, before).allSatisfy { $0 > $1 + 5 } }
  }
}
