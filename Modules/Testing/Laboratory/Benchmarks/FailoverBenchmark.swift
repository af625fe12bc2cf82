import Borealis
import BorealisControl
import BorealisDemo
import BorealisService
import Foundation
import Synchronization

extension SQLiteBenchmarks {
  /// Repeatedly kills the writer of a cluster under load, and measures the outage that clients observe.
  static func failover(in directory: String, _ effort: Effort) throws -> [Measurement] {
    try wait { try await failovers(effort(50, least: 2), in: directory) }
  }

  private static func failovers(_ runs: Int, in directory: String) async throws -> [Measurement] {
    let cluster = try await Cluster.files("bench", at: directory, readers: 2)
    let load = OrderLoad(cluster)
    try await load.prepare()
    let running = Task { await load.run(readers: 1) }
    var outages: [Double] = []
    while outages.count < runs {
      try await settle(cluster)
      let before = load.now
      try await Task.sleep(for: .milliseconds(100))
      // The writer is killed alternately between commits and during one.
      if outages.count.isMultiple(of: 2) {
        try await cluster.chaos.killWriter()
      } else {
        try await cluster.chaos.killWriterDuringNextCommit()
      }
      let count = await cluster.failoverReports.count
      let deadline = ContinuousClock.now + .seconds(60)
      while await cluster.failoverReports.count == count, ContinuousClock.now < deadline {
        try await Task.sleep(for: .milliseconds(1))
      }
      // Wait until every client has committed again, so that the commits that the outage delayed have been recorded.
      try await Task.sleep(for: .milliseconds(50))
      try await settle(cluster)
      let marks = load.now
      while zip(load.now.acknowledged, marks.acknowledged).contains(where: { $0 <= $1 }), ContinuousClock.now < deadline
      {
        try await Task.sleep(for: .milliseconds(1))
      }
      // The latency of a commit includes its retries, so the slowest commit spans the outage.
      let slowest = load.now.writes[before.writes.count...].map(\.took).max() ?? 0
      outages.append(Double(slowest) / 1e6)
      printToStderr("failover \(outages.count) of \(runs): \(Int(outages[outages.count - 1])) ms")
    }
    load.stop()
    await running.value
    let problems = try await load.verify()
    let (seen, reports) = (load.now, await cluster.failoverReports)
    await cluster.stop()
    if let first = problems.first { throw BenchError("found \(problems.count) problems; the first is: \(first)") }
    let sorted = outages.sorted()
    return [
      Measurement(
        name: "failover", value: sorted[min(sorted.count - 1, sorted.count * 95 / 100)], unit: "ms",
        target: "< 1000 ms (p95)",
        note: note(
          "p50 %.0f ms, slowest %.0f ms of %d; detection p50 %.0f ms; %d orders acknowledged, 0 missing, %d unknown outcomes resolved",
          sorted[sorted.count / 2], sorted.last ?? 0, sorted.count,
          reports.map { Double($0.detectedAt - $0.failedAt) / 1e6 }.sorted()[reports.count / 2],
          Int(load.acknowledged), seen.lookedUp))
    ]
  }
  /// Waits until there is a writer and all instances are available.
  private static func settle(_ cluster: Cluster) async throws {
    let deadline = ContinuousClock.now + .seconds(60)
    while ContinuousClock.now < deadline {
      if await cluster.status().instances.allSatisfy(\.isAvailable), !cluster.writer.members.isEmpty {
        return
      }
      try await Task.sleep(for: .milliseconds(5))
    }
    throw BenchError("the cluster did not recover within one minute: \(await cluster.status().instances)")
  }
}
