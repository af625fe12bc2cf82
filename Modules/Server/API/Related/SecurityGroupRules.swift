#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem
  import Foundation

  /// The rules of an EC2 security group.
  ///
  /// Each is stored as the API's `SecurityGroupRule` structure, except that its tags are a map from key to value.
  struct SecurityGroupRules {
    /// The fields that make a rule unique in its group.
    private static let identity = [
      "isEgress", "ipProtocol", "fromPort", "toPort", "cidrIpv4", "cidrIpv6", "referencedGroupInfo",
    ]

    private(set) var all: [AWSValue]
    private let group: AWSValue
    private let region: String

    init(of group: AWSValue, region: String) {
      all = group["rules"].list ?? []
      self.group = group["groupId"]
      self.region = region
    }
    static func newID(_ prefix: String) -> String {
      prefix + "-" + UUID().uuidString.lowercased().replacing("-", with: "").suffix(17)
    }
    static func index(of id: String, in rules: [AWSValue]) throws -> Int {
      if let index = rules.firstIndex(where: { $0["securityGroupRuleId"].string == id }) { return index }
      throw AWSError("InvalidSecurityGroupRuleId.NotFound", "The rule \(id.prefix(64)) does not exist.")
    }

    /// The networks that may open TCP connections.
    ///
    /// A rule whose source is another security group admits nothing, because it refers to that group's EC2 instances,
    /// and Borealis has none.
    var admitted: [SecurityGroupRecord.Rule] {
      all.compactMap { rule in
        guard rule["isEgress"] == false, let written = rule["cidrIpv4"].string ?? rule["cidrIpv6"].string,
          let network = NetworkRange(written)?.description
        else {
          return nil
        }
        if rule["ipProtocol"] == "-1" { return .init(network: network, ports: 0...65535) }
        guard rule["ipProtocol"] == "tcp", let first = rule["fromPort"].int, let last = rule["toPort"].int else {
          return nil
        }
        return .init(network: network, ports: first...last)
      }
    }
    /// Returns the rules of one direction as `IpPermission` structures.
    func permissions(isEgress: Bool) -> AWSValue {
      .list(
        all.filter { $0["isEgress"].bool == isEgress }.map { rule in
          var permission: AWSValue = ["ipProtocol": rule["ipProtocol"]]
          for port in ["fromPort", "toPort"] where rule["ipProtocol"] != "-1" { permission[port] = rule[port] }
          let sources = [
            ("ipRanges", "cidrIp", rule["cidrIpv4"]), ("ipv6Ranges", "cidrIpv6", rule["cidrIpv6"]),
            ("groups", "groupId", rule["referencedGroupInfo"]["groupId"]),
          ]
          for (list, member, source) in sources {
            permission[list] = source == .null ? [] : [.object([member: source, "description": rule["description"]])]
          }
          return permission
        })
    }

    mutating func authorize(_ request: AWSRequest, isEgress: Bool) throws -> AWSValue {
      let added = try rules(in: request, isEgress: isEgress).map { described in
        var rule = described
        let id = Self.newID("sgr")
        rule["securityGroupRuleId"] = .string(id)
        rule["securityGroupRuleArn"] = .string("arn:aws:ec2:\(region):\(APIContext.account):security-group-rule/\(id)")
        try rule["tags"].retag(adding: request.specifiedTags)
        guard position(of: rule) == nil else {
          throw AWSError("InvalidPermission.Duplicate", "The rule already exists.")
        }
        guard all.count < 120 else {
          throw AWSError("RulesPerSecurityGroupLimitExceeded", "A group can have 120 rules. Use a second group.")
        }
        all.append(rule)
        return rule.withTagSet
      }
      return ["return": true, "securityGroupRuleSet": .list(added)]
    }
    mutating func revoke(_ request: AWSRequest, isEgress: Bool) throws -> AWSValue {
      for id in request["SecurityGroupRuleId"].strings ?? [] { all.remove(at: try Self.index(of: id, in: all)) }
      for rule in try rules(in: request, isEgress: isEgress) {
        guard let index = position(of: rule) else {
          throw AWSError("InvalidPermission.NotFound", "The group has no such rule, so nothing was removed.")
        }
        all.remove(at: index)
      }
      return ["return": true]
    }
    mutating func modify(_ request: AWSRequest) throws -> AWSValue {
      for update in request["SecurityGroupRule"].list ?? [] {
        let index = try Self.index(of: update["SecurityGroupRuleId"].string ?? "", in: all)
        var new = try rule(update["SecurityGroupRule"], isEgress: all[index]["isEgress"] == true)
        for member in ["securityGroupRuleId", "securityGroupRuleArn", "tags"] { new[member] = all[index][member] }
        all[index] = new
      }
      return ["return": true]
    }
    /// Replaces the descriptions of rules; a rule that the request names without a description loses its own.
    mutating func describe(_ request: AWSRequest, isEgress: Bool) throws -> AWSValue {
      let (byID, byValue) = (
        request["SecurityGroupRuleDescription"].list ?? [], try rules(in: request, isEgress: isEgress)
      )
      guard !byID.isEmpty || !byValue.isEmpty else {
        throw AWSError(
          "MissingParameter", "The request names no rule. Specify IpPermissions or SecurityGroupRuleDescriptions.")
      }
      for update in byID {
        let index = try Self.index(of: update["SecurityGroupRuleId"].string ?? "", in: all)
        guard all[index]["isEgress"].bool == isEgress, update["Description"].string?.utf8.count ?? 0 <= 255 else {
          throw AWSError.rdsValue(
            "This operation needs an \(isEgress ? "egress" : "ingress") rule, and a description of at most 255 bytes.")
        }
        all[index]["description"] = update["Description"]
      }
      for rule in byValue {
        guard let index = position(of: rule) else {
          throw AWSError("InvalidPermission.NotFound", "The group has no such rule, so nothing was changed.")
        }
        all[index]["description"] = rule["description"]
      }
      return ["return": true]
    }

    private func position(of rule: AWSValue) -> Int? {
      all.firstIndex { one in Self.identity.allSatisfy { one[$0] == rule[$0] } }
    }
    /// The top-level fields that, together with `CidrIp`, describe one rule in a request without `IpPermissions`.
    static let portMembers = ["IpProtocol", "FromPort", "ToPort"]
    /// Returns one rule for each source in a request's `IpPermissions`, and one for its top-level `CidrIp` if it has
    /// that.
    private func rules(in request: AWSRequest, isEgress: Bool) throws -> [AWSValue] {
      let kinds = [
        ("IpRanges", "CidrIp", "CidrIpv4"), ("Ipv6Ranges", "CidrIpv6", "CidrIpv6"),
        ("Groups", "GroupId", "ReferencedGroupId"), ("PrefixListIds", "PrefixListId", "PrefixListId"),
      ]
      var own: AWSValue = ["IpRanges": .list(request.given("CidrIp").map { [["CidrIp": .string($0)]] } ?? [])]
      for member in Self.portMembers { own[member] = request[member] }
      return try ((request["IpPermissions"].list ?? []) + [own]).flatMap { permission in
        try kinds.flatMap { list, member, name in
          try (permission[list].list ?? []).map { source in
            var described = permission
            described[name] = source[member]
            described["Description"] = source["Description"]
            return try rule(described, isEgress: isEgress)
          }
        }
      }
    }
    /// Checks a `SecurityGroupRuleRequest` structure, and returns its rule.
    private func rule(_ given: AWSValue, isEgress: Bool) throws -> AWSValue {
      let written = given["IpProtocol"].string?.lowercased() ?? ""
      let name = ["6": "tcp", "17": "udp", "1": "icmp", "all": "-1"][written] ?? written
      let (first, last) = name == "-1" ? (-1, -1) : (given["FromPort"].int ?? -1, given["ToPort"].int ?? -1)
      guard name.wholeMatch(of: /tcp|udp|icmp|icmpv6|-1|[0-9]{1,3}/) != nil,
        name != "tcp" || (0 <= first && first <= last && last <= 65535),
        given["Description"].string?.utf8.count ?? 0 <= 255
      else {
        throw AWSError.rdsValue(
          "A rule needs a protocol such as tcp, a range of ports, and a description of at most 255 bytes.")
      }
      var rule: AWSValue = [
        "groupId": group, "groupOwnerId": .string(APIContext.account), "isEgress": .bool(isEgress),
        "ipProtocol": .string(name), "fromPort": AWSValue(first), "toPort": AWSValue(last),
        "description": given["Description"],
      ]
      let sources = ["CidrIpv4", "CidrIpv6", "ReferencedGroupId"].filter { given[$0].string?.isEmpty == false }
      guard sources.count == 1, let source = given[sources[0]].string, source.utf8.count <= 255,
        sources[0] == "ReferencedGroupId"
          || NetworkRange(source) != nil && source.contains(":") == (sources[0] == "CidrIpv6")
      else {
        throw AWSError.rdsValue(
          "A rule needs one network such as 10.0.1.0/24, or one group. Prefix lists are not supported.")
      }
      switch sources[0] {
      case "CidrIpv4": rule["cidrIpv4"] = .string(source)
      case "CidrIpv6": rule["cidrIpv6"] = .string(source)
      default: rule["referencedGroupInfo"] = ["groupId": .string(source), "userId": .string(APIContext.account)]
      }
      return rule
    }
  }
#endif
