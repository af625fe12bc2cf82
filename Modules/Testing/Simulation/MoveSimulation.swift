import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// Fails a machine while the writer moves segments to a new machine over a slow link, and checks that commits continue.
///
/// Three machines with two nodes each hold the volume, and a fourth machine joins the zone of the first. The seed
/// decides whether all segments must leave the first machine, which machine is lost and when, and whether the writer is
/// lost with it.
package final class MoveSimulation {
  /// The longest time for which a commit may wait while a write quorum of up-to-date copies is running, in nanoseconds.
  static let waitMax: UInt64 = 5_000_000_000
  private static let (groups, pagesPerGroup) = (2, 48)
  /// The nodes of each machine; a node's zone is its number modulo 3.
  private static let nodes = [[0, 3], [1, 4], [2, 5], [6, 9]]

  private struct Failure: Error {
    let invariant: Invariant
    let text: String
  }

  private let world: FleetWorld
  private var chance: DeterministicGenerator
  private var counts = SimulationReport.Counts()
  /// The commits that have not been acknowledged yet.
  private var waiting: [(lsn: LSN, page: Int, value: UInt8)] = []
  private var lastProgress = Instant.zero
  /// For each page, the values that its first byte may have: the last acknowledged one, and any later ones.
  private var values = [[UInt8]](repeating: [0], count: groups * pagesPerGroup)
  /// The highest LSN of each group that the writer has counted as durable.
  private var durable = [LSN](repeating: .zero, count: groups)

  /// Runs one simulation with the seed and the planted bug of `options`, and ignores the other options.
  package static func run(_ options: SimulationOptions) -> SimulationReport {
    var report = SimulationReport(seed: options.seed, options: options)
    var simulation: MoveSimulation?
    do {
      simulation = try MoveSimulation(seed: options.seed, bug: options.plantedBug)
      try simulation?.play()
    } catch {
      let failure = error as? Failure ?? Failure(invariant: .machine, text: "\(error)")
      report.violations = [
        Violation(invariant: failure.invariant, nanoseconds: simulation?.world.now.nanoseconds ?? 0, text: failure.text)
      ]
    }
    report.counts = simulation?.counts ?? report.counts
    report.virtualNanoseconds = simulation?.world.now.nanoseconds ?? 0
    return report
  }

  private init(seed: UInt64, bug: PlantedBug?) throws {
    chance = DeterministicGenerator(seed: ~seed)
    let policy: any ReplicationPolicy = chance.chance(1, in: 2) ? AuroraPolicy() : FullAndTailPolicy()
    world = try FleetWorld(nodes: 10, policy: policy, seed: seed)
    world.plantedBug = bug
    for unused in [7, 8] { world.stopNode(unused) }
  }

  private func play() throws {
    // The writer adds a group when its last group is nearly full. An extra group that stays empty prevents that.
    try world.create(groups: Self.groups + 1, nodes: 6)
    try run(until: "the volume is open", commits: false) { world.writer?.machine.isOpen == true }
    for page in values.indices {
      try commit(page, bytes: FleetWorld.pageSize)
      world.run(milliseconds: 5)
    }
    let isDrained = chance.chance(2, in: 3)
    world.slowNodes = Self.nodes[3].map { world.topology[$0].node }
    world.slowBytesPerSecond = (24 + chance.below(100)) << 10
    world.machines = Self.nodes.enumerated().map { index, nodes in
      StorageMachine(nodes: nodes.map { world.topology[$0] }, capacity: 1 << 40, isDraining: isDrained && index == 0)
    }
    try run(until: "a move has begun") { configurations.contains { $0.pending != nil } }
    try run(milliseconds: chance.below(100 << chance.below(8)))

    let lost = Self.nodes[chance.index(Self.nodes.count)]
    for node in lost { world.stopNode(node) }
    counts.nodeCrashes += lost.count
    if chance.chance(1, in: 3) {
      world.failOver()
      (waiting, counts.recoveries) = ([], 1)
    }
    try run(milliseconds: 6000 + chance.below(8000))
    for node in lost { try world.startNode(node) }

    let (emptied, filled) = (Self.nodes[0].map { world.topology[$0].node }, world.slowNodes)
    try run(until: "the moves have finished") {
      let members = configurations.flatMap(\.members).map(\.node)
      return configurations.allSatisfy { $0.pending == nil } && members.contains(where: filled.contains)
        && !(isDrained && members.contains(where: emptied.contains))
    }
    try verify()
  }

  private var configurations: [GroupConfiguration] { world.writer?.machine.configurations ?? [] }
  private func id(of page: Int) -> PageID {
    let (group, index) = page.quotientAndRemainder(dividingBy: Self.pagesPerGroup)
    return PageID(object: ObjectID(1), index: UInt64(group) * FleetWorld.groupPages + UInt64(index))
  }
  private func commit(_ page: Int, bytes: Int) throws {
    guard world.writer?.machine.isOpen == true else { return }
    let data = (0..<bytes).map { _ in UInt8(truncatingIfNeeded: chance.next()) }
    let transaction: MiniTransaction = FleetWorld.transaction(writing: data, to: id(of: page))
    try world.stepWriter { writer, effects in
      _ = try writer.commit(transaction, timestamp: 1, now: world.now, into: &effects)
      waiting.append((LSN(writer.nextLSN.value - 1), page, data[0]))
    }
    values[page].append(data[0])
    counts.transactions += 1
  }

  private func run(milliseconds: UInt64) throws {
    let end = world.now.advanced(byMilliseconds: milliseconds)
    try run(until: "the time has passed") { world.now >= end }
  }
  /// Runs until `isReached` returns true, and checks that commits never stall for longer than `waitMax`.
  ///
  /// If `commits` is true, it issues a commit every 50 ms.
  private func run(until goal: String, commits: Bool = true, _ isReached: () -> Bool) throws {
    for step in 0..<600_000 {
      if isReached() { return }
      if commits, step % 50 == 0 { try commit(chance.index(values.count), bytes: 1 + chance.index(200)) }
      world.run(milliseconds: 1)
      try check()
    }
    throw Failure(invariant: .liveness, text: "after ten minutes, it is still not true that \(goal)")
  }

  private func check() throws {
    if let text = world.replacements.violation { throw Failure(invariant: .i18, text: text) }
    let vdl = world.writer?.machine.vdl ?? .zero
    while let first = waiting.first, first.lsn <= vdl {
      waiting.removeFirst()
      values[first.page] = [first.value] + waiting.filter { $0.page == first.page }.map(\.value)
      (lastProgress, counts.acknowledged) = (world.now, counts.acknowledged + 1)
    }
    guard world.now.nanoseconds(since: lastProgress) <= Self.waitMax else {
      throw Failure(
        invariant: .liveness, text: "commits have waited for 5 s, although a write quorum of current copies is running")
    }
    for (number, group) in configurations.prefix(Self.groups).enumerated() {
      let complete = world.writer?.machine.completeLSN(of: group.group) ?? .zero
      durable[number] = max(durable[number], complete <= vdl ? complete : .zero)
      // The target `.max` marks a handover, in which a write quorum of the new rule must hold all durable records.
      guard group.hydrationTarget == .max else { continue }
      // A stopped node cannot be queried, so it is assumed to hold the records.
      let holders = MemberSet.first(group.members.count).filter(group.members) { member in
        world.nodes[Int(member.node.value)].map { $0.machine.status(of: group.group)?.scl ?? .zero >= durable[number] }
          ?? true
      }
      guard group.rule.isWriteQuorum(holders) else {
        throw Failure(
          invariant: .i7, text: "\(group.group) is handed over, although only \(holders) hold LSN \(durable[number])")
      }
    }
  }

  private func verify() throws {
    for page in values.indices {
      world.stepWriter { $0.read(id(of: page), at: nil, id: ReadID(page + 1), now: world.now, into: &$1) }
    }
    try run(until: "all pages are read", commits: false) { world.reads.count == values.count }
    for read in world.reads {
      let page = Int(read.id) - 1
      guard let value = try read.result.get().bytes.first, values[page].contains(value) else {
        throw Failure(invariant: .i1, text: "page \(id(of: page)) does not hold its last acknowledged commit")
      }
    }
    counts.reads = values.count
    counts.membershipChanges = world.events.count { if case .repair = $0 { true } else { false } }
    let problems =
      (world.writer?.machine.checkInvariants() ?? []) + world.nodes.flatMap { $0?.machine.checkInvariants() ?? [] }
    if let problem = problems.first { throw Failure(invariant: .machine, text: problem) }
  }
}
