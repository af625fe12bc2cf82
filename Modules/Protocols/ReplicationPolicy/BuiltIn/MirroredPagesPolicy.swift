public import BorealisWire

/// Aurora's six copies and quorums, but the writer sends each changed page in full instead of only the changed bytes.
///
/// It exists to measure how much traffic log records save over conventional mirroring.
public struct MirroredPagesPolicy: ReplicationPolicy {
  /// Creates the policy.
  public init() {}
  /// `mirrored-pages`.
  public var name: String { "mirrored-pages" }
  /// Two full copies in each of three zones.
  public var slots: [CopySlot] { AuroraPolicy().slots }
  /// Whole pages.
  public var payload: ReplicationPayload { .pageImages }
  /// Returns a write quorum of four and a read quorum of three.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    AuroraPolicy().rule(for: active, of: members)
  }
  /// Returns a write quorum of three and a read quorum of two if four copies survive the loss of a zone, or else nil.
  public func zoneLostRule(for survivors: MemberSet, of members: [SegmentMember]) -> QuorumRule? {
    AuroraPolicy().zoneLostRule(for: survivors, of: members)
  }
}

extension ReplicationPolicy where Self == MirroredPagesPolicy {
  /// Aurora's six copies and quorums, with each changed page sent in full.
  public static var mirroredPages: MirroredPagesPolicy { MirroredPagesPolicy() }
}
