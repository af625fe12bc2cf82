import BorealisCore
import BorealisReplicationPolicy
import BorealisVolume
import BorealisWire
import Testing

@testable import BorealisSimulation

@Suite struct LossTests {
  @Test(
    "repair and recovery keep every commit after the loss of several copies",
    arguments: Array(UInt64(0)..<10) + [103, 104, 111, 118])
  func losses(seed: UInt64) {
    let report = LossSimulation.run(SimulationOptions(seed: seed))
    #expect(report.violations.isEmpty, "\(report.violations)")
  }

  @Test("a writer places no new group on nodes that were declared lost, although its topology lists them")
  func growthAfterDeclaration() throws {
    let world = try FleetWorld(nodes: 12, policy: AuroraPolicy(), seed: 1)
    world.repairs = false
    try world.create(groups: 1, nodes: 6)
    world.run(milliseconds: 100)
    let lost = [0, 1, 2].map { world.topology[$0].node }
    for i in 0..<3 { world.stopNode(i) }
    world.failOver(lost: lost)
    world.run(milliseconds: 3000)
    let before = try #require(world.writer?.machine.configurations.count)
    for extent in UInt64(0)..<12 {
      let page = PageID(object: ObjectID(1), index: extent * FleetWorld.groupPages)
      world.stepWriter { writer, effects in
        _ = try? writer.commit(
          FleetWorld.transaction(writing: [1], to: page), timestamp: 1, now: world.now, into: &effects)
      }
      world.run(milliseconds: 100)
    }
    let added = try #require(world.writer?.machine.configurations.dropFirst(before))
    #expect(added.count >= 3 && !added.flatMap(\.members).contains { lost.contains($0.node) })
  }

  @Test("I18 holds if a segment moves to a node that has started a few milliseconds ago")
  func moveToANodeThatHasJustStarted() {
    #expect(MoveSimulation.run(SimulationOptions(seed: 24_872_248_525_248)).violations.isEmpty)
  }

  @Test(
    "I18 is violated if a writer moves a segment because it overlooks a member that is down", arguments: [false, true])
  func overlookedFailure(overlooks: Bool) throws {
    let world = try FleetWorld(nodes: 7, policy: FullAndTailPolicy(), seed: 1)
    // The writer keeps the settings with which it was opened, whereas the checker uses the current ones.
    if overlooks { world.repairSettings.downAfter *= 100 }
    try world.create(groups: 2, nodes: 6)
    world.repairSettings = RepairPlanner.Settings()
    world.run(milliseconds: 2000)
    world.stopNode(1)
    world.run(milliseconds: 12_000)
    world.machines = [0, 6].map { StorageMachine(nodes: [world.topology[$0]], capacity: 1 << 40, isDraining: $0 == 0) }
    world.run(milliseconds: 3000)
    #expect((world.replacements.violation != nil) == overlooks)
  }
}
