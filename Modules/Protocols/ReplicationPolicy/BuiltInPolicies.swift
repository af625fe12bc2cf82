/// The policies that come with Borealis.
public enum BuiltInPolicies {
  /// All of them.
  public static var all: [any ReplicationPolicy] {
    [
      AuroraPolicy(), FullAndTailPolicy(), ZoneLostPolicy(), MajorityPolicy(), SingleCopyPolicy(),
      MirroredPagesPolicy(),
    ]
  }
  /// The one with this name, for command lines.
  public static func named(_ name: String) -> (any ReplicationPolicy)? { all.first { $0.name == name } }
}
