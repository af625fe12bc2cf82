import BorealisSimulation
import Testing

@Suite struct BackupSeedTests {
  @Test("I13, I20, I23: commits are restored from the backup, whatever fails", arguments: 1...12 as ClosedRange<UInt64>)
  func seedPasses(seed: UInt64) {
    var options = SimulationOptions(seed: seed)
    (options.isBackedUp, options.workload) = (true, seed % 3 == 0 ? .sql : .pages)
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
    #expect(report.counts.restores > 0)
  }
}
