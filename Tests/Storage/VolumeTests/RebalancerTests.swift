import BorealisCore
import BorealisReplicationPolicy
import BorealisWire
import Testing

@testable import BorealisVolume

struct RebalancerTests {
  private let policy = AuroraPolicy()

  /// Machine i has the nodes 2i and 2i + 1, and is in zone i mod 3.
  private func machines(_ capacities: [UInt64]) -> [StorageMachine] {
    capacities.enumerated().map { i, capacity in
      StorageMachine(
        nodes: (0..<2).map { NodePlacement(node: NodeID(UInt32(2 * i + $0)), zone: ZoneID(UInt8(i % 3))) },
        capacity: capacity)
    }
  }
  /// Groups on the first three machines.
  private func groups(_ count: Int) throws -> [GroupConfiguration] {
    try (0..<count).map {
      try policy.firstConfiguration(
        group: ProtectionGroupID(UInt32($0)), over: machines([1, 1, 1]).flatMap(\.nodes), proposedBy: VolumeEpoch(1))
    }
  }
  /// Completes the planned moves until there are none, and returns their number.
  @discardableResult
  private func settle(_ groups: inout [GroupConfiguration], _ machines: [StorageMachine]) throws -> Int {
    var count = 0
    while case let moves = Rebalancer.plan(groups, over: machines, isHealthy: { _ in true }, isReady: { _ in true }),
      !moves.isEmpty
    {
      count += moves.count
      try #require(count < 10_000 && moves.count <= Rebalancer.changesMax)
      for move in moves {
        let group = Int(move.group.value)
        let member = try #require(groups[group].index(of: move.from))
        #expect(groups[group].index(of: move.to.node) == nil && groups[group].members[member].zone == move.to.zone)
        groups[group].members[member] = move.to
      }
    }
    return count
  }
  private func loads(_ groups: [GroupConfiguration], _ machines: [StorageMachine]) -> [Int] {
    machines.indices.map { i in groups.flatMap(\.members).count { $0.node.value / 2 == i } }
  }

  @Test func anEqualMachineGetsOneCopyOfEveryGroupAndNothingElseMoves() throws {
    var (groups, machines) = (try groups(9), machines([100, 100, 100, 100]))
    #expect(try settle(&groups, machines) == 9)
    #expect(groups.allSatisfy { loads([$0], machines) == [1, 2, 2, 1] })
  }

  @Test func sharesFollowTheSizesOfTheDisks() throws {
    var (groups, machines) = (try groups(20), machines([100, 100, 100, 300, 100, 0]))
    try settle(&groups, machines)
    #expect(loads(groups, machines) == [10, 20, 40, 30, 20, 0])
  }

  @Test func nothingMovesToAFullOrSilentMachineOrInAnUnhealthyGroup() throws {
    var (groups, machines) = (try groups(4), machines([100, 100, 100, 100]))
    #expect(Rebalancer.plan(groups, over: machines, isHealthy: { _ in true }, isReady: { $0.value < 6 }).isEmpty)
    let moves = Rebalancer.plan(groups, over: machines, isHealthy: { $0 == 2 }, isReady: { _ in true })
    #expect(moves.map(\.group.value) == [2])
    machines[3].hasFreeSpace = false
    #expect(try settle(&groups, machines) == 0)
  }

  @Test func changesInProgressCountAgainstTheLimit() throws {
    var groups = try groups(20)
    for i in 0..<3 {
      let new = SegmentMember(node: NodeID(6), zone: ZoneID(0))
      groups[i] = try policy.replacing(NodeID(0), with: new, in: groups[i], target: LSN(1), by: VolumeEpoch(1))
    }
    let moves = Rebalancer.plan(groups, over: machines([1, 1, 1, 1]), isHealthy: { _ in true }, isReady: { _ in true })
    #expect(moves.map(\.group.value) == [3])
  }

  @Test func anyFleetSettlesAndADrainedMachineEndsEmpty() throws {
    var random = DeterministicGenerator(seed: 1)
    for _ in 0..<20 {
      var machines = machines((0..<6 + random.index(6)).map { _ in UInt64(1 + random.index(9)) })
      var groups = try groups(1 + random.index(12))
      try settle(&groups, machines)
      let drained = random.index(machines.count)
      machines[drained].isDraining = true
      try settle(&groups, machines)
      #expect(loads(groups, machines)[drained] == 0)
    }
  }
}
