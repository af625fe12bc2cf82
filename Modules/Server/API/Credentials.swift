#if API
  import BorealisSystem
  import Foundation
  import Synchronization

  /// The access keys of a service, which are all profiles in its file `credentials`.
  final class Credentials: Sendable {
    let path: String
    private let cache = Mutex<(version: Files.Version?, secrets: [String: String])>((nil, [:]))

    /// Writes a file with a random key unless the directory has one; blocks.
    init(in directory: String) throws {
      path = directory + "/credentials"
      guard !Files.exists(path) else { return }
      func random(_ count: Int, of alphabet: String) -> String {
        String((0..<count).compactMap { _ in alphabet.randomElement() })
      }
      let letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
      let text = """
        # Every profile in this file is a valid key with full access. Changes apply immediately.
        [default]
        aws_access_key_id = BRLS\(random(16, of: letters + "234567"))
        aws_secret_access_key = \(random(40, of: letters + letters.lowercased() + "0123456789"))

        """
      try Files.writeOnce(text, to: path, mode: 0o600)
    }

    /// Returns the secret key for an access key ID, and reads the file again if it has changed; blocks.
    func secret(for accessKey: String) -> String? {
      cache.withLock { cache in
        let version = Files.version(of: path)
        if version != cache.version { cache = (version, Self.secrets(in: Files.text(of: path) ?? "")) }
        return cache.secrets[accessKey]
      }
    }

    private static func secrets(in text: String) -> [String: String] {
      var secrets: [String: String] = [:]
      for profile in ProfileFile(text).profiles {
        guard let key = profile["aws_access_key_id"], let secret = profile["aws_secret_access_key"], !secret.isEmpty
        else { continue }
        secrets[key] = secret
      }
      return secrets
    }
  }

  /// The file `aws-config`, which directs the AWS tools to a service.
  enum ClientConfiguration {
    static let region = "eu-west-1"

    /// Returns the endpoint that the file names; blocks.
    static func endpoint(in path: String) -> String? {
      ProfileFile(Files.text(of: path) ?? "").profiles.lazy.compactMap { $0["endpoint_url"] }.first
    }

    /// Creates the file, or updates the endpoint in it and keeps the user's other settings; blocks.
    static func write(to path: String, endpoint: String, bundle: String?) throws {
      let old = Files.text(of: path)
      var file = ProfileFile(old ?? "[default]\nregion = \(region)\n")
      file.set("endpoint_url", to: endpoint)
      // With a certificate whose authority is not in its file, the user's own setting stays.
      if bundle != nil || !endpoint.hasPrefix("https:") { file.set("ca_bundle", to: bundle) }
      if file.text != old { try Files.write(file.text, to: path, mode: 0o644) }
    }
  }

  /// A file in the INI format of the AWS tools.
  private struct ProfileFile {
    private var lines: [String]
    var text: String { lines.map { $0 + "\n" }.joined() }

    init(_ text: String) {
      lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map(String.init)
      if lines.last == "" { lines.removeLast() }
    }

    /// The settings of each section.
    var profiles: [[String: String]] {
      lines.split(whereSeparator: Self.isHeader).map {
        Dictionary($0.compactMap(Self.setting).map { ($0.name, $0.value) }) { _, last in last }
      }
    }

    /// Changes or removes a setting of the default profile, and of each profile that has the same value.
    mutating func set(_ name: String, to value: String?) {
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
#endif
