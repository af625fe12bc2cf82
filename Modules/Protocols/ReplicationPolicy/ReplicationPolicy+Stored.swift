import BorealisWire

// A volume records the name of its policy, and each protection group records its quorums. These methods detect a policy
// that has been changed under the same name. They ignore a group whose membership is changing.
extension ReplicationPolicy {
  /// Returns whether the group has other copies or quorums than this policy would give it.
  package func differs(from group: GroupConfiguration) -> Bool {
    guard group.pending == nil else { return false }
    guard let own = ruleInForce(for: group.activeMembers, of: group.members) else { return true }
    return own != group.rule
      && group.hasSubset {
        own.isWriteQuorum($0) != group.isWriteQuorum($0) || own.isReadQuorum($0) != group.isReadQuorum($0)
      }
  }

  /// Returns whether it is certain that the group accepts a write quorum that this policy does not.
  ///
  /// Repair can leave a group with fewer copies, or with a promoted tail segment under its former rule. Such a group
  /// must still open, so the result is true only for a complete group of a policy without tail segments.
  package func requiresMoreCopies(than group: GroupConfiguration) -> Bool {
    guard group.pending == nil, group.members.count == copies, group.activeMembers.count == copies,
      !kinds.contains(.tail)
    else { return false }
    let own = rule(members: group.members)
    return own != group.rule && group.hasSubset { group.isWriteQuorum($0) && !own.isWriteQuorum($0) }
  }
}

extension GroupConfiguration {
  fileprivate func hasSubset(where matches: (MemberSet) -> Bool) -> Bool {
    (0...MemberSet.first(members.count).rawValue).contains { matches(MemberSet(rawValue: $0)) }
  }
}
