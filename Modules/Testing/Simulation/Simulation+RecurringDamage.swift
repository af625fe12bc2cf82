import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire

// A disk that corrupts a page again after each repair. The fault does not end with the others, so the repair planner
// has to replace the member.
extension Simulation {
  /// Chooses a full member whose damage recurs.
  func beginRecurringDamage() -> Bool {
    var chance: DeterministicGenerator = generator(of: "recurring-damage")
    guard diskFaults.recurring == nil, let i = drawVictims(1, &chance).first, isWithinBudget([i]) else { return false }
    let groups: [GroupConfiguration] = latestConfigurations.filter { isFull(nodes[i], in: $0) }
    guard let group = chance.element(of: groups)?.group, storedPage(on: nodes[i], of: group) != nil else {
      return false
    }
    story.note(now, "a page of \(group) on \(nodes[i].id) is corrupted after each repair from now on")
    diskFaults.recurring = (i, group)
    repeatDamage()
    return true
  }

  /// Returns whether the member with recurring damage has yet to be replaced, and adds a spare if its zone has none.
  func awaitsReplacement() -> Bool {
    guard let (i, group) = diskFaults.recurring else { return false }
    let members: [NodeID] = latestConfigurations.filter { $0.group == group }.flatMap(\.members).map(\.node)
    let spares: [NodePlacement] = topology.filter { !members.contains($0.node) && !fleet[$0.node].isLost }
    if !spares.contains(where: { $0.zone == nodes[i].zone }) { addSpare(in: nodes[i].zone) }
    liveness.waitingFor = "\(nodes[i].id) stays a member of \(group), although its damage recurs"
    return true
  }

  private func repeatDamage() {
    guard let (i, group) = diskFaults.recurring else { return }
    let node: SimulatedNode = nodes[i]
    let place: (file: StorageFile, offset: UInt64)? = storedPage(on: node, of: group)
    guard !node.isLost, !node.isUp || place != nil,
      latestConfigurations.contains(where: { $0.group == group && isFull(node, in: $0) })
    else { return diskFaults.recurring = nil }
    after(2_000_000) { $0.repeatDamage() }
    // Another full member must have the page, and must be running if only a minimal set of nodes is.
    let isSafe: Bool = recentConfigurations.allSatisfy { configuration in
      configuration.group != group
        || configuration.members.contains { member in
          let (history, process) = (fleet[member.node], nodes[Int(member.node.value) - 1].process)
          return member.kind == .full && member.node != node.id && !history.hasRot && !history.isLost
            && history[group].scl >= fleet[node.id][group].gcPoint && process?.machine.isCopying(group) == false
        }
    }
    guard let place, isSafe else { return }
    let device: SimulatedDevice = node.disk.device
    let sector = SimulatedDevice.Sector(file: place.file, number: place.offset / SimulatedDevice.sectorSize)
    let (at, intact): (Int, [UInt8]) = (
      Int(place.offset % SimulatedDevice.sectorSize), device.stored(sector.range, of: place.file)
    )
    var bytes: [UInt8] = device.contents(of: sector)
    guard bytes[at] == intact[at] else { return }
    // A second flip would undo the first if a start has stored the wrong byte.
    bytes[at] &+= 1
    device.inflict(.bytes(bytes), on: sector)
    fleet.update(node.id) { $0.hasRot = true }
  }

  private func isFull(_ node: SimulatedNode, in group: GroupConfiguration) -> Bool {
    group.members.contains { $0.node == node.id && $0.kind == .full }
  }
  /// Returns the place of the first page of a group that a running node stores.
  private func storedPage(on node: SimulatedNode, of group: ProtectionGroupID) -> (file: StorageFile, offset: UInt64)? {
    for index in 0..<oracle.pageCount {
      if let place = node.process?.machine.location(of: oracle.page(index), in: group) { return place }
    }
    return nil
  }
}
