import BorealisControl
import BorealisService
import BorealisSystem
import Foundation

// Compares the deployments on one disk for each machine, without and with a limit.
extension SustainedPostgreSQL {
  private static let diskFigures = ["tps", "p99", "written-bytes", "write-requests", "read-bytes", "read-requests"]
  private static func diskNames(_ prefix: String) -> [String] {
    (diskFigures + ["log-per-wal"] + Roles.names).map { prefix + $0 }
  }
  /// The scale factor is lower than that of the sustained benchmarks, because the disks are in memory.
  private var diskScale: Int { max(1, scale * 3 / 10) }

  /// The clusters, by the beginning of their results' names, with their options for `borealis up`.
  private static let diskClusters: [(name: String, arguments: [String])] = [
    ("disks-", []), ("majority-disks-", ["--replication", "majority"]),
  ]

  /// Measures each selected cluster and then the peer in every round, so that the clusters share the peer's long run.
  var disks: [Benchmark] {
    func names(_ cluster: String) -> [String] { ["unlimited-", "limited-"].flatMap { Self.diskNames(cluster + $0) } }
    let clusters = Self.diskClusters.filter { names($0.name).contains(where: options.wants) }
    let benchmark: Benchmark = Benchmark(names: Self.diskClusters.flatMap { names($0.name) }) { work, _ in
      try MachineDisks.checkRequirements(bytes: UInt64(diskScale) * 300_000_000)
      return try wait {
        try await compare { side in
          guard side == .cluster else { return try await measure(.peer, [], as: clusters.map(\.name), in: work) }
          var figures: Figures = []
          for cluster in clusters {
            figures += try await measure(.cluster, cluster.arguments, as: [cluster.name], in: work)
          }
          return figures
        }
      }
    }
    return [benchmark.stating(scale: diskScale)]
  }

  private func measure(_ side: Side, _ arguments: [String], as names: [String], in work: String) async throws -> Figures
  {
    try await MachineDisks.with(in: work + "/disks") { disks in
      let setup = DeploymentSetup(disks: disks.mountPoints, arguments: arguments, servesMetrics: true)
      return try await deploy(side, setup, in: work) { try await measure(names, $0, disks) }
    }
  }
  /// Runs the transactions once, and reports each result under each of the `names` for which it is selected.
  private func measure(_ names: [String], _ server: Server, _ disks: MachineDisks) async throws -> Figures {
    try await server.clients.fillRandomly(scale: diskScale)
    var figures: Figures = []
    for (kind, isLimited) in [("unlimited-", false), ("limited-", true)] {
      let prefixes: [String] = names.map { $0 + kind }.filter { Self.diskNames($0).contains(where: options.wants) }
      guard !prefixes.isEmpty else { continue }
      // Both runs begin after a checkpoint, so that the second does not include deferred work of the first.
      try await comparison.settle(server)
      try await onThread(throwing: { try disks.setLimits(isLimited) })
      let seconds = isLimited ? comparison.seconds : options.seconds
      printToStderr("  \(seconds) seconds of transactions \(isLimited ? "with" : "without") the limit")
      let (log, wal) = (
        try await server.cluster?.logBytes(), try await server.clients.logPosition()
      )
      let (begin, before) = (ContinuousClock.now, try disks.traffic())
      let (run, cpu) = try await server.roles.measure("") {
        try await server.write(seconds: seconds, interval: min(10, seconds))
      }
      let traffic = try disks.traffic(since: before)
      if isLimited { try MachineDisks.checkLimits(traffic, seconds: (ContinuousClock.now - begin) / .seconds(1)) }
      printToStderr("  transactions per second: " + run.rates.map { "\(Int($0))" }.joined(separator: " "))
      func mean(_ counter: (MachineDisks.Traffic) -> Double) -> Double { traffic.map(counter).reduce(0, +) / run.count }
      let values: [(Double, String)] = [
        (run.tps, "tps"), (run.p99, "ms"), (mean(\.writtenBytes), "B/transaction"), (mean(\.writes), "per transaction"),
        (mean(\.readBytes), "B/transaction"), (mean(\.reads), "per transaction"),
      ]
      var results: Figures = zip(Self.diskFigures, values).map { Figure($0, $1.0, $1.1) } + cpu
      if let log, let now = try await server.cluster?.logBytes() {
        let walBytes = try await server.clients.logPosition() - wal
        results.append(Figure("log-per-wal", (now - log) / walBytes, "bytes per byte"))
      }
      for prefix in prefixes { figures += results.map { Figure(prefix + $0.name, $0.value, $0.unit) } }
    }
    try await onThread(throwing: { try disks.setLimits(false) })
    return figures
  }
}
