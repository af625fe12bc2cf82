public import BorealisWire

/// One copy, for development: the loss of its node loses the data.
public struct SingleCopyPolicy: ReplicationPolicy {
  /// Creates the policy.
  public init() {}
  /// `single`.
  public var name: String { "single" }
  /// One full copy.
  public var slots: [CopySlot] { CopySlot.full(copiesPerZone: 1, zones: 1) }
  /// Returns a rule in which the only copy is both the write quorum and the read quorum.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    QuorumRule(write: [[Threshold(1, of: active)]], read: [[Threshold(1, of: active)]])
  }
}

extension ReplicationPolicy where Self == SingleCopyPolicy {
  /// One copy.
  public static var single: SingleCopyPolicy { SingleCopyPolicy() }
}
