import ArgumentParser
import Foundation

/// `borealis bench postgresql`.
struct BenchPostgreSQLCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "postgresql", abstract: "Measure a PostgreSQL cluster beside PostgreSQL on a local directory.",
    discussion: """
      Runs the installed pgbench (-M prepared, TPC-B-like and -S) against a cluster of six copies on files, plain local \
      PostgreSQL (one copy), and a primary with five synchronous standbys (ANY 3: the same durability), in turn on the same \
      disk, with the same memory, connections and scale. \
      Ctrl-C ends all servers and removes their files.
      """)

  @Flag(help: "Print one JSON object a line.") var json = false
  @Option(help: "Where to put the files; a new directory in it is used and removed.") var directory = "/tmp"
  @Option(
    help: ArgumentHelp("Only these, comma-separated; a name may be a prefix.", valueName: "names")) var only: String?
  @Option(
    help: """
      Seconds for each run of pgbench, two for each server; what only reads is run for 3 at a time. The cluster \
      begins a checkpoint every 30 and takes some 9 for it: a run of 30 may have only the beginning of one in it, with 120 and \
      more they count nearly in full.
      """) var seconds = 30
  @Option(help: "pgbench's scale: 15 MB each. The servers' shared_buffers are 256 MB.") var scale = 10
  @Option(help: "The scale of load-pg, rewrite-pg, index-pg and scan-after-load-pg; the disk needs 0.6 GB for each.")
  var loadScale = 60
  @Option(help: "Failovers of failover-pg and failover-planned-pg.") var runs = 5
  @OptionGroup var trial: TrialOption

  func validate() throws {
    guard seconds > 0, scale > 0, loadScale > 0, runs > 0 else {
      throw ValidationError("--seconds, --scale, --load-scale and --runs must be 1 or more")
    }
  }
  func run() throws {
    let path = URL(fileURLWithPath: directory).standardizedFileURL.path
    let wanted = only?.split(separator: ",").map(String.init)
    let effort = trial.effort
    let options = PGBenchOptions(
      seconds: effort(seconds), scale: effort(scale), runs: effort(runs), effort: effort, interruption: Interruption()
    ) { name in
      wanted?.contains { name.hasPrefix($0) } ?? true
    }
    let loads = Benchmark(names: PostgreSQLBenchmarks.loadNames) { [loadScale] directory, _ in
      try PostgreSQLBenchmarks.loads(options, scale: effort(loadScale), in: directory + "/loads")
    }
    try Benchmark.run(Benchmark.postgresql(options) + [loads], only: only, leavingOut: [], in: path, json: json, effort)
  }
}

/// What the benchmarks with PostgreSQL are asked for.
struct PGBenchOptions: Sendable {
  let seconds: Int
  let scale: Int
  let runs: Int
  /// For what none of these numbers says.
  let effort: Effort
  let interruption: Interruption
  /// Whether a figure is wanted, by its name.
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
  /// The same one, whose lines say how large pgbench's tables were.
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
