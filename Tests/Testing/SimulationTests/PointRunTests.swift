import BorealisSimulation
import Testing

@Suite struct PointRunTests {
  @Test("runs at a read point show its page versions despite faults", arguments: UInt64(1)...3)
  func withFaults(number: UInt64) {
    var options = SimulationOptions(seed: 5_000_000_002 + 5 * number)
    (options.readers, options.cachePages) = (2, 4)
    options.faults.formUnion([.loss, .partition, .writerCrash])
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
  }
}
