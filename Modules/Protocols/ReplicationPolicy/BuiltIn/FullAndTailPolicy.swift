public import BorealisWire

/// One full segment and one tail segment in each of three zones.
///
/// A write quorum is any four segments or all three full ones. A read quorum is any three that include a full one. The
/// policy needs about half the space of six full copies. Source: P18 §4.2.
public struct FullAndTailPolicy: ReplicationPolicy {
  /// Whether this is `standard`.
  fileprivate var isStandard = false
  /// Creates the policy.
  public init() {}
  /// `full-and-tail`.
  public var name: String { "full-and-tail" }
  /// A full and a tail copy in each of three zones.
  public var slots: [CopySlot] {
    (0..<3).flatMap { [CopySlot(zone: $0, kind: .full), CopySlot(zone: $0, kind: .tail)] }
  }
  /// Writes 4 of any or all the full ones, reads 3 of any with at least one full.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    let full = active.filter(members) { $0.kind == .full }
    var write = [Threshold(4, of: active)]
    // The full copies overlap every set of four out of six only if there are at least three of them.
    if full.count >= 3 { write.append(Threshold(full.count, of: full)) }
    return QuorumRule(write: [write], read: [[Threshold(3, of: active), Threshold(1, of: full)]])
  }
  /// Writes 3 of 4, reads 2 of 4 with at least one full; nil unless four copies with a full one are left.
  public func zoneLostRule(for survivors: MemberSet, of members: [SegmentMember]) -> QuorumRule? {
    let full = survivors.filter(members) { $0.kind == .full }
    guard survivors.count == 4, full.count >= 1 else { return nil }
    return QuorumRule(
      write: [[Threshold(3, of: survivors)]], read: [[Threshold(2, of: survivors), Threshold(1, of: full)]])
  }
}

extension ReplicationPolicy where Self == FullAndTailPolicy {
  /// Three full and three tail copies.
  public static var fullAndTail: FullAndTailPolicy { FullAndTailPolicy() }
  /// The default of clusters: `fullAndTail` for a new volume, and `aurora` for a volume that was created with that.
  public static var standard: FullAndTailPolicy {
    var policy = FullAndTailPolicy()
    policy.isStandard = true
    return policy
  }
}

extension ReplicationPolicy {
  /// Returns the policy that this one stands for; `existing` gives the policy name of the volume, if there is one.
  package func resolved(existing: () -> String?) -> any ReplicationPolicy {
    (self as? FullAndTailPolicy)?.isStandard == true && existing() == AuroraPolicy().name ? AuroraPolicy() : self
  }
}
