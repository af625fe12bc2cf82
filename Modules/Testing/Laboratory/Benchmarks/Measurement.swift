import BorealisParsing
import BorealisService
import Foundation

/// One benchmark result, which is printed as a line of JSON or text.
struct Measurement: Codable {
  /// The name that the documentation uses, such as `commit-1`.
  var name: String
  var value: Double
  /// The unit of `value`, such as `us`, `1/s`, `s` or `MiB`.
  var unit: String
  /// The baseline's result from the same run, in the same unit.
  var peer: Double?
  /// Usually `value` divided by `peer`, so that a ratio above 1 is worse for times and better for rates.
  ///
  /// Some benchmarks instead report the median of the ratios of several rounds, or divide `peer` by `value` to compare
  /// two times as speeds.
  var ratio: Double?
  /// The result that the benchmark is expected to reach, such as `ratio >= 0.5`.
  var target: String?
  /// Details such as the p99 latency, sizes, or the name of the baseline.
  var note: String?
  /// The pgbench scale factor, where 1 is about 15 MB of data; results are comparable only at the same scale.
  var scale: Int?
  /// The resources that the whole machine used for each transaction, or for each megabyte of a bulk load.
  var usage: MachineUsage?

  static func json(_ m: Measurement) -> String { JSONText.encode(m, .escapingSlashes) }

  var row: String {
    func number(_ v: Double) -> String {
      v >= 1000 ? String(format: "%.0f", v) : v >= 10 ? String(format: "%.1f", v) : String(format: "%.3f", v)
    }
    let name = self.name.padding(toLength: max(16, self.name.count), withPad: " ", startingAt: 0)
    var text = "\(name) \(number(value)) \(unit)"
    if let peer { text += "   peer \(number(peer)) \(unit)" }
    if let ratio { text += "   ratio \(number(ratio))" }
    if let usage { text += "   \(usage.summary)" }
    if let scale { text += "   scale \(scale)" }
    if let target { text += "   target: \(target)" }
    if let note { text += "   (\(note))" }
    return text
  }
}

/// A sorted sample of durations in nanoseconds.
struct Latencies {
  private let sorted: [UInt64]
  init(_ nanoseconds: [UInt64]) { sorted = nanoseconds.sorted() }
  /// The value below which `fraction` of the sample lies, in microseconds; 0 for an empty sample.
  func microseconds(_ fraction: Double) -> Double {
    sorted.isEmpty ? 0 : Double(sorted[min(sorted.count - 1, Int(Double(sorted.count) * fraction))]) / 1000
  }
}

/// Waits for the storage nodes of this process to coalesce a bulk load, because that work would distort the next
/// measurement.
enum Settling {
  /// Waits until this process uses less than a tenth of a CPU, for at most one minute.
  static func wait(while goesOn: () -> Bool = { true }) {
    var before = processorSeconds
    for _ in 0..<60 where goesOn() {
      Thread.sleep(forTimeInterval: 1)
      let now = processorSeconds
      if now - before < 0.1 { return }
      before = now
    }
    if goesOn() { printToStderr("note: the storage nodes are still processing the loaded data") }
  }
  /// The CPU time of this process; POSIX fixes `CLOCKS_PER_SEC` at one million.
  private static var processorSeconds: Double { Double(clock()) / 1_000_000 }
}
