public import BorealisWire

/// Aurora's quorums, but each changed page is sent whole to every copy: the baseline for comparison of bytes written.
public struct MirroredPagesPolicy: ReplicationPolicy {
  /// Creates the policy.
  public init() {}
  /// `mirrored-pages`.
  public var name: String { "mirrored-pages" }
  /// Two full copies in each of three zones.
  public var slots: [CopySlot] { AuroraPolicy().slots }
  /// Whole pages.
  public var payload: ReplicationPayload { .pageImages }
  /// Writes 4 of 6, reads 3 of 6.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    AuroraPolicy().rule(for: active, of: members)
  }
  /// Writes 3 of 4, reads 2 of 4.
  public func zoneLostRule(for survivors: MemberSet, of members: [SegmentMember]) -> QuorumRule? {
    AuroraPolicy().zoneLostRule(for: survivors, of: members)
  }
}

extension ReplicationPolicy where Self == MirroredPagesPolicy {
  /// Aurora's quorums with whole pages sent.
  public static var mirroredPages: MirroredPagesPolicy { MirroredPagesPolicy() }
}
