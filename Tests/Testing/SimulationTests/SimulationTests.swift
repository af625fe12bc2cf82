import BorealisCore
import BorealisReplicationPolicy
import BorealisSimulation
import Testing

@Suite struct SimulationTests {
  @Test("the same seed gives the same digest, another one another", arguments: [3, 17, 4242] as [UInt64])
  func digestIsDeterministic(seed: UInt64) {
    let first = Simulation.run(SimulationOptions(seed: seed))
    let second = Simulation.run(SimulationOptions(seed: seed))
    #expect(first.digest == second.digest)
    #expect(first.counts == second.counts)
    #expect(first.violations == second.violations)
    #expect(Simulation.run(SimulationOptions(seed: seed + 1)).digest != first.digest)
  }

  /// The digests of `borealis-lab sim pages` for these seeds, as they were printed where this was written.
  ///
  /// Any change of a machine or of the simulator changes them: write down what it prints with `--seeds 40`. That they
  /// are the same here and there is what is tested: CI runs on another machine.
  @Test("the same seeds give the same digest on every machine")
  func digestOnEveryMachine() {
    let summary = SimulationCampaign.run(seeds: 1...40 as ClosedRange<UInt64>)
    #expect(hexadecimal(summary.digest, digits: 16) == "be2688e2ac6d2dca")
  }

  @Test("a handful of seeds", arguments: 1...24 as ClosedRange<UInt64>)
  func seedPasses(seed: UInt64) {
    let report = Simulation.run(SimulationOptions(seed: seed))
    #expect(report.passed, "\(report.explanation)")
    #expect(report.counts.transactions > 0)
    #expect(report.counts.reads > 0)
  }

  @Test("zones take turns in receiving a batch late", arguments: 1...6 as ClosedRange<UInt64>)
  func zoneRotation(seed: UInt64) {
    var options = SimulationOptions(seed: seed)
    options.rotatesZones = true
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
  }

  @Test("clients delete objects")
  func objectsAreDeleted() {
    let summary = SimulationCampaign.run(seeds: 1...4 as ClosedRange<UInt64>)
    #expect(summary.counts.discards > 0)
  }

  @Test("trouble that a seed does not have can be switched on, and all of it off")
  func faultsByHand() throws {
    let seeds: ClosedRange<UInt64> = 1...100
    let seed = try #require(seeds.first(where: { !SimulationOptions(seed: $0).faults.contains(.loss) }))
    var options = SimulationOptions(seed: seed)
    options.faults = .loss
    #expect(Simulation.run(options).counts.messagesLost > 0)
    options.faults = []
    #expect(Simulation.run(options).counts.messagesLost == 0)
  }

  @Test("seeds that once found a bug", arguments: RegressionSeeds.all)
  func regression(seed: UInt64) {
    // Most were found when writers held nothing: so they are run again, and as they are drawn now.
    for holds in [false, true] {
      var options = SimulationOptions(seed: seed)
      options.holdsForWoken = holds
      let report = Simulation.run(options)
      #expect(report.passed, "\(report.explanation)")
    }
  }

  @Test("seeds that once failed with options of their own", arguments: RegressionSeeds.special)
  func special(_ run: RegressionSeeds.Special) throws {
    var options = SimulationOptions(seed: run.seed)
    options.policy = run.policy
    if let faults = run.faults { options.faults = try #require(FaultClass.parse(faults)) }
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
  }

  @Test("without faults everything is acknowledged and nothing is recovered")
  func calm() {
    var options = SimulationOptions(seed: 99)
    options.policy = AuroraPolicy()
    options.faults = []
    options.network = .good
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
    #expect(report.counts.acknowledged == report.counts.transactions)
    #expect(report.counts.recoveriesBegun == 0)
    #expect(report.counts.nodeCrashes == 0)
  }
}

/// What a user of the package does: a configuration and a policy of one's own under all kinds of trouble.
@Suite struct OwnPolicyTests {
  /// Five copies in five zones, any three write, any three read.
  static let five = QuorumPolicy(name: "five", slots: CopySlot.full(copiesPerZone: 1, zones: 5), write: 3, read: 3)

  @Test("a policy of one's own holds", arguments: 1...6 as ClosedRange<UInt64>)
  func ownPolicyHolds(seed: UInt64) throws {
    try Self.five.validate()
    var options = SimulationOptions(seed: seed)
    options.policy = Self.five
    options.nodesPerZone = 1
    options.spares = 2
    options.pageSize = 512
    options.allocationLimit = 96
    options.readers = 1
    options.transactions = 100
    options.faults = .all
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
  }

  @Test("a policy that cannot work loses data, and that is seen")
  func brokenPolicyLosesData() {
    // Any three of six write, any three read: two quorums need not meet.
    let broken = QuorumPolicy(name: "broken", slots: CopySlot.full(copiesPerZone: 2, zones: 3), write: 3, read: 3)
    #expect(throws: ReplicationPolicyError.self) { try broken.validate() }
    // The quorum checker sees it at once.
    var options = SimulationOptions(seed: 1)
    options.policy = broken
    #expect(Simulation.run(options).violations.first?.invariant == .i7)
    // And without that checker, acknowledged commits are seen to be lost.
    var lost: SimulationReport?
    for seed in 1...1000 as ClosedRange<UInt64> {
      var options = SimulationOptions(seed: seed)
      options.policy = broken
      options.faults = [.partition, .nodeCrash, .zoneOutage, .writerCrash, .loss, .delay]
      options.faultInterval = 60_000_000
      options.ignoredInvariants = [.i7]
      let report = Simulation.run(options)
      // (Others may see it first: a page that is served below PGMRPL, say.)
      if report.violations.first?.invariant == .i1 {
        lost = report
        break
      }
    }
    #expect(lost?.violations.first?.invariant == .i1, "\(lost?.explanation ?? "nothing was found")")
  }
}
