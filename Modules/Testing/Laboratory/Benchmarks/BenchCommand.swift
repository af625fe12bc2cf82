import ArgumentParser
import BorealisDemo
import BorealisService
import Foundation

/// `borealis bench`.
struct BenchCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "bench", abstract: "Run benchmarks on this machine and compare each result with a baseline.",
    discussion: """
      Use a release build. In the results, "peer" is the baseline, which is measured in the same run.

      Examples:
        borealis bench volume --quick
        borealis bench sqlite --only commit --json
      """,
    subcommands: [
      BenchVolumeCommand.self, BenchSQLiteCommand.self, BenchPostgreSQLCommand.self, BenchMySQLCommand.self,
      BenchTimeCommand.self, BenchCapacityCommand.self, BenchFleetCommand.self, BenchGlobalCommand.self,
      BenchEncryptionCommand.self,
    ])
}

/// `borealis bench volume`.
struct BenchVolumeCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "volume", abstract: "Measure the latency and throughput of the cluster volume on local files.")

  @OptionGroup var common: BenchOptions
  @Flag(help: "Skip the benchmarks that take minutes: open-1m, repair-256m and rss-4g. node-256g needs --only.")
  var quick = false
  @Option(
    help: ArgumentHelp(
      "Measure a temporary volume in Ceph (rados:POOL), and compare it with six copies on local files.",
      valueName: "location"))
  var storage: String?
  @Option(
    help: ArgumentHelp(
      "Three comma-separated unreplicated Ceph pools for the majority policy. Requires --storage.", valueName: "pools"))
  var zonePools: String?

  func run() throws {
    if let storage {
      #if RADOS
        let benchmarks = try CephBenchmark(storage, zonePools: zonePools).all
        return try common.run(benchmarks)
      #else
        throw ValidationError(
          "cannot access \(storage): this program was built without the trait RADOS; build it with `make tool CEPH=1`")
      #endif
    }
    guard zonePools == nil else { throw ValidationError("--zone-pools requires --storage rados:POOL") }
    let slow = ["open-1m", "repair-256m", "rss-4g"]
    try common.run(Benchmark.volume, leavingOut: (quick ? slow : []) + (common.trial ? [] : NodeSizeBenchmark.names))
  }
}

/// `borealis bench sqlite`.
struct BenchSQLiteCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sqlite", abstract: "Compare SQLite on a volume with SQLite on a local file.")

  @OptionGroup var common: BenchOptions
  @Flag(help: "Skip the benchmarks that take minutes: scan-1g, reader-add and the 4 GiB benchmarks.") var quick = false
  @Option(
    help: """
      The table size for load-4g, update-4g, index-4g and vacuum-4g, in MiB. They require 17 times as much free \
      disk space.
      """)
  var largeSize = 4096

  func run() throws {
    guard (24...1 << 20).contains(largeSize) else {
      throw ValidationError("--large-size must be from 24 to 1048576 MiB")
    }
    let names = ["load-4g", "update-4g", "index-4g", "vacuum-4g", "beside-4g"]
    let large = Benchmark(names: names) { [largeSize] in
      try SQLiteBenchmarks.large(in: $0 + "/large", mebibytes: largeSize, $1)
    }
    let slow = ["scan-1g", "scan-1g-delayed", "reader-add"] + names
    try common.run(Benchmark.sqlite + [large], leavingOut: quick ? slow : [])
  }
}

/// One benchmark: the names of its results, and how it runs in a directory.
struct Benchmark: Sendable {
  let names: [String]
  let run: @Sendable (String, Effort) throws -> [Measurement]
}

/// The options that every benchmark command has.
struct BenchOptions: ParsableArguments, Sendable {
  @Flag(help: "Print one JSON object per line.") var json = false
  @Option(help: "The directory in which to create temporary files, which are removed afterwards.")
  var directory = "/tmp"
  @Option(
    help: ArgumentHelp(
      "Run only these benchmarks, given as comma-separated names or name prefixes.", valueName: "names"))
  var only: String?
  @Flag(help: "Do one hundredth of the work, to check that the benchmarks run. The results are not meaningful.")
  var trial = false

  var effort: Effort { trial ? .trial : .full }
  func isWanted(_ name: String) -> Bool { only?.split(separator: ",").contains { name.hasPrefix($0) } ?? true }

  /// Runs the benchmarks that `--only` selects, or else all but those in `slow`, and prints their results.
  func run(_ benchmarks: [Benchmark], leavingOut slow: [String] = []) throws {
    if effort.isTrial {
      printToStderr("note: a trial only checks that the benchmarks run; its results are not meaningful")
    }
    #if DEBUG
      printToStderr("note: this is a debug build; its results are not meaningful")
    #endif
    let work = try makeWorkDirectory(in: URL(fileURLWithPath: directory).standardizedFileURL.path, "borealis-bench")
    defer {
      // The directory is kept if a volume is still mounted in it, so that the removal does not descend into the mount.
      // An error of the removal is ignored, because it only leaves temporary files behind.
      let mounts = (try? String(contentsOfFile: "/proc/self/mounts", encoding: .utf8)) ?? ""
      if !mounts.contains(work) { try? FileManager.default.removeItem(atPath: work) }
    }
    for benchmark in benchmarks
    where benchmark.names.contains(where: { only == nil ? !slow.contains($0) : isWanted($0) }) {
      printToStderr("... \(benchmark.names.joined(separator: ", "))")
      for measurement in try benchmark.run(work, effort) {
        print(json ? Measurement.json(measurement) : measurement.row)
      }
      fflush(nil)
    }
  }
}

extension Benchmark {
  static let sqlite: [Benchmark] = [
    Benchmark(names: ["commit-1-delete", "commit-1-wal", "commit-8-wal"]) {
      try SQLiteBenchmarks.commit(in: $0 + "/commit", $1)
    },
    Benchmark(names: ["read-warm"]) { try SQLiteBenchmarks.readWarm(in: $0 + "/read", $1) },
    Benchmark(names: ["bulk-1m"]) { try SQLiteBenchmarks.bulk(in: $0 + "/bulk", $1) },
    Benchmark(names: ["reader-lag"]) { try SQLiteBenchmarks.readerLag(in: $0 + "/lag", $1) },
    Benchmark(names: ["failover"]) { try SQLiteBenchmarks.failover(in: $0 + "/failover", $1) },
    Benchmark(names: ["scan-1g", "scan-1g-delayed", "reader-add"]) { try SQLiteBenchmarks.scan(in: $0 + "/scan", $1) },
  ]

  static let volume: [Benchmark] = [
    Benchmark(names: ["commit-1", "commit-32"]) { try CommitBenchmark.run(in: $0 + "/commit", $1) },
    Benchmark(names: ["append-memory"]) { try AppendBenchmark.run($1) },
    Benchmark(names: ["read-segment", "read-cache"]) { try ReadBenchmark.run(in: $0 + "/read", $1) },
    Benchmark(names: ["open-10k"]) { try OpenBenchmark.run("open-10k", records: 10_000, in: $0 + "/open10k", $1) },
    Benchmark(names: ["open-100k"]) {
      try OpenBenchmark.run("open-100k", records: 100_000, in: $0 + "/open100k", $1)
    },
    Benchmark(names: ["open-1m"]) { try OpenBenchmark.run("open-1m", records: 1_000_000, in: $0 + "/open1m", $1) },
    Benchmark(names: ["repair-256m"]) { try RepairBenchmark.run(in: $0 + "/repair", $1) },
    Benchmark(names: ["rss-4g"]) { try ResidentBenchmark.run(in: $0 + "/rss", $1) },
    Benchmark(names: NodeSizeBenchmark.names) { try NodeSizeBenchmark.run(in: $0 + "/node", $1) },
  ]
}
