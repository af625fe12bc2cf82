public import BorealisWire

/// One copy in each of three zones, with write and read quorums of two.
///
/// It does not survive the loss of a zone and one more copy, which is why Aurora uses six copies (P17 §2.1).
public struct MajorityPolicy: ReplicationPolicy {
  /// Creates the policy.
  public init() {}
  /// `majority`.
  public var name: String { "majority" }
  /// A full copy in each of three zones.
  public var slots: [CopySlot] { CopySlot.full(copiesPerZone: 1, zones: 3) }
  /// Returns write and read quorums of two.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    QuorumRule(write: [[Threshold(2, of: active)]], read: [[Threshold(2, of: active)]])
  }
}

extension ReplicationPolicy where Self == MajorityPolicy {
  /// Three copies, with write and read quorums of two.
  public static var majority: MajorityPolicy { MajorityPolicy() }
}
