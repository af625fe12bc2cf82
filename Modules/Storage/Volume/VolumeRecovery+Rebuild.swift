public import BorealisCore
public import BorealisReplicationPolicy
import BorealisWire

// Recovery after the permanent loss of a zone and one more copy (P17 §2.1, "AZ+1"), which leaves a read quorum but no
// write quorum.
//
// Aurora guarantees that a write quorum can be rebuilt from a read quorum. Here, recovery removes the lost zone from
// each group, which changes the write quorum from four of six to three of the other four members. Three of those
// remain, so the volume can open without a new copy. Normal repair then restores the other copies.
//
// An operator must declare the nodes lost, because nodes that do not respond may still be running. Two read quorums of
// three can be disjoint, so another recovery could otherwise do the same with the other three nodes, and the volume
// would diverge. If the nodes that were declared lost never return, these conditions make the recovery safe:
//
// - Every other node has responded, so no remaining node can hold an unseen acknowledged record or a later
//   configuration.
// - The responding nodes are a read quorum of the rule in force, so the end of the log is found as usual. All records
//   up to that end are on a write quorum of the new rule before that rule is sent to any node.
// - The volume opens only when a read quorum of the old rule holds the new configuration. Every write quorum of the old
//   rule overlaps that read quorum, so no later recovery can finish without finding the new configuration.
extension VolumeRecovery {
  /// A declaration of permanently lost nodes, which allows recovery to proceed without them.
  public struct Rebuild: Sendable {
    /// The nodes whose disks are permanently lost, which must include all nodes of one zone.
    public var lost: [NodeID]
    /// The volume's policy.
    public var policy: any ReplicationPolicy
    /// Creates a declaration that the nodes in `lost` will never return.
    public init(lost: [NodeID], policy: any ReplicationPolicy) {
      self.lost = lost
      self.policy = policy
    }
  }

  /// Returns the group's configuration without the lost zone, or nil if that change is unnecessary or impossible.
  func successor(of id: Int, under rebuild: Rebuild?) -> GroupConfiguration? {
    guard let rebuild, let configuration = groups[id].configuration, !configuration.isHandedOver else { return nil }
    let answered = groups[id].answered
    guard !configuration.rule.isWriteQuorum(answered), haveSurvivorsResponded(id, rebuild) else { return nil }
    let members = configuration.rule.members
    for (index, member) in configuration.members.enumerated() where members.contains(MemberSet(member: index)) {
      let inZone = members.filter(configuration.members) { $0.zone == member.zone }
      // If the policy has no rule without this zone, recovery keeps waiting and reports the missing nodes.
      guard inZone == inZone.filter(configuration.members, { rebuild.lost.contains($0.node) }),
        let next = try? rebuild.policy.givingUp(member.zone, in: configuration, by: epoch),
        next.rule.isWriteQuorum(next.set { node in groups[id].answers.contains { $0.node == node } })
      else { continue }
      return next
    }
    return nil
  }

  /// Whether every node that was not declared lost has responded.
  private func haveSurvivorsResponded(_ id: Int, _ rebuild: Rebuild) -> Bool {
    guard let configuration = groups[id].configuration else { return false }
    return nodes.allSatisfy { node in
      if rebuild.lost.contains(node) { return true }
      let isMember = configuration.index(of: node) != nil
      return isMember ? groups[id].answers.contains { $0.node == node } : inventoried.contains(node)
    }
  }

  /// Makes the group's `successor` the configuration that this recovery proposes.
  mutating func adoptSuccessor(of id: Int) {
    guard let successor = groups[id].successor else { return }
    groups[id].predecessor = groups[id].configuration
    groups[id].configuration = successor
    groups[id].successor = nil
  }
}
