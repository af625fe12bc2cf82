import BorealisService
import BorealisSystem
import Foundation

/// Compares deployments by running the same work on each in turn, for several rounds.
///
/// The speed of a shared machine drifts over time. Two deployments' rates are therefore divided within each round, and
/// the median of these ratios is reported.
struct DeployedComparison: Sendable {
  /// One deployment.
  struct Side: Sendable {
    let name: String
    /// Whether this deployment is a baseline for the others.
    let isPeer: Bool
    /// Does the work, and returns its rate and the number of operations.
    let run: @Sendable () async throws -> (rate: Double, count: Double)
    /// Completes the deployment's deferred work, so that it does not slow down the next run.
    let finish: @Sendable () async throws -> Void
  }
  /// The result of one side in one round.
  struct Turn: Sendable {
    var rate: Double
    var usage: MachineUsage
  }

  let directory: String
  let rounds: Int
  let effort: Effort
  let interruption: Interruption

  /// Returns the rate and the usage of each side, and compares each side that is not a baseline with each baseline.
  func run(_ name: String, unit: String, _ sides: [Side], targets: [String: String] = [:]) async throws -> [Measurement]
  {
    var turns = [[Turn]](repeating: [], count: sides.count)
    try await waitUntilIdle()
    for round in 0..<rounds {
      for i in round % 2 == 0 ? Array(sides.indices) : sides.indices.reversed() {
        let before = MachineUsage.current(in: directory)
        let (rate, count) = try await sides[i].run()
        try await sides[i].finish()
        try await waitUntilIdle()
        let usage = MachineUsage.current(in: directory).since(before, per: count)
        printToStderr(
          "  \(name), \(sides[i].name), round \(round + 1) of \(rounds): \(Int(rate)) \(unit); \(usage.summary)")
        turns[i].append(Turn(rate: rate, usage: usage))
      }
    }
    let all = zip(sides, turns).map { (name: $0.name, isPeer: $0.isPeer, turns: $1) }
    return Self.measurements(name, unit: unit, all, targets: targets)
  }

  static func measurements(
    _ name: String, unit: String, _ sides: [(name: String, isPeer: Bool, turns: [Turn])], targets: [String: String]
  ) -> [Measurement] {
    var lines = sides.map { side in
      let (rates, usages) = (side.turns.map(\.rate), side.turns.map(\.usage))
      let disk = usages.compactMap(\.diskBytes)
      let usage = MachineUsage(
        cpuMicroseconds: median(usages.map(\.cpuMicroseconds)), networkBytes: median(usages.map(\.networkBytes)),
        diskBytes: disk.isEmpty ? nil : median(disk))
      return Measurement(
        name: "\(name)-\(side.name)", value: median(rates), unit: unit,
        note: note("%.0f to %.0f", rates.min() ?? 0, rates.max() ?? 0), usage: usage)
    }
    for ours in sides where !ours.isPeer {
      for peer in sides where peer.isPeer {
        let (pair, ratios) = ("\(ours.name)-to-\(peer.name)", zip(ours.turns, peer.turns).map { $0.rate / $1.rate })
        lines.append(
          Measurement(
            name: "\(name)-\(pair)", value: median(ours.turns.map(\.rate)), unit: unit,
            peer: median(peer.turns.map(\.rate)), ratio: median(ratios), target: targets[pair],
            note: note("ratios from %.2f to %.2f", ratios.min() ?? 0, ratios.max() ?? 0)))
      }
    }
    return lines
  }
  static func median(_ values: [Double]) -> Double {
    let sorted = values.sorted()
    return (sorted[(sorted.count - 1) / 2] + sorted[sorted.count / 2]) / 2
  }

  /// Flushes the disks, and waits until the machine uses less than a quarter of a core, for five minutes at most.
  private func waitUntilIdle() async throws {
    guard !effort.isTrial else { return }
    for _ in 0..<600 {
      try interruption.check()
      await onThread { sync() }
      let before = MachineUsage.current(in: directory)
      try await Task.sleep(for: .milliseconds(500))
      if MachineUsage.current(in: directory).since(before).cpuMicroseconds < 125_000 { return }
    }
    printToStderr("note: the machine is still busy, which distorts the results; stop all other work")
  }
}
