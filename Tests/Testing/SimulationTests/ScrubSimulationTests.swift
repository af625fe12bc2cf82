import BorealisSimulation
import Testing

@Suite struct ScrubSimulationTests {
  @Test("a damaged copy counts again only when it alone can serve every page", arguments: UInt64(1)...12)
  func damagedCopy(seed: UInt64) {
    let report = ScrubSimulation.run(SimulationOptions(seed: seed))
    #expect(report.passed, "\(report.violations)")
  }
}
