#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    /// The operations of global clusters.
    var globalOperations: [AWSOperation] {
      let (name, target) = ("GlobalClusterIdentifier", "TargetDbClusterIdentifier")
      func operation(
        _ title: String, _ members: [String],
        _ body: @escaping @Sendable (AWSRequest) async throws -> GlobalClusterRecord
      ) -> AWSOperation {
        AWSOperation(.rds, title, members: [name] + members) { request in
          await service.refreshGlobalClusters()
          var global = describe(global: try await body(request), in: service.catalog)
          if title == "DeleteGlobalCluster" { global["Status"] = "deleting" }
          return ["GlobalCluster": global]
        }
      }
      let creation = [
        "SourceDBClusterIdentifier", "Engine", "EngineVersion", "EngineLifecycleSupport", "DeletionProtection",
        "DatabaseName", "Tags", "StorageEncrypted",
      ]
      let changes = ["NewGlobalClusterIdentifier", "DeletionProtection", "EngineVersion", "AllowMajorVersionUpgrade"]
      return [
        operation("CreateGlobalCluster", creation) { try await createGlobalCluster($0) },
        operation("ModifyGlobalCluster", changes) { request in
          try await service.modifyGlobalCluster(
            request.globalName, newIdentifier: request["NewGlobalClusterIdentifier"].string,
            hasDeletionProtection: request["DeletionProtection"].bool, engineVersion: request["EngineVersion"].string)
        },
        operation("DeleteGlobalCluster", []) { try await service.deleteGlobalCluster($0.globalName) },
        operation("RemoveFromGlobalCluster", ["DbClusterIdentifier"]) { request in
          let member = request.globalMember("DbClusterIdentifier")
          return try await service.removeCluster(member.name, in: member.region, fromGlobalCluster: request.globalName)
        },
        operation("SwitchoverGlobalCluster", [target]) { try await promote($0) },
        operation("FailoverGlobalCluster", [target, "AllowDataLoss", "Switchover"]) { try await promote($0) },
        AWSOperation(.rds, "DescribeGlobalClusters", members: [name, "Filters", "MaxRecords", "Marker"]) {
          await service.refreshGlobalClusters()
          return try describeGlobalClusters($0)
        },
      ]
    }

    private func createGlobalCluster(_ request: AWSRequest) async throws -> GlobalClusterRecord {
      var annotations = Annotations(tags: try request.tags())
      annotations[attribute: "EngineLifecycleSupport"] = request["EngineLifecycleSupport"]
      if try keyName(in: request) != nil { annotations[attribute: "StorageEncrypted"] = true }
      let isProtected = request["DeletionProtection"] == true
      if request["SourceDBClusterIdentifier"] == .null, let engine = request["Engine"].string {
        return try await service.createGlobalCluster(
          request.globalName, rdsEngine: engine, engineVersion: request["EngineVersion"].string,
          databaseName: request["DatabaseName"].string, hasDeletionProtection: isProtected, annotations: annotations)
      }
      guard request["SourceDBClusterIdentifier"] != .null,
        ["Engine", "EngineVersion", "DatabaseName"].allSatisfy({ request[$0] == .null })
      else {
        throw AWSError(
          "InvalidParameterCombination",
          "Specify either Engine or SourceDBClusterIdentifier; a source also determines EngineVersion and DatabaseName."
        )
      }
      let source = request.globalMember("SourceDBClusterIdentifier")
      return try await service.createGlobalCluster(
        request.globalName, from: source.name, in: source.region, hasDeletionProtection: isProtected,
        annotations: annotations)
    }

    private func promote(_ request: AWSRequest) async throws -> GlobalClusterRecord {
      let (target, allowsDataLoss) = (
        request.globalMember("TargetDbClusterIdentifier"), request["AllowDataLoss"] == true
      )
      guard !allowsDataLoss || request["Switchover"] != true else {
        throw AWSError("InvalidParameterCombination", "Specify either AllowDataLoss or Switchover.")
      }
      return try await service.promoteCluster(
        target.name, in: target.region, ofGlobalCluster: request.globalName, allowsDataLoss: allowsDataLoss)
    }

    private func describeGlobalClusters(_ request: AWSRequest) throws -> AWSValue {
      let (filters, catalog) = (try request.filters(allowing: ["db-cluster-id", "region"]), service.catalog)
      let isNamed = request["GlobalClusterIdentifier"] != .null
      let all = isNamed ? [try catalog.globalCluster(request.globalName)] : catalog.globalClusters
      let wanted = filters["db-cluster-id"]?.map { Self.resource($0, type: "cluster", region: request.region) }
      let found = all.filter { global in request.sees { $0.reach(of: global) } }.filter { global in
        filters.isEmpty
          || global.members.compactMap(catalog.member(id:)).contains { member in
            wanted?.contains { $0.region == member.region && $0.name == member.identifier } != false
              && filters["region"]?.contains(member.region) != false
          }
      }
      return try request.page(found, as: "GlobalClusters", key: \.identifier) { describe(global: $0, in: catalog) }
    }

    private func describe(global: GlobalClusterRecord, in catalog: Catalog) -> AWSValue {
      func arn(_ id: String?) -> AWSValue {
        AWSValue(id.flatMap(catalog.member(id:)).map { Self.arn("cluster", $0.identifier, region: $0.region) })
      }
      let primary = global.members.first.flatMap(catalog.member(id:))
      func synchronization(of id: String) -> AWSValue {
        guard let primary, let secondary = catalog.member(id: id) else { return .null }
        return service.isFollowing(secondary, primary) ? "connected" : "pending-resync"
      }
      func forwarding(of id: String) -> AWSValue {
        let found: WriteForwarding? = catalog.member(id: id).flatMap { service.writeForwarding(of: $0, in: catalog) }
        return AWSValue(found?.rawValue)
      }
      let members = global.members.enumerated().map { index, id -> AWSValue in
        [
          "DBClusterArn": arn(id), "IsWriter": .bool(index == 0),
          "Readers": .list(index == 0 ? global.members.dropFirst().map { arn($0) } : []),
          "GlobalWriteForwardingStatus": forwarding(of: id),
          "SynchronizationStatus": index == 0 ? .null : synchronization(of: id),
        ]
      }
      var description: AWSValue = [
        "GlobalClusterIdentifier": .string(global.identifier), "GlobalClusterResourceId": .string(global.id),
        "GlobalClusterArn": .string(Self.arn("global-cluster", global.identifier, region: "")), "Status": "available",
        "Engine": .string(InstalledEngine.rdsName(of: global.engine)), "EngineVersion": .string(global.engineVersion),
        "EngineLifecycleSupport": global.annotations[attribute: "EngineLifecycleSupport"],
        "DatabaseName": AWSValue(global.databaseName),
        "StorageEncrypted": .bool(
          primary.map { $0.keyName != nil } ?? (global.annotations[attribute: "StorageEncrypted"] == true)),
        "DeletionProtection": .bool(global.hasDeletionProtection), "GlobalClusterMembers": .list(members),
        "TagList": global.annotations.tagList,
      ]
      if let promotion = catalog.promotion(in: global) {
        let status: AWSValue = promotion.allowsDataLoss ? "failing-over" : "switching-over"
        description["Status"] = status
        description["FailoverState"] = [
          "Status": status, "FromDbClusterArn": arn(global.members.first), "ToDbClusterArn": arn(promotion.cluster),
          "IsDataLossAllowed": .bool(promotion.allowsDataLoss),
        ]
      }
      return description
    }
  }

  extension AWSRequest {
    fileprivate var globalName: String {
      APIContext.resource(requiredText("GlobalClusterIdentifier"), type: "global-cluster", region: region).name
    }
    fileprivate func globalMember(_ member: String) -> (region: String, name: String) {
      APIContext.resource(requiredText(member), type: "cluster", region: region)
    }
  }
#endif
