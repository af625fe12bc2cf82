import BorealisSimulation
import Testing

@Suite struct CopyDeltaSeedTests {
  @Test("pages, restores and clones are right with copy deltas", arguments: UInt64(1)...8)
  func seedPasses(seed: UInt64) {
    var options = SimulationOptions(seed: seed)
    (options.logsCopyDeltas, options.isBackedUp) = (true, seed % 2 == 0)
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
  }

  @Test("a secondary Region compares pages instead of receiving a copy delta", arguments: [UInt64(1), 4])
  func regionsPass(remainder: UInt64) {
    var campaign = RegionCampaign()
    let report = campaign.run(seed: 11 << 32 + remainder)
    #expect(report.violation == nil, "\(report.explanation)")
  }
}
