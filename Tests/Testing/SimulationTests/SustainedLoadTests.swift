import BorealisSimulation
import Testing

@Suite struct SustainedLoadTests {
  @Test("the invariants hold while nodes postpone coalescing and cleaning", arguments: UInt64(1)...2)
  func holds(seed: UInt64) {
    var options = SimulationOptions(seed: seed)
    (options.hasSustainedLoads, options.chunkBytes) = (true, 8 << 10)
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
  }
}
