import Borealis
import Foundation

/// Measures recovery after SIGKILL, whose duration must not depend on the number of uncoalesced records.
enum OpenBenchmark {
  static func run(_ name: String, records: Int, in directory: String, _ effort: Effort) throws -> [Measurement] {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let child = try ChildOfTool(["fill", directory, "--records", String(effort(records, least: 10_000))])
    while let line = child.readLine(), line != "filled" {}
    child.kill()
    var times: [Double] = []
    for _ in 0..<3 {
      let start = ContinuousClock.now
      let fleet = try StorageFleet.files(at: directory, configuration: ChildCommand.idleNodes)
      let volume = try Volume.open(on: fleet)
      times.append((ContinuousClock.now - start).seconds)
      var buffer = [UInt8](repeating: 0, count: volume.metadata.pageSize)
      try buffer.withUnsafeMutableBytes { _ = try volume.read(PageID(object: ObjectID(1), index: 5), into: $0) }
      guard buffer.contains(where: { $0 != 0 }) else { throw BenchError("page 5 is empty after recovery") }
      volume.close()
      fleet.stop()
    }
    // Only the first measurement follows the SIGKILL, so it is the result. The other two show how much the time varies.
    return [
      Measurement(
        name: name, value: times[0], unit: "s", target: "< 1, flat",
        note: note("six nodes started and the volume recovered; repeated: %.3f s, %.3f s", times[1], times[2]))
    ]
  }
}
