import BorealisReplicationPolicy
import BorealisSimulation
import Testing

@Suite struct ScaleTests {
  @Test("the background traffic depends on the number of nodes, and not on the number of idle groups")
  func idleGroupsAreSilent() throws {
    let (small, large) = (try ScaleSimulation(groups: 12, nodes: 12), try ScaleSimulation(groups: 100, nodes: 12))
    let idle = large.measureIdle()
    #expect(idle.messages == small.measureIdle().messages)
    // For each node: 2.5 heartbeats and one probe with their answers, and one gossip message.
    #expect(idle.messages == 8 * 12)
    #expect(idle.nodeTicks <= 3 * 12)
    #expect(idle.writerTicks <= 4)
    // The first commits make the nodes coalesce the other groups' records once, which their segments announce.
    _ = try large.measureOneBusyGroup()
    #expect(try large.measureOneBusyGroup().otherMessages <= 2 * idle.messages)
    try large.verify()
  }

  @Test("a node that is lost while all groups are idle is noticed within the timeout and one check, and replaced")
  func lostNode() throws {
    let simulation = try ScaleSimulation(groups: 20, nodes: 12)
    _ = try simulation.failOver()
    #expect((9500...11_000).contains(try simulation.loseNode()))
    #expect(simulation.measureIdle().messages <= 8 * 12)
    try simulation.verify()
  }

  @Test("nodes catch up with idle groups after partitions and restarts, and fall silent", arguments: UInt64(1)...6)
  func idleGroupsConverge(seed: UInt64) throws {
    let policy = BuiltInPolicies.all.filter { $0.copies == 6 }
    let simulation = try ScaleSimulation(
      groups: 8, nodes: 9, policy: policy[Int(seed) % policy.count], repairs: false, seed: seed)
    for _ in 0..<4 { try simulation.disturb() }
    try simulation.verify()
  }
}
