import ArgumentParser
import Borealis
import BorealisControl
import BorealisPostgreSQL
import BorealisService
import BorealisSystem
import Foundation

/// `borealis bench time`.
struct BenchTimeCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "time",
    abstract: "Measure backup overhead and the duration of snapshots, clones, restores and backtracks.")

  @OptionGroup var common: BenchOptions
  @Option(help: "The size of the database, in megabytes.") var megabytes = 1000
  @Option(help: "The pgbench scale factor for PostgreSQL. Each unit is 15 MB.") var scale = 20
  @Option(help: "The duration of each pgbench run, in seconds. There are four runs with a backup and four without.")
  var seconds = 10

  func validate() throws {
    guard megabytes > 0, scale > 0, seconds > 0 else {
      throw ValidationError("--megabytes, --scale and --seconds must be at least 1")
    }
  }
  func run() throws {
    let (megabytes, scale, seconds) = (megabytes, common.effort(scale), common.effort(seconds))
    let benchmarks = [
      Benchmark(names: ["backup-commits", "backup-p99", "backup-behind"]) { directory, effort in
        try wait { try await TimeBenchmarks.cost(in: directory, effort) }
      },
      Benchmark(names: ["snapshot", "clone-answer", "restore-answer", "restore-copy", "backtrack-answer"]) {
        directory, effort in
        try wait { try await TimeBenchmarks.travel(effort(megabytes), in: directory) }
      },
      Benchmark(names: ["sparse-snapshot", "sparse-clone-answer"]) { directory, effort in
        try wait { try await SparseBenchmark.run(gibibytes: effort(1024), in: directory) }
      },
      Benchmark(names: PostgreSQLTimeBenchmarks.names) { directory, effort in
        guard common.only != nil || (try? PostgreSQLInstallation.find()) != nil else {
          printToStderr("note: skipping the PostgreSQL benchmarks because PostgreSQL is not installed")
          return []
        }
        let options = PGBenchOptions(
          seconds: seconds, scale: scale, runs: effort(4), effort: effort, interruption: Interruption()
        ) { [common] in common.isWanted($0) }
        return try wait { try await PostgreSQLTimeBenchmarks.run(options, in: directory + "/postgresql") }
      }.stating(scale: scale),
    ]
    try common.run(benchmarks)
  }
}

private enum TimeBenchmarks {
  static func configuration(_ name: String, in directory: String, _ backup: Backup = Backup()) -> ClusterConfiguration {
    ClusterConfiguration(name) {
      Storage(.files(at: "\(directory)/\(name)"))
      backup
    }
  }

  /// Measures one client's single-row commits, alternately with a backup on the same disk and without one.
  static func cost(in directory: String, _ effort: Effort) async throws -> [Measurement] {
    let clusters = [
      try await Cluster.start(configuration("with", in: directory)),
      try await Cluster.start(configuration("without", in: directory, .off)),
    ]
    var (took, behind): ([[UInt64]], [UInt64]) = ([[], []], [])
    for cluster in clusters { try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)") }
    try await clusters[0].archive()
    let (turns, turn) = (effort(6), Duration.milliseconds(effort(5000)))
    for side in (0..<turns).flatMap({ $0 % 2 == 0 ? [0, 1] : [1, 0] }) {
      let end = ContinuousClock.now + turn
      while ContinuousClock.now < end {
        let begin = SystemClock.now
        try await clusters[side].writer.execute("INSERT INTO t (v) VALUES (randomblob(100))")
        took[side].append(SystemClock.now.nanoseconds(since: begin))
        if side == 0, took[0].count % 256 == 1, let latest = await clusters[0].status().backup?.latest {
          behind.append(SystemClock.wallClock - min(latest, SystemClock.wallClock))
        }
      }
      // The time to archive the remaining log is charged to the cluster with the backup.
      let begin = SystemClock.now
      if side == 0 {
        try await clusters[0].archive()
        took[0][took[0].count - 1] += SystemClock.now.nanoseconds(since: begin)
      }
    }
    for cluster in clusters { await cluster.stop() }
    let rates = took.map { Double($0.count) * 1e9 / Double($0.reduce(0, +)) }
    let p99 = took.map { Latencies($0).microseconds(0.99) }
    return [
      Measurement(
        name: "backup-commits", value: rates[0], unit: "1/s", peer: rates[1], ratio: rates[0] / rates[1],
        target: "0.97 of the rate without a backup"),
      Measurement(
        name: "backup-p99", value: p99[0], unit: "us", peer: p99[1], ratio: p99[0] / p99[1],
        target: "1.03 times the latency without a backup"),
      Measurement(
        name: "backup-behind", value: Latencies(behind).microseconds(0.95) / 1e6, unit: "s", target: "p95 under 10"),
    ]
  }

  /// Times a snapshot, a clone, a restore and a backtrack.
  ///
  /// The last three are timed until the first query has been answered. The rate at which the restored cluster copies
  /// its pages in the background is measured too.
  static func travel(_ megabytes: Int, in directory: String) async throws -> [Measurement] {
    let cluster = try await Cluster.start(configuration("source", in: directory))
    try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)")
    try await cluster.archive()
    for done in stride(from: 0, to: megabytes, by: 10) {
      try await cluster.writer.execute(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10000) INSERT INTO t (v) SELECT randomblob(990) FROM n"
      )
      if done % 200 == 190 { printToStderr("\(done + 10) of \(megabytes) MB") }
    }
    let history = try await cluster.backups()
    if megabytes >= 100 { await onThread { Settling.wait() } }
    var found: [Measurement] = []
    func timed(_ name: String, _ body: () async throws -> Cluster?) async throws -> Cluster? {
      let begin = ContinuousClock.now
      let answering = try await body()
      if let answering, try await answering.writer.rows("SELECT 1 FROM t WHERE id = 5000").isEmpty {
        throw BenchError("\(name): a row is missing")
      }
      found.append(
        Measurement(
          name: name, value: (ContinuousClock.now - begin).seconds, unit: "s", target: "under 1",
          note: "\(megabytes) MB"))
      return answering
    }
    _ = try await timed("snapshot") {
      try await cluster.snapshot("loaded")
      return nil
    }
    await (try await timed("clone-answer") { try await cluster.clone(configuration("clone", in: directory)) })?.stop()
    let begin = ContinuousClock.now
    let restored = try await timed("restore-answer") {
      try await Cluster.restore(configuration("restored", in: directory), from: history.place)
    }
    while restored?.recentEvents.contains(where: { if case .backup(.copied) = $0.kind { true } else { false } })
      == false
    {
      if let problem = await restored?.status().backup?.trouble { throw BenchError(problem) }
      try await Task.sleep(for: .milliseconds(20))
    }
    let rate = Double(megabytes) / (ContinuousClock.now - begin).seconds
    await restored?.stop()
    let disk = try await onThread(throwing: { () throws in try diskRate(megabytes, in: directory) })
    found.append(
      Measurement(
        name: "restore-copy", value: rate, unit: "MB/s", peer: disk, ratio: rate / disk,
        target: "0.5 of the rate of six plain files"))
    try await cluster.writer.execute("DELETE FROM t WHERE id BETWEEN 4000 AND 6000")
    _ = try await timed("backtrack-answer") {
      try await cluster.backtrack(to: .snapshot("loaded"))
      return cluster
    }
    await cluster.stop()
    return found
  }
  /// Returns the rate in MB/s at which data can be written when each byte goes to six plain files.
  private static func diskRate(_ megabytes: Int, in directory: String) throws -> Double {
    let (part, begin) = (Data(repeating: 1, count: 1_000_000), ContinuousClock.now)
    for copy in 0..<6 {
      let path = "\(directory)/plain-\(copy)"
      try Data().write(to: URL(fileURLWithPath: path))
      let file = try FileHandle(forWritingTo: URL(fileURLWithPath: path))
      for _ in 0..<megabytes { try file.write(contentsOf: part) }
      try file.synchronize()
      try file.close()
    }
    return Double(megabytes) / (ContinuousClock.now - begin).seconds
  }
}
