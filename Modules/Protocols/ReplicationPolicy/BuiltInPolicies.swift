/// The policies that come with Borealis.
public enum BuiltInPolicies {
  /// All built-in policies.
  public static var all: [any ReplicationPolicy] {
    // `validate()` accepts every value of these types, so none may have a parameter that affects its rules.
    [
      AuroraPolicy(), FullAndTailPolicy(), ZoneLostPolicy(), MajorityPolicy(), SingleCopyPolicy(),
      MirroredPagesPolicy(),
    ]
  }
  /// Returns the built-in policy with a name, or nil if there is none.
  public static func named(_ name: String) -> (any ReplicationPolicy)? { all.first { $0.name == name } }
}
