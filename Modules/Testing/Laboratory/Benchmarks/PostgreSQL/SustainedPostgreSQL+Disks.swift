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

  var disks: [Benchmark] {
    [("disks-", []), ("majority-disks-", ["--replication", "majority"])].map { (name: String, arguments: [String]) in
      Benchmark(names: Self.diskNames(name + "unlimited-") + Self.diskNames(name + "limited-")) { work, _ in
        try MachineDisks.checkRequirements(bytes: UInt64(diskScale) * 300_000_000)
        return try wait {
          try await compare { side in
            try await MachineDisks.with(in: work + "/disks") { disks in
              let setup = DeploymentSetup(disks: disks.mountPoints, arguments: arguments, servesMetrics: true)
              return try await deploy(side, setup, in: work) { try await measure(name, $0, disks) }
            }
          }
        }
      }.stating(scale: diskScale)
    }
  }

  private func measure(_ name: String, _ server: Server, _ disks: MachineDisks) async throws -> Figures {
    try await server.clients.fillRandomly(scale: diskScale)
    var figures: Figures = []
    for (prefix, isLimited) in [(name + "unlimited-", false), (name + "limited-", true)]
    where Self.diskNames(prefix).contains(where: options.wants) {
      // Both runs begin after a checkpoint, so that the second does not include deferred work of the first.
      try await comparison.settle(server)
      try await onThread(throwing: { try disks.setLimits(isLimited) })
      let seconds = isLimited ? comparison.seconds : options.seconds
      printToStderr("  \(seconds) seconds of transactions \(isLimited ? "with" : "without") the limit")
      let (log, wal) = (
        try await server.cluster?.logBytes(options.interruption), try await server.clients.logPosition()
      )
      let (begin, before) = (ContinuousClock.now, try disks.traffic())
      let (run, cpu) = try await server.roles.measure(prefix) {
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
      figures += zip(Self.diskFigures, values).map { Figure(prefix + $0, $1.0, $1.1) } + cpu
      if let log, let now = try await server.cluster?.logBytes(options.interruption) {
        let walBytes = try await server.clients.logPosition() - wal
        figures.append(Figure(prefix + "log-per-wal", (now - log) / walBytes, "bytes per byte"))
      }
    }
    try await onThread(throwing: { try disks.setLimits(false) })
    return figures
  }
}
