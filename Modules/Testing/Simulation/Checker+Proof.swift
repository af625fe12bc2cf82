import BorealisCore
import BorealisReplicationPolicy
import BorealisVolume
import BorealisWire

/// Decides from the disks, and without the code of recovery, whether they provably hold every acknowledged commit.
///
/// With such a proof, the volume must open, at the latest after an operator's declaration. Without the read quorums
/// that the proof needs, it must stay closed.
struct ProofChecker {
  /// The newest configuration of each group that a writer or a recovery has reported as decided.
  private var inForce: [GroupConfiguration] = []

  mutating func decided(_ configuration: GroupConfiguration) { inForce = Self.newest(of: inForce + [configuration]) }

  /// Checks that the nodes that have answered a recovery share a member with every write quorum of each group.
  ///
  /// - Parameters:
  ///   - declared: The nodes whose answers do not count, because their loss was on record.
  ///   - proposals: Every configuration so far. One that no process lived to report may still have been decided.
  mutating func opened(
    _ volume: OpenedVolume, ignoring declared: [NodeID], among proposals: [GroupConfiguration], fleet: FleetHistory,
    _ verdicts: inout ViolationLog
  ) {
    for last in inForce where last.proposedBy < volume.epoch && Int(last.group.value) < volume.groups.count {
      let later: [GroupConfiguration] = proposals.filter {
        $0.group == last.group && $0.supersedes(last) && $0.proposedBy < volume.epoch
      }
      let isCovered: Bool = ([last] + later).contains { configuration in
        let silent: MemberSet = Self.members(of: configuration) {
          declared.contains($0.node) || fleet[$0.node].reportedEpoch < volume.epoch
        }
        return !configuration.isCommitQuorum(silent)
      }
      verdicts.require(
        isCovered, .i1,
        "epoch \(volume.epoch) opened although a write quorum of \(last.group) at membership epoch \(last.epoch) was"
          + " silent or declared lost")
    }
    for group in volume.groups { decided(group.configuration) }
  }

  /// Returns why the disks of `survivors` do not prove that they hold every record up to `vdl`, or nil if they do.
  ///
  /// - Parameter stored: The configurations that those disks hold.
  static func obstacle(
    survivors: [NodeID], stored: [GroupConfiguration], vdl: LSN, ledger: RecordLedger, fleet: FleetHistory
  ) -> String? {
    let newest: [GroupConfiguration] = newest(of: stored)
    guard let first = newest.first(where: { $0.group.value == 0 }) else { return "no disk knows pg0" }
    for id in (0..<first.geometry).map({ ProtectionGroupID($0) }) {
      guard let group = newest.first(where: { $0.group == id }), group.proposedBy >= first.proposedBy else {
        return "no disk knows the current members of \(id)"
      }
      let left: MemberSet = members(of: group) { survivors.contains($0.node) }
      // A handover, which the highest hydration target marks, needs both of its rules.
      let rules: [QuorumRule] = [group.rule] + (group.hydrationTarget == .max ? [group.pending ?? group.rule] : [])
      guard rules.allSatisfy({ $0.isReadQuorum(left) }) else { return "\(id) has no read quorum" }
      let logs: [SegmentHistory] = group.members.filter { survivors.contains($0.node) }.map { fleet[$0.node][id] }
      let isComplete: Bool = group.members.contains { member in
        let segment: SegmentHistory = fleet[member.node][id]
        return member.kind == .full && survivors.contains(member.node) && segment.exists && !segment.needsPageSource
          && reach(from: segment.scl, through: logs, of: id, ledger) >= ledger.tail(id, at: vdl)
      }
      guard isComplete else { return "\(id) has no full copy that the surviving logs can complete" }
    }
    return nil
  }

  /// Returns the last record that a segment with the SCL `scl` can obtain from `logs`.
  private static func reach(
    from scl: LSN, through logs: [SegmentHistory], of group: ProtectionGroupID, _ ledger: RecordLedger
  ) -> LSN {
    var end: LSN = ledger.tail(group, at: scl)
    for log in logs.sorted(by: { $0.gcPoint < $1.gcPoint }) where log.exists && log.gcPoint <= end {
      end = max(end, ledger.tail(group, at: log.scl))
    }
    return end
  }

  private static func members(of group: GroupConfiguration, where isIncluded: (SegmentMember) -> Bool) -> MemberSet {
    MemberSet.first(group.members.count).filter(group.members, isIncluded)
  }

  /// Returns the configuration of each group that supersedes its others.
  static func newest(of configurations: [GroupConfiguration]) -> [GroupConfiguration] {
    var result: [GroupConfiguration] = []
    for configuration in configurations {
      if let i = result.firstIndex(where: { $0.group == configuration.group }) {
        if configuration.supersedes(result[i]) { result[i] = configuration }
      } else {
        result.append(configuration)
      }
    }
    return result
  }
}
