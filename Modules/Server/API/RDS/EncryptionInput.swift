#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    /// Returns the name of the key that a request selects, or nil if it asks for no encryption.
    ///
    /// `KmsKeyId` can be a NAME from `borealis serve --key NAME=KEY`, either alone or at the end of an alias or an ARN.
    /// It can be the ID in `--key kms:ID`. It can also be `alias/aws/rds`, or an ID that the service's KMS operation
    /// `CreateKey` has returned; both are other names for the service's default key.
    func keyName(in request: AWSRequest) throws -> String? {
      let keys = service.options.keys
      guard let id = request.given("KmsKeyId") else {
        guard request["StorageEncrypted"] == true else { return nil }
        guard !keys.isEmpty else {
          throw AWSError(
            "KMSKeyNotAccessibleFault",
            "The service has no key. Start it with `borealis serve --key`, or omit StorageEncrypted.")
        }
        return LifecycleService.Options.defaultKey
      }
      guard request["StorageEncrypted"] != false else {
        throw AWSError.rdsCombination("KmsKeyId cannot be specified for a cluster without StorageEncrypted.")
      }
      let last =
        id.hasSuffix("alias/aws/rds")
        ? LifecycleService.Options.defaultKey : String(id.split(separator: "/").last ?? "")
      guard
        let name = keys.sorted(by: { $0.key < $1.key }).first(where: { $0.value == "kms:" + id })?.key
          ?? keys[last].map({ _ in last })
          ?? (try? createdKeys.get(last, for: request)).map({ _ in LifecycleService.Options.defaultKey })
      else {
        let known = keys.keys.sorted().map { "alias/" + $0 }.joined(separator: ", ")
        throw AWSError(
          "KMSKeyNotAccessibleFault",
          "The service has no key \(id.prefix(256)). "
            + (known.isEmpty ? "Start it with --key." : "Specify one of \(known)."))
      }
      return name
    }

    /// Returns the `KmsKeyId` of a request as an ARN; `name` is the name of the key that it selects.
    func requestedARN(ofKey name: String, in request: AWSRequest) -> String {
      let id = request.requiredText("KmsKeyId")
      if id.hasPrefix("arn:") { return String(id.prefix(2048)) }
      return (try? createdKeys.get(id, for: request))?["Metadata"]["Arn"].string
        ?? "arn:aws:kms:\(request.region):\(Self.account):key/\(name)"
    }

    /// Refuses an instance request if it asks for a key or for IAM authentication that the cluster lacks.
    func checkSecurity(of cluster: ClusterRecord, agreesWith request: AWSRequest) throws {
      let name = try keyName(in: request)
      guard name == nil || name == cluster.keyName || request.given("KmsKeyId") == nil && cluster.keyName != nil else {
        throw AWSError.rdsCombination(
          "Instances have the encryption of their cluster. Omit StorageEncrypted and KmsKeyId; to change "
            + "the key, restore a snapshot with KmsKeyId.")
      }
      guard request["EnableIAMDatabaseAuthentication"] != true || cluster.acceptsIAMTokens == true else {
        throw AWSError.rdsCombination("Set EnableIAMDatabaseAuthentication on the cluster instead of its instances.")
      }
    }
  }

  extension ClusterRecord {
    /// The ARN of the cluster's key.
    ///
    /// If the request that created the cluster had an ARN as its `KmsKeyId`, that ARN is used. Otherwise, an ARN is
    /// built from the key's name.
    var keyARN: AWSValue {
      let given = annotations[attribute: "KmsKeyId"].string.flatMap { $0.hasPrefix("arn:") ? $0 : nil }
      return AWSValue(keyName.map { given ?? "arn:aws:kms:\(region):\(APIContext.account):key/\($0)" })
    }
  }
#endif
