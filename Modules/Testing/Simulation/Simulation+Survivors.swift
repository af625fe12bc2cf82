import BorealisCore
import BorealisReplicationPolicy
import BorealisVolume
import BorealisWire

// The liveness phase may begin with a minimal set of nodes, because restoring all nodes at once would hide a recovery
// that waits for a node that it does not need.
//
// With a write quorum of each group running, recovery must finish and commits must continue. The following are not
// required: membership changes, growth of the volume (new groups need their own members), and hydrating a full segment
// while all full segments that have the pages are down.
extension Simulation {
  /// Returns the indexes of a random minimal set of nodes on which the volume must be available.
  ///
  /// For every group, and for the next two that growth would add, the set contains a write quorum of each configuration
  /// that a recovery could find in force, unless too many of its members are lost.
  ///
  /// A tail segment discards records once two full segments have coalesced them. One of those two must remain
  /// available, because they may be the only members that have those changes. In a group with tail segments, the set
  /// therefore omits at most one full member, or only the lost full members if there are any.
  func drawSurvivors() -> [Int] {
    var kept = nodes.indices.filter { !nodes[$0].isLost }
    var needed = recentConfigurations
    let groups = needed.map(\.group.value).max().map { $0 + 1 } ?? 0
    for next in groups..<(groups + 2) {
      let placed = try? options.policy.firstConfiguration(
        group: ProtectionGroupID(next), over: topology, proposedBy: VolumeEpoch(1))
      if let placed { needed.append(placed) }
    }
    // Ignore configurations that even all remaining nodes cannot satisfy.
    needed = needed.filter { suffices(kept, for: $0) }
    var order = kept
    for k in order.indices.reversed() { order.swapAt(k, faultChance.index(k + 1)) }
    for candidate in order {
      let rest = kept.filter { $0 != candidate }
      if needed.allSatisfy({ suffices(rest, for: $0) }) { kept = rest }
    }
    return kept
  }

  /// Whether commits can continue without a repair.
  ///
  /// They cannot if a group was reconfigured to members of which too many are permanently lost. Another membership
  /// change must revert that first.
  var canCommitUnrepaired: Bool {
    let all = nodes.indices.filter { !nodes[$0].isLost }
    return latestConfigurations.allSatisfy { suffices(all, for: $0) }
  }

  private func suffices(_ kept: [Int], for configuration: GroupConfiguration) -> Bool {
    var set = MemberSet()
    var (fullAway, fullLost) = (0, 0)
    for (k, member) in configuration.members.enumerated() {
      if kept.contains(Int(member.node.value) - 1) {
        set.insert(MemberSet(member: k))
      } else if member.kind == .full {
        fullAway += 1
        if fleet[member.node].isLost { fullLost += 1 }
      }
    }
    let hasTails = configuration.members.contains { $0.kind == .tail }
    return configuration.isWriteQuorum(set) && (!hasTails || fullAway <= max(1, fullLost))
  }

  /// Stops all but a minimal set of nodes, and usually the writers too, which forces a recovery on that set.
  func keepOnlySurvivors() {
    let kept = drawSurvivors()
    liveness.isMinimal = true
    story.note(now, "only \(kept.map { nodes[$0].id.description }.joined(separator: " ")) survive")
    digest.event(now.nanoseconds, 160, UInt64(kept.count))
    for i in nodes.indices where !kept.contains(i) && !nodes[i].isLost {
      nodes[i].isKeptDown = true
      crashNode(i, powerLoss: faultChance.chance(1, in: 2), restartAfter: nil)
    }
    guard faultChance.chance(7, in: 8) else { return }
    for writer in writers { end(writer) }
  }

  /// Starts the members that a new group requires, once commits have waited a second for that group.
  ///
  /// `drawSurvivors` cannot predict those members, because their placement depends on which nodes are lost, and the
  /// volume may grow by more than two groups.
  func bringBackForGrowth() {
    guard now.nanoseconds(since: liveness.stageSince) > 1_000_000_000, let writer = newestWriter,
      let next = writer.writer?.machine.configurations.count,
      let proposal = quorums.configurations.last(where: { Int($0.group.value) == next })
    else { return }
    for member in proposal.members {
      let (i, kept) = (Int(member.node.value) - 1, nodes.indices.filter { !nodes[$0].isLost && !nodes[$0].isKeptDown })
      guard nodes[i].isKeptDown, !suffices(kept, for: proposal) else { continue }
      story.note(now, "\(member.node) comes back for the new group \(proposal.group)")
      nodes[i].isKeptDown = false
      queue.push(.nodeStart(i), at: now.advanced(byMilliseconds: 1))
    }
  }

  /// Whether the writer has proposed a new group that has lost too many of its members to form a write quorum.
  ///
  /// Only the next writer can choose other members, so the volume cannot grow until a failover.
  var isGrowthImpossible: Bool {
    guard let writer = newestWriter, let next = writer.writer?.machine.configurations.count,
      let proposal = quorums.configurations.last(where: { Int($0.group.value) == next })
    else { return false }
    return proposal.proposedBy == writer.epoch && !proposal.isWriteQuorum(remaining(of: proposal))
  }
  private func remaining(of configuration: GroupConfiguration) -> MemberSet {
    MemberSet.first(configuration.members.count).filter(configuration.members) { !fleet[$0.node].isLost }
  }

  /// Restarts the nodes outside the minimal set after recovery and commits have succeeded without them.
  func bringBackOthers() {
    liveness.isMinimal = false
    liveness.deadline = now.advanced(byNanoseconds: options.livenessTime)
    metadata.isAvailable = true
    story.note(now, "the other nodes come back")
    for i in nodes.indices where nodes[i].isKeptDown {
      nodes[i].isKeptDown = false
      queue.push(.nodeStart(i), at: now.advanced(byMilliseconds: 1))
    }
  }
}
