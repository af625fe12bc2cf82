#if API
  import BorealisService
  import BorealisSystem

  /// The access keys of a service; each profile in its AWS-style file `credentials` is one key.
  final class Credentials: Sendable {
    let path: String
    private let keys: AccessKeys

    /// Uses the file `credentials` in `directory`, and creates it with a random key if it is missing; blocks.
    init(in directory: String) throws {
      path = directory + "/credentials"
      keys = AccessKeys(path: path)
      guard !Files.exists(path) else { return }
      let text = """
        # Every profile in this file is a valid key with full access. Changes apply immediately.
        # A profile with a line such as "database_users = app, reports" can only log in as those database users.
        [default]
        aws_access_key_id = \(AccessKeyText.id(beginningWith: "BRLS"))
        aws_secret_access_key = \(AccessKeyText.secret())

        """
      try Files.writeOnce(text, to: path, mode: 0o600)
    }

    /// Returns the secret key for an access key ID, or nil if the key is unknown or only for database logins; blocks.
    func secret(for accessKey: String) -> String? {
      keys.all[accessKey].flatMap { $0.databaseUsers == nil ? $0.secret : nil }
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
      // With HTTPS and no known CA bundle, keep the `ca_bundle` that the user may have set.
      if bundle != nil || !endpoint.hasPrefix("https:") { file.set("ca_bundle", to: bundle) }
      if file.text != old { try Files.write(file.text, to: path, mode: 0o644) }
    }
  }
#endif
