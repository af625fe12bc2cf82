public import BorealisWire

/// Two copies in each of two zones, with a write quorum of three and a read quorum of two.
///
/// A protection group that normally has six copies uses these quorums while a zone is lost. P18 §4.1 gives the write
/// quorum, and two is the smallest read quorum that always overlaps it.
public struct ZoneLostPolicy: ReplicationPolicy {
  /// Creates the policy.
  public init() {}
  /// `zone-lost`.
  public var name: String { "zone-lost" }
  /// Two full copies in each of two zones.
  public var slots: [CopySlot] { CopySlot.full(copiesPerZone: 2, zones: 2) }
  /// Returns a write quorum of three and a read quorum of two.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    QuorumRule(write: [[Threshold(3, of: active)]], read: [[Threshold(2, of: active)]])
  }
}

extension ReplicationPolicy where Self == ZoneLostPolicy {
  /// Four copies in two zones, with a write quorum of three and a read quorum of two.
  public static var zoneLost: ZoneLostPolicy { ZoneLostPolicy() }
}
