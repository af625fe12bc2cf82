#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem
  import Foundation

  extension APIContext {
    /// The keys that clients have created with `CreateKey`.
    ///
    /// They have no key material of their own: each is another name for the default key of `borealis serve --key`.
    var createdKeys: StoredResources {
      StoredResources(service: service, kind: "key", missingCode: "NotFoundException")
    }

    /// The operations of KMS keys.
    ///
    /// Operations that disable or rotate a key are left out, because all created keys share the same key material.
    var keyOperations: [AWSOperation] {
      let keys = createdKeys
      func reading(_ name: String, _ members: [String] = [], _ body: @escaping @Sendable (AWSValue) -> AWSValue)
        -> AWSOperation
      {
        AWSOperation(.kms, name, members: ["KeyId"] + members) { body(try keys.get($0.keyID, for: $0)) }
      }
      func changing(
        _ name: String, _ members: [String], _ body: @escaping @Sendable (inout AWSValue, AWSRequest) throws -> Void
      ) -> AWSOperation {
        AWSOperation(.kms, name, members: ["KeyId"] + members) { request in
          try await keys.change(request.keyID, for: request) { key, _ in try body(&key, request) }
          return [:]
        }
      }
      let creation = ["Description", "Policy", "Tags", "KeyUsage", "KeySpec", "CustomerMasterKeySpec"]
      return [
        AWSOperation(.kms, "CreateKey", members: creation) { try await createKey($0) },
        reading("DescribeKey") { ["KeyMetadata": $0["Metadata"]] },
        reading("GetKeyPolicy", ["PolicyName"]) { ["Policy": $0["Policy"], "PolicyName": "default"] },
        reading("GetKeyRotationStatus") { _ in ["KeyRotationEnabled": false] },
        reading("ListResourceTags") { ["Tags": $0["Tags"].tagList("TagKey", "TagValue"), "Truncated": false] },
        changing("PutKeyPolicy", ["Policy", "PolicyName"]) { $0["Policy"] = $1["Policy"] },
        changing("UpdateKeyDescription", ["Description"]) { $0["Metadata"]["Description"] = $1["Description"] },
        changing("TagResource", ["Tags"]) { try $0["Tags"].retag(adding: $1["Tags"].tagMap("TagKey", "TagValue")) },
        changing("UntagResource", ["TagKeys"]) { try $0["Tags"].retag(removing: $1["TagKeys"].strings ?? []) },
        AWSOperation(.kms, "ScheduleKeyDeletion", members: ["KeyId", "PendingWindowInDays"]) { request in
          try await keys.change(request.keyID, for: request) { key, catalog in
            let users = catalog.clusters + catalog.snapshots.map(\.source) + catalog.deletedClusters.map(\.record)
            if let user = users.first(where: {
              $0.annotations[attribute: "KmsKeyId"].string?.hasSuffix(request.keyID) == true
            }) {
              throw AWSError(
                "KMSInvalidStateException",
                "Deleting the key would not make the data of cluster \(user.identifier) unreadable. Delete the cluster, "
                  + "its snapshots and its retained backup first.")
            }
            defer { key = .null }
            return ["KeyId": key["Metadata"]["Arn"], "KeyState": "PendingDeletion"]
          }
        },
      ]
    }

    private func createKey(_ request: AWSRequest) async throws -> AWSValue {
      guard service.options.keys[LifecycleService.Options.defaultKey] != nil else {
        throw AWSError("UnsupportedOperationException", "The service has no key. Start it with `borealis serve --key`.")
      }
      let id = UUID().uuidString.lowercased()
      let metadata: AWSValue = [
        "KeyId": .string(id), "Arn": .string("arn:aws:kms:\(request.region):\(Self.account):key/\(id)"),
        "AWSAccountId": .string(Self.account), "CreationDate": AWSValue(Int(SystemClock.wallClock / 1_000_000_000)),
        "Description": .string(request.requiredText("Description")), "Enabled": true, "KeyState": "Enabled",
        "KeyUsage": "ENCRYPT_DECRYPT", "KeySpec": "SYMMETRIC_DEFAULT", "CustomerMasterKeySpec": "SYMMETRIC_DEFAULT",
        "Origin": "AWS_KMS", "KeyManager": "CUSTOMER", "MultiRegion": false,
      ]
      for member in ["KeyUsage", "KeySpec", "CustomerMasterKeySpec"]
      where request[member] != .null && request[member] != metadata[member] {
        throw AWSError("UnsupportedOperationException", "Only symmetric encryption keys exist. Omit \(member).")
      }
      let policy = request.given("Policy") ?? #"{"Version":"2012-10-17","Statement":[]}"#
      var key: AWSValue = ["Metadata": metadata, "Policy": .string(policy)]
      try key["Tags"].retag(adding: request["Tags"].tagMap("TagKey", "TagValue"))
      try await service.change { [key] in
        try createdKeys.add(key, named: id, for: request, duplicateCode: "AlreadyExistsException", to: &$0)
      }
      return ["KeyMetadata": metadata]
    }
  }

  extension AWSRequest {
    fileprivate var keyID: String { String(requiredText("KeyId").split(separator: "/").last ?? "") }
  }
#endif
