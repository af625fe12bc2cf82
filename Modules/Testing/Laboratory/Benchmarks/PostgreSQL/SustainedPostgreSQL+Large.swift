import Borealis
import BorealisControl
import BorealisSystem
import CBorealisBench
import Foundation

// Compares the deployments on data that exceeds the memory of their machines.
extension SustainedPostgreSQL {
  /// The size of 100,000 accounts with their index.
  private static let bytesPerBranch: Double = 15_700_000
  private static let largeTargets: [String: String] = [
    "large-uncached-reads": "ratio >= 0.3", "large-uncached-scan": "ratio >= 0.4",
    "large-cached-reads": "ratio >= 0.8", "large-cached-scan": "ratio >= 0.7", "large-reader-reads": "ratio >= 0.5",
    "large-iops-3000": "ratio >= 1.5", "large-iops-1000": "ratio >= 2", "large-writes-tps": "ratio >= 0.8",
    "large-writes-worst": ">= 0.85", "large-memory-kills": "0",
  ]

  func large(_ settings: LargeOptions) -> Benchmark {
    let branches: Int = Int((Double(options.effort(settings.dataBytes)) / Self.bytesPerBranch).rounded(.up))
    let large = LargeComparison(
      options: settings, effort: options.effort, interruption: options.interruption, isWanted: options.wants,
      targets: Self.largeTargets)
    return Benchmark(names: LargeComparison.names) { work, _ in
      try wait { try await large.run(in: work) { try await measure($0, branches: branches) } }
    }.stating(scale: branches)
  }
  private func measure(_ run: LargeRun, branches: Int) async throws {
    func fill(_ clients: PGBench) async throws { try await run.load { try await clients.copyFrozen(scale: branches) } }
    try await deploy(run.side == .cluster ? .cluster : .peer, run.setup, in: run.directory, filling: fill) { server in
      try await run.measure(server, cluster: server.cluster, roles: server.roles)
    }
  }
}

extension SustainedPostgreSQL.Server: LargeComparison.Deployment {
  var login: String { "PGPASSWORD='\(clients.password)' psql '\(clients.target)'" }

  func scan(on reader: EngineAddress?) async throws -> Double {
    let query: String = "SELECT pg_relation_size('pgbench_accounts'), count(*) FROM pgbench_accounts"
    let rows: [String] = try await (reader.map(clients.on) ?? clients).sql(query + " WHERE filler LIKE '%zzzz%'")
    guard let bytes = rows.first.flatMap({ Double($0.prefix(while: \.isNumber)) }) else {
      throw BenchError("could not read the size of the table pgbench_accounts")
    }
    return bytes
  }
  func scanIndexes(on reader: EngineAddress?) async throws {
    try await (reader.map(clients.on) ?? clients).sql(
      "SET enable_seqscan = off; SET enable_bitmapscan = off; SELECT count(*) FROM pgbench_accounts WHERE aid > 0")
  }
  func write(seconds: Int, interval: Int, onRate: @escaping @Sendable (Double) -> Void) async throws {
    let load: [String] = ["-M", "prepared", "-n", "-j", "2", "-c", "\(SustainedPostgreSQL.clientCount)"]
    let program: Program = clients.program("pgbench", load + ["-T", "\(seconds)", "-P", "\(interval)"])
    let lines: [String] = try await clients.interruption.output(of: program, seconds: seconds + 120) { line in
      // For example: "progress: 10.0 s, 1094.0 tps, lat 14.6 ms stddev 5.2, 0 failed".
      let words: [Substring] = line.split(separator: " ")
      if words.count > 3, words[0] == "progress:", let rate = Double(words[3]) { onRate(rate) }
    }
    _ = try PGBench.parse(lines)
    if cluster == nil, try await !LocalServers.allStream(clients, standbys.count) {
      throw BenchError("a standby disconnected during the benchmark")
    }
  }
}

extension PGBench {
  /// Fills the tables with rows that do not compress, and that no later read changes by setting hint bits.
  fileprivate func copyFrozen(scale: Int) async throws {
    _ = try await interruption.output(of: program("pgbench", ["-i", "-I", "dt"]), seconds: 600)
    let statements: [String] = [
      "INSERT INTO pgbench_branches SELECT b, 0 FROM generate_series(1, \(scale)) b",
      "INSERT INTO pgbench_tellers SELECT t, (t - 1) / 10 + 1, 0 FROM generate_series(1, \(scale * 10)) t",
      "BEGIN", "TRUNCATE pgbench_accounts", "\\copy pgbench_accounts FROM '/dev/fd/3' (FREEZE)", "COMMIT",
    ]
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else { throw BenchError("could not create a pipe: \(Files.reason())") }
    let (source, sink): (Int32, Int32) = (ends[0], ends[1])
    // If psql fails, closing this end makes the writing thread fail too.
    defer { close(source) }
    Thread.detachNewThread {
      _ = borealis_write_accounts(sink, Int32(scale))
      close(sink)
    }
    var copy: Program = program("psql", ["-X", "-v", "ON_ERROR_STOP=1"] + statements.flatMap { ["-c", $0] })
    copy.inheritedDescriptors = [source]
    guard try await interruption.output(of: copy, seconds: 86_400).contains("COPY \(scale * 100_000)") else {
      throw BenchError("psql did not copy all accounts")
    }
    _ = try await interruption.output(of: program("pgbench", ["-i", "-I", "pv"]), seconds: 86_400)
  }
}
