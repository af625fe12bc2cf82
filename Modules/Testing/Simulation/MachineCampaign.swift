import BorealisCore
import BorealisLeadership
import BorealisReplicationPolicy

/// Runs simulations of a multi-host cluster with failover controllers, and accumulates their results.
package struct MachineCampaign {
  /// The number of runs, including failed ones.
  package private(set) var runs: UInt64 = 0
  package private(set) var failed = 0
  /// Hash over the trace digests of all runs, in order.
  package private(set) var digest: UInt64 = 0
  /// The number of runs in which writers used both version 1 and version 2 of the message format.
  package private(set) var mixedRuns = 0
  /// The nanoseconds from each power loss of the writer's machine until another host wrote, in ascending order.
  private var failovers: [UInt64] = []
  private var (acknowledged, moves, nanoseconds) = (0, 0, UInt64(0))
  private let bug: LeadershipBug?

  /// Makes a campaign without runs; `bug` is planted in each.
  package init(bug: LeadershipBug? = nil) { self.bug = bug }

  /// Runs one seed and adds its results to the totals.
  package mutating func run(seed: UInt64, isVerbose: Bool = false) -> SimulationReport {
    var options = Self.options(seed: seed)
    options.isVerbose = isVerbose
    let simulation = Simulation(options)
    let world = MachineWorld(simulation, bug: bug)
    simulation.machines = world
    simulation.begin()
    simulation.loop()
    let report = simulation.report()
    runs += 1
    if !report.passed { failed += 1 }
    if world.versions.first && world.versions.second { mixedRuns += 1 }
    digest = (digest ^ report.digest) &* 0x9E37_79B9_7F4A_7C15
    failovers = (failovers + world.failovers).sorted()
    acknowledged += report.counts.acknowledged
    moves += world.moves
    nanoseconds += report.virtualNanoseconds
    return report
  }

  /// Returns the seed's options, changed to use three zones, to commit rarely, and to inject only network faults.
  ///
  /// `MachineWorld` injects the faults of machines and of the cluster store separately.
  private static func options(seed: UInt64) -> SimulationOptions {
    var options = SimulationOptions(seed: seed)
    if options.policy.zones != 3 { options.policy = AuroraPolicy() }
    (options.nodesPerZone, options.spares, options.fullDisksAtStart) = (2, 0, 0)
    (options.hotChanges, options.commitsLater) = (0, false)
    options.readers = min(options.readers, 2)
    options.thinkTime = 120_000_000 * UInt64(options.clients)
    options.faults.formIntersection([.loss, .delay, .duplication, .corruption])
    return options
  }

  /// A one-line summary.
  package var description: String {
    let p95 = failovers.isEmpty ? 0 : failovers[(failovers.count * 95 - 1) / 100]
    return
      "\(runs) runs, \(failed) failed; \(failovers.count) writer machines lost, replaced in \(p95 / 1_000_000) ms"
      + " (p95), \((failovers.last ?? 0) / 1_000_000) ms at most; \(moves) writer assignments, \(acknowledged) commits"
      + " acknowledged, \(mixedRuns) runs with both wire versions, \(nanoseconds / 1_000_000_000) s of virtual time,"
      + " digest \(hexadecimal(digest, digits: 16))"
  }
}
