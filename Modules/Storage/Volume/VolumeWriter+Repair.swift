import BorealisCore
import BorealisWire

// The writer sends the health requests of `VolumeRepair`, and starts the membership changes that it plans.
extension VolumeWriter {
  /// Runs the health check, repair and rebalancing if a check is due.
  mutating func tickRepair(now: Instant, into e: inout VolumeEffects) {
    guard repair?.isCheckDue(now: now) == true else { return }
    for (message, group, node) in repair?.requests(about: groups, memberNodes) ?? [] {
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

  /// Sends a node the current configuration of each group that removed it, so that it drops those segments.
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
