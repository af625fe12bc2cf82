import BorealisSimulation
import Testing

@Suite struct SustainedLoadTests {
  @Test(
    "the invariants hold while nodes postpone coalescing and cleaning",
    arguments: [1, 2, 1_000_001, 1_000_002] as [UInt64])
  func holds(seed: UInt64) {
    var options = SimulationOptions(seed: seed)
    (options.hasSustainedLoads, options.chunkBytes) = (true, 8 << 10)
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
  }
}
