#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    /// The operations of subnet groups, which are stored and returned but have no effect on addresses.
    var subnetGroupOperations: [AWSOperation] {
      let name = "DBSubnetGroupName"
      let settings = [name, "DBSubnetGroupDescription", "SubnetIds"]
      return [
        AWSOperation(.rds, "CreateDBSubnetGroup", members: settings + ["Tags"]) { try await createSubnetGroup($0) },
        AWSOperation(.rds, "ModifyDBSubnetGroup", members: settings) { request in
          try await service.change { catalog in
            var group = try catalog.ownSubnetGroup(request.subnetGroupName, region: request.region)
            try group.setSubnets(from: request)
            catalog[subnetGroup: request.subnetGroupName, request.region] = group
            return ["DBSubnetGroup": Self.describe(subnetGroup: group, region: request.region)]
          }
        },
        AWSOperation(.rds, "DeleteDBSubnetGroup", members: [name]) { try await deleteSubnetGroup($0) },
        AWSOperation(.rds, "DescribeDBSubnetGroups", members: [name, "Filters", "MaxRecords", "Marker"]) { request in
          _ = try request.filters(allowing: [])
          let (catalog, prefix) = (service.catalog, request.region + "/")
          let own = catalog.documents[Catalog.subnetGroups, default: [:]].keys.filter { $0.hasPrefix(prefix) }
          let all = ["default"] + own.map { String($0.dropFirst(prefix.count)) }
          return try request.page(
            request[name] == .null ? all : [request.subnetGroupName], as: "DBSubnetGroups", key: \.self
          ) { Self.describe(subnetGroup: try catalog.subnetGroup($0, region: request.region), region: request.region) }
        },
      ]
    }

    /// Returns whether a Region has a subnet group; each has one named `default`.
    func hasSubnetGroup(_ name: String, region: String) -> Bool {
      (try? service.catalog.subnetGroup(name.lowercased(), region: region)) != nil
    }

    private func createSubnetGroup(_ request: AWSRequest) async throws -> AWSValue {
      let name = request.subnetGroupName
      guard name.wholeMatch(of: /[a-z0-9._ -]{1,255}/) != nil else {
        throw AWSError(
          "InvalidParameterValue",
          "'\(name)' is not a valid name for a subnet group; use up to 255 letters, digits, periods, underscores, "
            + "spaces and hyphens.")
      }
      return try await service.change { catalog in
        guard (try? catalog.subnetGroup(name, region: request.region)) == nil else {
          throw AWSError("DBSubnetGroupAlreadyExists", "The subnet group \(name) already exists; choose another name.")
        }
        var group: AWSValue = ["Name": .string(name)]
        group["Tags"].textMembers = try request.tags()
        try group.setSubnets(from: request)
        catalog[subnetGroup: name, request.region] = group
        return ["DBSubnetGroup": Self.describe(subnetGroup: group, region: request.region)]
      }
    }

    private func deleteSubnetGroup(_ request: AWSRequest) async throws -> AWSValue {
      let name = request.subnetGroupName
      return try await service.change { catalog in
        _ = try catalog.ownSubnetGroup(name, region: request.region)
        for cluster in catalog.clusters
        where cluster.region == request.region
          && cluster.annotations[attribute: "DBSubnetGroupName"].string?.lowercased() == name
        {
          throw AWSError(
            "InvalidDBSubnetGroupStateFault",
            "The subnet group \(name) is in use by cluster \(cluster.identifier); delete the cluster first.")
        }
        catalog[subnetGroup: name, request.region] = .null
        return [:]
      }
    }

    private static func describe(subnetGroup group: AWSValue, region: String) -> AWSValue {
      let subnets = (group["SubnetIds"].list ?? []).enumerated().map { index, subnet -> AWSValue in
        [
          "SubnetIdentifier": subnet, "SubnetStatus": "Active",
          "SubnetAvailabilityZone": ["Name": .string(region + ["a", "b", "c"][index % 3])],
        ]
      }
      return [
        "DBSubnetGroupName": group["Name"], "DBSubnetGroupDescription": group["Description"],
        "SubnetGroupStatus": "Complete", "Subnets": .list(subnets), "SupportedNetworkTypes": ["IPV4"],
        "DBSubnetGroupArn": .string(arn("subgrp", group["Name"].string ?? "", region: region)),
      ]
    }
  }

  extension Catalog {
    fileprivate static let subnetGroups = "subnet-group"

    /// A subnet group that a user has created, with the members `Name`, `Description`, `SubnetIds` and `Tags`.
    subscript(subnetGroup name: String, region: String) -> AWSValue {
      get { self[kind: Self.subnetGroups, key: "\(region)/\(name)"] }
      set { self[kind: Self.subnetGroups, key: "\(region)/\(name)"] = newValue }
    }
    fileprivate func subnetGroup(_ name: String, region: String) throws -> AWSValue {
      name == "default" ? ["Name": "default", "Description": "default"] : try ownSubnetGroup(name, region: region)
    }
    /// Returns a subnet group that a user has created.
    func ownSubnetGroup(_ name: String, region: String) throws -> AWSValue {
      guard name != "default" else {
        throw AWSError("InvalidParameterValue", "The default subnet group cannot be changed; create one of your own.")
      }
      let group = self[subnetGroup: name, region]
      guard group != .null else {
        throw AWSError("DBSubnetGroupNotFoundFault", "The subnet group \(name) does not exist in \(region).")
      }
      return group
    }
  }

  extension AWSRequest {
    fileprivate var subnetGroupName: String { requiredText("DBSubnetGroupName").lowercased() }
  }

  extension AWSValue {
    fileprivate mutating func setSubnets(from request: AWSRequest) throws {
      guard (1...20).contains(request["SubnetIds"].list?.count ?? 0) else {
        throw AWSError("InvalidParameterValue", "A subnet group needs 1 to 20 subnets; specify them in SubnetIds.")
      }
      self["SubnetIds"] = request["SubnetIds"]
      if let text = request["DBSubnetGroupDescription"].string { self["Description"] = .string(text) }
    }
  }
#endif
