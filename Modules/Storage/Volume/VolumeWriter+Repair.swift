import BorealisCore
import BorealisWire

// `VolumeRepair` prepares health requests for the storage nodes, and plans membership changes. The writer sends those
// requests and starts those changes.
extension VolumeWriter {
  /// Sends the health requests if they are due, and starts the repairs that are needed.
  ///
  /// If a review of the groups yields no repair, segments may be moved to drain machines or to balance their disks.
  mutating func tickRepair(now: Instant, into e: inout VolumeEffects) {
    guard repair?.isCheckDue(now: now) == true else { return }
    let damagedMax: Int = configuration.limits.damagedSegmentsAsked
    for (message, group, node) in repair?.requests(about: groups, memberNodes, damagedMax: damagedMax) ?? [] {
      send(message.encoded(envelope(group)), to: node, into: &e)
    }
    guard isOpen, repair?.needsReview(groups, active: activeGroups, now: now) == true else { return }
    guard let actions = repair?.actions(for: &groups, now: now) else { return }
    for action in actions { perform(action, now: now, into: &e) }
    if actions.isEmpty { rebalance(now: now, into: &e) }
  }

  private mutating func perform(_ action: RepairPlanner.Action, now: Instant, into e: inout VolumeEffects) {
    let number = Int(action.group.value)
    // Automatic repair may revert only the membership changes that it has started, which `isRepair` marks. A change
    // that an operator has started stays unmarked, even if this action modifies it.
    let isRepair = groups[number].configuration.pending == nil || groups[number].isRepair
    do throws(VolumeError) {
      try begin(action.group, action.plan, now: now, into: &e)
      groups[number].isRepair = isRepair
      counters.repairs += 1
      e.events.append(.repair(action))
    } catch {
      repair?.postpone(action.group, now: now)
      e.events.append(.repairRefused(action, reason: "\(error)"))
    }
  }

  /// Sends a node the current configuration of each group in its inventory of which it is no longer a member.
  ///
  /// The node then drops its segments of those groups.
  mutating func receiveInventory(_ held: [GroupConfiguration], from node: NodeID, into e: inout VolumeEffects) {
    for old in held {
      let number = Int(old.group.value)
      guard number < groups.count, groups[number].configuration.supersedes(old),
        groups[number].configuration.index(of: node) == nil
      else { continue }
      sendConfiguration(number, to: node, into: &e)
    }
  }
}
