import BorealisCore
import BorealisWire

/// The protection groups of each storage node, so that periodic work depends on the number of nodes and not of groups.
///
/// In each period, the writer sends each node one heartbeat, addressed to the next of the node's groups in turn. The
/// writer sends nothing else to a group that has no work (an *idle* group), so a node that was unreachable would never
/// get that group's last messages. This type therefore also records the groups that each node has missed, and the
/// writer reactivates them when the node responds again.
struct MemberNodes: Sendable {
  private struct Entry: Sendable {
    let node: NodeID
    /// The groups of which the node is a member, in ascending order.
    var groups: [Int] = []
    /// The group number from which to search for the group of the node's next heartbeat.
    var heartbeatCursor = 0
    /// The groups that became idle while the node did not respond, in ascending order.
    var missed: [Int] = []
  }
  /// One entry for each node, sorted by node ID.
  private var entries: [Entry] = []
  /// The number of entries with missed groups.
  private var absentCount = 0

  /// Records that the members of a group have changed from those of `old` to those of `new`.
  mutating func update(_ group: Int, from old: GroupConfiguration?, to new: GroupConfiguration) {
    for member in old?.members ?? [] where new.index(of: member.node) == nil {
      guard let at = index(of: member.node) else { continue }
      entries[at].groups.removeAll { $0 == group }
    }
    for member in new.members {
      let at = position(of: member.node)
      if index(of: member.node) == nil { entries.insert(Entry(node: member.node), at: at) }
      entries[at].groups.insertSorted(group)
    }
  }
  /// Returns the first group of a node from `cursor` on, or else its lowest one; nil if it is in no group.
  func group(of node: NodeID, from cursor: Int) -> Int? {
    guard let at = index(of: node) else { return nil }
    let place = entries[at].groups.firstIndex(notBelow: cursor)
    return place < entries[at].groups.count ? entries[at].groups[place] : entries[at].groups.first
  }
  /// Returns each member node with the next of its groups in turn.
  mutating func nextHeartbeats() -> [(node: NodeID, group: Int)] {
    var result: [(node: NodeID, group: Int)] = []
    for at in entries.indices {
      guard let group = group(of: entries[at].node, from: entries[at].heartbeatCursor) else { continue }
      entries[at].heartbeatCursor = group + 1
      result.append((entries[at].node, group))
    }
    return result
  }

  /// Records that a group became idle without a response from one of its members.
  mutating func noteMissed(_ group: Int, by node: NodeID) {
    guard let at = index(of: node) else { return }
    if entries[at].missed.isEmpty { absentCount += 1 }
    entries[at].missed.insertSorted(group)
  }
  /// Returns and forgets the groups that a node has missed.
  mutating func takeMissed(by node: NodeID) -> [Int] {
    guard absentCount > 0, let at = index(of: node), !entries[at].missed.isEmpty else { return [] }
    absentCount -= 1
    defer { entries[at].missed = [] }
    return entries[at].missed
  }

  private func index(of node: NodeID) -> Int? {
    let at = position(of: node)
    return at < entries.count && entries[at].node == node ? at : nil
  }
  private func position(of node: NodeID) -> Int {
    var (low, high) = (0, entries.count)
    while low < high {
      let middle = (low + high) / 2
      if entries[middle].node < node { low = middle + 1 } else { high = middle }
    }
    return low
  }
}

extension [Int] {
  /// Returns the position of `value` in an ascending array, or the position at which it would be inserted.
  fileprivate func firstIndex(notBelow value: Int) -> Int {
    var (low, high) = (0, count)
    while low < high {
      let middle = (low + high) / 2
      if self[middle] < value { low = middle + 1 } else { high = middle }
    }
    return low
  }
  /// Inserts `value` into an ascending array, unless the array contains it.
  mutating func insertSorted(_ value: Int) {
    let at = firstIndex(notBelow: value)
    if at == count || self[at] != value { insert(value, at: at) }
  }
}
