import Borealis
import Foundation

/// Measures peak memory while 4 GiB are written through a 64 MiB cache, with all six nodes in one process.
enum ResidentBenchmark {
  static func run(in directory: String, _ effort: Effort) throws -> [Measurement] {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let start = ContinuousClock.now
    let child = try ChildOfTool(["resident", directory, "--bytes", String(effort(4 << 30))])
    var peak: Double?
    while let line = child.readLine() {
      if line.hasPrefix("peak ") { peak = Double(line.dropFirst(5)) }
    }
    guard child.wait() == 0, let peak else { throw BenchError("the child process that writes the data failed") }
    return [
      Measurement(
        name: "rss-4g", value: peak / 1_048_576, unit: "MiB", target: "< 400",
        note: note("peak resident memory, six nodes in the process; took %.0f s", (ContinuousClock.now - start).seconds)
      )
    ]
  }
}
