import Borealis
import Foundation

/// Judges from the storage nodes' reports whether the nodes that a host reaches could be a write quorum.
struct ReportedQuorum {
  let reports: [NodeID: MachineState.Running]
  let topology: [NodePlacement]
  let policy: any ReplicationPolicy

  /// Returns whether the nodes that have promised no epoch above `epoch` are enough.
  func isReached(upTo epoch: UInt32) -> Bool {
    let nodes: [NodePlacement] = topology.filter { reports[$0.node].map { $0.promisedEpoch <= epoch } ?? false }
    return meetsPolicy(nodes) || meetsReportedRules(Set(nodes.map(\.node)))
  }

  /// Applies the policy's usual rule, which is known even before the volume exists.
  private func meetsPolicy(_ nodes: [NodePlacement]) -> Bool {
    // This fails if too few machines are known to place a group.
    guard let group = try? policy.firstConfiguration(group: ProtectionGroupID(0), over: topology, proposedBy: .zero)
    else { return false }
    // A spare may have replaced a member, so running nodes are matched to members by zone.
    var zones: [ZoneID] = nodes.map(\.zone)
    let running = MemberSet.first(group.members.count).filter(group.members) { member in
      zones.firstIndex(of: member.zone).map { zones.remove(at: $0) } != nil
    }
    return group.isWriteQuorum(running)
  }

  /// Applies the groups' current rules, which need fewer nodes after the loss of a zone.
  private func meetsReportedRules(_ nodes: Set<NodeID>) -> Bool {
    // An undecodable configuration counts as a missing one, as in a report of an earlier release.
    let groups: [GroupConfiguration] = reports.values.compactMap { report in
      report.firstGroup?.withUnsafeBytes { try? GroupConfiguration.decode($0) }
    }
    let current = groups.filter { one in !groups.contains { $0.group == one.group && $0.supersedes(one) } }
    return !current.isEmpty
      && current.allSatisfy { group in
        group.isWriteQuorum(MemberSet.first(group.members.count).filter(group.members) { nodes.contains($0.node) })
      }
  }
}
