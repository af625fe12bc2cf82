public import BorealisWire

/// Six full copies, two in each of three zones, with a write quorum of four and a read quorum of three.
///
/// The write quorum survives the loss of a zone, and the read quorum survives the loss of a zone and one more copy.
/// After a membership change has removed a lost zone, the quorums are three and two of the remaining four copies.
/// Source: P17 §2.1, P18 §4.1.
public struct AuroraPolicy: ReplicationPolicy {
  /// Creates the policy.
  public init() {}
  /// `aurora`.
  public var name: String { "aurora" }
  /// Two full copies in each of three zones.
  public var slots: [CopySlot] { CopySlot.full(copiesPerZone: 2, zones: 3) }
  /// Returns a write quorum of four and a read quorum of three.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    QuorumRule(write: [[Threshold(4, of: active)]], read: [[Threshold(3, of: active)]])
  }
  /// Returns a write quorum of three and a read quorum of two, or nil unless exactly four copies remain.
  public func zoneLostRule(for survivors: MemberSet, of members: [SegmentMember]) -> QuorumRule? {
    survivors.count == 4 ? ZoneLostPolicy().rule(for: survivors, of: members) : nil
  }
}

extension ReplicationPolicy where Self == AuroraPolicy {
  /// Six full copies, with a write quorum of four and a read quorum of three.
  public static var aurora: AuroraPolicy { AuroraPolicy() }
}
