#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem
  import Foundation

  extension APIContext {
    /// The operations of IAM roles, which are only stored: a role cannot be assumed, so its policies grant nothing.
    var roleOperations: [AWSOperation] {
      let roles = StoredResources(service: service, kind: "role", missingCode: "NoSuchEntity", isGlobal: true)
      func reading(_ name: String, _ body: @escaping @Sendable (AWSValue) -> AWSValue) -> AWSOperation {
        AWSOperation(.iam, name, members: ["RoleName"]) { body(try roles.get($0.roleKey, for: $0)) }
      }
      func changing(
        _ name: String, _ members: [String], _ body: @escaping @Sendable (inout AWSValue, AWSRequest) throws -> Void
      ) -> AWSOperation {
        AWSOperation(.iam, name, members: ["RoleName"] + members) { request in
          try await roles.change(request.roleKey, for: request) { role, _ in
            try body(&role, request)
            return name == "UpdateRoleDescription" ? ["Role": Self.describe(role: role)] : [:]
          }
        }
      }
      let settings = ["Description", "MaxSessionDuration"]
      let update: @Sendable (inout AWSValue, AWSRequest) -> Void = { role, request in
        for member in settings where request[member] != .null { role[member] = request[member] }
      }
      return [
        AWSOperation(.iam, "CreateRole", members: ["RoleName", "Path", "AssumeRolePolicyDocument", "Tags"] + settings) {
          request in
          let (name, path) = (request.requiredText("RoleName"), request.given("Path") ?? "/")
          guard name.wholeMatch(of: /[A-Za-z0-9_+=,.@-]{1,64}/) != nil,
            path.wholeMatch(of: /\/([!-~]{1,510}\/)?/) != nil
          else {
            throw AWSError("ValidationError", "A role needs a name of up to 64 characters, and a path such as /team/.")
          }
          var role: AWSValue = [
            "RoleName": .string(name), "Path": .string(path),
            "Arn": .string("arn:aws:iam::\(Self.account):role\(path)\(name)"),
            "RoleId": .string("AROA" + UUID().uuidString.replacing("-", with: "").prefix(17)),
            "MaxSessionDuration": 3600,
            "CreateDate": AWSValue(Int(SystemClock.wallClock / 1_000_000_000)),
            "AssumeRolePolicyDocument": request["AssumeRolePolicyDocument"],
          ]
          update(&role, request)
          role["Tags"].textMembers = try request.tags()
          try await service.change { [role] in
            try roles.add(role, named: request.roleKey, for: request, duplicateCode: "EntityAlreadyExists", to: &$0)
          }
          return ["Role": Self.describe(role: role)]
        },
        reading("GetRole") { ["Role": Self.describe(role: $0)] },
        reading("ListRoleTags") { ["Tags": $0["Tags"].tagList("Key", "Value")] },
        reading("ListRolePolicies") { _ in ["PolicyNames": []] },
        reading("ListInstanceProfilesForRole") { _ in ["InstanceProfiles": []] },
        reading("ListAttachedRolePolicies") { ["AttachedPolicies": $0["Policies"].tagList("PolicyArn", "PolicyName")] },
        changing("UpdateRole", settings, update), changing("UpdateRoleDescription", ["Description"], update),
        changing("UpdateAssumeRolePolicy", ["PolicyDocument"]) {
          $0["AssumeRolePolicyDocument"] = $1["PolicyDocument"]
        },
        changing("TagRole", ["Tags"]) { try $0["Tags"].retag(adding: $1.tags()) },
        changing("UntagRole", ["TagKeys"]) { try $0["Tags"].retag(removing: $1["TagKeys"].strings ?? []) },
        changing("AttachRolePolicy", ["PolicyArn"]) { role, request in
          let arn = request.requiredText("PolicyArn")
          role["Policies"].textMembers[arn] = String(arn.split(separator: "/").last ?? "")
        },
        changing("DetachRolePolicy", ["PolicyArn"]) { $0["Policies"].textMembers[$1.requiredText("PolicyArn")] = nil },
        changing("DeleteRole", []) { role, _ in role = .null },
      ]
    }

    private static func describe(role stored: AWSValue) -> AWSValue {
      var role = stored
      role["Policies"] = .null
      role["Tags"] = stored["Tags"].tagList("Key", "Value")
      role["AssumeRolePolicyDocument"] = AWSValue(
        stored["AssumeRolePolicyDocument"].string?.addingPercentEncoding(withAllowedCharacters: .alphanumerics))
      return role
    }
  }

  extension AWSRequest {
    fileprivate var roleKey: String { requiredText("RoleName").lowercased() }
  }
#endif
