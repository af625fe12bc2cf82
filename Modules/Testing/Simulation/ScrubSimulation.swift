import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// Leaves a burst of damage on a full copy, adds restarts and outages, and checks when that copy counts as whole.
///
/// A damaged copy may count only until the node has read the first damaged block, until a requested scrub has ended, or
/// for one scrub period. As soon as it counts again, all other full copies are lost, and it must serve every page.
package final class ScrubSimulation {
  private static let scrubPeriod: UInt64 = 60_000_000_000
  private static let chunkSize: UInt64 = 64 << 10

  private struct Failure: Error {
    let invariant: Invariant
    let text: String
  }

  private let world: FleetWorld
  private var chance: DeterministicGenerator
  private var counts: SimulationReport.Counts = SimulationReport.Counts()
  /// The contents of each page after the last commit.
  private var pages: [[UInt8]] = []

  /// Runs one simulation with the seed and the planted bug of `options`, and ignores the other options.
  package static func run(_ options: SimulationOptions) -> SimulationReport {
    var report = SimulationReport(seed: options.seed, options: options)
    var simulation: ScrubSimulation?
    do {
      simulation = try ScrubSimulation(seed: options.seed, bug: options.plantedBug)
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
    let policy: any ReplicationPolicy = chance.chance(1, in: 4) ? AuroraPolicy() : FullAndTailPolicy()
    world = try FleetWorld(nodes: 6, policy: policy, seed: seed)
    (world.repairs, world.plantedBug) = (false, bug)
    world.nodeConfiguration.scrubPeriod = Self.scrubPeriod
    world.nodeConfiguration.packsPages = chance.chance(3, in: 4)
    for node in world.nodes.indices { try world.startNode(node) }
  }

  private func play() throws {
    // The writer adds a group when its last group is nearly full. An extra group that stays empty prevents that.
    try world.create(groups: 2)
    try run(until: "the volume is open") { world.writer?.machine.isOpen == true }
    // The largest bursts damage more pages than a node can list.
    pages = Array(repeating: [UInt8](repeating: 0, count: FleetWorld.pageSize), count: 50 << chance.index(4))
    for page in pages.indices { try commit(page, bytes: FleetWorld.pageSize) }
    for _ in 0..<chance.index(200) { try commit(chance.index(pages.count), bytes: 1 + chance.index(2000)) }
    world.run(milliseconds: 500 + chance.index(3000))

    let members: [SegmentMember] = world.writer?.machine.configurations.first?.members ?? []
    var others: [Int] = members.filter { $0.kind == .full }.map { Int($0.node.value) }
    let victim = others.remove(at: chance.index(others.count))
    try damage(world.disks[victim])
    try watch(victim, others: others)

    let group = ProtectionGroupID(0)
    try run(until: "the damaged node has every record") {
      world.nodes[victim]?.machine.status(of: group)?.scl == world.writer?.machine.completeLSN(of: group)
    }
    for node in others { world.stopNode(node) }
    counts.nodeCrashes += others.count
    try verify()
  }

  /// Zeroes consecutive chunks of the log and of the page file, or overwrites a few bytes in each.
  private func damage(_ disk: InMemoryStorageBackend) throws {
    for file in [StorageFile.log, .pages] {
      let chunks = try disk.size(of: file).value / Self.chunkSize
      guard chunks > 0 else { continue }
      let length: UInt64 = chance.chance(2, in: 3) ? Self.chunkSize : 8
      let count = 1 + chance.below(chunks)
      let first = chance.below(chunks - count + 1)
      for chunk in first..<(first + count) {
        let offset = chunk * Self.chunkSize + chance.below(Self.chunkSize - length + 1)
        try disk.perform(.write(file, at: offset, [UInt8](repeating: 0, count: Int(length))))
      }
      counts.faults += 1
    }
  }

  /// Injects further faults until the node counts as whole at a time at which it must be, and checks that it is.
  private func watch(_ victim: Int, others: [Int]) throws {
    let deadline = world.now.advanced(byNanoseconds: Self.scrubPeriod)
    let (isRequested, hasCommits) = (chance.chance(1, in: 3), chance.chance(1, in: 2))
    if isRequested { world.nodes[victim]?.machine.requestScrub() }
    var (hasFound, faults) = (false, chance.index(4))
    if !isRequested, chance.chance(1, in: 3) { try world.startNode(victim) }
    try run(until: "the damaged node counts as whole again") {
      if hasCommits, chance.chance(1, in: 10) { try commit(chance.index(pages.count), bytes: 1 + chance.index(2000)) }
      hasFound = hasFound || world.nodes[victim]?.machine.damageCounts.found != 0
      // The node reacts at its next tick.
      world.run(milliseconds: 20)
      if hasFound || isRequested, faults > 0, chance.chance(1, in: 4) {
        faults -= 1
        try interrupt(victim, others: others)
      }
      guard let report = world.nodes[victim]?.machine.statistics.scrub, report.isUnverified != true else {
        return false
      }
      return hasFound || world.now > deadline || isRequested && report.fastPercent == nil
    }
    let damaged = try damagedPages(on: victim)
    guard damaged == 0 else {
      throw Failure(invariant: .machine, text: "n\(victim) counts as a whole copy, but \(damaged) pages are damaged")
    }
  }

  /// Restarts the node, in some cases after a time in which no other full copy could repair it.
  private func interrupt(_ victim: Int, others: [Int]) throws {
    if chance.chance(1, in: 2) {
      for node in others { world.stopNode(node) }
      world.run(milliseconds: chance.index(4000))
      for node in others { try world.startNode(node) }
      if chance.chance(1, in: 2) { return }
    }
    try world.startNode(victim)
    counts.nodeCrashes += 1
  }

  /// Counts the corrupt page versions in a copy of a node's disk, so that the node learns nothing from it.
  private func damagedPages(on node: Int) throws -> Int {
    let (disk, copy) = (world.disks[node], InMemoryStorageBackend())
    for file in StorageFile.allCases {
      var bytes = [UInt8](repeating: 0, count: Int(try disk.size(of: file).value))
      guard !bytes.isEmpty else { continue }
      try bytes.withUnsafeMutableBytes { try disk.read(file, at: 0, into: $0) }
      try copy.perform(.write(file, at: 0, bytes))
    }
    let store = try NodeStore(
      node: world.topology[node].node, volume: FleetWorld.volume, backend: copy,
      configuration: NodeStoreConfiguration(pageSize: FleetWorld.pageSize, chunkSize: Int(Self.chunkSize)))
    var (slot, damaged, fetched) = (0, 0, FetchedBytes(budget: 0))
    while slot < store.pages.slotCount {
      if case .damaged = try store.pages.scrub(&slot, from: &fetched) { damaged += 1 }
    }
    return damaged
  }

  private func id(of page: Int) -> PageID { PageID(object: ObjectID(1), index: UInt64(page)) }
  /// Overwrites the beginning of a page, and waits for the acknowledgement.
  private func commit(_ page: Int, bytes: Int) throws {
    let data: [UInt8] = (0..<bytes).map { _ in UInt8(truncatingIfNeeded: chance.next()) }
    let transaction: MiniTransaction = FleetWorld.transaction(writing: data, to: id(of: page))
    var last = LSN.max
    try world.stepWriter { writer, effects in
      _ = try writer.commit(transaction, timestamp: 1, now: world.now, into: &effects)
      last = LSN(writer.nextLSN.value - 1)
    }
    try run(until: "a commit is acknowledged") { world.writer?.machine.vdl ?? .zero >= last }
    pages[page].replaceSubrange(0..<bytes, with: data)
    (counts.transactions, counts.acknowledged) = (counts.transactions + 1, counts.acknowledged + 1)
  }

  private func run(until goal: String, _ isReached: () throws -> Bool) throws {
    let deadline = world.now.advanced(byMilliseconds: 180_000)
    while try !isReached() {
      guard world.now < deadline else {
        throw Failure(invariant: .liveness, text: "after three minutes, it is still not true that \(goal)")
      }
      world.run(milliseconds: 1)
    }
  }

  private func verify() throws {
    for page in pages.indices {
      world.stepWriter { $0.read(id(of: page), at: nil, id: ReadID(page + 1), now: world.now, into: &$1) }
    }
    try run(until: "the last full copy has served all pages") { world.reads.count == pages.count }
    for read in world.reads where try read.result.get().bytes != pages[Int(read.id) - 1] {
      throw Failure(invariant: .i1, text: "page \(id(of: Int(read.id) - 1)) does not hold its last commit")
    }
    counts.reads = pages.count
    let problems: [String] = world.nodes.flatMap { $0?.machine.checkInvariants() ?? [] }
    if let problem = problems.first { throw Failure(invariant: .machine, text: problem) }
  }
}
