import BorealisCore
import BorealisReplicationPolicy
import BorealisVolume
import BorealisWire

// Membership changes, both as injected faults and as repairs of lost members.
extension Simulation {
  /// Returns the group configurations that a writer is using.
  func configurations(of writer: SimulatedWriter) -> [GroupConfiguration] {
    writer.writer?.machine.configurations ?? []
  }
  /// The newest proposed configuration of each group.
  var latestConfigurations: [GroupConfiguration] { ProofChecker.newest(of: quorums.configurations) }
  /// The configurations that may still be in force, which are those of each group's two highest membership epochs.
  var recentConfigurations: [GroupConfiguration] {
    let latest = latestConfigurations
    return quorums.configurations.filter { c in
      latest.contains { $0.group == c.group && c.epoch.value + 1 >= $0.epoch.value }
    }
  }

  /// Requests a membership change, and returns whether the writer accepted it.
  func change(_ group: ProtectionGroupID, _ plan: MembershipPlan, by writer: SimulatedWriter) -> Bool {
    guard let process = writer.writer else { return false }
    writer.effects.removeAll()
    var failure: VolumeError?
    do throws(VolumeError) {
      try process.machine.change(group, to: plan, now: now, into: &writer.effects)
    } catch { failure = error }
    if let failure {
      story.detail(now, "\(writer.peer) refuses \(plan) of \(group): \(failure)")
    } else {
      counts.membershipChanges += 1
      digest.event(now.nanoseconds, 150, writer.peer.value, UInt64(group.value))
      story.note(now, "\(writer.peer) begins: \(group) \(describe(plan))")
    }
    settleWriter(writer, process)
    return failure == nil
  }

  private func describe(_ plan: MembershipPlan) -> String {
    switch plan {
    case .replace(let old, let new): "replace \(old) by \(new.node)"
    case .loseZone(let zone): "continue without zone \(zone)"
    case .returnZone(let members): "restore members " + members.map(\.node.description).joined(separator: " ")
    case .commit: "commit"
    case .revert: "revert"
    }
  }

  /// Starts a random membership change as an injected fault.
  func changeMembership() -> Bool {
    // This fault is injected only with three or more copies. In particular, the simulator never moves a group's only
    // copy, because a partition could make that copy unreachable during the move.
    guard let writer = newestWriter, options.policy.copies >= 3 else { return false }
    let groups = configurations(of: writer)
    guard !groups.isEmpty else { return false }
    let group = groups[faultChance.index(groups.count)]
    if group.pending != nil { return faultChance.chance(1, in: 3) && change(group.group, .revert, by: writer) }
    if group.members.count == options.policy.copies, faultChance.chance(1, in: 4) {
      return change(group.group, .loseZone(zones[faultChance.index(zones.count)]), by: writer)
    }
    guard group.members.count == options.policy.copies else { return returnZone(group, by: writer) }
    let old = group.members[faultChance.index(group.members.count)]
    return replace(old, in: group, by: writer)
  }

  private func replace(_ old: SegmentMember, in group: GroupConfiguration, by writer: SimulatedWriter) -> Bool {
    let free = nodes.filter { !$0.isLost && group.index(of: $0.id) == nil }
    // The repair planner, which must restore the redundancy in the end, expects each zone to have its share of copies.
    let elsewhere: SimulatedNode? = options.world == nil ? free.first : nil
    guard let spare = free.first(where: { $0.zone == old.zone }) ?? elsewhere else { return false }
    return change(
      group.group, .replace(old.node, with: SegmentMember(node: spare.id, zone: spare.zone, kind: old.kind)), by: writer
    )
  }

  private func returnZone(_ group: GroupConfiguration, by writer: SimulatedWriter) -> Bool {
    var added: [SegmentMember] = []
    for (index, zone) in zones.enumerated() where !group.members.contains(where: { $0.zone == zone }) {
      let slots = options.policy.slots.filter { $0.zone == index }
      var free = nodes.filter { !$0.isLost && $0.zone == zone }
      for slot in slots {
        guard !free.isEmpty else { return false }
        // The choice is random, so that a node that had a full segment may get a tail segment, or the reverse.
        let i = faultChance.index(free.count)
        added.append(SegmentMember(node: free.remove(at: i).id, zone: zone, kind: slot.kind))
      }
    }
    return !added.isEmpty && change(group.group, .returnZone(added), by: writer)
  }

  /// Replaces permanently lost members, and restores the members of zones that have returned.
  ///
  /// With `SimulationOptions.world`, the writers' own repair planners do that, and only learn of new nodes here.
  func repair() {
    if let world = options.world {
      for process in writers.compactMap(\.writer) {
        process.machine.setTopology(topology, now: now)
        process.machine.keepLostZones(world.keepsLostZones)
      }
      return
    }
    guard let writer = newestWriter else { return }
    for group in configurations(of: writer) {
      // During a transition, a replacement changes only the pending rule, so lost members are looked for in that rule.
      let target = group.pending ?? group.rule
      let named = target.write.joined().reduce(into: MemberSet()) { $0.formUnion($1.members) }
      let lost = group.members.indices.first {
        named.contains(MemberSet(member: $0)) && fleet[group.members[$0].node].isLost
      }
      if let lost {
        _ = replace(group.members[lost], in: group, by: writer)
      } else if group.pending == nil, group.members.count < options.policy.copies {
        _ = returnZone(group, by: writer)
      }
    }
  }
}
