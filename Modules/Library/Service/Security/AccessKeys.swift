import BorealisClusterDirectory
import BorealisSystem
import Foundation

/// The access keys in a credentials file of the AWS tools, which is read again whenever it changes.
///
/// A key without `database_users` has full access, so ignoring a misspelled line could grant too much. One line that is
/// not understood therefore invalidates all keys.
package final class AccessKeys: Sendable {
  /// The key of one profile.
  package struct Key: Equatable, Sendable {
    package let secret: String
    /// The database users as which the key may log in; nil for a key with full access.
    package let databaseUsers: [String]?
  }
  private struct Contents: Sendable {
    var version: Files.Version?
    var keys: [String: Key] = [:]
    var mistake: String?
    var isReported = false
  }
  private typealias Profile = [String: (value: String, line: Int)]
  private static let (idName, secretName, usersName) = ("aws_access_key_id", "aws_secret_access_key", "database_users")
  /// The settings of the AWS tools that are common in such a file, and have no effect here.
  private static let ignoredNames = [
    "aws_account_id", "aws_security_token", "aws_session_token", "ca_bundle", "cli_pager", "endpoint_url",
    "max_attempts", "output", "region", "retry_mode",
  ]

  package let path: String
  private let cache = Guarded(Contents())

  package init(path: String) { self.path = path }

  /// The keys by their access key IDs; blocks, and prints a warning once for each invalid version of the file.
  package var all: [String: Key] {
    cache.withLock { cache in
      refresh(&cache)
      if let mistake = cache.mistake, !exchange(&cache.isReported, with: true) {
        LineWriter.errors.add("warning: all access keys are refused, because \(path) \(mistake)")
      }
      return cache.keys
    }
  }
  /// Why the file has no valid key, or nil if it has one; blocks.
  package var problem: String? {
    cache.withLock { cache in
      refresh(&cache)
      let absence = "has no readable access key; a profile needs \(Self.idName) and \(Self.secretName)"
      return cache.keys.isEmpty ? "\(path) \(cache.mistake ?? absence)" : nil
    }
  }
  private func refresh(_ cache: inout Contents) {
    let version = Files.version(of: path)
    guard version != cache.version || cache.keys.isEmpty && cache.mistake == nil else { return }
    cache = Contents(version: version)
    do throws(ControlError) { cache.keys = try Self.keys(in: Files.text(of: path) ?? "") } catch {
      cache.mistake = error.description
    }
  }

  /// Returns the keys in the text of a file; an error quotes nothing from it, because a line may hold a secret.
  static func keys(in text: String) throws(ControlError) -> [String: Key] {
    var keys: [String: Key] = [:]
    for profile in try profiles(in: text) {
      let users = profile[usersName]
      if let users, users.value.firstMatch(of: /(^|[\s,])["'#;]/) != nil {
        throw mistake(users.line, "separate the users with commas, and use no quotes and no comment on this line")
      }
      guard let id = profile[idName], let secret = profile[secretName]?.value, !secret.isEmpty else {
        guard let users else { continue }
        throw mistake(users.line, "a profile with \(usersName) also needs \(idName) and \(secretName)")
      }
      // A limited key that was copied into this file must not get full access, even after its removal.
      guard !id.value.hasPrefix(LimitedKey.idPrefix) else { continue }
      let names = users?.value.split(separator: ",").map { $0.trimmingCharacters(in: .whitespaces) }
      let key = Key(secret: secret, databaseUsers: names)
      guard keys.updateValue(key, forKey: id.value) ?? key == key else {
        throw mistake(id.line, "an earlier profile has this access key with another secret or other users; remove one")
      }
    }
    return keys
  }
  private static func profiles(in text: String) throws(ControlError) -> [Profile] {
    var profiles: [Profile] = [[:]]
    let blanks = CharacterSet.whitespaces.union(["\u{FEFF}"])
    for (number, written) in zip(1..., text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)) {
      let line = written.trimmingCharacters(in: blanks)
      guard let first = line.first, first != "#", first != ";" else { continue }
      if line.wholeMatch(of: /\[[^\]]*\]\s*([#;].*)?/) != nil {
        profiles.append([:])
        continue
      }
      guard let sign = line.firstIndex(where: { $0 == "=" || $0 == ":" }) else {
        throw mistake(number, "write [PROFILE], NAME = VALUE, or a comment that begins with #")
      }
      let name = line[..<sign].trimmingCharacters(in: blanks).lowercased()
      guard ([idName, secretName, usersName] + ignoredNames).contains(name) else {
        throw mistake(
          number, "the setting is unknown; use \(idName), \(secretName) or \(usersName), or remove the line")
      }
      let value = line[sign...].dropFirst().trimmingCharacters(in: blanks)
      guard profiles[profiles.count - 1].updateValue((value, number), forKey: name) == nil else {
        throw mistake(number, "the profile already has \(name); remove one of the lines, or begin another profile")
      }
    }
    return profiles
  }
  private static func mistake(_ line: Int, _ advice: String) -> ControlError {
    ControlError("is invalid in line \(line): \(advice)")
  }
}

/// Generates the two parts of an access key.
package enum AccessKeyText {
  private static let letters: String = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

  package static func id(beginningWith prefix: String) -> String { prefix + random(16, of: letters + "234567") }
  package static func secret() -> String { random(40, of: letters + letters.lowercased() + "0123456789") }
  private static func random(_ count: Int, of alphabet: String) -> String {
    String((0..<count).compactMap { _ in alphabet.randomElement() })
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

  /// Changes or removes a setting of the default profile, and of each profile that shared its former value.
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
