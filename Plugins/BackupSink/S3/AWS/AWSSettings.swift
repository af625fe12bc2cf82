#if S3
  import BorealisParsing
  import BorealisSystem
  import Foundation

  /// The AWS settings from environment variables and the shared files, as they were when this value was created.
  ///
  /// The shared files are those that all AWS tools read, by default `~/.aws/credentials` and `~/.aws/config`.
  package struct AWSSettings {
    let environment: [String: String]
    /// The name of the selected profile.
    private(set) var profileName = "default"
    /// The home directory, from `HOME` or else from the user database, because system services have no `HOME`.
    package private(set) var home = "/"
    /// The paths of the shared files, with the versions that were read.
    private(set) var files: [(path: String, version: Files.Version?)] = []
    private var credentialSections: [String: [String: String]] = [:]
    private var configSections: [String: [String: String]] = [:]

    /// Reads the shared files; blocks.
    package init(_ environment: [String: String]) {
      self.environment = environment
      profileName = variable("AWS_PROFILE", "AWS_DEFAULT_PROFILE") ?? profileName
      home = variable("HOME") ?? Self.homeOfUser ?? home
      let paths = [
        variable("AWS_SHARED_CREDENTIALS_FILE") ?? "~/.aws/credentials", variable("AWS_CONFIG_FILE") ?? "~/.aws/config",
      ]
      files = paths.map(expanded).map { ($0, Files.version(of: $0)) }
      credentialSections = Self.sections(of: files[0].path)
      configSections = Self.sections(of: files[1].path)
    }

    private static var homeOfUser: String? {
      var (record, buffer) = (passwd(), [CChar](repeating: 0, count: 16 << 10))
      return buffer.withUnsafeMutableBufferPointer { buffer in
        var found: UnsafeMutablePointer<passwd>?
        guard let start = buffer.baseAddress, getpwuid_r(geteuid(), &record, start, buffer.count, &found) == 0,
          found != nil, let directory = record.pw_dir
        else { return nil }
        return String(cString: directory)
      }
    }

    /// Replaces a leading `~/` by the home directory.
    func expanded(_ path: String) -> String { path.hasPrefix("~/") ? home + path.dropFirst() : path }

    /// The first of these variables that is set and not empty.
    func variable(_ names: String...) -> String? {
      names.compactMap { environment[$0]?.trimmingCharacters(in: .whitespacesAndNewlines) }.first { !$0.isEmpty }
    }
    /// A setting from its variable, or else from the selected profile.
    func setting(_ name: String, _ key: String) -> String? { variable(name) ?? profile(profileName)?[key] }

    /// A profile's section of the credentials file.
    func credentialsSection(of name: String) -> [String: String]? { credentialSections[name] }
    /// A profile's section of the config file.
    func configSection(of name: String) -> [String: String]? {
      configSections["profile " + name] ?? configSections[name]
    }
    /// The settings of a profile, among which those of the credentials file take precedence, or nil if it is absent.
    func profile(_ name: String) -> [String: String]? {
      guard let section = credentialsSection(of: name) else { return configSection(of: name) }
      return section.merging(configSection(of: name) ?? [:]) { first, _ in first }
    }
    func ssoSession(_ name: String) -> [String: String]? { configSections["sso-session " + name] }

    var region: String? { variable("AWS_REGION") ?? setting("AWS_DEFAULT_REGION", "region") }
    var certificateAuthorities: String? { setting("AWS_CA_BUNDLE", "ca_bundle") }

    /// The endpoint that is configured for a service such as `s3` or `sso_oidc`, or nil for that of AWS.
    func configuredEndpoint(of service: String) -> String? {
      if let url = variable("AWS_ENDPOINT_URL_" + service.uppercased(), "AWS_ENDPOINT_URL") { return url }
      let (profile, key) = (profile(profileName) ?? [:], service + ".endpoint_url")
      let services = profile["services"].flatMap { configSections["services " + $0] }
      return services?[key] ?? profile[key] ?? profile["endpoint_url"]
    }
    /// The endpoint of a service: the configured one, or else AWS's own, such as `https://HOST.REGION.amazonaws.com`.
    package func endpoint(of service: String, host: String, region: String) -> String {
      configuredEndpoint(of: service) ?? Self.amazonEndpoint(host: host, region: region)
    }
    static func amazonEndpoint(host: String, region: String) -> String {
      "https://\(host).\(region).amazonaws.com" + (region.hasPrefix("cn-") ? ".cn" : "")
    }

    /// The shared files, for an error message.
    var describedFiles: String {
      files.map(\.path).map { path -> String in
        if Files.exists(path), access(path, R_OK) != 0 { return "\(path) (not readable by this user)" }
        return TextFile.text(Files.bytes(of: path)) == nil ? "\(path) (which \(TextFile.refusal))" : path
      }.joined(separator: " or ")
    }

    /// The sections of a file; a setting that is indented below `s3 =` is called `s3.NAME`.
    private static func sections(of path: String) -> [String: [String: String]] {
      var sections: [String: [String: String]] = [:]
      var section = ""
      var group: (name: String, indent: Int)?
      // A comment in another encoding must not hide the keys, because other credentials would then be used instead.
      let bytes: [UInt8] = Files.bytes(of: path)
      for raw in (TextFile.text(bytes) ?? String(decoding: bytes, as: UTF8.self)).split(whereSeparator: \.isNewline) {
        let comment = raw.indices.first { i in
          "#;".contains(raw[i]) && (i == raw.startIndex || raw[raw.index(before: i)].isWhitespace)
        }
        let line = raw[..<(comment ?? raw.endIndex)].trimmingCharacters(in: .whitespaces)
        if line.hasPrefix("["), let end = line.firstIndex(of: "]") {
          let words = line[..<end].dropFirst().split(whereSeparator: \.isWhitespace)
          (section, group) = (words.map { unquoted($0) }.joined(separator: " "), nil)
        } else if let sign = line.firstIndex(where: "=:".contains) {
          let key = unquoted(line[..<sign]).lowercased()
          // The value of `credential_process` is a command, so its quotes are kept and `#` starts no comment.
          let command = raw.drop { $0 != line[sign] }.dropFirst().trimmingCharacters(in: .whitespaces)
          let value = key == "credential_process" ? command : unquoted(line[sign...].dropFirst())
          let indent = raw.prefix(while: \.isWhitespace).count
          if indent <= group?.indent ?? 0 { group = nil }
          if !value.isEmpty {
            sections[section, default: [:]][group.map { $0.name + "." + key } ?? key] = value
          } else if group == nil {
            group = (key, indent)
          }
        }
      }
      return sections
    }

    private static func unquoted(_ text: Substring) -> String {
      text.trimmingCharacters(in: .whitespaces).trimmingCharacters(in: ["\"", "'"])
    }
  }
#endif
