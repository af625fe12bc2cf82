import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// Loses copies of a volume with full and tail segments, and checks the decisions of repair and recovery.
///
/// Consecutive seeds take the scenarios in turn, and those below 100 omit the last two. Node `n` is in zone `n % 3`.
/// Nodes 0 to 2 have the full segments of group 0 and the tail segments of group 1.
package final class LossSimulation {
  private struct Failure: Error {
    let invariant: Invariant
    let text: String
  }
  private static let (groups, pagesPerGroup) = (2, 48)
  /// The number of commits of whole pages that exceeds the capacity of a node's log.
  private static let overflow = 640

  private let world: FleetWorld
  private var chance: DeterministicGenerator
  private var counts = SimulationReport.Counts()
  /// The acknowledged contents of each page.
  private var pages = [[UInt8]](repeating: [], count: groups * pagesPerGroup)

  /// Runs one simulation with the seed of `options`, and ignores the other options.
  package static func run(_ options: SimulationOptions) -> SimulationReport {
    var report = SimulationReport(seed: options.seed, options: options)
    var simulation: LossSimulation?
    do {
      simulation = try LossSimulation(seed: options.seed)
      try simulation?.play(scenario: options.seed % (options.seed < 100 ? 5 : 7))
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

  private init(seed: UInt64) throws {
    chance = DeterministicGenerator(seed: ~seed)
    world = try FleetWorld(nodes: 12, policy: FullAndTailPolicy(), seed: seed)
    for spare in 6..<12 { world.stopNode(spare) }
  }

  private func play(scenario: UInt64) throws {
    // An extra group that stays empty keeps the writer from adding one.
    try world.create(groups: Self.groups + 1, nodes: 6)
    try waitForWriter()
    try load(Self.overflow)
    let first = chance.index(3)
    let second = (first + 1 + chance.index(2)) % 3
    switch scenario {
    case 0: try loseFullCopies([first, second])
    case 1: try loseZoneAndOne([first, first + 3, second + 3 * chance.index(2)])
    case 2: try leaveStaleCopy(3 - first - second, losing: [first, second])
    case 3: try replaceLaggingCopy(first + 3, whileDown: second)
    case 4: try fillLogsDuringPromotion(losing: [first, second])
    case 5: try rebuild(losing: [first, second, 6 - first - second], afterOutageOf: nil)
    default: try rebuild(losing: [first, first + 3], afterOutageOf: second)
    }
    try verify()
    counts.membershipChanges = world.events.count { if case .repair = $0 { true } else { false } }
  }

  // MARK: Scenarios

  /// Commits continue while a tail segment copies the pages over a slow link, also across a restart and a failover.
  private func loseFullCopies(_ lost: [Int]) throws {
    for node in lost { world.stopNode(node) }
    world.slowNodes = lost.map { world.topology[$0 + 3].node }
    world.slowBytesPerSecond = (32 + chance.below(32)) << 10
    try commit(until: "a promotion has begun") { configurations[0].isPromoting }
    try commit(milliseconds: chance.below(4000))
    if chance.chance(1, in: 2) { for node in lost { try world.startNode(node + 3) } }
    if chance.chance(1, in: 2) {
      world.failOver()
      try waitForWriter()
    }
    try commit(until: "the promotion has finished") {
      configurations[0].pending == nil && configurations[0].members.count { $0.kind == .full } == 4
    }
    world.slowNodes = []
    try outlastLeases()
    try load(Self.overflow)
    // Only the promoted segment can now serve the pages of group 0.
    let last = 3 - lost[0] - lost[1]
    world.stopNode(last)
    try verify()
    try world.startNode(last)
    try addSpares(replacing: lost)
  }

  /// Commits wait when the logs fill during a promotion, and continue after the copy without any intervention.
  private func fillLogsDuringPromotion(losing lost: [Int]) throws {
    for node in lost { world.stopNode(node) }
    world.slowNodes = lost.map { world.topology[$0 + 3].node }
    world.slowBytesPerSecond = 16 << 10
    try commit(until: "the first pages have been copied") {
      lost.contains { (world.nodes[$0 + 3]?.machine.statistics.baselinePagesInstalled ?? 0) > 0 }
    }
    var hasWaited = false
    for number in 0..<2 * Self.overflow {
      let (start, wasPromoting) = (world.now, configurations[0].isPromoting)
      try commit(number % pages.count, bytes: FleetWorld.pageSize, withinSeconds: wasPromoting ? 240 : 20)
      if wasPromoting, world.now > start.advanced(byMilliseconds: 250) { hasWaited = true }
      if !configurations[0].isPromoting { world.slowNodes = [] }
    }
    guard hasWaited else { throw Failure(invariant: .machine, text: "no commit has waited during the promotion") }
    // Only the promoted segment can now serve the pages of group 0.
    world.stopNode(3 - lost[0] - lost[1])
  }

  /// The volume opens only after the declaration that recovery advises, and then works without spares.
  private func loseZoneAndOne(_ lost: [Int]) throws {
    // One survivor misses the last commits.
    let behind = (0..<6).filter { !lost.contains($0) }[chance.index(3)]
    world.stopNode(behind)
    try load(chance.index(20))
    for node in lost { world.stopNode(node) }
    try world.startNode(behind)
    let missing = (lost.sorted() + Array(6..<12)).map { world.topology[$0].node }
    let command = "declare-lost DIR " + missing.map(\.description).joined(separator: " ")
    try expectRefusal(declaring: Array(missing.dropLast(1 + chance.index(missing.count))), saying: [command])
    // The first attempt is interrupted.
    world.failOver(lost: missing)
    world.run(milliseconds: chance.index(40))
    for declared in [missing, []] {
      world.failOver(lost: declared)
      try waitForWriter()
    }
    try verify()
    try commit(milliseconds: 12_000)
    try outlastLeases()
    try load(Self.overflow)
    try addSpares(replacing: lost)
  }

  /// The volume stays closed while its only full copy is older than the logs of the tail segments.
  private func leaveStaleCopy(_ stale: Int, losing lost: [Int]) throws {
    world.stopNode(stale)
    try load(Self.overflow)
    for node in lost { world.stopNode(node) }
    let missing = (lost + Array(6..<12)).map { world.topology[$0].node }
    try expectRefusal(declaring: missing, saying: ["needs a read quorum", "borealis restore"])
    try world.startNode(stale)
    try expectRefusal(declaring: missing, saying: ["n\(stale) responds", "n\(stale) is too old", "borealis restore"])
    for node in lost { try world.startNode(node) }
    world.failOver()
    try waitForWriter()
  }

  /// The volume opens after losses that leave no whole zone, or that follow the removal of a zone, and is repaired.
  private func rebuild(losing lost: [Int], afterOutageOf zone: Int?) throws {
    // If the zone has missed more than the logs hold, its pages must not be overwritten, and spares are needed.
    let isFarBehind = chance.chance(1, in: 2)
    if let zone {
      // A zone counts as lost only while most other nodes are up.
      for node in 0..<12 {
        if node % 3 == zone { world.stopNode(node) } else if node >= 6 { try world.startNode(node) }
      }
      world.repairSettings.zoneLostAfter = 12_000_000_000
      world.failOver()
      try waitForWriter()
      try commit(until: "the zone is removed") { configurations.allSatisfy { $0.members.count == 4 } }
      if isFarBehind { try load(Self.overflow) }
    }
    for node in lost + Array(6..<12) { world.stopNode(node) }
    for node in 0..<6 where !lost.contains(node) { try world.startNode(node) }
    var missing = lost.sorted() + Array(6..<12)
    let names = missing.map { world.topology[$0].node.description }.joined(separator: " ")
    try expectRefusal(declaring: [], saying: ["declare-lost DIR " + names])
    if let zone, [zone, zone + 3].contains(where: { world.nodes[$0]?.machine.statistics.baselinePagesInstalled != 0 }) {
      throw Failure(invariant: .i1, text: "a former member has overwritten its pages beside the only current full copy")
    }
    if zone == nil || isFarBehind || chance.chance(1, in: 2) {
      for spare in 6..<12 { try world.startNode(spare) }
      missing = lost
    }
    // The first attempt is interrupted. A spare that it may have chosen is lost, and the other nodes restart.
    world.failOver(lost: missing.map { world.topology[$0].node })
    world.run(milliseconds: chance.index(300))
    let spare = 6 + chance.index(6)
    world.stopNode(spare)
    if !missing.contains(spare) { missing.append(spare) }
    for node in 0..<12 where !missing.contains(node) { try world.startNode(node) }
    for declared in [missing, []] {
      world.failOver(lost: declared.map { world.topology[$0].node })
      try wait(until: "the volume is open", seconds: 30) { world.writer?.machine.isOpen == true }
    }
    try verify()
    try addSpares(replacing: lost)
  }

  /// I18: A lagging member is replaced only after the member that is down has returned.
  private func replaceLaggingCopy(_ lagging: Int, whileDown down: Int) throws {
    world.repairSettings.lagMax = 20
    world.repairSettings.ailingAfter = 12_000_000_000
    world.failOver()
    try waitForWriter()
    try world.startNode(lagging + 3)
    world.stopNode(down)
    world.laggingNode = world.topology[lagging].node
    try commit(milliseconds: 18_000)
    try world.startNode(down)
    try commit(until: "the lagging member is replaced") {
      configurations[0].index(of: world.topology[lagging].node) == nil
    }
  }

  // MARK: Steps

  /// Waits until the sources of finished page copies coalesce again, because the small logs would fill before that.
  private func outlastLeases() throws { try commit(milliseconds: world.nodeConfiguration.baselineHold / 1_000_000) }

  private func addSpares(replacing lost: [Int]) throws {
    for spare in 6..<12 { try world.startNode(spare) }
    try commit(until: "each zone has a full and a tail segment again") {
      configurations.allSatisfy { group in
        let members = group.members.filter { !lost.contains(Int($0.node.value)) }
        let full = members.filter { $0.kind == .full }.map(\.zone.value)
        return group.pending == nil && members.count == 6 && full.sorted() == [0, 1, 2]
      }
    }
  }

  /// Checks that a recovery does not finish, and that its diagnosis stays the same when it restarts.
  private func expectRefusal(declaring lost: [NodeID], saying parts: [String]) throws {
    world.failOver(lost: lost)
    world.run(milliseconds: 1000)
    for _ in 0..<500 {
      world.run(milliseconds: 5)
      guard let diagnosis = world.recovery?.machine.diagnosis else {
        throw Failure(invariant: .i1, text: "the volume has opened without enough copies")
      }
      let text = Array("\(diagnosis.state); \(diagnosis.advice ?? "")".utf8)
      for part in parts where !text.indices.contains(where: { text[$0...].starts(with: part.utf8) }) {
        throw Failure(invariant: .machine, text: "the diagnosis lacks '\(part)': \(diagnosis)")
      }
    }
  }

  private var configurations: [GroupConfiguration] { world.writer?.machine.configurations ?? [] }
  private func id(of page: Int) -> PageID {
    let (group, index) = page.quotientAndRemainder(dividingBy: Self.pagesPerGroup)
    return PageID(object: ObjectID(1), index: UInt64(group) * FleetWorld.groupPages + UInt64(index))
  }

  private func load(_ commits: Int) throws {
    for number in 0..<commits { try commit(number % pages.count, bytes: FleetWorld.pageSize) }
  }
  private func commit(milliseconds: UInt64) throws {
    let end = world.now.advanced(byMilliseconds: milliseconds)
    try commit(until: "the time has passed") { world.now >= end }
  }
  private func commit(until goal: String, _ isReached: () -> Bool) throws {
    for _ in 0..<4000 {
      if isReached() { return }
      try commit(chance.index(pages.count), bytes: 16)
      world.run(milliseconds: 50)
    }
    throw Failure(invariant: .liveness, text: "after 4,000 commits, it is still not true that \(goal)")
  }
  /// Overwrites the start of a page, and waits for the acknowledgement.
  private func commit(_ page: Int, bytes: Int, withinSeconds seconds: Int = 5) throws {
    let data = (0..<bytes / 8).flatMap { _ in withUnsafeBytes(of: chance.next()) { Array($0) } }
    let transaction: MiniTransaction = FleetWorld.transaction(writing: data, to: id(of: page))
    var lsn: LSN = .max
    try world.stepWriter { writer, effects in
      _ = try writer.commit(transaction, timestamp: 1, now: world.now, into: &effects)
      lsn = LSN(writer.nextLSN.value - 1)
    }
    try wait(until: "a commit is acknowledged", seconds: seconds) { world.writer?.machine.vdl ?? .zero >= lsn }
    pages[page] = data + pages[page].dropFirst(bytes)
    counts.acknowledged += 1
  }

  private func waitForWriter() throws { try wait(until: "the volume is open") { world.writer?.machine.isOpen == true } }
  private func wait(until goal: String, seconds: Int = 5, _ isReached: () -> Bool) throws {
    for _ in 0..<seconds * 1000 {
      if let text = world.replacements.violation { throw Failure(invariant: .i18, text: text) }
      if isReached() { return }
      world.run(milliseconds: 1)
    }
    throw Failure(invariant: .liveness, text: "after \(seconds) s, it is still not true that \(goal)")
  }

  private func verify() throws {
    for page in pages.indices {
      counts.reads += 1
      world.stepWriter { $0.read(id(of: page), at: nil, id: ReadID(counts.reads), now: world.now, into: &$1) }
      try wait(until: "a page is read") { world.reads.count == counts.reads }
      guard try world.reads[counts.reads - 1].result.get().bytes == pages[page] else {
        throw Failure(invariant: .i1, text: "page \(id(of: page)) does not hold its last acknowledged commit")
      }
    }
    let problems =
      (world.writer?.machine.checkInvariants() ?? []) + world.nodes.flatMap { $0?.machine.checkInvariants() ?? [] }
    if let problem = problems.first { throw Failure(invariant: .machine, text: problem) }
  }
}
