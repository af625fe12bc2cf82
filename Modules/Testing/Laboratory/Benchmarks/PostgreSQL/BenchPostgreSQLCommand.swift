import ArgumentParser
import BorealisControl
import Foundation

/// `borealis-lab bench postgresql`.
struct BenchPostgreSQLCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "postgresql", abstract: "Compare a PostgreSQL cluster with PostgreSQL on a local directory.",
    discussion: """
      This command runs the installed pgbench (-M prepared, with the TPC-B-like and select-only workloads) against \
      three configurations in turn: a cluster with six copies on files, a plain local PostgreSQL server with one \
      copy, and a primary with five synchronous standbys (ANY 3, which gives the same durability as the cluster). \
      All three use the same disk, memory, connections and scale factor. Ctrl-C stops all servers and removes their \
      files.

      The benchmarks named deployed- start clusters with `borealis up` and its default settings, with storage in one \
      process and in three node processes with TLS. They compare both with a plain server, with two standbys (ANY 1) \
      and with five (ANY 3), and report the CPU time, network bytes and disk bytes of the whole machine for each \
      transaction or megabyte.

      The benchmarks named sustained- run such a cluster on three node processes, and then a primary with two \
      standbys, each alone and with 64 MB of shared_buffers. They measure minutes of TPC-B-like transactions, random \
      reads and a bulk load, with the disk writes and the disk space until all deferred work is done.

      The benchmarks named disks-, majority-disks- and zones- compare the same two deployments, and run only if \
      --only selects them. The first two require root, and give each machine a disk in memory. They run for --seconds \
      without a limit, and for --sustained-seconds with 1,000 IOPS and 42 MB/s. The zones- benchmarks measure commits \
      and cold reads with a round trip of 2 ms. All three derive their sizes from --sustained-scale.

      The benchmarks named tmpfs- and large- require root, and also run only if --only selects them. The former \
      measure COPY and CREATE INDEX with all files in memory. The latter limit the memory of each machine, load rows \
      that do not compress, and measure random reads and scans with and without the local cache, reads with limited \
      IOPS, and ten minutes of transactions beside a base backup.
      """)

  @OptionGroup var common: BenchOptions
  @Option(
    help: """
      The duration of each pgbench run, in seconds. Each server gets two runs, and read-only workloads run in \
      3-second slices. The cluster starts a checkpoint every 30 seconds and needs about 9 seconds for it, so a \
      30-second run may include only the start of one. Use 120 or more to include nearly the full cost of \
      checkpoints.
      """) var seconds = 30
  @Option(help: "The pgbench scale factor. Each unit is 15 MB, and shared_buffers is 256 MB.") var scale = 10
  @Option(
    help: """
      The scale factor for load-pg, rewrite-pg, index-pg and scan-after-load-pg. Each unit requires 0.6 GB of free \
      disk space.
      """)
  var loadScale = 60
  @Option(help: "The number of failovers in failover-pg and failover-planned-pg.") var runs = 5
  @Option(
    help:
      "The number of rounds of the deployed-, sustained-, disks-, zones- and tmpfs- benchmarks, which report medians.")
  var rounds = 3
  @Option(help: "The duration of the transactions in the sustained- benchmarks, in seconds.") var sustainedSeconds = 240
  @Option(help: "The scale factor of the sustained- benchmarks. Each unit requires 150 MB of free disk space.")
  var sustainedScale = 100
  @OptionGroup var large: LargeOptions

  func validate() throws {
    guard seconds > 0, scale > 0, loadScale > 0, runs > 0, rounds > 0, sustainedSeconds > 0, sustainedScale > 0 else {
      throw ValidationError("the durations, the scale factors, --runs and --rounds must be at least 1")
    }
  }
  func run() throws {
    let effort = common.effort
    let options = PGBenchOptions(
      seconds: effort(seconds), scale: effort(scale), runs: effort(runs), effort: effort, interruption: Interruption()
    ) { [common] in common.isWanted($0) }
    let loads = Benchmark(names: PostgreSQLBenchmarks.loadNames) { [loadScale] directory, _ in
      try PostgreSQLBenchmarks.loads(options, scale: effort(loadScale), in: directory + "/loads")
    }
    let deployed = Benchmark(names: PostgreSQLBenchmarks.deployedNames) { [rounds] directory, _ in
      try wait {
        try await PostgreSQLBenchmarks.deployed(options, rounds: effort(rounds), in: directory + "/deployed")
      }
    }
    let sustained = SustainedPostgreSQL(
      options: options, scale: effort(sustainedScale),
      comparison: SustainedComparison(
        seconds: effort(sustainedSeconds), rounds: effort(rounds), effort: effort, interruption: options.interruption))
    let all = [deployed.stating(scale: options.scale)] + sustained.all + Benchmark.postgresql(options) + [loads]
    // The disks come first, so that a machine that cannot provide them is refused before any other work.
    let optional = sustained.disks + sustained.zones + [sustained.tmpfs, sustained.large(large)]
    try common.run(optional + all, leavingOut: optional.flatMap(\.names))
  }
}

/// The settings that the PostgreSQL benchmarks share.
struct PGBenchOptions: Sendable {
  let seconds: Int
  let scale: Int
  let runs: Int
  /// Reduces a benchmark's fixed amounts of work for a trial; `seconds`, `scale` and `runs` are already reduced.
  let effort: Effort
  let interruption: Interruption
  /// Returns whether the result with a given name was requested.
  let wants: @Sendable (String) -> Bool

  init(
    seconds: Int, scale: Int, runs: Int, effort: Effort = .full, interruption: Interruption,
    wants: @escaping @Sendable (String) -> Bool
  ) {
    self.seconds = seconds
    self.scale = scale
    self.runs = runs
    self.effort = effort
    self.interruption = interruption
    self.wants = wants
  }
}

extension Benchmark {
  static func postgresql(_ options: PGBenchOptions) -> [Benchmark] {
    var benchmarks = [
      Benchmark(names: PostgreSQLBenchmarks.comparisonNames) { directory, _ in
        try PostgreSQLBenchmarks.compare(options, in: directory + "/compare")
      },
      Benchmark(names: ["network-bytes"]) { directory, _ in
        try PostgreSQLBenchmarks.network(options, in: directory + "/network")
      },
      Benchmark(names: ["failover-planned-pg"]) { directory, _ in
        try PostgreSQLBenchmarks.plannedFailover(options, in: directory + "/planned")
      },
      Benchmark(names: ["failover-pg"]) { directory, _ in
        try PostgreSQLBenchmarks.failover(options, in: directory + "/failover")
      },
      Benchmark(names: PostgreSQLBenchmarks.readerNames) { directory, _ in
        try PostgreSQLBenchmarks.readers(options, in: directory + "/readers")
      },
    ]
    #if Router
      benchmarks.insert(
        Benchmark(names: PostgreSQLBenchmarks.routerNames) { directory, _ in
          try PostgreSQLBenchmarks.router(options, in: directory + "/router")
        }, at: 1)
    #endif
    return benchmarks.map { $0.stating(scale: options.scale) }
  }
  /// Returns this benchmark with the pgbench scale factor added to each result.
  func stating(scale: Int) -> Benchmark {
    Benchmark(names: names) { directory, effort in
      try self.run(directory, effort).map { line in
        var line = line
        line.scale = scale
        return line
      }
    }
  }
}
