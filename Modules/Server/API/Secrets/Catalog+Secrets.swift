#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisParsing
  import BorealisSystem
  import Foundation

  extension Catalog {
    /// The limits for the entries of Secrets Manager, which keep the catalog small enough to rewrite with every change.
    private static let (maximumSecrets, maximumSecretBytes) = (500, 4 << 20)

    /// The secrets as JSON by Region and name.
    private var secretDocuments: [String: String] {
      get { documents["secret"] ?? [:] }
      set { documents["secret"] = newValue.isEmpty ? nil : newValue }
    }
    private static func decode(secret text: String) -> Secret? {
      (try? JSONDecoder().decode(Secret.self, from: Data(text.utf8))).flatMap { $0.hasExpired ? nil : $0 }
    }

    func secrets(in region: String) -> [Secret] {
      secretDocuments.filter { $0.key.hasPrefix("\(region):") }.values.compactMap(Self.decode(secret:)).map(settled)
    }

    /// Returns the secret with a name, an ARN, or an ARN without its random suffix.
    func secret(_ id: String, in region: String) -> Secret? {
      func named(_ name: Substring) -> Secret? {
        secretDocuments["\(region):\(name)"].flatMap(Self.decode(secret:)).map(settled)
      }
      let prefix = "arn:aws:secretsmanager:\(region):\(APIContext.account):secret:"
      guard id.hasPrefix(prefix) else { return named(id[...]) }
      let name = id.dropFirst(prefix.count)
      if let secret = named(name.dropLast(7)), secret.arn == id { return secret }
      return named(name)
    }

    /// Stores a user's secret, and purges the deleted secrets that can no longer be restored.
    mutating func put(_ secret: Secret) throws(AWSError) {
      func size(_ documents: [String: String]) -> Int { documents.values.reduce(0) { $0 + $1.utf8.count } }
      secretDocuments = secretDocuments.filter { _, text in
        !text.contains("\"expires\":") || Self.decode(secret: text) != nil
      }
      let before = secretDocuments
      store(secret)
      let after = secretDocuments
      guard after.count <= max(Self.maximumSecrets, before.count),
        secret.deleted != nil || size(after) <= max(Self.maximumSecretBytes, size(before))
      else {
        throw AWSError(
          "LimitExceededException",
          "The service stores at most \(Self.maximumSecrets) secrets with \(Self.maximumSecretBytes >> 20) MiB in "
            + "total. Delete a secret with ForceDeleteWithoutRecovery first.")
      }
    }
    mutating func remove(_ secret: Secret) { secretDocuments["\(secret.region):\(secret.name)"] = nil }

    mutating func store(_ secret: Secret) {
      var secret = secret
      secret.changed = SystemClock.wallClock
      secretDocuments["\(secret.region):\(secret.name)"] = JSONText.encode(secret)
    }

    // MARK: Master secrets

    private static func masterSecretName(of cluster: ClusterRecord) -> String { cluster.masterSecretName }
    func managedSecret(of cluster: ClusterRecord) -> Secret? {
      secret(Self.masterSecretName(of: cluster), in: cluster.region)
    }

    /// Returns the cluster whose master password a secret holds.
    func owner(of secret: Secret) -> ClusterRecord? { clusters.first { Self.masterSecretName(of: $0) == secret.name } }
    /// Returns whether the master secret has a rotation schedule, without decoding the secret's JSON.
    func hasRotationSchedule(_ cluster: ClusterRecord) -> Bool {
      secretDocuments["\(cluster.region):\(Self.masterSecretName(of: cluster))"]?.contains("\"schedule\":") == true
    }
    /// Returns a master secret with its `AWSPENDING` version made `AWSCURRENT`, if the database has that password by
    /// now.
    ///
    /// The database has a password once that password is no longer the cluster's `pendingPassword`. Until then, the
    /// secret is returned unchanged, so that its current version never has a password that does not work yet.
    private func settled(_ stored: Secret) -> Secret {
      guard stored.isManaged, let pending = stored.version(labeled: Secret.pending),
        owner(of: stored)?.pendingPassword != pending.password
      else { return stored }
      var secret = stored
      // `move` fails only for invalid or too many labels, and a master secret has only the standard labels
      // `AWSCURRENT`, `AWSPENDING` and `AWSPREVIOUS`.
      try? secret.move(Secret.current, to: pending.id)
      try? secret.move(Secret.pending, to: nil)
      return secret
    }
    /// Requests that the master secret's current password is set in the database again after a backtrack.
    ///
    /// The backtrack may have restored an older password. `backtrack` is its ID, which is recorded so that the caller
    /// makes the request only once. Nil means that the cluster lists no completed backtrack, and only clears the
    /// recorded ID.
    mutating func reapplyMasterSecret(of cluster: ClusterRecord, after backtrack: String?) {
      guard var secret = managedSecret(of: cluster), let password = secret.version(labeled: Secret.current)?.password
      else { return }
      secret.lastBacktrack = backtrack
      store(secret)
      if backtrack != nil { reapply(password: password, toCluster: cluster.id) }
    }

    /// Returns the ARN of the secret that holds a cluster's master password, if the service manages that password.
    func masterSecret(of cluster: ClusterRecord) -> String? { managedSecret(of: cluster)?.arn }

    /// Creates the master secret of a cluster or adds a version to it, and returns its ARN.
    @discardableResult
    mutating func putMasterSecret(of cluster: ClusterRecord, password: String, versionID: String? = nil) -> String {
      var secret =
        managedSecret(of: cluster) ?? Secret(region: cluster.region, name: Self.masterSecretName(of: cluster))
      let owner = APIContext.arn("cluster", cluster.identifier, region: cluster.region)
      secret.description = "The secret associated with the primary RDS DB cluster: \(owner)"
      secret.tags = ["aws:rds:primaryDBClusterArn": owner, "aws:secretsmanager:owningService": "rds"]
      let value = JSONCodec.object([("username", .string(cluster.masterUsername)), ("password", .string(password))])
      // `add` cannot fail here: callers pass an unused version ID, and a master secret has only the standard labels.
      var version = Secret.Version(string: value)
      version.id = versionID ?? version.id
      try? secret.add(version, stages: [secret.versions.isEmpty ? Secret.current : Secret.pending])
      store(secret)
      return secret.arn
    }

    mutating func removeMasterSecret(of cluster: ClusterRecord) {
      if let secret = managedSecret(of: cluster) { remove(secret) }
    }
  }
#endif
