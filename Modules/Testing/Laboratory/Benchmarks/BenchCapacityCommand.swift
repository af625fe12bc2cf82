import ArgumentParser
import Borealis
import BorealisControl
import BorealisPostgreSQL
import BorealisService
import Foundation

/// `borealis bench capacity`.
struct BenchCapacityCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "capacity", abstract: "Measure how quickly serverless instances scale, pause and resume.")

  @Flag(help: "Print one JSON object per line.") var json = false
  @Option(help: "The directory in which to create temporary files, which are removed afterwards.") var directory =
    "/tmp"
  @Option(
    help: ArgumentHelp(
      "Run only these benchmarks, given as comma-separated names or name prefixes.", valueName: "names")) var only:
    String?
  @Option(help: "The number of load steps and of resumes to measure.") var runs = 50
  @OptionGroup var trial: TrialOption

  func validate() throws { if runs < 1 { throw ValidationError("--runs must be at least 1") } }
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
          tell("note: skipping the PostgreSQL benchmarks because PostgreSQL is not installed")
          return []
        }
        return try wait { try await CapacityBenchmarks.postgreSQL(runs: runs, in: directory + "/postgresql") }
      },
    ]
    let directory = URL(fileURLWithPath: directory).standardizedFileURL.path
    try Benchmark.run(benchmarks, only: only, leavingOut: [], in: directory, json: json, trial.effort)
  }
}
