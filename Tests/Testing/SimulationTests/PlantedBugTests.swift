import BorealisCore
import BorealisSimulation
import Testing

@Suite struct PlantedBugTests {
  /// Bugs that need too many seeds for this test; `make planted-bugs` covers them.
  ///
  /// They need, respectively, two lagging nodes that answer first, a torn write whose records look complete, and a
  /// chunk that loses records while it is being coalesced.
  static let rare: [PlantedBug] = [.recoverWithTwoAnswers, .tornTailAccepted, .coalesceAroundLostRecord]

  @Test(
    "each planted bug is found, by a checker that should find it",
    arguments: PlantedBug.allCases.filter { !rare.contains($0) })
  func isFound(bug: PlantedBug) {
    // A search ends at its first finding. Any change of the simulator moves that, so the limit has a wide margin.
    let finding = PlantedBugCampaign.hunt(bug, seedsMax: 800)
    #expect(finding.seeds != nil, "\(bug) was not found in 800 seeds")
    if let report = finding.report {
      #expect(finding.isAsExpected, "\(bug) was found by another checker: \(report.explanation)")
    }
  }

  @Test("local caches give no wrong page without the planted bugs", arguments: UInt64(1)...6)
  func localCaches(seed: UInt64) {
    var options = PlantedBugCampaign.options(.keepStaleLocalPage, seed: seed)
    (options.plantedBug, options.isBackedUp) = (nil, seed % 2 == 0)
    options.faults.formUnion([.writerCrash, .twoWriters])
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
  }

  @Test("crashes during syncs lose nothing without the planted bug", arguments: UInt64(1)...5)
  func crashesDuringSyncs(seed: UInt64) {
    var options = PlantedBugCampaign.options(.trustUnsyncedOnRestart, seed: seed)
    options.plantedBug = nil
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
  }
}
