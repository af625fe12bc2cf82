import BorealisClusterDirectory

/// An access key of a service that has one role, and only for the clusters whose names match its patterns.
package struct LimitedKey: Codable, Equatable, Sendable {
  package enum Role: String, Codable, CaseIterable, Sendable {
    case readOnly = "read-only"
    case owner, branches
  }
  /// The beginning of every ID, by which a limited key that was copied into `credentials` is recognized and refused.
  package static let idPrefix: String = "BRLSLIMITED"

  package let name: String
  package let id: String
  package let secret: String
  /// The time of creation in nanoseconds since 1970.
  package let created: UInt64
  package let role: Role
  /// The names of clusters, and prefixes that end with `*`; for the role `branches`, they select the parents.
  package let patterns: [String]
  /// The number of branches that a key with the role `branches` may have, and nil for the other roles.
  package let branchesMax: Int?
  /// The database users for which the key may sign login tokens.
  package let databaseUsers: [String]

  /// Creates a key, or throws if it is invalid; the errors quote no value, because a misplaced one may be a secret.
  package init(
    name: String, id: String, secret: String, created: UInt64, role: Role, patterns: [String], branchesMax: Int?,
    databaseUsers: [String]
  ) throws(ControlError) {
    func require(_ condition: Bool, _ advice: String) throws(ControlError) {
      if !condition { throw ControlError(advice) }
    }
    try require(
      name.wholeMatch(of: /[A-Za-z0-9][A-Za-z0-9_.-]{0,63}/) != nil,
      "the name of a key must have 1 to 64 letters, digits and the signs _.-, and begin with a letter or a digit")
    try require(id.hasPrefix(Self.idPrefix) && secret.utf8.count >= 32, "the ID or the secret is not a generated one")
    try require(
      !patterns.isEmpty && patterns.allSatisfy { $0.wholeMatch(of: /\*|[a-z][a-z0-9-]{0,62}\*?/) != nil },
      "a pattern must be the name of a cluster, or the beginning of one followed by *, as in shop,shop-*")
    try require(
      role == .branches ? (1...2000).contains(branchesMax ?? 0) : branchesMax == nil,
      "only the role branches has a limit on its branches, which must be from 1 to 2000")
    try require(
      role != .branches || databaseUsers.isEmpty,
      "the role branches cannot sign login tokens, which would open the parents; use the password of each branch")
    try require(
      databaseUsers.allSatisfy { $0.wholeMatch(of: /[^\s\p{Cc},"'#;][^\s\p{Cc},]*/) != nil },
      "separate the database users with commas, and use no quotes and no spaces in their names")
    (self.name, self.id, self.secret, self.created) = (name, id, secret, created)
    (self.role, self.patterns, self.branchesMax, self.databaseUsers) = (role, patterns, branchesMax, databaseUsers)
  }

  /// Returns whether a name matches one of the patterns.
  package func matches(_ name: String) -> Bool { patterns.contains(name) || matchesAll(beginningWith: name) }
  /// Returns whether every name with a prefix matches one of the patterns.
  package func matchesAll(beginningWith prefix: String) -> Bool {
    patterns.contains { $0.hasSuffix("*") && prefix.utf8.starts(with: $0.utf8.dropLast()) }
  }
  /// Splits a list that is separated by commas.
  package static func list(_ text: String) -> [String] {
    text.isEmpty ? [] : text.split(separator: ",", omittingEmptySubsequences: false).map { $0.trimmedOfSpaces }
  }
}

extension Substring {
  var trimmedOfSpaces: String {
    var rest: Substring = drop(while: \.isWhitespace)
    while rest.last?.isWhitespace == true { rest.removeLast() }
    return String(rest)
  }
}
