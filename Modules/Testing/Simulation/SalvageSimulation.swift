import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisVolume
import BorealisWire

/// Salvages random subsets of the disks of a volume under random outages, and compares each result with the history.
///
/// A salvaged state must be that of a commit that no recovery has voided. It must have every acknowledged commit if the
/// disks include a current full copy of each group, and a member of each write quorum.
package final class SalvageSimulation {
  package struct Failure: Error, CustomStringConvertible {
    package let description: String
  }
  /// How the salvages of a run have ended.
  package struct Outcomes: Sendable {
    /// The states with every acknowledged commit, and how many of them were required to have it.
    package var (current, required): (Int, Int) = (0, 0)
    package var older: Int = 0
    /// The states from disks that returned damaged data.
    package var damaged: Int = 0
    /// The states from disks of which some had continued in another history.
    package var diverged: Int = 0
    package var refused: Int = 0
    /// The commits that recoveries have voided.
    package var voided: Int = 0

    package init() {}
  }
  private struct Commit {
    let lsn: LSN
    /// The contents of each page, which are empty for an absent one.
    let pages: [[UInt8]]
  }
  private static let (nodes, pagesPerGroup): (Int, Int) = (9, 12)

  private let world: FleetWorld
  private let groups: Int
  private var chance: DeterministicGenerator
  private var outcomes: Outcomes
  /// The commits that have not been voided, including those that are not acknowledged yet.
  private var history: [Commit]
  private var mayFailOver: Bool = true
  private var acknowledged: LSN = .zero
  private var epoch: VolumeEpoch = VolumeEpoch(1)
  /// The number of groups to which the workload writes, and the one that it currently leaves idle.
  private var (usedGroups, idleGroup): (Int, Int?) = (1, nil)

  /// Runs the simulation of one seed, and adds its results to `outcomes`.
  package static func run(seed: UInt64, adding outcomes: inout Outcomes) throws {
    let simulation: SalvageSimulation = try SalvageSimulation(seed: seed, outcomes)
    try simulation.begin()
    for _ in 0..<30 {
      try simulation.playRound()
      for _ in 0..<3 { try simulation.salvage() }
    }
    outcomes = simulation.outcomes
  }

  /// Salvages mixtures of the disks of two histories, each of which has to yield a state of one of them.
  ///
  /// The second history begins with a recovery from older copies of all disks, which a second run of the seed supplies.
  package static func runWithRollback(seed: UInt64, adding outcomes: inout Outcomes) throws {
    let twins: [SalvageSimulation] = try (0..<2).map { _ in try SalvageSimulation(seed: seed, outcomes) }
    for twin in twins {
      try twin.begin()
      for _ in 0..<5 { try twin.playRound() }
      for node in 0..<6 { try twin.world.startNode(node) }
      twin.run(milliseconds: 2000)
    }
    twins[0].mayFailOver = false
    twins[1].chance = DeterministicGenerator(seed: seed)
    twins[1].world.failOver()
    twins[1].run(milliseconds: 200)
    for _ in 0..<10 {
      for twin in twins { try twin.playRound() }
      for _ in 0..<3 {
        let disks: [SurvivingDisk] = try twins.flatMap(\.world.disks).filter { _ in twins[0].chance.chance(1, in: 5) }
          .compactMap { try SurvivingDisk($0) }
        let salvage: Salvage = Salvage(disks, readCatalog: StoredCatalog.read)
        guard let state = try? salvage.newestState() else { continue }
        let subject: String = "the state at LSN \(state.commit) from two histories"
        if (try? twins[0].compare(state, subject)) == nil { try twins[1].compare(state, subject) }
        if !salvage.divergedNodes.isEmpty { outcomes.diverged += 1 }
      }
    }
  }

  private init(seed: UInt64, _ outcomes: Outcomes) throws {
    chance = DeterministicGenerator(seed: ~seed)
    groups = 1 + chance.index(3)
    let policy: any ReplicationPolicy = chance.chance(1, in: 4) ? AuroraPolicy() : FullAndTailPolicy()
    world = try FleetWorld(nodes: Self.nodes, policy: policy, seed: seed)
    history = [Commit(lsn: .zero, pages: Array(repeating: [], count: groups * Self.pagesPerGroup))]
    self.outcomes = outcomes
  }

  private func begin() throws {
    world.repairSettings.downAfter = 1_000_000_000
    world.repairSettings.backAfter = 500_000_000
    world.repairSettings.zoneLostAfter = 2_000_000_000
    if chance.chance(1, in: 2) { for spare in 6..<Self.nodes { world.stopNode(spare) } }
    // An extra group that stays empty keeps the writer from adding one.
    try world.create(groups: groups + 1, nodes: 6)
  }

  private func playRound() throws {
    try injectFault()
    for _ in 0..<chance.index(40) {
      try commit()
      run(milliseconds: chance.index(4))
    }
    run(milliseconds: [0, 0, 3, 30, 300, 1500][chance.index(6)])
  }

  // MARK: The volume

  private func run(milliseconds: Int) {
    for _ in 0..<milliseconds {
      world.run(milliseconds: 1)
      if let opened = world.opened, opened.epoch > epoch {
        epoch = opened.epoch
        outcomes.voided += history.count { $0.lsn > opened.vdl }
        history.removeAll { $0.lsn > opened.vdl }
      }
      guard let vdl = world.writer?.machine.vdl else { continue }
      acknowledged = max(acknowledged, vdl)
    }
  }

  private func injectFault() throws {
    let node: Int = chance.index(Self.nodes)
    switch chance.index(10) {
    case 0, 1: world.stopNode(node % 6)
    case 2: for member in [node % 3, node % 3 + 3] { world.stopNode(member) }
    case 3, 4, 5: for member in 0..<6 where world.nodes[member] == nil { try world.startNode(member) }
    case 6: try world.startNode(node)
    case 7: idleGroup = chance.chance(1, in: 2) ? nil : chance.index(groups)
    default: if mayFailOver { try failOver(hiding: node % 6) }
    }
  }

  /// Sends commits to only one node, which then misses the recovery that voids them.
  private func failOver(hiding node: Int) throws {
    world.isCutOff = world.isCutOff.indices.map { $0 != node }
    for _ in 0..<chance.index(4) { try commit() }
    run(milliseconds: 3)
    if chance.chance(3, in: 4) { world.stopNode(node) }
    world.failOver()
    world.isCutOff = world.isCutOff.map { _ in false }
    run(milliseconds: chance.index(200))
  }

  private func commit() throws {
    guard world.writer?.machine.isOpen == true, history.last?.lsn ?? .zero <= acknowledged.advanced(by: 40),
      var pages = history.last?.pages
    else { return }
    if usedGroups < groups, chance.chance(1, in: 20) { usedGroups += 1 }
    // The first commit to a group maps the extents in order, so that each of them gets the group of its number.
    var changed: [Int] = (0..<usedGroups).map { $0 * Self.pagesPerGroup }.filter { pages[$0].isEmpty }
    changed += (0..<1 + chance.index(3)).map { _ in chance.index(usedGroups * Self.pagesPerGroup) }
      .filter { $0 / Self.pagesPerGroup != idleGroup }
    var transaction: MiniTransaction = MiniTransaction(pageSize: FleetWorld.pageSize)
    for page in changed {
      if page % Self.pagesPerGroup > 0, chance.chance(1, in: 5) {
        transaction.discard(id(of: page))
        pages[page] = []
        continue
      }
      let words: Int = chance.chance(1, in: 2) ? FleetWorld.pageSize / 8 : 1 + chance.index(8)
      let offset: Int = chance.index(FleetWorld.pageSize - words * 8 + 1)
      var bytes: [UInt8] = []
      for _ in 0..<words { bytes.appendInteger(chance.next()) }
      transaction.write(id(of: page), at: offset, bytes)
      if pages[page].isEmpty { pages[page] = [UInt8](repeating: 0, count: FleetWorld.pageSize) }
      pages[page].replaceSubrange(offset..<offset + bytes.count, with: bytes)
    }
    guard !transaction.isEmpty else { return }
    try world.stepWriter { writer, effects in
      let first: LSN = writer.nextLSN
      _ = try writer.commit(transaction, timestamp: 1, now: world.now, into: &effects)
      if writer.nextLSN > first { history.append(Commit(lsn: LSN(writer.nextLSN.value - 1), pages: pages)) }
    }
  }

  private func id(of page: Int) -> PageID {
    let (group, index): (Int, Int) = page.quotientAndRemainder(dividingBy: Self.pagesPerGroup)
    return PageID(object: ObjectID(1), index: UInt64(group) * FleetWorld.groupPages + UInt64(index))
  }

  // MARK: Salvages

  private func salvage() throws {
    let share: UInt64 = 1 + chance.below(5)
    let survivors: [Int] = (0..<Self.nodes).filter { _ in chance.chance(share, in: 6) }
    let isDamaged: Bool = chance.chance(1, in: 4)
    let disks: [SurvivingDisk] = try survivors.compactMap { node in
      let disk: any StorageBackend = world.disks[node]
      return try SurvivingDisk(isDamaged ? DamagedBackend(base: disk, salt: chance.next()) : disk)
    }
    let isRequired: Bool = !isDamaged && holdsEveryCommit(survivors)
    let state: SalvagedState
    do throws(SalvageError) { state = try Salvage(disks, readCatalog: StoredCatalog.read).newestState() } catch {
      guard !isRequired else { throw Failure(description: "the nodes \(survivors) were refused: \(error)") }
      return outcomes.refused += 1
    }
    let subject: String = "the state at LSN \(state.commit) from the nodes \(survivors)"
    try compare(state, subject)
    guard !isRequired || state.commit >= acknowledged else {
      throw Failure(description: "\(subject) lacks the commits up to LSN \(acknowledged)")
    }
    if state.commit >= acknowledged { outcomes.current += 1 } else { outcomes.older += 1 }
    if isRequired { outcomes.required += 1 }
    if isDamaged { outcomes.damaged += 1 }
  }

  private func compare(_ state: SalvagedState, _ subject: String) throws {
    // A writer creates the catalog in a commit of its own, before any page is written.
    let isEmpty: Bool = state.commit < history.dropFirst().first?.lsn ?? .max
    guard let expected = history.last(where: { $0.lsn == state.commit || isEmpty && $0.lsn == .zero })?.pages else {
      throw Failure(description: "\(subject) is not that of a commit in the history")
    }
    let listed: [PageID] = state.groupIDs.flatMap(state.pages)
    for page in expected.indices {
      // A page copy turns a discarded page into one of zeros.
      let bytes: [UInt8] = try state.page(id(of: page)).flatMap { $0.allSatisfy { $0 == 0 } ? nil : $0 } ?? []
      guard bytes == expected[page], bytes.isEmpty || listed.contains(id(of: page)) else {
        throw Failure(description: "\(subject) has a wrong page \(id(of: page))")
      }
    }
  }

  /// Returns whether the nodes include a member of every write quorum, and a current full copy, of each group.
  private func holdsEveryCommit(_ survivors: [Int]) -> Bool {
    guard let configurations = world.writer?.machine.configurations, acknowledged > .zero else { return false }
    return configurations.allSatisfy { group in
      var (missing, hasCurrentCopy): (MemberSet, Bool) = (MemberSet(), false)
      let highest: LSN? = world.nodes.compactMap { $0?.machine.status(of: group.group)?.scl }.max()
      for (index, member) in group.members.enumerated() {
        let node: Int = Int(member.node.value)
        guard survivors.contains(node), let process = world.nodes[node],
          let status = process.machine.status(of: group.group)
        else {
          missing.insert(MemberSet(member: index))
          continue
        }
        let isCopying: Bool = process.machine.statistics.copy?.incompleteGroups?.contains(group.group.value) == true
        if member.kind == .full, status.scl == highest, !isCopying { hasCurrentCopy = true }
      }
      return group.pending == nil && hasCurrentCopy && !group.rule.isWriteQuorum(missing)
    }
  }
}

/// A disk whose log and pages have a flipped byte in one of 64 sectors.
private struct DamagedBackend: WrappingStorageBackend {
  let base: any StorageBackend
  let salt: UInt64

  func read(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer)
    throws(StorageBackendError)
  {
    try base.read(file, at: offset, into: buffer)
    guard file == .log || file == .pages else { return }
    let range: Range<UInt64> = offset..<offset + UInt64(buffer.count)
    for sector in range.lowerBound / 512...range.upperBound / 512 {
      let hash: UInt64 = ((sector &+ salt) &* 0x9E37_79B9_7F4A_7C15) >> 40
      let position: UInt64 = sector * 512 + hash % 512
      if hash >> 18 == 0, range.contains(position) { buffer[Int(position - offset)] ^= 0xFF }
    }
  }
}
