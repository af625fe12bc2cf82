import BorealisCore
import BorealisReplicationPolicy
import BorealisWire

/// The copies of one protection group that have responded to a recovery, on members and on former members.
struct SurvivingCopies: Sendable {
  struct Copy: Sendable {
    var node: NodeID
    /// Whether the copy stores pages; it may still be in the middle of a page copy.
    var isFull: Bool
    /// The LSN up to which the copy has every record that is not void.
    var completeness: LSN
    /// The LSN up to which the copy may have discarded its log.
    var gcPoint: LSN
  }

  var copies: [Copy]
  /// The group's last recovered record.
  var tail: LSN

  subscript(node: NodeID) -> Copy? { copies.first { $0.node == node } }

  /// Returns the copies whose logs have the records that follow `end`.
  func logSources(after end: LSN) -> [Copy] { copies.filter { $0.gcPoint <= end && end < $0.completeness } }

  /// Returns whether a copy has every record up to `tail`, or can fetch the missing ones from the surviving logs.
  func canCatchUpFromLogs(_ copy: Copy) -> Bool {
    var end = copy.completeness
    while end < tail {
      guard let next = logSources(after: end).map(\.completeness).max() else { return false }
      end = next
    }
    return true
  }

  /// The full copies that the surviving logs can complete.
  var completableFullCopies: [NodeID] { copies.filter { $0.isFull && canCatchUpFromLogs($0) }.map(\.node) }
}

extension GroupConfiguration {
  /// Returns whether `set` has a member of every write quorum of the rule in force, and in a handover of both rules.
  ///
  /// Such members have every acknowledged record and every decided configuration between them. Every read quorum
  /// qualifies. So do the two tail segments of a group of four, which are not a read quorum because they have no pages.
  func overlapsEveryWriteQuorum(_ set: MemberSet) -> Bool {
    let others = MemberSet.first(members.count).subtracting(set)
    return !rule.isWriteQuorum(others) && !(isHandedOver && pending?.isWriteQuorum(others) == true)
  }
}
