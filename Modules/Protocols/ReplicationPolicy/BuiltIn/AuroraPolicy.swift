public import BorealisWire

/// Six full copies, two in each of three zones, with a write quorum of four and a read quorum of three.
///
/// While a zone is lost, the quorums are three and two of the remaining four. Writes survive the loss of a zone, and
/// reads survive the loss of a zone and one more copy. Source: P17 §2.1, P18 §4.1.
public struct AuroraPolicy: ReplicationPolicy {
  /// Creates the policy.
  public init() {}
  /// `aurora`.
  public var name: String { "aurora" }
  /// Two full copies in each of three zones.
  public var slots: [CopySlot] { CopySlot.full(copiesPerZone: 2, zones: 3) }
  /// Writes 4 of 6, reads 3 of 6.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    QuorumRule(write: [[Threshold(4, of: active)]], read: [[Threshold(3, of: active)]])
  }
  /// Writes 3 of 4, reads 2 of 4; nil unless four copies are left.
  public func zoneLostRule(for survivors: MemberSet, of members: [SegmentMember]) -> QuorumRule? {
    survivors.count == 4 ? ZoneLostPolicy().rule(for: survivors, of: members) : nil
  }
}

extension ReplicationPolicy where Self == AuroraPolicy {
  /// Six copies, 4/6 and 3/6: the default.
  public static var aurora: AuroraPolicy { AuroraPolicy() }
}
