import ArgumentParser
import Borealis
import BorealisControl
import BorealisPostgreSQL
import BorealisService
import Foundation

/// `borealis bench capacity`.
struct BenchCapacityCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "capacity", abstract: "Measure how instances grow, shrink, pause and wake.")

  @Flag(help: "Print one JSON object a line.") var json = false
  @Option(help: "Where to put the files; a new directory in it is used and removed.") var directory = "/tmp"
  @Option(help: ArgumentHelp("Only these, comma-separated; a name may be a prefix.", valueName: "names")) var only:
    String?
  @Option(help: "Steps of load, and wakings.") var runs = 50
  @OptionGroup var trial: TrialOption

  func validate() throws { if runs < 1 { throw ValidationError("--runs must be 1 or more") } }
  func run() throws {
    let (runs, isAsked) = (trial.effort(runs, least: 2), only != nil)
    let benchmarks = [
      Benchmark(names: ["steady"]) { _, effort in [CapacityBenchmarks.steady(traces: effort(1000))] },
      Benchmark(names: ["cache-return", "beside-cache-return"]) { try CacheReturnBenchmark.run(in: $0 + "/cache", $1) },
      Benchmark(names: ["scale-up", "measuring"]) { directory, _ in
        try wait { try await CapacityBenchmarks.sqlite(runs: runs, in: directory + "/sqlite") }
      },
      Benchmark(names: ["pg-scale-up", "pg-measuring", "pg-wake"]) { directory, _ in
        guard isAsked || (try? PostgreSQLInstallation.find()) != nil else {
          tell("note: PostgreSQL is not installed, and is left out")
          return []
        }
        return try wait { try await CapacityBenchmarks.postgreSQL(runs: runs, in: directory + "/postgresql") }
      },
    ]
    let directory = URL(fileURLWithPath: directory).standardizedFileURL.path
    try Benchmark.run(benchmarks, only: only, leavingOut: [], in: directory, json: json, trial.effort)
  }
}
