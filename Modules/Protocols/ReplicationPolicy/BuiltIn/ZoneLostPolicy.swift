public import BorealisWire

/// Two copies in each of two zones, with a write quorum of three and a read quorum of two.
///
/// A group of six uses these quorums while a zone is lost. Source: P18 §4.1 gives the write quorum, from which the read
/// quorum follows.
public struct ZoneLostPolicy: ReplicationPolicy {
  /// Creates the policy.
  public init() {}
  /// `zone-lost`.
  public var name: String { "zone-lost" }
  /// Two full copies in each of two zones.
  public var slots: [CopySlot] { CopySlot.full(copiesPerZone: 2, zones: 2) }
  /// Writes 3 of 4, reads 2 of 4.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    QuorumRule(write: [[Threshold(3, of: active)]], read: [[Threshold(2, of: active)]])
  }
}

extension ReplicationPolicy where Self == ZoneLostPolicy {
  /// Four copies in two zones, 3/4 and 2/4.
  public static var zoneLost: ZoneLostPolicy { ZoneLostPolicy() }
}
