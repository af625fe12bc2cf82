#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisService

  extension KeyScope {
    private static let restoreName: String = "RestoreDBClusterToPointInTime"
    private static let branchTag: String = "borealis:branch"

    /// Decides a request of the key, and returns the error with which it is refused, or nil if it is permitted.
    func refusal(of name: String, in service: AWSService, _ request: AWSRequest) -> AWSError? {
      let isBranching: Bool = key.role == .branches && service == .rds && name == Self.restoreName
      let rule: OperationRule? = isBranching ? .branching : .of(name, in: service)
      if let reason = reason(against: name, rule, request) {
        let action: String = "\(service.rawValue):\(name)"
        return .denied(
          in: service, "The access key \(key.name) is not authorized to perform \(action), because \(reason).")
      }
      let new: String = request.requiredText("DBClusterIdentifier").lowercased()
      let limit: Int = key.branchesMax ?? 0
      guard isBranching, ownBranches.count(where: { $0.identifier != new || $0.region != request.region }) >= limit
      else { return nil }
      return AWSError(
        "DBClusterQuotaExceededFault", "The access key \(key.name) may have \(limit) branches. Delete one first.")
    }

    private func reason(against name: String, _ rule: OperationRule?, _ request: AWSRequest) -> String? {
      guard let rule, let need = rule.need else { return "that needs a key with full access" }
      guard need <= (key.role == .branches ? .use : reachByName) else { return "its role is \(key.role.rawValue)" }
      for reference in rule.references {
        // Handlers take an empty text for an absent member, or find nothing with it.
        for text in reference.texts(in: request)
        where !text.isEmpty && reach(of: text, as: reference.kind, in: request) < reference.need ?? need {
          guard reference.kind != .forbidden else { return "\(reference.member) needs a key with full access" }
          return "its role \(key.role.rawValue) for \(key.patterns.joined(separator: ",")) does not cover the "
            + "\(reference.member) \(text.prefix(256))"
        }
      }
      let tags: [String] = request.tagKeys + (request["TagKeys"].strings ?? [])
      if let tag = tags.first(where: Self.isOperatorTag) {
        return "the tag \(tag.prefix(128)) needs a key with full access"
      }
      if name == "CreateBlueGreenDeployment" {
        let blue: String = APIContext.resource(request.requiredText("Source"), type: "cluster", region: "").name
        // A name of more than 50 characters is shortened to its first 24 before it gets the suffix of green.
        guard key.matchesAll(beginningWith: blue.count > 50 ? String(blue.prefix(24)) : blue + "-") else {
          return "its patterns do not cover the names that the copy and the former cluster get; add \(blue)-* to them"
        }
      }
      return key.role == .branches ? reasonAgainstBranches(name, request) : nil
    }
    /// Whether a tag overrides what the operator has chosen for a cluster, such as its storage limit.
    private static func isOperatorTag(_ tag: String) -> Bool {
      tag.hasPrefix("borealis:") && ![branchTag, ProxyRecord.sessionRolesTag].contains(tag)
    }

    /// Returns why a request would make a branch into something else, or would escape the limit on branches.
    private func reasonAgainstBranches(_ name: String, _ request: AWSRequest) -> String? {
      func isNamed(_ member: String, after other: String) -> Bool {
        let base: String = APIContext.resource(request.requiredText(other), type: "cluster", region: "").name
        return !base.isEmpty && request.requiredText(member).lowercased().hasPrefix(base + "-")
      }
      guard request["DeletionProtection"] != true, request.given("FinalDBSnapshotIdentifier") == nil else {
        return "its branches can have neither deletion protection nor a final snapshot"
      }
      switch name {
      case Self.restoreName:
        guard request["RestoreType"] == "copy-on-write", request.tagKeys.contains(Self.branchTag) else {
          return "it can create only branches; use `borealis branch create`"
        }
        return isNamed("DBClusterIdentifier", after: "SourceDBClusterIdentifier")
          ? nil : "the name of its branch must begin with that of the parent and a hyphen"
      case "CreateDBInstance":
        return isNamed("DBInstanceIdentifier", after: "DBClusterIdentifier")
          && request["DBInstanceClass"].string == InstanceRecord.serverlessClass
          ? nil : "its instances must be db.serverless, with a name that begins with that of the branch and a hyphen"
      default: return nil
      }
    }
  }

  extension AWSRequest {
    fileprivate var tagKeys: [String] { (self["Tags"].list ?? []).compactMap { $0["Key"].string } }
  }

  extension AWSError {
    /// Returns the error with which a service of AWS refuses a caller that lacks a permission.
    fileprivate static func denied(in service: AWSService, _ message: String) -> AWSError {
      switch service {
      case .rds, .sts, .iam, .cloudWatch: AWSError("AccessDenied", message, status: 403)
      case .ec2: AWSError("UnauthorizedOperation", message, status: 403)
      case .dataAPI: AWSError("AccessDeniedException", message, status: 403)
      case .secretsManager, .logs, .kms, .insights, .autoScaling:
        AWSError("AccessDeniedException", message, status: 400)
      }
    }
    var isDenial: Bool { ["AccessDenied", "AccessDeniedException", "UnauthorizedOperation"].contains(code) }
  }
#endif
