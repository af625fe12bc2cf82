import ArgumentParser
import BorealisControl
import BorealisDemo
import BorealisService
import Foundation

/// `borealis-lab bench`.
struct BenchCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "bench", abstract: "Run benchmarks on this machine and compare each result with a baseline.",
    discussion: """
      Use a release build. In the results, "peer" is the baseline, which is measured in the same run.

      Examples:
        borealis-lab bench postgresql --only sustained-
        borealis-lab bench sqlite --only commit --json
      """,
    subcommands: [
      BenchPostgreSQLCommand.self, BenchMySQLCommand.self, BenchSQLiteCommand.self, BenchVolumeCommand.self,
    ])
}

/// `borealis-lab bench volume`.
struct BenchVolumeCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "volume", abstract: "Measure a storage node with 256 GiB of pages, and a sparse volume of 1 TiB.")

  @OptionGroup var common: BenchOptions

  func run() throws {
    try common.run([
      Benchmark(names: NodeSizeBenchmark.names) { try NodeSizeBenchmark.run(in: $0 + "/node", $1) },
      Benchmark(names: ["sparse-snapshot", "sparse-clone-answer"]) { directory, effort in
        try wait { try await SparseBenchmark.run(gibibytes: effort(1024), in: directory) }
      },
    ])
  }
}

/// `borealis-lab bench sqlite`.
struct BenchSQLiteCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "sqlite", abstract: "Compare SQLite on a volume with SQLite on a local file.")

  @OptionGroup var common: BenchOptions

  func run() throws {
    try common.run([
      Benchmark(names: ["commit-1-delete", "commit-1-wal", "commit-8-wal"]) {
        try SQLiteBenchmarks.commit(in: $0 + "/commit", $1)
      },
      Benchmark(names: ["read-warm"]) { try SQLiteBenchmarks.readWarm(in: $0 + "/read", $1) },
      Benchmark(names: ["bulk-1m"]) { try SQLiteBenchmarks.bulk(in: $0 + "/bulk", $1) },
      Benchmark(names: ["reader-lag"]) { try SQLiteBenchmarks.readerLag(in: $0 + "/lag", $1) },
    ])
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
