import ArgumentParser
import BorealisPostgreSQL
import BorealisService
import CBorealisBench
import Foundation

/// `borealis bench fleet`.
struct BenchFleetCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "fleet", abstract: "Measure a multi-process cluster on the loopback interface of this machine.",
    discussion: """
      The commit and read benchmarks use `borealis node` processes. Their baseline is the same number of processes \
      that only receive, write, flush and reply. The host-lost benchmarks emulate three machines, each with a \
      storage node, a host, a failover controller and the installed etcd, and freeze the writer's machine under \
      load.
      """)

  @OptionGroup var common: BenchOptions
  @Option(help: "The number of machine failures in host-lost-sqlite and host-lost-postgresql.") var runs = 30
  @Option(
    help: """
      The maximum duration of the load before each failure, in seconds. Default: 4 for SQLite, and 39 for \
      PostgreSQL, which replays its log.
      """)
  var seconds: Int?

  func validate() throws {
    guard (1...10_000).contains(runs), (1...3600).contains(seconds ?? 1) else {
      throw ValidationError("--runs must be from 1 to 10000, and --seconds from 1 to 3600")
    }
  }
  func run() throws {
    let interruption = Interruption()
    let (runs, isAsked) = (common.effort(runs), common.only != nil)
    let commits = [6, 3].map { processes in
      Benchmark(names: FleetBenchmarks.commitNames(processes: processes)) { directory, effort in
        try FleetBenchmarks.commit(processes: processes, in: directory + "/commit", effort, interruption)
      }
    }
    let read = Benchmark(names: ["fleet-read", "fleet-read-tls"]) {
      try FleetBenchmarks.read(in: $0 + "/read", $1, interruption)
    }
    let losses = [("sqlite", 3, seconds ?? 4), ("postgresql", 8, seconds ?? 39)].map { engine, target, seconds in
      Benchmark(names: ["host-lost-" + engine]) { directory, effort in
        if let missingTool = Self.missingTool(for: engine) {
          if isAsked { throw BenchError("host-lost-\(engine) cannot run: \(missingTool)") }
          printToStderr("note: skipping host-lost-\(engine) because \(missingTool)")
          return []
        }
        let benchmark = HostLossBenchmark(
          engine: engine, targetSeconds: target, runs: runs, loadMilliseconds: UInt64(effort(seconds * 1000)),
          interruption: interruption)
        return [try benchmark.run(in: directory + "/" + engine)]
      }
    }
    try common.run(commits + [read] + losses)
  }

  /// Returns the missing prerequisite for a multi-host deployment of an engine, or nil if there is none.
  private static func missingTool(for engine: String) -> String? {
    #if Etcd
      if FleetProcess.installed("etcd") == nil { return "etcd is not installed" }
      return engine == "sqlite" || (try? PostgreSQLInstallation.find()) != nil ? nil : "PostgreSQL is not installed"
    #else
      return "this program was built without the trait Etcd"
    #endif
  }
}

/// The baseline for `borealis node`, which only receives, writes, flushes and replies until it is killed.
struct FleetPeer: ParsableCommand {
  @Argument var file: String
  @Option var copies: Int32

  func run() throws {
    borealis_network_serve(file, copies)
    throw BenchError("the baseline server cannot use \(file): \(String(cString: strerror(errno)))")
  }
}
