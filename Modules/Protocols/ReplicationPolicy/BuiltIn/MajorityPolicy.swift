public import BorealisWire

/// One copy in each of three zones, with write and read quorums of two, which P17 §2.1 considers too weak.
public struct MajorityPolicy: ReplicationPolicy {
  /// Creates the policy.
  public init() {}
  /// `majority`.
  public var name: String { "majority" }
  /// A full copy in each of three zones.
  public var slots: [CopySlot] { CopySlot.full(copiesPerZone: 1, zones: 3) }
  /// Writes 2 of 3, reads 2 of 3.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    QuorumRule(write: [[Threshold(2, of: active)]], read: [[Threshold(2, of: active)]])
  }
}

extension ReplicationPolicy where Self == MajorityPolicy {
  /// Three copies, 2/3 and 2/3.
  public static var majority: MajorityPolicy { MajorityPolicy() }
}
