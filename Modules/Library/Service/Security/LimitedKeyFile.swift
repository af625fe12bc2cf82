import BorealisClusterDirectory
import BorealisSystem

/// The text of a service's file `limited-keys`, which has one profile for each `LimitedKey`.
///
/// Releases before 0.6.0 never read this file, so they refuse its keys. A profile with a line that is not understood
/// admits nothing, because that line may be a restriction. It is kept when other profiles are added or removed.
package struct LimitedKeyFile: Sendable {
  package struct Profile: Sendable {
    package let name: String
    fileprivate let lines: [String]
    /// The key, or why the profile admits nothing.
    package fileprivate(set) var key: Result<LimitedKey, ControlError>
  }
  /// An operator's change, which has no further effect if it is repeated.
  package enum Change: Codable, Sendable {
    case add(LimitedKey)
    case remove(name: String)
  }
  package static let name: String = "limited-keys"
  /// The copy on each machine of a service of several.
  ///
  /// It has another name, because the leader shares its directory with an agent, whose orders can be outdated.
  package static let copyName: String = "limited-keys.copy"
  private static let settings: [String] = [
    "format", "aws_access_key_id", "aws_secret_access_key", "created", "role", "clusters", "max_branches",
    "database_users",
  ]
  private static let lastRead: LastResult<String, LimitedKeyFile> = LastResult()

  package private(set) var profiles: [Profile] = []
  package var keys: [LimitedKey] { profiles.compactMap { try? $0.key.get() } }
  package var text: String {
    "# Change this file with `borealis access-key`. Never copy its profiles into the file `credentials`.\n"
      + profiles.flatMap(\.lines).map { $0 + "\n" }.joined()
  }

  package init(_ text: String) {
    var sections: [[String]] = []
    for line in text.split(whereSeparator: \.isNewline).map(\.trimmedOfSpaces) where !line.isEmpty {
      if line.hasPrefix("["), line.hasSuffix("]") { sections.append([]) }
      if !sections.isEmpty { sections[sections.count - 1].append(line) }
    }
    profiles = sections.map { (lines: [String]) -> Profile in
      let name: String = String(lines[0].dropFirst().dropLast())
      let key: Result<LimitedKey, ControlError> = Result { () throws(ControlError) -> LimitedKey in
        try Self.key(named: name, in: lines.dropFirst())
      }
      return Profile(name: name, lines: lines, key: key)
    }
    let ids: [String] = keys.map(\.id)
    for index in profiles.indices {
      guard let key = try? profiles[index].key.get(), ids.count(where: { $0 == key.id }) > 1 else { continue }
      profiles[index].key = .failure(ControlError("another profile has the same access key ID"))
    }
  }
  /// Reads the file of a service, or the copy on one of its machines; a missing file has no profiles; blocks.
  package static func load(from directory: String, isCopy: Bool = false) throws -> LimitedKeyFile {
    let text: String = try Files.textIfPresent(of: "\(directory)/\(isCopy ? copyName : name)") ?? ""
    return lastRead.value(for: text) { LimitedKeyFile(text) }
  }
  private static func key(named name: String, in lines: ArraySlice<String>) throws(ControlError) -> LimitedKey {
    let unknown: ControlError = ControlError("it has a line that this release does not understand, or lacks one")
    var values: [String: String] = [:]
    for line in lines where !line.hasPrefix("#") {
      let parts: [String] = line.split(separator: "=", maxSplits: 1).map(\.trimmedOfSpaces)
      guard parts.count == 2, settings.contains(parts[0]), values.updateValue(parts[1], forKey: parts[0]) == nil else {
        throw unknown
      }
    }
    guard values["format"] == "1", let id = values["aws_access_key_id"], let secret = values["aws_secret_access_key"],
      let created = values["created"].flatMap({ UInt64($0) }),
      let role = values["role"].flatMap(LimitedKey.Role.init(rawValue:))
    else { throw unknown }
    return try LimitedKey(
      name: name, id: id, secret: secret, created: created, role: role,
      patterns: LimitedKey.list(values["clusters"] ?? ""), branchesMax: values["max_branches"].map { Int($0) ?? 0 },
      databaseUsers: LimitedKey.list(values["database_users"] ?? ""))
  }

  package mutating func apply(_ change: Change) throws(ControlError) {
    switch change {
    case .remove(let name): profiles.removeAll { $0.name == name }
    case .add(let key):
      guard !keys.contains(key) else { return }
      guard !profiles.contains(where: { $0.name == key.name }) else {
        throw ControlError("a key is already named \(key.name); choose another name, or remove that key first")
      }
      let values: [String] = [
        "1", key.id, key.secret, "\(key.created)", key.role.rawValue, key.patterns.joined(separator: ","),
        key.branchesMax.map { "\($0)" } ?? "", key.databaseUsers.joined(separator: ","),
      ]
      let lines: [String] = zip(Self.settings, values).filter { !$0.1.isEmpty }.map { "\($0.0) = \($0.1)" }
      profiles.append(Profile(name: key.name, lines: ["[\(key.name)]"] + lines, key: .success(key)))
      guard text.utf8.count < 512 << 10 else { throw ControlError("the service has too many keys; remove some first") }
    }
  }

  /// Returns the keys that may sign login tokens for the cluster with an identifier, by their IDs.
  package func loginKeys(ofCluster identifier: String) -> [String: AccessKeys.Key] {
    var found: [String: AccessKeys.Key] = [:]
    for key in keys where key.matches(identifier) && !key.databaseUsers.isEmpty {
      found[key.id] = AccessKeys.Key(secret: key.secret, databaseUsers: key.databaseUsers)
    }
    return found
  }
}
