import BorealisArchive
import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// Damages the same pages on all full copies, leaves the damage in place, and then restarts and loses nodes.
///
/// It checks that the lost nodes are replaced, and that every full copy ends with the current version of each page that
/// still exists on any node or in the backup. A read of any other page must fail as damaged. The seed decides whether
/// the backup is current, stale, temporarily unreadable or absent. With an even seed, one lost node keeps its pages
/// intact, and returns only after it has been replaced.
package final class PageDamageSimulation {
  private static let (groups, pagesPerGroup) = (2, 12)

  private struct Failure: Error {
    let invariant: Invariant
    let text: String
  }
  private struct Page {
    let id: PageID
    let group: ProtectionGroupID
    var image = [UInt8](repeating: 0, count: FleetWorld.pageSize)
    /// The end of the mini-transaction that has changed the page last.
    var lsn = LSN.zero
    /// Whether the page was damaged on all copies while the backup lacked its version.
    var isLost = false
  }

  private let world: FleetWorld
  private let backup: FleetBackup?
  private let hasReturningNode: Bool
  private var chance: DeterministicGenerator
  private var counts = SimulationReport.Counts()
  private var pages: [Page] = []
  /// The nodes' replies to the current direct read.
  private var replies: [Message] = []
  private var lastRequest: UInt64 = 0

  /// Runs one simulation with the seed and the planted bug of `options`, and ignores the other options.
  package static func run(_ options: SimulationOptions) -> SimulationReport {
    var report = SimulationReport(seed: options.seed, options: options)
    var simulation: PageDamageSimulation?
    do {
      simulation = try PageDamageSimulation(seed: options.seed, bug: options.plantedBug)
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
    hasReturningNode = seed % 2 == 0
    let policy: any ReplicationPolicy = chance.chance(1, in: 4) ? AuroraPolicy() : FullAndTailPolicy()
    world = try FleetWorld(nodes: 12, policy: policy, seed: seed)
    world.plantedBug = bug
    backup = chance.chance(1, in: 4) ? nil : FleetBackup(world)
    // The nodes get the planted bug when they start.
    for i in world.nodes.indices { try world.startNode(i) }
    for number in 0..<Self.groups * Self.pagesPerGroup {
      let (group, index) = number.quotientAndRemainder(dividingBy: Self.pagesPerGroup)
      let id = PageID(object: ObjectID(1), index: UInt64(group) * FleetWorld.groupPages + UInt64(index))
      pages.append(Page(id: id, group: ProtectionGroupID(UInt32(group))))
    }
  }

  private func play() throws {
    try load()
    try run(milliseconds: 500)
    backup?.isReadable = chance.chance(1, in: 2)
    let (lost, damaged) = (chooseLostNodes(), Array(pages.indices.dropLast().filter { _ in chance.chance(1, in: 6) }))
    let returning = hasReturningNode ? lost.first : nil
    // It stops before the damage, because it would otherwise repair the others at once.
    if let returning { world.stopNode(returning) }
    for page in damaged { try damage(page, losing: lost, returning: returning) }
    world.loss = [0, 0, 20][chance.index(3)]
    try disturb(damaged)
    for node in lost { world.stopNode(node) }
    counts.nodeCrashes += lost.count
    try disturb(damaged)
    try run(until: "the lost nodes are replaced") {
      configurations.allSatisfy { $0.pending == nil && !$0.members.contains { lost.contains(Int($0.node.value)) } }
    }
    try disturb(damaged)
    if let returning { try world.startNode(returning) }
    world.loss = 0
    backup?.isReadable = true
    if chance.chance(1, in: 2) {
      // The scrubber alone must find and repair the damage, so the first read of each page has to succeed.
      try run(milliseconds: 60_000)
      try verify(waitsForRepair: false)
    }
    try verify(waitsForRepair: true)
    try verifyWriter()
    if let returning, !pages.contains(where: \.isLost) {
      try run(until: "the replaced node has dropped its segments") {
        configurations.allSatisfy {
          $0.index(of: world.topology[returning].node) != nil
            || world.nodes[returning]?.machine.status(of: $0.group) == nil
        }
      }
    }
    // A lost page must become usable again when it is overwritten. A new writer has no cached version of it, and
    // therefore logs the whole page.
    try failOver()
    for page in pages.indices where pages[page].isLost {
      try commit(page, bytes: FleetWorld.pageSize)
      pages[page].isLost = false
    }
    try verify(waitsForRepair: true)
    counts.membershipChanges = world.events.count { if case .repair = $0 { true } else { false } }
    let problems = world.nodes.flatMap { $0?.machine.checkInvariants() ?? [] }
    if let problem = problems.first { throw Failure(invariant: .machine, text: problem) }
  }

  // MARK: Workload and faults

  /// Writes all pages, some of them again after the base backup, and lets the nodes coalesce them.
  private func load() throws {
    // The writer adds a group when its last group is nearly full. An extra group that stays empty prevents that.
    try world.create(groups: Self.groups + 1, nodes: 6)
    try run(until: "the volume is open") { world.writer?.machine.isOpen == true }
    for page in pages.indices { try commit(page, bytes: FleetWorld.pageSize) }
    try backup?.replaceBase(with: pages.map { ($0.id, $0.image) })
    backup?.isArchiving = chance.chance(2, in: 3)
    // In half of the runs, the first group has no record after the base backup.
    let first = chance.index(2) * Self.pagesPerGroup
    for page in pages.indices[first...] where chance.chance(1, in: 2) { try commit(page, bytes: 100) }
    // The last page is never damaged. Its changes fill the chunks that hold the records of the others.
    for _ in 0..<24 { try commit(pages.count - 1, bytes: FleetWorld.pageSize) }
    try run(until: "the pages are coalesced") {
      pages.dropLast().allSatisfy { page in
        fullCopies(of: page).allSatisfy {
          world.nodes[$0]?.machine.status(of: page.group)?.gcPoint ?? .zero >= page.lsn
        }
      }
    }
  }

  /// Returns up to two nodes of different zones that have full copies of the same group.
  private func chooseLostNodes() -> [Int] {
    let copies = fullCopies(of: pages[chance.index(pages.count)])
    let first = copies[chance.index(copies.count)]
    let others = copies.filter { world.topology[$0].zone != world.topology[first].zone }
    return Array([first, others[chance.index(others.count)]].prefix(chance.index(4)))
  }

  /// Damages a page on all running full copies, except sometimes on one that is not about to be lost.
  private func damage(_ page: Int, losing lost: [Int], returning: Int?) throws {
    let copies = fullCopies(of: pages[page])
    let survivors = copies.filter { !lost.contains($0) }
    let intact = chance.chance(1, in: 4) ? survivors[chance.index(survivors.count)] : nil
    for node in copies where node != intact { try world.damage(pages[page].id, of: pages[page].group, on: node) }
    let survives = intact != nil || copies.contains { $0 == returning }
    pages[page].isLost = !survives && pages[page].lsn > backup?.head.lsn ?? .zero
    counts.faults += 1
  }

  /// Lets time pass with restarts, failovers, and changes of parts of pages, including the damaged ones.
  private func disturb(_ damaged: [Int]) throws {
    for _ in 0..<chance.index(8) {
      switch chance.index(5) {
      case 0: try failOver()
      case 1, 2:
        let node = chance.index(world.nodes.count)
        if world.nodes[node] != nil { try world.startNode(node) }
      case 3 where !damaged.isEmpty: try commit(damaged[chance.index(damaged.count)], bytes: 100)
      default: try commit(chance.index(pages.count), bytes: 100)
      }
      try run(milliseconds: chance.below(50 << chance.below(8)))
    }
  }

  private func failOver() throws {
    world.failOver()
    counts.recoveries += 1
    try run(until: "the new writer is open") { world.writer?.machine.isOpen == true }
  }

  /// Changes the first bytes of a page, and waits until the change is durable and, if possible, archived.
  private func commit(_ page: Int, bytes: Int) throws {
    let data = (0..<bytes).map { _ in UInt8(truncatingIfNeeded: chance.next()) }
    let transaction: MiniTransaction = FleetWorld.transaction(writing: data, to: pages[page].id)
    try world.stepWriter { writer, effects in
      _ = try writer.commit(transaction, timestamp: 1, now: world.now, into: &effects)
      pages[page].lsn = LSN(writer.nextLSN.value - 1)
    }
    pages[page].image.replaceSubrange(0..<bytes, with: data)
    counts.transactions += 1
    try run(until: "a commit is durable and archived") {
      (backup?.isArchiving == true ? backup?.head.lsn : world.writer?.machine.vdl) ?? .zero >= pages[page].lsn
    }
    counts.acknowledged += 1
  }

  // MARK: Checks

  /// Reads every page from each of its full copies.
  private func verify(waitsForRepair: Bool) throws {
    for page in pages {
      for node in fullCopies(of: page) {
        try run(until: "node \(node) serves page \(page.id)") {
          guard fullCopies(of: page).contains(node) else { return true }
          switch try read(page, from: node) {
          case .pageImage(_, _, let image): try compare(image, with: page)
          case .reject(_, .damaged, _) where page.isLost: break
          case .reject(_, .damaged, _) where !waitsForRepair:
            throw Failure(invariant: .liveness, text: "node \(node) has not repaired page \(page.id) by itself")
          default: return false
          }
          return true
        }
      }
    }
  }

  private func read(_ page: Page, from node: Int) throws -> Message? {
    guard let opened = world.opened, let vdl = world.writer?.machine.vdl else { return nil }
    let header = MessageHeader(
      volume: FleetWorld.volume, sender: FleetWorld.observer, volumeEpoch: opened.epoch, group: page.group,
      membershipEpoch: configurations[Int(page.group.value)].epoch, opening: opened.opening)
    (lastRequest, replies) = (lastRequest + 1, [])
    let request = Message.readPage(request: lastRequest, page: page.id, readPoint: vdl, requiredSCL: page.lsn)
    world.send([Outgoing(to: .node(world.topology[node].node), bytes: request.encoded(header))])
    try step()
    return replies.first
  }

  /// Reads every page through the writer; each read must end with the current version or, if that is lost, an error.
  private func verifyWriter() throws {
    for page in pages.indices {
      world.stepWriter { $0.read(pages[page].id, at: nil, id: ReadID(page + 1), now: world.now, into: &$1) }
    }
    try run(until: "all reads have ended") { world.reads.count == pages.count }
    for read in world.reads {
      let page = pages[Int(read.id) - 1]
      switch read.result {
      case .success(let image): try compare(image.bytes, with: page)
      case .failure(let error):
        guard page.isLost, error.code == .damaged else { throw Failure(invariant: .i1, text: "\(error)") }
      }
    }
  }

  private func compare(_ image: [UInt8], with page: Page) throws {
    counts.reads += 1
    guard image + [UInt8](repeating: 0, count: FleetWorld.pageSize - image.count) == page.image else {
      throw Failure(invariant: .i9, text: "page \(page.id) is served without its commit \(page.lsn)")
    }
  }

  // MARK: Running

  private var configurations: [GroupConfiguration] { world.writer?.machine.configurations ?? [] }
  private func fullCopies(of page: Page) -> [Int] {
    configurations[Int(page.group.value)].members.filter { $0.kind == .full }.map { Int($0.node.value) }
  }

  /// Advances by enough time for a request and its reply.
  private func step() throws {
    world.run(milliseconds: 5)
    var forArchiver: [[UInt8]] = []
    for bytes in exchange(&world.inbox, with: []) {
      let message = try Message.decode(bytes).message
      switch message {
      case .pageImage, .reject(1..., _, _): replies.append(message)
      default: forArchiver.append(bytes)
      }
    }
    try backup?.step(replies: forArchiver)
  }
  private func run(milliseconds: UInt64) throws {
    let end = world.now.advanced(byMilliseconds: milliseconds)
    while world.now < end { try step() }
  }
  private func run(until goal: String, _ isReached: () throws -> Bool) throws {
    let end = world.now.advanced(byMilliseconds: 180_000)
    while try !isReached() {
      guard world.now < end else {
        throw Failure(invariant: .liveness, text: "after three minutes, it is still not true that \(goal)")
      }
      try step()
    }
  }
}
