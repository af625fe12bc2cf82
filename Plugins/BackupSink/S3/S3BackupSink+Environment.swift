#if S3
  public import BorealisBackupSink
  import BorealisSystem
  import Foundation

  extension S3BackupSink.Options {
    /// Creates options for `s3://BUCKET/PREFIX` from the standard AWS environment variables and configuration files.
    ///
    /// Variables take precedence over `~/.aws/credentials`, which takes precedence over `~/.aws/config`. Credentials
    /// are never requested from a network service.
    ///
    /// - Throws: `.invalid` for a malformed address or setting, or `.denied` if no credentials are found.
    public init(address: String, environment: [String: String]) throws(BackupSinkError) {
      let parts = address.dropFirst(5).split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
      // A secret key may have a slash in it, so that "KEY:SECRET@BUCKET" is not seen by its '@'.
      guard address.lowercased().hasPrefix("s3://"), !parts[0].isEmpty, !parts[0].contains(":") else {
        throw BackupSinkError(
          .invalid, "", "invalid S3 address; use s3://BUCKET or s3://BUCKET/PREFIX, without credentials")
      }
      let settings = AWSSettings(environment)
      self.init(
        bucket: String(parts[0]), prefix: parts.dropFirst().joined(), credentials: try settings.credentials(),
        region: settings.variable("AWS_REGION", "AWS_DEFAULT_REGION") ?? settings.profile["region"] ?? "us-east-1",
        endpoint: settings.variable("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL") ?? settings.endpoint)
      certificateAuthorities = settings.variable("AWS_CA_BUNDLE") ?? settings.profile["ca_bundle"]
      let style = settings.variable("AWS_S3_ADDRESSING_STYLE") ?? settings.profile["s3.addressing_style"] ?? "auto"
      guard let addressing = S3BackupSink.Addressing(rawValue: style.lowercased()) else {
        throw BackupSinkError(.invalid, "", "invalid S3 addressing style; use 'auto', 'path' or 'virtual'")
      }
      self.addressing = addressing
      // A cluster runs for longer than temporary keys last, and whoever renews them writes the files anew.
      renewCredentials = { try? AWSSettings(environment).credentials() }
    }
  }

  /// What the environment and the two files say.
  private struct AWSSettings {
    private let environment: [String: String]
    private var name = "default"
    private var paths: [String] = []
    /// The profile's section of the credentials file and that of the config file, as far as they are there.
    private var sections: [[String: String]] = []
    private var config: [String: [String: String]] = [:]

    init(_ environment: [String: String]) {
      self.environment = environment
      name = variable("AWS_PROFILE", "AWS_DEFAULT_PROFILE") ?? name
      let keys = path("AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")
      let settings = path("AWS_CONFIG_FILE", "~/.aws/config")
      paths = [keys, settings].compactMap { $0 }
      config = Self.sections(of: settings)
      sections = [Self.sections(of: keys)[name], config["profile " + name] ?? config[name]].compactMap { $0 }
    }

    var profile: [String: String] { sections.reduce([:]) { $0.merging($1) { first, _ in first } } }
    var endpoint: String? {
      profile["services"].flatMap { config["services " + $0]?["s3.endpoint_url"] } ?? profile["s3.endpoint_url"]
        ?? profile["endpoint_url"]
    }

    /// The first of these variables that is set and not empty.
    func variable(_ names: String...) -> String? {
      names.compactMap { environment[$0]?.trimmingCharacters(in: .whitespacesAndNewlines) }.first { !$0.isEmpty }
    }

    private func path(_ name: String, _ usual: String) -> String? {
      let path = variable(name) ?? usual
      return path.hasPrefix("~/") ? variable("HOME").map { $0 + path.dropFirst() } : path
    }

    func credentials() throws(BackupSinkError) -> S3BackupSink.Credentials {
      func denied(_ detail: String) -> BackupSinkError { BackupSinkError(.denied, "", detail) }
      let variables = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
      let (access, secret) = (variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"))
      // The profile may name another store than AWS, so one that is misspelt is an error even where keys are set.
      if name != "default", sections.isEmpty { throw denied("the AWS profile '\(name)' was not found in \(places)") }
      if let access, let secret {
        return .init(accessKey: access, secretKey: secret, sessionToken: variable("AWS_SESSION_TOKEN"))
      }
      guard access == nil, secret == nil else { throw denied("only one of \(variables) is set; set both") }
      // The keys in such a profile, if it has any, are not those that its owner means to use.
      if let way = ["role_arn", "sso_session", "sso_start_url"].first(where: { profile[$0] != nil }) {
        throw denied("the AWS profile '\(name)' uses \(way), which is not supported; set \(variables)")
      }
      for section in sections {
        guard let access = section["aws_access_key_id"], let secret = section["aws_secret_access_key"] else { continue }
        return .init(accessKey: access, secretKey: secret, sessionToken: section["aws_session_token"])
      }
      let keys = "aws_access_key_id and aws_secret_access_key"
      throw denied(
        "no S3 credentials were found; set \(variables), or set \(keys) for the profile '\(name)' in \(places)")
    }

    private var places: String {
      let named = paths.map { Files.exists($0) && access($0, R_OK) != 0 ? "\($0) (not readable by this user)" : $0 }
      return named.isEmpty ? "~/.aws/credentials (HOME is not set)" : named.joined(separator: " or ")
    }

    /// The sections of a file; a setting that is indented below `s3 =` is called `s3.NAME`.
    private static func sections(of path: String?) -> [String: [String: String]] {
      var sections: [String: [String: String]] = [:]
      var section = ""
      var group: (name: String, indent: Int)?
      for raw in text(path.map { Files.bytes(of: $0) } ?? []).split(whereSeparator: \.isNewline) {
        let comment = raw.indices.first { i in
          "#;".contains(raw[i]) && (i == raw.startIndex || raw[raw.index(before: i)].isWhitespace)
        }
        let line = raw[..<(comment ?? raw.endIndex)].trimmingCharacters(in: .whitespaces)
        if line.hasPrefix("["), let end = line.firstIndex(of: "]") {
          let words = line[..<end].dropFirst().split(whereSeparator: \.isWhitespace)
          (section, group) = (words.map { unquoted($0) }.joined(separator: " "), nil)
        } else if let sign = line.firstIndex(of: "=") {
          let (key, value) = (unquoted(line[..<sign]).lowercased(), unquoted(line[sign...].dropFirst()))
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

    /// The text of a file as editors save it: UTF-8 with a byte order mark or without, or UTF-16 with one.
    private static func text(_ bytes: [UInt8]) -> String {
      if bytes.starts(with: [0xFF, 0xFE]) || bytes.starts(with: [0xFE, 0xFF]) {
        let low = bytes[0] == 0xFF ? 0 : 1
        let units = stride(from: 2, to: bytes.count - 1, by: 2).map { i -> UInt16 in
          UInt16(bytes[i + low]) | UInt16(bytes[i + 1 - low]) << 8
        }
        return String(decoding: units, as: UTF16.self)
      }
      return String(decoding: bytes.dropFirst(bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0), as: UTF8.self)
    }
  }
#endif
