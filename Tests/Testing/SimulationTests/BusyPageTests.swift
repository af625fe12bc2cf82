import BorealisSimulation
import Testing

@Suite("One page changed all the time, under a read point that is held")
struct BusyPageTests {
  @Test("readers attach, writers fail over and nodes restart as ever", arguments: UInt64(1)...8)
  func holds(seed: UInt64) {
    var options = SimulationOptions(seed: seed)
    options.hotChanges = 10
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
  }

  /// In these runs a node restarted before it had stored the versions of a page whose changes were in sealed chunks.
  @Test(
    "I19: a restarted node stores the page versions that were still missing", arguments: [501, 1301, 1565] as [UInt64])
  func restartWithBacklog(seed: UInt64) {
    var options = SimulationOptions(seed: seed)
    options.hotChanges = 4 + Int(seed % 7)
    options.faults.formUnion([.nodeCrash, .zoneOutage, .partition])
    options.faultInterval = 60_000_000
    let report = Simulation.run(options)
    #expect(report.passed, "\(report.explanation)")
  }
}
