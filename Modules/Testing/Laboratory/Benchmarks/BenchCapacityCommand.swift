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

  @OptionGroup var common: BenchOptions
  @Option(help: "The number of load steps and of resumes to measure.") var runs = 50

  func validate() throws { if runs < 1 { throw ValidationError("--runs must be at least 1") } }
  func run() throws {
    let (runs, isAsked) = (common.effort(runs, least: 2), common.only != nil)
    let benchmarks = [
      Benchmark(names: ["steady"]) { _, effort in [CapacityBenchmarks.steady(traces: effort(1000))] },
      Benchmark(names: ["cache-return", "beside-cache-return"]) { try CacheReturnBenchmark.run(in: $0 + "/cache", $1) },
      Benchmark(names: ["scale-up", "measuring"]) { directory, _ in
        try wait { try await CapacityBenchmarks.sqlite(runs: runs, in: directory + "/sqlite") }
      },
      Benchmark(names: ["pg-scale-up", "pg-measuring", "pg-wake"]) { directory, _ in
        guard isAsked || (try? PostgreSQLInstallation.find()) != nil else {
          printToStderr("note: skipping the PostgreSQL benchmarks because PostgreSQL is not installed")
          return []
        }
        return try wait { try await CapacityBenchmarks.postgreSQL(runs: runs, in: directory + "/postgresql") }
      },
    ]
    try common.run(benchmarks)
  }
}
