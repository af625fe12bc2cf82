#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem
  import Foundation

  // A security group is stored as EC2's `SecurityGroup` structure, plus a map `tags` and a list `rules`.
  extension APIContext {
    private var groups: StoredResources {
      StoredResources(service: service, kind: "security group", missingCode: "InvalidGroup.NotFound")
    }

    /// The operations of EC2 for the security groups and the Availability Zones of clusters.
    var ec2Operations: [AWSOperation] {
      let listing = ["Filter", "MaxResults"]
      let rules = ["GroupId", "IpPermissions", "CidrIp"] + SecurityGroupRules.portMembers
      let (adding, removing) = (rules + ["TagSpecification"], rules + ["SecurityGroupRuleId"])
      let describing = ["GroupId", "IpPermissions", "SecurityGroupRuleDescription"]
      func changing(
        _ name: String, _ members: [String],
        _ body: @escaping @Sendable (inout SecurityGroupRules, AWSRequest) throws -> AWSValue
      ) -> AWSOperation {
        AWSOperation(.ec2, name, members: members) { request in
          let id = request.requiredText("GroupId")
          return try await groups.change(id, for: request) { group, catalog in
            var rules = SecurityGroupRules(of: group, region: request.region)
            let output = try body(&rules, request)
            group["rules"] = .list(rules.all)
            catalog.setRules(rules.admitted, ofSecurityGroup: id, in: request.region)
            return output
          }
        }
      }
      return [
        AWSOperation(
          .ec2, "CreateSecurityGroup", members: ["GroupName", "GroupDescription", "VpcId", "TagSpecification"]
        ) {
          try await createSecurityGroup($0)
        },
        AWSOperation(.ec2, "DeleteSecurityGroup", members: ["GroupId"]) { try await deleteSecurityGroup($0) },
        AWSOperation(.ec2, "DescribeSecurityGroups", members: listing + ["GroupId"]) { request in
          let named = try request["GroupId"].strings?.map { try groups.get($0, for: request) }
          let members = ["group-id": "groupId", "group-name": "groupName", "vpc-id": "vpcId"]
          let found = try request.selection(from: named ?? groups.all(for: request), by: members)
          return ["securityGroupInfo": .list(found.map { Self.describe(securityGroup: $0, region: request.region) })]
        },
        AWSOperation(.ec2, "DescribeSecurityGroupRules", members: listing + ["SecurityGroupRuleId"]) { request in
          let all = groups.all(for: request).flatMap { $0["rules"].list ?? [] }
          let named = try request["SecurityGroupRuleId"].strings?.map {
            all[try SecurityGroupRules.index(of: $0, in: all)]
          }
          let members = ["group-id": "groupId", "security-group-rule-id": "securityGroupRuleId"]
          return [
            "securityGroupRuleSet": .list(try request.selection(from: named ?? all, by: members).map(\.withTagSet))
          ]
        },
        changing("AuthorizeSecurityGroupIngress", adding) { try $0.authorize($1, isEgress: false) },
        changing("AuthorizeSecurityGroupEgress", adding) { try $0.authorize($1, isEgress: true) },
        changing("RevokeSecurityGroupIngress", removing) { try $0.revoke($1, isEgress: false) },
        changing("RevokeSecurityGroupEgress", removing) { try $0.revoke($1, isEgress: true) },
        changing("ModifySecurityGroupRules", ["GroupId", "SecurityGroupRule"]) { try $0.modify($1) },
        changing("UpdateSecurityGroupRuleDescriptionsIngress", describing) { try $0.describe($1, isEgress: false) },
        changing("UpdateSecurityGroupRuleDescriptionsEgress", describing) { try $0.describe($1, isEgress: true) },
        AWSOperation(.ec2, "CreateTags", members: ["ResourceId", "Tag"]) { try await retag($0, removes: false) },
        AWSOperation(.ec2, "DeleteTags", members: ["ResourceId", "Tag"]) { try await retag($0, removes: true) },
        // Clients list a security group's network interfaces before they delete the group, so this operation exists
        // although its list is always empty.
        AWSOperation(.ec2, "DescribeNetworkInterfaces", members: listing) { _ in ["networkInterfaceSet": []] },
        AWSOperation(.ec2, "DescribeAvailabilityZones", members: ["Filter", "AllAvailabilityZones"]) { request in
          let zones = ["a", "b", "c"].map { letter -> AWSValue in
            [
              "zoneName": .string(request.region + letter), "zoneId": .string("\(request.region)-\(letter)"),
              "regionName": .string(request.region), "groupName": .string(request.region), "zoneState": "available",
              "optInStatus": "opt-in-not-required", "zoneType": "availability-zone",
            ]
          }
          let members = [
            "opt-in-status": "optInStatus", "state": "zoneState", "zone-name": "zoneName", "zone-type": "zoneType",
          ]
          return ["availabilityZoneInfo": .list(try request.selection(from: zones, by: members))]
        },
      ]
    }

    private func createSecurityGroup(_ request: AWSRequest) async throws -> AWSValue {
      let id = SecurityGroupRules.newID("sg")
      let texts = ["GroupName", "GroupDescription", "VpcId"].map(request.requiredText)
      guard !texts[0].isEmpty, texts.allSatisfy({ $0.utf8.count <= 255 }) else {
        throw AWSError.rdsValue(
          "A security group needs a name, and its name, description and VPC can have 255 bytes each.")
      }
      var group: AWSValue = [
        "groupId": .string(id), "groupName": request["GroupName"], "groupDescription": request["GroupDescription"],
        "vpcId": request["VpcId"], "ownerId": .string(Self.account),
        "securityGroupArn": .string("arn:aws:ec2:\(request.region):\(Self.account):security-group/\(id)"),
      ]
      try group["tags"].retag(adding: request.specifiedTags)
      var rules = SecurityGroupRules(of: group, region: request.region)
      let everywhere: AWSValue = ["IpProtocol": "-1", "IpRanges": [["CidrIp": "0.0.0.0/0"]]]
      _ = try rules.authorize(
        AWSRequest(region: request.region, input: ["IpPermissions": [everywhere]]), isEgress: true)
      group["rules"] = .list(rules.all)
      try await service.change { [group] catalog in
        let others = groups.all(for: request, in: catalog)
        guard !others.contains(where: { $0["groupName"] == group["groupName"] && $0["vpcId"] == group["vpcId"] }) else {
          throw AWSError(
            "InvalidGroup.Duplicate", "The security group \(texts[0]) already exists. Choose another name.")
        }
        try groups.add(group, named: id, for: request, duplicateCode: "InvalidGroup.Duplicate", to: &catalog)
        catalog.setRules([], ofSecurityGroup: id, in: request.region)
      }
      return [
        "groupId": .string(id), "securityGroupArn": group["securityGroupArn"], "tagSet": group.withTagSet["tagSet"],
      ]
    }

    private func deleteSecurityGroup(_ request: AWSRequest) async throws -> AWSValue {
      let id = request.requiredText("GroupId")
      return try await groups.change(id, for: request) { group, catalog in
        if let user = catalog.clusters(using: try catalog.securityGroup(id, in: request.region)).first {
          throw AWSError(
            "DependencyViolation", "Cluster \(user.identifier) uses the group \(id). Give it another group first.")
        }
        catalog.setRules(nil, ofSecurityGroup: id, in: request.region)
        group = .null
        return ["return": true, "groupId": .string(id)]
      }
    }

    private func retag(_ request: AWSRequest, removes: Bool) async throws -> AWSValue {
      let tags = request["Tag"].tagMap("Key", "Value")
      for id in request["ResourceId"].strings ?? [] {
        let rule = groups.all(for: request).flatMap { $0["rules"].list ?? [] }.first {
          $0["securityGroupRuleId"].string == id
        }
        try await groups.change(rule?["groupId"].string ?? id, for: request) { group, _ in
          func change(_ value: inout AWSValue) throws {
            let keys = request["Tag"] == .null ? Array(value["tags"].textMembers.keys) : Array(tags.keys)
            try value["tags"].retag(adding: removes ? [:] : tags, removing: removes ? keys : [])
          }
          guard rule != nil, var rules = group["rules"].list else { return try change(&group) }
          let index = try SecurityGroupRules.index(of: id, in: rules)
          try change(&rules[index])
          group["rules"] = .list(rules)
        }
      }
      return [:]
    }

    private static func describe(securityGroup stored: AWSValue, region: String) -> AWSValue {
      let rules = SecurityGroupRules(of: stored, region: region)
      var group = stored.withTagSet
      group["rules"] = .null
      group["ipPermissions"] = rules.permissions(isEgress: false)
      group["ipPermissionsEgress"] = rules.permissions(isEgress: true)
      return group
    }
  }

  extension AWSValue {
    /// A stored group or rule with its tags in the form of a response.
    var withTagSet: AWSValue {
      var value = self
      value["tagSet"] = self["tags"].tagList("key", "value")
      value["tags"] = .null
      return value
    }
  }

  extension AWSRequest {
    /// The tags for the resources that a request to EC2 creates.
    var specifiedTags: [String: String] {
      AWSValue.list((self["TagSpecification"].list ?? []).flatMap { $0["Tag"].list ?? [] }).tagMap("Key", "Value")
    }
    /// Returns the items that pass the filters of a request; `members` maps each filter name to the field that it
    /// tests.
    fileprivate func selection(from items: [AWSValue], by members: [String: String]) throws -> [AWSValue] {
      try (self["Filter"].list ?? []).reduce(items) { items, filter in
        let (name, values) = (filter["Name"].string ?? "", filter["Value"].list ?? [])
        if name.hasPrefix("tag:") { return items.filter { values.contains($0["tags"][String(name.dropFirst(4))]) } }
        guard let member = members[name] else {
          throw AWSError.rdsValue(
            "The filter \(name.prefix(64)) is not supported. Use \(members.keys.sorted().joined(separator: ", ")).")
        }
        return items.filter { values.contains($0[member]) }
      }
    }
  }
#endif
