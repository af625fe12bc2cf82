#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    func listSecrets(_ request: AWSRequest) throws -> AWSValue {
      var secrets = service.catalog.secrets(in: request.region).sorted { ($0.created, $0.name) < ($1.created, $1.name) }
      secrets.removeAll { secret in !request.sees { $0.reach(of: secret) } }
      if request["IncludePlannedDeletion"] != true { secrets.removeAll { $0.deleted != nil } }
      if request["SortOrder"] == "desc" { secrets.reverse() }
      for filter in request["Filters"].list ?? [] {
        let values = filter["Values"].strings ?? []
        let (excluded, included) = (values.filter { $0.hasPrefix("!") }, values.filter { !$0.hasPrefix("!") })
        secrets = try secrets.filter { secret in
          let texts = try secret.texts(forFilter: filter["Key"].string ?? "")
          func matches(_ prefix: String) -> Bool { texts.contains { $0.hasPrefix(prefix) } }
          return (included.isEmpty || included.contains(where: matches))
            && !excluded.contains { matches(String($0.dropFirst())) }
        }
      }
      return .object(
        try request.secretPage(secrets.map { $0.summary(stagesAs: "SecretVersionsToStages") }, as: "SecretList"))
    }

    func listSecretVersions(_ request: AWSRequest) throws -> AWSValue {
      let secret = try request.secret(in: service.catalog)
      let versions = secret.versions.filter { !$0.stages.isEmpty || request["IncludeDeprecated"] == true }
      return secret.identity(with: try request.secretPage(versions.map(\.summary), as: "Versions"))
    }
  }

  extension AWSRequest {
    /// Returns the part of a list that `NextToken` and `MaxResults` select.
    fileprivate func secretPage(_ items: [AWSValue], as member: String) throws(AWSError) -> [String: AWSValue] {
      let count = self["MaxResults"].int ?? 100
      guard (1...100).contains(count) else { throw .invalidSecretParameter("MaxResults must be from 1 to 100.") }
      guard let start = Int(self["NextToken"].string ?? "0"), start >= 0 else {
        throw AWSError("InvalidNextTokenException", "NextToken is invalid. Use the one from the previous response.")
      }
      let rest = items.dropFirst(start)
      var page = [member: AWSValue.list(Array(rest.prefix(count)))]
      if rest.count > count { page["NextToken"] = .string(String(start + count)) }
      return page
    }
  }

  extension Secret {
    /// The fields that identify the secret in most responses.
    var identity: AWSValue { ["ARN": .string(arn), "Name": .string(name)] }

    func identity(with members: [String: AWSValue]) -> AWSValue {
      members.reduce(into: identity) { $0[$1.key] = $1.value }
    }

    /// Describes the secret without its values.
    ///
    /// `member` is the name of the field that lists the staging labels of each version, such as `AWSCURRENT`. AWS names
    /// that field differently in different operations.
    func summary(stagesAs member: String) -> AWSValue {
      let stages = versions.filter { !$0.stages.isEmpty }.map { ($0.id, AWSValue($0.stages)) }
      let tagList = tags.sorted { $0.key < $1.key }.map {
        ["Key": .string($0.key), "Value": .string($0.value)] as AWSValue
      }
      return identity(with: [
        "Description": AWSValue(description), "CreatedDate": AWSValue(nanoseconds: created),
        "LastChangedDate": AWSValue(nanoseconds: changed), "DeletedDate": AWSValue(nanoseconds: deleted),
        "OwningService": isManaged ? "rds" : .null, "RotationEnabled": .bool(schedule != nil),
        "RotationRules": schedule?.rules ?? .null, "NextRotationDate": AWSValue(nanoseconds: nextRotation),
        "Tags": .list(tagList),
        member: .object(Dictionary(stages) { first, _ in first }),
      ])
    }

    fileprivate func texts(forFilter key: String) throws(AWSError) -> [String] {
      switch key {
      case "name": [name]
      case "description": [description ?? ""]
      case "tag-key": Array(tags.keys)
      case "tag-value": Array(tags.values)
      case "owning-service": isManaged ? ["rds"] : []
      case "primary-region": [region]
      case "all": [name, description ?? ""] + Array(tags.keys) + Array(tags.values)
      default: throw .invalidSecretParameter("The filter key \(key) is unknown. Use name, tag-key or all, for example.")
      }
    }
  }

  extension Secret.Version {
    var summary: AWSValue {
      [
        "VersionId": .string(id), "VersionStages": stages.isEmpty ? .null : AWSValue(stages),
        "CreatedDate": AWSValue(nanoseconds: created),
      ]
    }
  }
#endif
