import BorealisCore
import BorealisReplicationPolicy
import BorealisVolume
import Testing

@testable import BorealisSimulation

@Suite struct WorldTests {
  @Test("the first seeds pass", arguments: UInt64(1)...12)
  func firstSeeds(seed: UInt64) {
    let report: SimulationReport = Simulation.run(SimulationOptions(worldSeed: seed))
    #expect(report.passed, "\(report.explanation)")
  }

  @Test(
    "seeds that have failed pass",
    arguments: [
      9_000_000_000_592,  // A page was corrupted after each repair, and its member was not replaced.
      9_000_000_000_956,  // A retired chunk had a bad first sector, which kept its node from starting.
      9_000_000_002_925,  // A group of four members in three zones never regained its copies.
      9_000_000_003_744,  // Reads timed out at a node that had too many waiting requests.
      74_738_960_454_264,  // A start took a log whose reads had begun to fail for one with bad sectors.
      74_738_960_458_172,  // A file of lost commits claimed a group of which its node had only an undecided segment.
    ] as [UInt64])
  func regressions(seed: UInt64) {
    let report: SimulationReport = Simulation.run(SimulationOptions(worldSeed: seed))
    #expect(report.passed, "\(report.explanation)")
  }

  @Test("equal seeds give equal runs", arguments: [1, 8, .max] as [UInt64])
  func isDeterministic(seed: UInt64) {
    let options: SimulationOptions = SimulationOptions(worldSeed: seed)
    #expect(Simulation.run(options).digest == Simulation.run(options).digest)
  }

  @Test("every fourth seed has the settings of a PostgreSQL cluster", arguments: [1, 5, 0x100_0000_0001] as [UInt64])
  func productionSettings(seed: UInt64) {
    let options: SimulationOptions = SimulationOptions(worldSeed: seed)
    #expect(options.policy.name == FullAndTailPolicy().name && options.pageSize == 8192)
    #expect(options.compressesImages && options.logsCopyDeltas && options.sharesCache && options.isBackedUp)
    #expect(options.world?.limits == VolumeLimits() && options.world?.compressesBackup == true)
  }

  @Test("any two features and faults occur in all four combinations")
  func featuresAreIndependent() {
    let features: [[Bool]] = (UInt64(0)..<2000).map { seed in
      let options: SimulationOptions = SimulationOptions(worldSeed: seed)
      return [
        options.compressesImages, options.logsCopyDeltas, options.sharesCache, options.rotatesZones, options.isBackedUp,
        options.workload == .sql, options.policy.name == AuroraPolicy().name, options.world?.readAheadPages == 0,
        options.world?.compressesBackup == true, options.world?.limits.cacheScanFrames == 1,
      ] + WorldFault.all.map { options.injects($0.name) }
    }
    for first in features[0].indices {
      for second in 0..<first {
        #expect(Set(features.map { [$0[first], $0[second]] }).count == 4, "features \(first) and \(second)")
      }
    }
  }

  @Test("the operator opens some volumes with a declaration, and salvages others that stay closed")
  func operatorActs() {
    var summary: SimulationCampaign.Summary = SimulationCampaign.Summary()
    for seed in UInt64(1)...200 where summary.counts.declarations == 0 || summary.counts.closedVolumes == 0 {
      var options: SimulationOptions = SimulationOptions(worldSeed: seed)
      guard !options.isBackedUp else { continue }
      options.world?.faults = WorldFault.losses
      options.world?.losesProof = true
      summary.add(Simulation.run(options))
    }
    #expect(summary.failures.isEmpty, "\(summary.failures.map(\.explanation))")
    #expect(summary.counts.declarations > 0 && summary.counts.closedVolumes > 0 && summary.counts.salvages > 0)
  }

  @Test("clients that scan make writers and readers prefetch pages")
  func readAhead() {
    var options: SimulationOptions = SimulationOptions(worldSeed: 1)
    (options.objects, options.pagesPerObject, options.cachePages, options.readers) = (3, 40, 32, 1)
    (options.workload, options.isBackedUp, options.faults, options.allocationLimit) = (.pages, false, [], 512)
    (options.groupPages, options.world!.faults) = (16 * options.extentPages, [])
    let simulation: Simulation = Simulation(options)
    simulation.begin()
    var pages: (writer: UInt64, reader: UInt64) = (0, 0)
    while simulation.phase == .safety, simulation.verdicts.isEmpty {
      pages.writer = simulation.newestWriter?.writer?.machine.statistics.pagesAhead ?? 0
      pages.reader = simulation.readers.first?.process.machine.statistics.pagesAhead ?? 0
      simulation.loop(until: simulation.now.advanced(byMilliseconds: 10))
    }
    #expect(simulation.verdicts.isEmpty && pages.writer > 0 && pages.reader > 0, "\(pages)")
  }

  @Test("the simulations of large fleets log compressed images and copy deltas")
  func fleetFormats() throws {
    let world: FleetWorld = try FleetWorld(nodes: 6, policy: FullAndTailPolicy(), seed: 1)
    try world.create(groups: 2)
    world.run(milliseconds: 100)
    var chance: DeterministicGenerator = DeterministicGenerator(seed: 1)
    var logged: [(records: UInt64, bytes: UInt64)] = []
    for _ in 0..<2 {
      let data: [UInt8] = (0..<FleetWorld.pageSize).map { _ in UInt8(truncatingIfNeeded: chance.next()) }
      let transaction: MiniTransaction = FleetWorld.transaction(
        writing: data, to: PageID(object: ObjectID(1), index: 0))
      try world.stepWriter { writer, effects in
        _ = try writer.commit(transaction, timestamp: 1, now: world.now, into: &effects)
        logged.append((writer.statistics.records, writer.statistics.recordBytes))
      }
    }
    // Without either format, the three records would take a page and a quarter.
    #expect(logged[1].records - logged[0].records == 3)
    #expect(logged[1].bytes - logged[0].bytes < FleetWorld.pageSize * 9 / 8)
  }
}
