import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire

// Damages durable data, within the corruption budget of `Documentation/Internals/FaultModel.md`.
//
// A write is lost or misdirected some time after it was made, because the operating system's cache would hide the
// fault until then.
extension Simulation {
  private typealias Sector = SimulatedDevice.Sector
  /// Damages a node's disk, and returns a description, or nil if the node has no such data.
  private typealias Injury = (SimulatedDevice, DiskLayout, inout DeterministicGenerator) -> String?

  // MARK: Kinds

  /// Corrupts up to six places among the records, indexes and page versions of one node.
  func damageBlocks() -> Bool {
    diskFaults.awaitsCoalescing = true
    return injure("block-damage") { Self.damageBlocks($0, $1, isUnreadable: false, &$2) }
  }
  /// Continues `damageBlocks` with the chunk that a node is coalescing, because data in use is rarely hit by chance.
  func damageWhileCoalescing(_ i: Int) {
    guard diskFaults.awaitsCoalescing, phase == .safety, let sequence = nodes[i].process?.machine.coalescedChunk,
      isWithinBudget([i])
    else { return }
    var chance: DeterministicGenerator = generator(of: "block-damage")
    diskFaults.awaitsCoalescing = false
    let injury: Injury = { device, layout, chance in
      guard let chunk = layout.chunks.first(where: { $0.sequence == sequence }), let index = chunk.index else {
        return nil
      }
      return [index, chunk.records, chunk.records].compactMap {
        Self.damage($0, of: device, isUnreadable: false, &chance)
      }
      .joined(separator: ", ")
    }
    inflict(injury, on: i, crashes: 0, &chance)
  }
  /// Makes sectors of any file unreadable until they are written.
  func makeSectorsUnreadable() -> Bool {
    injure("bad-sector") { device, layout, chance in
      chance.chance(1, in: 8)
        ? Self.damage(layout.journal, of: device, isUnreadable: true, &chance)
        : Self.damageBlocks(device, layout, isUnreadable: true, &chance)
    }
  }
  /// Corrupts the logs of two nodes at the same moment.
  func damageTwoLogs() -> Bool { injure("two-logs", count: 2) { Self.damageLog($0, $1, &$2) } }

  /// Corrupts a journal, either now or at the end of its next compaction.
  func damageJournal() -> Bool {
    var chance: DeterministicGenerator = generator(of: "journal-damage")
    diskFaults.awaitsCompaction = true
    return chance.chance(1, in: 2) && injure("journal-damage") { Self.damageJournal($0, $1, &$2) }
  }
  /// Continues `damageJournal` if a job that has succeeded wrote the header of a journal.
  func damageAfterCompaction(_ i: Int, _ job: StorageJob) {
    guard diskFaults.awaitsCompaction, phase == .safety else { return }
    for case .write(let file, 0, _) in job.operations where file.isJournal && isWithinBudget([i]) {
      // A node without pages has almost nothing to forget.
      guard nodes[i].process?.machine.layout.versions.isEmpty == false else { return }
      var chance: DeterministicGenerator = generator(of: "journal-damage")
      diskFaults.awaitsCompaction = false
      return inflict({ Self.damageJournal($0, $1, &$2) }, on: i, crashes: 3, &chance)
    }
  }

  /// Returns the sectors of a recent write to their earlier contents.
  func loseWrite() -> Bool {
    injure("lost-write") { device, _, chance in
      Self.loseWrite(on: device, &chance).map { "has lost its write at \(Self.describe($0[0].sector))" }
    }
  }
  /// Moves a recent write to another place, whose address often differs in only one bit.
  func misdirectWrite() -> Bool {
    injure("misdirected-write") { device, _, chance in
      guard let write = Self.loseWrite(on: device, &chance) else { return nil }
      let source: Sector = write[0].sector
      let file: StorageFile = chance.chance(3, in: 4) ? source.file : StorageFile.allCases[chance.index(4)]
      let count: UInt64 = device.length(of: file) / SimulatedDevice.sectorSize + 1
      let bit: UInt64 = 1 << chance.below(UInt64(64 - count.leadingZeroBitCount))
      let first: UInt64 = file == source.file && chance.chance(1, in: 2) ? source.number ^ bit : chance.below(count)
      for part in write {
        device.inflict(.bytes(part.after), on: Sector(file: file, number: first + part.sector.number - source.number))
      }
      return "has its write for \(Self.describe(source)) at \(Self.describe(Sector(file: file, number: first)))"
    }
  }

  // MARK: Places and forms

  private static func describe(_ sector: Sector) -> String { "\(sector.range.lowerBound) of \(sector.file)" }

  private static func damageBlocks(
    _ device: SimulatedDevice, _ layout: DiskLayout, isUnreadable: Bool, _ chance: inout DeterministicGenerator
  ) -> String? {
    var places: [DiskRange] = []
    let sealed: [DiskLayout.Chunk] = layout.chunks.filter { $0.index != nil }
    for _ in 0..<(chance.chance(1, in: 2) ? 1 : 2 + chance.index(5)) {
      let chunk: DiskLayout.Chunk? = chance.element(of: sealed)
      let found: [DiskRange?] =
        switch chance.below(8) {
        case 0: [chance.element(of: layout.chunks.filter { $0.index == nil })?.records]
        case 1: [chunk?.records]
        case 2: [chunk?.index]
        case 3, 4, 5: [chunk?.index, chunk?.records]
        case 6: [chance.element(of: layout.versions)]
        default: [DiskRange(file: .log, offset: 0, length: Int(device.length(of: .log)))]
        }
      places += found.compactMap { $0 }
    }
    let texts: [String] = places.compactMap { damage($0, of: device, isUnreadable: isUnreadable, &chance) }
    return texts.isEmpty ? nil : texts.joined(separator: ", ")
  }
  /// Corrupts records in the two newest chunks, and the index of such a chunk if it is sealed.
  static func damageLog(_ device: SimulatedDevice, _ layout: DiskLayout, _ chance: inout DeterministicGenerator)
    -> String?
  {
    var places: [DiskRange] = []
    for chunk in layout.chunks.suffix(1 + chance.index(2)) {
      places += repeatElement(chunk.records, count: 1 + chance.index(3))
      if let index = chunk.index, chance.chance(1, in: 2) { places.append(index) }
    }
    let texts: [String] = places.compactMap { damage($0, of: device, isUnreadable: false, &chance) }
    return texts.isEmpty ? nil : texts.joined(separator: ", ")
  }
  private static func damageJournal(
    _ device: SimulatedDevice, _ layout: DiskLayout, _ chance: inout DeterministicGenerator
  ) -> String? {
    var place: DiskRange = layout.journal
    switch chance.below(6) {
    case 0: place.length = 1024
    case 1: break
    default:
      // The end is chosen most often, because damage there resembles a write that a crash has interrupted.
      let length: Int = min(place.length, 512 * (chance.chance(1, in: 2) ? 1 : 2 + chance.index(3)))
      (place.offset, place.length) = (UInt64(place.length - length), length)
      let zeros: [UInt8] = [UInt8](repeating: 0, count: 512)
      for sector in SimulatedDevice.sectors(place.bytes, of: place.file) { device.inflict(.bytes(zeros), on: sector) }
      return "has lost the last \(length) bytes of \(place.file)"
    }
    return damage(place, of: device, isUnreadable: false, &chance)
  }

  /// Damages a bit of `place`, or up to eight sectors that begin in it.
  static func damage(
    _ place: DiskRange, of device: SimulatedDevice, isUnreadable: Bool, _ chance: inout DeterministicGenerator
  ) -> String? {
    guard place.length > 0 else { return nil }
    // The beginning has the header, which is small but determines how the rest is read.
    let byte: UInt64 = place.offset + UInt64(chance.index(chance.chance(1, in: 6) ? 64 : place.length))
    let first: Sector = Sector(file: place.file, number: byte / SimulatedDevice.sectorSize)
    if !isUnreadable, chance.chance(1, in: 2) {
      var bytes: [UInt8] = device.contents(of: first)
      bytes[Int(byte % SimulatedDevice.sectorSize)] ^= 1 << UInt8(chance.below(8))
      device.inflict(.bytes(bytes), on: first)
      return "has a flipped bit at \(byte) of \(place.file)"
    }
    let (count, isZero): (UInt64, Bool) = (chance.chance(2, in: 3) ? 1 : chance.within(2...8), chance.chance(1, in: 2))
    for number in first.number..<(first.number + count) {
      var bytes: [UInt8] = []
      for _ in 0..<64 { bytes.appendInteger(isZero ? 0 : chance.next()) }
      device.inflict(isUnreadable ? .unreadable : .bytes(bytes), on: Sector(file: place.file, number: number))
    }
    return "has \(count) \(isUnreadable ? "unreadable" : isZero ? "zeroed" : "garbled") sectors at \(describe(first))"
  }
  /// Undoes those sectors of a recent write that have not changed since, and returns them.
  private static func loseWrite(on device: SimulatedDevice, _ chance: inout DeterministicGenerator)
    -> SimulatedDevice.Write?
  {
    let writes: [SimulatedDevice.Write] = device.recentWrites ?? []
    let chosen: SimulatedDevice.Write? = chance.chance(1, in: 4) ? writes.last : chance.element(of: writes)
    let current: SimulatedDevice.Write = (chosen ?? []).filter { device.contents(of: $0.sector) == $0.after }
    for part in current { device.inflict(.bytes(part.before), on: part.sector) }
    return current.isEmpty ? nil : current
  }

  // MARK: The budget

  /// Damages `count` nodes as soon as the budget allows it, or gives up after 100 ms.
  private func injure(_ fault: String, count: Int = 1, _ injury: @escaping Injury) -> Bool {
    var chance: DeterministicGenerator = generator(of: fault)
    func attempt(_ simulation: Simulation, left: Int) {
      guard simulation.phase == .safety, left > 0 else { return }
      let victims: [Int] = simulation.drawVictims(count, &chance)
      guard victims.count == count, victims.allSatisfy({ simulation.nodes[$0].isIdle }),
        simulation.isWithinBudget(victims)
      else { return simulation.after(2_000_000) { attempt($0, left: left - 1) } }
      for i in victims { simulation.inflict(injury, on: i, &chance) }
    }
    attempt(self, left: 50)
    return true
  }
  /// Returns members of groups, preferably those that have been damaged before.
  func drawVictims(_ count: Int, _ chance: inout DeterministicGenerator) -> [Int] {
    let groups: [GroupConfiguration] = latestConfigurations
    var members: [Int] = nodes.indices.filter { i in
      !nodes[i].isLost && groups.contains { $0.index(of: nodes[i].id) != nil }
    }
    for k in members.indices { members.swapAt(k, chance.index(k + 1)) }
    return Array(
      (members.filter { fleet[nodes[$0].id].hasRot } + members.filter { !fleet[nodes[$0].id].hasRot }).prefix(count))
  }

  /// Returns whether the intact members of every group form a write quorum that durably holds all that `victims` hold.
  ///
  /// A second damaged member of a group also needs two intact full members, so that one remains without a zone.
  func isWithinBudget(_ victims: [Int]) -> Bool {
    let damaged: [NodeID] = nodes.indices.filter { victims.contains($0) || fleet[nodes[$0].id].hasRot }
      .filter { !nodes[$0].isLost }.map { nodes[$0].id }
    guard metadata.isCreated, damaged.count <= (options.injects("two-logs") ? 2 : 1) else { return false }
    for node in victims.map({ nodes[$0] }) {
      guard let own = node.process?.machine.journaled, !node.isLost else { return false }
      for group in recentConfigurations where group.index(of: node.id) != nil {
        let intact: MemberSet = MemberSet.first(group.members.count).filter(group.members) {
          !damaged.contains($0.node) && holds($0.node, group.group, asMuchAs: node.id, own)
        }
        let full: Int = intact.filter(group.members) { $0.kind == .full }.count
        let needed: Int = min(2, group.members.count { damaged.contains($0.node) })
        guard group.isWriteQuorum(intact), group.rule.isWriteQuorum(intact), full >= needed else { return false }
      }
    }
    return true
  }
  private func holds(_ id: NodeID, _ group: ProtectionGroupID, asMuchAs victim: NodeID, _ own: JournalState) -> Bool {
    guard let process = nodes[Int(id.value) - 1].process, !fleet[id].isLost, !process.machine.isCopying(group) else {
      return false
    }
    let other: JournalState = process.machine.journaled
    guard let configuration = other.configurations.first(where: { $0.group == group }) else { return false }
    return fleet[id][group].scl >= fleet[victim][group].highest && other.truncation.epoch >= own.truncation.epoch
      && other.volumeEpoch >= own.volumeEpoch && (other.volumeEpoch > own.volumeEpoch || other.opening == own.opening)
      && !own.configurations.contains { $0.group == group && $0.supersedes(configuration) }
  }

  /// Damages a node, which then restarts in `crashes` of four cases, and otherwise often slows down or is scrubbed.
  private func inflict(_ injury: Injury, on i: Int, crashes: UInt64 = 2, _ chance: inout DeterministicGenerator) {
    let node: SimulatedNode = nodes[i]
    guard let layout = node.process?.machine.layout, let text = injury(node.disk.device, layout, &chance) else {
      return
    }
    fleet.update(node.id) { $0.hasRot = true }
    story.note(now, "\(node.id) \(text)")
    digest.event(now.nanoseconds, 170, UInt64(i), UInt64(node.disk.device.damage.count))
    if chance.chance(crashes, in: 4) {
      return crashNode(i, powerLoss: chance.chance(1, in: 2), restartAfter: chance.within(1...30_000_000))
    }
    if chance.chance(2, in: 3), node.slowness == 1 {
      node.slowness = chance.within(5...200)
      queue.push(.heal(.disk(i)), at: now.advanced(byNanoseconds: chance.within(20_000_000...300_000_000)))
    }
    if chance.chance(2, in: 3) { _ = requestScrub() }
  }
}

extension DiskRange {
  var bytes: Range<UInt64> { offset..<(offset + UInt64(length)) }
}

extension StorageFile {
  var isJournal: Bool { self == .journalA || self == .journalB }
}

extension DeterministicGenerator {
  mutating func element<Element>(of choices: [Element]) -> Element? {
    choices.isEmpty ? nil : choices[index(choices.count)]
  }
}
