#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem
  import Foundation

  extension APIContext {
    /// The operations of Secrets Manager.
    var secretOperations: [AWSOperation] {
      func operation(_ name: String, _ members: [String], _ handler: @escaping AWSOperation.Handler) -> AWSOperation {
        AWSOperation(.secretsManager, name, members: members, handler: handler)
      }
      let value = ["ClientRequestToken", "SecretString", "SecretBinary"]
      return [
        operation("CreateSecret", ["Name", "Description", "KmsKeyId", "Tags"] + value) { try await createSecret($0) },
        operation("UpdateSecret", ["SecretId", "Description", "KmsKeyId"] + value) { try await updateSecret($0) },
        operation("PutSecretValue", ["SecretId", "VersionStages"] + value) { try await putSecretValue($0) },
        operation("UpdateSecretVersionStage", ["SecretId", "VersionStage", "RemoveFromVersionId", "MoveToVersionId"]) {
          try await updateVersionStage($0)
        },
        operation("DeleteSecret", ["SecretId", "RecoveryWindowInDays", "ForceDeleteWithoutRecovery"]) {
          try await deleteSecret($0)
        },
        operation("RestoreSecret", ["SecretId"]) { request in
          try await changeSecret(request, evenIfDeleted: true) { ($0.deleted, $0.expires) = (nil, nil) }.identity
        },
        operation("TagResource", ["SecretId", "Tags"]) { request in
          try await changeSecret(request) { try $0.addTags(of: request) }
          return [:]
        },
        operation("UntagResource", ["SecretId", "TagKeys"]) { request in
          try await changeSecret(request) { for key in request["TagKeys"].strings ?? [] { $0.tags[key] = nil } }
          return [:]
        },
        operation("DescribeSecret", ["SecretId"]) {
          try $0.secret(in: service.catalog).summary(stagesAs: "VersionIdsToStages")
        },
        operation("GetResourcePolicy", ["SecretId"]) { try $0.secret(in: service.catalog).identity },
        operation("GetSecretValue", ["SecretId", "VersionId", "VersionStage"]) { try secretValue($0) },
        operation("ListSecretVersionIds", ["SecretId", "IncludeDeprecated", "MaxResults", "NextToken"]) {
          try listSecretVersions($0)
        },
        operation("ListSecrets", ["IncludePlannedDeletion", "Filters", "SortOrder", "MaxResults", "NextToken"]) {
          try listSecrets($0)
        },
      ]
    }

    private func createSecret(_ request: AWSRequest) async throws -> AWSValue {
      let name = request["Name"].string ?? ""
      guard (1...512).contains(name.utf8.count),
        name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "/_+=.@-".contains($0)) })
      else { throw AWSError.invalidSecretParameter("A name must have 1 to 512 letters, digits or any of /_+=.@-") }
      let version = try request.secretVersion()
      return try await service.change { catalog in
        var secret = Secret(region: request.region, name: name)
        if let known = catalog.secret(name, in: request.region) {
          guard known.deleted == nil else {
            throw AWSError(
              "InvalidRequestException",
              "You can't create this secret because a secret with this name is already scheduled for deletion.")
          }
          // If the secret already has this version ID, the request counts as a retry of the one that created the
          // secret.
          guard let version, known.versions.contains(where: { $0.id == version.id }) else {
            throw AWSError("ResourceExistsException", "The operation failed because the secret \(name) already exists.")
          }
          secret = known
        } else {
          try secret.applySettings(of: request)
          try secret.addTags(of: request)
        }
        if let version { try secret.add(version) }
        try catalog.put(secret)
        return secret.identity(with: ["VersionId": AWSValue(version?.id)])
      }
    }

    private func updateSecret(_ request: AWSRequest) async throws -> AWSValue {
      let version = try request.secretVersion()
      let secret = try await changeSecret(request) { secret in
        try secret.applySettings(of: request)
        if let version { try secret.add(version) }
      }
      return secret.identity(with: ["VersionId": AWSValue(version?.id)])
    }

    private func putSecretValue(_ request: AWSRequest) async throws -> AWSValue {
      guard let version = try request.secretVersion() else {
        throw AWSError("InvalidRequestException", "You must provide either SecretString or SecretBinary.")
      }
      let stages = request["VersionStages"].strings ?? []
      let secret = try await changeSecret(request) {
        try $0.add(version, stages: stages.isEmpty ? [Secret.current] : stages)
      }
      let labels = secret.versions.first { $0.id == version.id }?.stages
      return secret.identity(with: ["VersionId": .string(version.id), "VersionStages": AWSValue(labels)])
    }

    private func updateVersionStage(_ request: AWSRequest) async throws -> AWSValue {
      let stage = request["VersionStage"].string ?? ""
      let (source, target) = (request["RemoveFromVersionId"].string, request["MoveToVersionId"].string)
      return try await changeSecret(request) { secret in
        let holder = secret.version(labeled: stage)?.id
        guard holder == source || source == nil && holder == target else {
          throw AWSError.invalidSecretParameter(
            "The label \(stage) is attached to \(holder ?? "no version"). RemoveFromVersionId must match that.")
        }
        guard target != nil || stage != Secret.current else {
          throw AWSError.invalidSecretParameter("AWSCURRENT cannot be removed. Move it with MoveToVersionId instead.")
        }
        guard target == nil || secret.versions.contains(where: { $0.id == target }) else {
          throw AWSError.noSecretVersion
        }
        try secret.move(stage, to: target)
      }.identity
    }

    private func deleteSecret(_ request: AWSRequest) async throws -> AWSValue {
      let (isForced, days) = (request["ForceDeleteWithoutRecovery"] == true, request["RecoveryWindowInDays"].int)
      guard days.map({ !isForced && (7...30).contains($0) }) ?? true else {
        throw AWSError.invalidSecretParameter(
          "RecoveryWindowInDays must be from 7 to 30, and cannot be combined with ForceDeleteWithoutRecovery.")
      }
      let now = SystemClock.wallClock
      guard isForced else {
        let secret = try await changeSecret(request, evenIfDeleted: true) { secret in
          guard secret.deleted == nil else { return }
          (secret.deleted, secret.expires) = (now, now + UInt64(days ?? 30) * 86_400_000_000_000)
        }
        return secret.identity(with: ["DeletionDate": AWSValue(nanoseconds: secret.expires)])
      }
      return try await service.change { catalog in
        let date: [String: AWSValue] = ["DeletionDate": AWSValue(nanoseconds: now)]
        guard let secret = try? request.secret(in: catalog) else { return .object(date) }
        try secret.checkNotManaged()
        catalog.remove(secret)
        return secret.identity(with: date)
      }
    }

    private func secretValue(_ request: AWSRequest) throws -> AWSValue {
      let secret = try request.secret(in: service.catalog)
      try secret.checkNotDeleted()
      let id = request["VersionId"].string
      let stage = request["VersionStage"].string ?? (id == nil ? Secret.current : nil)
      let version = secret.versions.first { (id == nil || $0.id == id) && stage.map($0.stages.contains) != false }
      guard let version else { throw AWSError.noSecretVersion }
      var output = secret.identity(with: version.summary.object ?? [:])
      output["SecretString"] = AWSValue(version.string)
      output["SecretBinary"] = version.binary.map { .blob(Array($0)) } ?? .null
      return output
    }

    /// Changes the secret that a request names and returns it, or throws if it is a master secret.
    @discardableResult
    private func changeSecret(
      _ request: AWSRequest, evenIfDeleted: Bool = false, _ change: @escaping @Sendable (inout Secret) throws -> Void
    ) async throws -> Secret {
      try await service.change { catalog in
        var secret = try request.secret(in: catalog)
        try secret.checkNotManaged()
        if !evenIfDeleted { try secret.checkNotDeleted() }
        try change(&secret)
        try catalog.put(secret)
        return secret
      }
    }
  }

  extension AWSRequest {
    /// Returns the secret that `SecretId` names.
    func secret(in catalog: Catalog) throws(AWSError) -> Secret {
      if let secret = catalog.secret(self["SecretId"].string ?? "", in: region) { return secret }
      throw AWSError("ResourceNotFoundException", "Secrets Manager can't find the specified secret.")
    }

    /// Returns the new version that the request carries, if any.
    fileprivate func secretVersion() throws(AWSError) -> Secret.Version? {
      var version = Secret.Version(
        string: self["SecretString"].string, binary: self["SecretBinary"].blob.map { Data($0) })
      guard let size = version.string?.utf8.count ?? version.binary?.count else { return nil }
      version.id = self["ClientRequestToken"].string ?? version.id
      guard version.string == nil || version.binary == nil else {
        throw .invalidSecretParameter("Specify either SecretString or SecretBinary, but not both.")
      }
      guard size <= 65536 else { throw .invalidSecretParameter("The value of a secret can have at most 65536 bytes.") }
      guard (32...64).contains(version.id.utf8.count) else {
        throw .invalidSecretParameter("ClientRequestToken must have 32 to 64 characters.")
      }
      return version
    }
  }

  extension Secret {
    fileprivate func checkNotManaged() throws(AWSError) {
      guard isManaged else { return }
      throw AWSError(
        "InvalidRequestException",
        "The secret \(name) is managed by its DB cluster and cannot be changed or deleted directly. "
          + "Use ModifyDBCluster or DeleteDBCluster.")
    }

    fileprivate mutating func applySettings(of request: AWSRequest) throws(AWSError) {
      guard request["KmsKeyId"].string?.isEmpty != false else {
        throw .invalidSecretParameter(
          "KmsKeyId is not supported; the default key of the service, if it has one, encrypts all secrets.")
      }
      guard let text = request["Description"].string else { return }
      guard text.unicodeScalars.count <= 2048 else {
        throw .invalidSecretParameter("A description can have at most 2048 characters.")
      }
      description = text.isEmpty ? nil : text
    }

    fileprivate mutating func addTags(of request: AWSRequest) throws(AWSError) {
      for tag in request["Tags"].list ?? [] {
        let (key, value) = (tag["Key"].string ?? "", tag["Value"].string ?? "")
        tags[key] = value
        guard (1...128).contains(key.unicodeScalars.count), !key.hasPrefix("aws:"), value.unicodeScalars.count <= 256,
          tags.count <= 50
        else {
          throw .invalidSecretParameter(
            "A secret can have 50 tags. A key must have 1 to 128 characters and must not begin with aws:, and a "
              + "value can have 256 characters.")
        }
      }
    }
  }

  extension AWSError {
    static func invalidSecretParameter(_ message: String) -> AWSError { AWSError("InvalidParameterException", message) }
    fileprivate static let noSecretVersion = AWSError(
      "ResourceNotFoundException", "Secrets Manager can't find the specified secret value for that version or label.")
  }
#endif
