import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// Runs a volume of many protection groups on many nodes, and measures what idle groups cost.
///
/// The state machines and their intervals are those of production. Each group holds one page, so the run shows the cost
/// of the groups and not of their data. After each load or fault, the copies must converge and gossip must subside.
package final class ScaleSimulation {
  /// The activity per second of simulated time.
  package struct Rates: Sendable, Equatable {
    package let messages: Int
    package let bytes: Int
    package let nodeTicks: Int
    package let writerTicks: Int
    /// The messages about groups other than the one to which `measureOneBusyGroup` commits.
    package let otherMessages: Int
  }
  /// A check that has failed.
  package struct Failure: Error, CustomStringConvertible {
    package let description: String
  }

  private let world: FleetWorld
  private var chance: DeterministicGenerator
  /// The last value that was committed to the page of each group.
  private var values: [UInt8]
  private var lastRead: ReadID = 0

  /// Creates a volume of at least two groups, and writes one page into each of them except the last.
  ///
  /// The writer adds that last group by itself, when the others are fully allocated. One page suffices for that in
  /// each, because an extent is as large as a group here.
  package init(
    groups: Int, nodes: Int, policy: any ReplicationPolicy = AuroraPolicy(), repairs: Bool = true, seed: UInt64 = 1
  ) throws {
    world = try FleetWorld(nodes: nodes, policy: policy, seed: seed)
    (chance, values) = (DeterministicGenerator(seed: ~seed), Array(repeating: 0, count: groups - 1))
    world.repairs = repairs
    try world.create(groups: groups - 1)
    try run(until: "the volume is open") { world.writer?.machine.isOpen == true }
    for group in values.indices {
      try commit(to: group)
      if group % 64 == 63 { world.run(milliseconds: 5) }
    }
    try run(until: "the volume has grown") { world.writer?.machine.statistics.groups == groups }
    try settle()
  }

  /// Measures ten seconds without commits.
  package func measureIdle() -> Rates { measure(seconds: 10) { world.run(milliseconds: 10_000) } }
  /// Measures five seconds with 100 commits per second to one group.
  package func measureOneBusyGroup() throws -> Rates {
    world.busyGroup = ProtectionGroupID(UInt32(values.count - 1))
    let rates = try measure(seconds: 5) {
      for _ in 0..<500 {
        try commit(to: values.count - 1)
        world.run(milliseconds: 10)
      }
    }
    try settle()
    return rates
  }
  /// Replaces the writer, and returns the messages and the simulated milliseconds until the new one is open.
  package func failOver() throws -> (messages: Int, milliseconds: Int) {
    world.counts = FleetWorld.Counts()
    world.failOver()
    let milliseconds = try run(until: "the new writer is open") { world.writer?.machine.isOpen == true }
    let messages = world.counts.messages
    try commit(to: 0)
    try settle()
    return (messages, milliseconds)
  }
  /// Stops a node permanently, and returns the simulated milliseconds until its repair has begun.
  package func loseNode() throws -> Int {
    let (lost, known) = (world.topology[0].node, world.events.count)
    world.stopNode(0)
    let milliseconds = try run(until: "the repair has begun") {
      world.events[known...].contains { if case .repair = $0 { true } else { false } }
    }
    try run(until: "\(lost) is replaced", step: 1000, limit: 3_600_000) {
      configurations.allSatisfy { $0.index(of: lost) == nil }
    }
    try settle()
    return milliseconds
  }
  /// Commits to random groups during a node outage and message loss, and then ends the faults.
  ///
  /// No commit follows the end of the faults, so the nodes must detect the missing records without further writes.
  package func disturb() throws {
    let victim = chance.index(world.nodes.count)
    let isStopped = chance.chance(1, in: 2)
    if isStopped { world.stopNode(victim) } else { world.isCutOff[victim] = true }
    world.loss = [0, 50, 300][chance.index(3)]
    for _ in 0..<chance.index(60) {
      try commit(to: chance.index(values.count), bytes: 1 + chance.index(FleetWorld.pageSize))
      world.run(milliseconds: chance.index(20))
    }
    if chance.chance(1, in: 3) {
      try run(until: "all commits are durable") { world.writer?.machine.statistics.recordsInFlight == 0 }
      world.failOver()
      try run(until: "the new writer is open") { world.writer?.machine.isOpen == true }
    }
    world.run(milliseconds: chance.index(5000))
    (world.loss, world.isCutOff[victim]) = (0, false)
    if isStopped { try world.startNode(victim) }
    try settle()
  }
  /// Reads the page of every group, and checks that it holds the last commit.
  package func verify() throws {
    for group in values.indices {
      lastRead += 1
      world.stepWriter { $0.read(page(of: group), at: nil, id: lastRead, now: world.now, into: &$1) }
      if group % 64 == 63 { world.run(milliseconds: 5) }
    }
    try run(until: "all pages are read") { world.reads.count == lastRead }
    for read in world.reads.suffix(values.count) {
      let group = values.count - 1 - Int(lastRead - read.id)
      guard try read.result.get().bytes.first == values[group] else {
        throw Failure(description: "the page of group \(group) does not hold its last commit")
      }
    }
    let problems =
      (world.writer?.machine.checkInvariants() ?? []) + world.nodes.flatMap { $0?.machine.checkInvariants() ?? [] }
    if let problem = problems.first { throw Failure(description: problem) }
  }

  private var configurations: [GroupConfiguration] { world.writer?.machine.configurations ?? [] }
  private func page(of group: Int) -> PageID {
    PageID(object: ObjectID(1), index: UInt64(group) * FleetWorld.groupPages)
  }
  private func commit(to group: Int, bytes: Int = 1) throws {
    values[group] &+= 1
    var transaction = MiniTransaction(pageSize: FleetWorld.pageSize)
    transaction.write(page(of: group), at: 0, Array(repeating: values[group], count: bytes))
    try world.stepWriter { _ = try $0.commit(transaction, timestamp: 1, now: world.now, into: &$1) }
  }
  /// Runs until the copies agree, all groups are idle, and nodes average at most one gossip message per second.
  private func settle() throws {
    try run(until: "all copies agree and all groups are idle", step: 100) {
      world.writer?.machine.activeGroupCount == 0 && copiesAgree()
    }
    var before = world.counts.gossip - 2 * world.nodes.count
    try run(until: "gossip has ended", step: 1000) {
      defer { before = world.counts.gossip }
      return world.counts.gossip - before <= world.nodes.count
    }
  }
  private func copiesAgree() -> Bool {
    configurations.allSatisfy { group in
      let (complete, known) = (
        world.writer?.machine.completeLSN(of: group.group), world.writer?.machine.segmentLSNs(of: group.group) ?? []
      )
      return group.members.indices.allSatisfy { member in
        let status = world.nodes[Int(group.members[member].node.value)]?.machine.status(of: group.group)
        return status.map { $0.scl == complete && $0.minReadPoint >= $0.scl && known[member] == $0.scl } ?? false
      }
    }
  }
  /// Runs until `isReached` returns true, and returns the elapsed simulated milliseconds.
  @discardableResult
  private func run(until goal: String, step: Int = 1, limit: Int = 60_000, _ isReached: () -> Bool) throws -> Int {
    for time in stride(from: 0, through: limit, by: step) {
      if isReached() { return time }
      world.run(milliseconds: step)
    }
    throw Failure(description: "after \(limit / 1000) simulated seconds, it is still not true that \(goal)")
  }
  private func measure(seconds: Int, _ body: () throws -> Void) rethrows -> Rates {
    world.counts = FleetWorld.Counts()
    try body()
    let counts = world.counts
    return Rates(
      messages: counts.messages / seconds, bytes: counts.bytes / seconds, nodeTicks: counts.nodeTicks / seconds,
      writerTicks: counts.writerTicks / seconds, otherMessages: counts.otherMessages / seconds)
  }
}
