/// The name of an instance and of its endpoint, which is unique in its cluster.
///
/// As in RDS, it has 1 to 63 lowercase letters, digits and hyphens, starts with a letter, and has no trailing or
/// consecutive hyphens. Validation is deferred to `problem`, so that all errors of a configuration are reported
/// together.
public struct InstanceIdentifier: Hashable, Comparable, Sendable, ExpressibleByStringLiteral,
  ExpressibleByStringInterpolation, CustomStringConvertible
{
  /// The name.
  public let name: String
  /// Creates an identifier without validating it.
  public init(_ name: String) { self.name = name }
  /// Creates an identifier without validating it.
  public init(stringLiteral value: String) { name = value }
  /// The name.
  public var description: String { name }
  /// Orders identifiers by name.
  public static func < (lhs: InstanceIdentifier, rhs: InstanceIdentifier) -> Bool { lhs.name < rhs.name }
  /// What is wrong with the name, or nil if it may be used.
  package var problem: String? { IdentifierRules.problem(of: name) }
}

/// The naming rules for clusters, instances and endpoints.
package enum IdentifierRules {
  /// The maximum length of a name.
  ///
  /// Source: `CreateDBCluster`, DBClusterIdentifier; also the limit of a label in DNS.
  package static let charactersMax = 63

  /// What is wrong with a name, or nil if it may be used.
  package static func problem(of name: String) -> String? {
    let bytes = Array(name.utf8)
    let isLower: (UInt8) -> Bool = { (97...122).contains($0) }
    guard let first = bytes.first else {
      return "is empty; use 1 to \(charactersMax) lowercase letters, digits and hyphens"
    }
    if bytes.count > charactersMax { return "has \(bytes.count) characters; at most \(charactersMax) are allowed" }
    if !isLower(first) { return "begins with '\(name.prefix(1))'; it must begin with a lowercase letter" }
    for (i, byte) in bytes.enumerated() {
      let isHyphen = byte == 45
      if !isLower(byte), !(48...57).contains(byte), !isHyphen {
        return "contains an invalid character; use only lowercase letters, digits and hyphens"
      }
      if isHyphen, i + 1 == bytes.count { return "ends with a hyphen; remove the hyphen" }
      if isHyphen, bytes[i + 1] == 45 { return "contains two consecutive hyphens; remove one" }
    }
    return nil
  }
}
