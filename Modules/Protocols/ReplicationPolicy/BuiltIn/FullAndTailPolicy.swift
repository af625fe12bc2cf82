public import BorealisWire

/// One full segment and one tail segment in each of three zones.
///
/// A write quorum is any four segments or all three full ones. A read quorum is any three that include a full one. The
/// policy needs about half the space of six full copies. Source: P18 §4.2.
public struct FullAndTailPolicy: ReplicationPolicy {
  /// Whether this value was created by `.standard`, so that `resolved(existing:)` may replace it.
  fileprivate var isStandard = false
  /// Creates the policy.
  public init() {}
  /// `full-and-tail`.
  public var name: String { "full-and-tail" }
  /// A full and a tail copy in each of three zones.
  public var slots: [CopySlot] {
    (0..<3).flatMap { [CopySlot(zone: $0, kind: .full), CopySlot(zone: $0, kind: .tail)] }
  }
  /// Returns the rule with the write and read quorums that this type's documentation describes.
  public func rule(for active: MemberSet, of members: [SegmentMember]) -> QuorumRule {
    let full = active.filter(members) { $0.kind == .full }
    var write = [Threshold(4, of: active)]
    // The full segments can be a write quorum only if they overlap every other write quorum. A quorum of four out of
    // six omits two segments, so it is certain to include a full segment only if at least three are full.
    if full.count >= 3 { write.append(Threshold(full.count, of: full)) }
    return QuorumRule(write: [write], read: [[Threshold(3, of: active), Threshold(1, of: full)]])
  }
  /// Returns a write quorum of three, and a read quorum of two that include a full segment.
  ///
  /// The result is nil unless exactly four segments remain, at least one of them full.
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
  /// The default policy of clusters and volumes.
  ///
  /// It is the same as `fullAndTail`, except that an existing volume that was created with `aurora`, the policy of six
  /// full segments, keeps that policy.
  public static var standard: FullAndTailPolicy {
    var policy = FullAndTailPolicy()
    policy.isStandard = true
    return policy
  }
}

extension ReplicationPolicy {
  /// Returns `aurora` if this policy is `.standard` and the volume was created with `aurora`, and otherwise this
  /// policy.
  ///
  /// This is a migration: up to release 0.6.0, some defaults created volumes with `aurora`. `existing` returns the name
  /// of the volume's policy, or nil if there is no volume yet.
  package func resolved(existing: () -> String?) -> any ReplicationPolicy {
    (self as? FullAndTailPolicy)?.isStandard == true && existing() == AuroraPolicy().name ? AuroraPolicy() : self
  }
}
