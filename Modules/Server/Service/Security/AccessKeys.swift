import BorealisSystem
import Foundation

/// The access keys in a credentials file of the AWS tools, which is read again whenever it changes.
package final class AccessKeys: Sendable {
  /// The key of one profile.
  package struct Key: Sendable {
    package let secret: String
    /// The database users as which the key may log in; nil for a key with full access.
    package let databaseUsers: [String]?
  }
  package let path: String
  private let cache = Guarded<(version: Files.Version?, keys: [String: Key])>((nil, [:]))

  package init(path: String) { self.path = path }

  /// The keys by their access key IDs; blocks.
  package var all: [String: Key] {
    cache.withLock { cache in
      let version = Files.version(of: path)
      if version != cache.version || cache.keys.isEmpty { cache = (version, Self.keys(in: Files.text(of: path) ?? "")) }
      return cache.keys
    }
  }
  private static func keys(in text: String) -> [String: Key] {
    var keys: [String: Key] = [:]
    for profile in ProfileFile(text).profiles {
      guard let key = profile["aws_access_key_id"], let secret = profile["aws_secret_access_key"], !secret.isEmpty
      else { continue }
      let users = profile["database_users"]?.split(separator: ",").map { $0.trimmingCharacters(in: .whitespaces) }
      keys[key] = Key(secret: secret, databaseUsers: users)
    }
    return keys
  }
}

/// A file in the INI format of the AWS tools.
package struct ProfileFile {
  private var lines: [String]
  package var text: String { lines.map { $0 + "\n" }.joined() }

  package init(_ text: String) {
    lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map(String.init)
    if lines.last == "" { lines.removeLast() }
  }

  /// The settings of each section.
  package var profiles: [[String: String]] {
    lines.split(whereSeparator: Self.isHeader).map {
      Dictionary($0.compactMap(Self.setting).map { ($0.name, $0.value) }) { _, last in last }
    }
  }

  /// Changes or removes a setting of the default profile, and of each profile that has the same value.
  package mutating func set(_ name: String, to value: String?) {
    if !lines.contains(where: { $0.hasPrefix("[default]") }) { lines.append("[default]") }
    let start = (lines.firstIndex { $0.hasPrefix("[default]") } ?? 0) + 1
    let section = lines[start...].prefix { !Self.isHeader($0) }
    let new = value.map { "\(name) = \($0)" }
    if let old = section.compactMap(Self.setting).first(where: { $0.name == name }) {
      lines = lines.compactMap { line in Self.setting(line).map { $0 == old } == true ? new : line }
    } else if let new {
      lines.insert(new, at: start)
    }
  }

  private static func isHeader(_ line: String) -> Bool { line.drop(while: \.isWhitespace).hasPrefix("[") }
  private static func setting(_ line: String) -> (name: String, value: String)? {
    guard let sign = line.firstIndex(of: "=") else { return nil }
    let (name, value) = (line[..<sign], line[sign...].dropFirst())
    return (name.trimmingCharacters(in: .whitespaces).lowercased(), value.trimmingCharacters(in: .whitespaces))
  }
}
