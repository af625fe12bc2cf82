#if S3
  import BorealisBackupSink
  import BorealisHTTPClient
  import BorealisParsing
  import BorealisSystem
  import Foundation

  /// Obtains credentials from the sources that the AWS CLI uses, in the same order.
  ///
  /// The first source that is configured decides. If it fails, the next one is not tried, because that would silently
  /// change the identity. All calls block.
  struct AWSCredentialChain {
    private static let keyVariables = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
    let settings: AWSSettings
    /// The Region in which STS is called.
    let region: String

    init(_ settings: AWSSettings, defaultRegion: String) {
      (self.settings, region) = (settings, settings.region ?? defaultRegion)
    }

    func resolve() throws(BackupSinkError) -> AWSLease {
      var lease = try firstSource()
      lease.files = settings.files
      return lease
    }

    /// Returns the keys in the environment or in the profile, from the sources that need no request to another host.
    func localKeys() throws(BackupSinkError) -> AWSCredentials {
      let name: String = settings.profileName
      if name != "default" { _ = try profile(name) }
      if let lease = try fromVariables() ?? keys(in: settings.credentialsSection(of: name)) { return lease.credentials }
      if let command = settings.profile(name)?["credential_process"] {
        return try fromProcess(command, of: name).credentials
      }
      if let lease = keys(in: settings.configSection(of: name)) { return lease.credentials }
      throw .credentials(
        "no access key was found; set \(Self.keyVariables), or put the key into the profile '\(name)' in "
          + settings.describedFiles)
    }

    private func firstSource() throws(BackupSinkError) -> AWSLease {
      let name = settings.profileName
      // A misspelled profile name is an error even if the environment has keys. The intended profile may set the URL of
      // an S3-compatible store, and without that URL, requests would go to AWS.
      if name != "default" { _ = try profile(name) }
      if let lease = try fromVariables() { return lease }
      if let lease = try fromProfile(name, sourceOf: []) { return lease }
      if let lease = try fromContainer() { return lease }
      var reason = ""
      do throws(BackupSinkError) {
        if let lease = try fromInstance() { return lease }
      } catch { reason = " (no EC2 instance role is available: \(error.detail))" }
      throw .credentials(
        """
        no S3 credentials were found; set \(Self.keyVariables), or configure the profile '\(name)' in \
        \(settings.describedFiles)\(reason)
        """)
    }

    private func profile(_ name: String) throws(BackupSinkError) -> [String: String] {
      guard let profile = settings.profile(name) else {
        throw .credentials("the AWS profile '\(name)' was not found in \(settings.describedFiles)")
      }
      return profile
    }

    private func fromVariables() throws(BackupSinkError) -> AWSLease? {
      let (access, secret) = (settings.variable("AWS_ACCESS_KEY_ID"), settings.variable("AWS_SECRET_ACCESS_KEY"))
      if access == nil, secret == nil { return nil }
      guard let access, let secret else { throw .credentials("only one of \(Self.keyVariables) is set; set both") }
      let token = settings.variable("AWS_SESSION_TOKEN", "AWS_SECURITY_TOKEN")
      return AWSLease(credentials: AWSCredentials(accessKey: access, secretKey: secret, sessionToken: token))
    }

    private func keys(in section: [String: String]?) -> AWSLease? {
      guard let section, let access = section["aws_access_key_id"], let secret = section["aws_secret_access_key"]
      else { return nil }
      let token = section["aws_session_token"] ?? section["aws_security_token"]
      return AWSLease(credentials: AWSCredentials(accessKey: access, secretKey: secret, sessionToken: token))
    }

    /// Returns the credentials of a profile, or nil if it configures none.
    ///
    /// `roles` lists the profiles whose roles are to be assumed with these credentials.
    private func fromProfile(_ name: String, sourceOf roles: [String]) throws(BackupSinkError) -> AWSLease? {
      let profile = settings.profile(name) ?? [:]
      // A profile that is named in `source_profile` supplies its static keys, if it has any, instead of assuming its
      // role. A profile can therefore be its own `source_profile`, and assume its role with its own keys.
      let suppliesKeys = !roles.isEmpty && keys(in: profile) != nil
      if let role = profile["role_arn"], profile["web_identity_token_file"] == nil, !suppliesKeys {
        return try assume(role, profile, with: try source(ofRoleIn: name, profile, sourceOf: roles))
      }
      func identity(_ variable: String, _ key: String) -> String? {
        roles.isEmpty ? settings.setting(variable, key) : profile[key]
      }
      if let file = identity("AWS_WEB_IDENTITY_TOKEN_FILE", "web_identity_token_file") {
        guard let role = identity("AWS_ROLE_ARN", "role_arn") else {
          throw .credentials("a web identity token is configured without a role; set AWS_ROLE_ARN or role_arn")
        }
        return try assume(role, session: identity("AWS_ROLE_SESSION_NAME", "role_session_name"), tokenFile: file)
      }
      if profile["sso_account_id"] != nil || profile["sso_role_name"] != nil { return try fromSSO(name, profile) }
      if let lease = keys(in: settings.credentialsSection(of: name)) { return lease }
      if profile["login_session"] != nil { throw unsupported("login_session", in: name) }
      if let command = profile["credential_process"] { return try fromProcess(command, of: name) }
      if let lease = keys(in: settings.configSection(of: name)) { return lease }
      guard profile["aws_access_key_id"] == nil, profile["aws_secret_access_key"] == nil else {
        throw .credentials(
          "the AWS profile '\(name)' needs both aws_access_key_id and aws_secret_access_key in one file")
      }
      return nil
    }

    /// Returns the credentials with which the role of a profile is assumed.
    private func source(
      ofRoleIn name: String, _ profile: [String: String], sourceOf roles: [String]
    ) throws(BackupSinkError) -> AWSCredentials {
      guard !roles.contains(name) else {
        throw .credentials("the source_profile settings form a loop: \((roles + [name]).joined(separator: ", "))")
      }
      guard profile["mfa_serial"] == nil else { throw unsupported("mfa_serial", in: name) }
      let lease: AWSLease?
      switch (profile["source_profile"], profile["credential_source"]?.lowercased()) {
      case (let other?, nil):
        _ = try self.profile(other)
        lease = try fromProfile(other, sourceOf: roles + [name])
      case (nil, "environment"?): lease = try fromVariables()
      case (nil, "ecscontainer"?): lease = try fromContainer()
      case (nil, "ec2instancemetadata"?): lease = try fromInstance()
      default:
        throw .credentials(
          """
          the AWS profile '\(name)' has a role_arn, so it needs either source_profile, or credential_source with the \
          value Environment, EcsContainer or Ec2InstanceMetadata
          """)
      }
      guard let lease else {
        let source = profile["source_profile"] ?? profile["credential_source"] ?? ""
        throw .credentials("the source '\(source)' of the role in the AWS profile '\(name)' has no credentials")
      }
      return lease.credentials
    }

    private func unsupported(_ key: String, in name: String) -> BackupSinkError {
      .credentials(
        """
        the AWS profile '\(name)' uses \(key), which is not supported; use another profile with \
        `credential_process = aws configure export-credentials --profile \(name)`
        """)
    }
  }

  extension AWSLease {
    /// Creates credentials with an expiry from the fields of a response; `origin` names its sender in errors.
    init(accessKey: Any?, secretKey: Any?, token: Any?, expiry: Any?, from origin: String) throws(BackupSinkError) {
      let session = (token as? String).flatMap { $0.isEmpty ? nil : $0 }
      let keys = AWSCredentials(
        accessKey: accessKey as? String ?? "", secretKey: secretKey as? String ?? "", sessionToken: session)
      guard keys.isWellFormed else { throw .credentials("\(origin) returned no valid access key and secret key") }
      var date = expiry as? Date
      if let text = expiry as? String, !text.isEmpty {
        date = Date(aws: text)
        guard date != nil else { throw .credentials("\(origin) returned an expiration that is not in ISO 8601 format") }
      }
      self.init(credentials: keys, expiry: date)
    }
  }

  extension BackupSinkError {
    /// An error about the credentials, which concerns the whole backup destination and therefore names no object.
    static func credentials(_ detail: String) -> BackupSinkError { BackupSinkError(.denied, "", detail.asOneLine) }
  }

  extension String {
    /// The text with spaces for its line breaks and control characters.
    var asOneLine: String { String(map { $0.isNewline || $0 < " " ? " " : $0 }) }
  }

  extension Date {
    /// Parses a time such as `2026-12-21T14:03:09.871Z`, whose zone may also be an offset, `UTC` or absent.
    init?(aws text: String) {
      guard let time = ISOTimestamp(text.hasSuffix("UTC") ? String(text.dropLast(3)) : text) else { return nil }
      self.init(timeIntervalSince1970: TimeInterval(time.seconds))
    }
  }
#endif
