import BorealisSimulation
import Testing

@Suite struct LargeSeedTests {
  @Test("every campaign accepts any 64-bit seed", arguments: [1 << 48, 1 << 63, .max] as [UInt64])
  func campaignsPass(seed: UInt64) {
    for (workload, isBackedUp) in [(SimulationOptions.Workload.pages, false), (.sql, false), (.pages, true)] {
      var options = SimulationOptions(seed: seed)
      (options.workload, options.isBackedUp) = (workload, isBackedUp)
      let report = Simulation.run(options)
      #expect(report.passed, "\(report.explanation)")
    }
    #expect(LargeCommitSimulation.run(seed: seed).violation == nil)
    var (machines, regions) = (MachineCampaign(), RegionCampaign())
    #expect(machines.run(seed: seed).passed)
    #expect(regions.run(seed: seed).violation == nil)
    #expect(regions.runOnNodes(seed: seed) == nil)
  }
}
