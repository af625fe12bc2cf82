#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    /// The operations on snapshots; the snapshot of an instance is a snapshot of its cluster.
    var snapshotOperations: [AWSOperation] {
      let name = ["DBClusterSnapshotIdentifier"]
      let listing = ["SnapshotType", "Filters", "MaxRecords", "Marker", "IncludeShared", "IncludePublic"]
      let copy = [
        "SourceDBClusterSnapshotIdentifier", "TargetDBClusterSnapshotIdentifier", "CopyTags", "Tags", "KmsKeyId",
        "PreSignedUrl",
      ]
      return [
        AWSOperation(.rds, "CreateDBClusterSnapshot", members: name + ["DBClusterIdentifier", "Tags"]) { request in
          let cluster = try namedCluster(request)
          let snapshot = try await service.createSnapshot(
            request.requiredText(name[0]), of: cluster, annotations: snapshotAnnotations(request, of: cluster))
          return ["DBClusterSnapshot": dbClusterSnapshot(snapshot)]
        },
        AWSOperation(.rds, "CopyDBClusterSnapshot", members: copy) { try await copySnapshot($0) },
        AWSOperation(.rds, "DeleteDBClusterSnapshot", members: name) {
          ["DBClusterSnapshot": dbClusterSnapshot(try await service.deleteSnapshot(namedSnapshot($0)))]
        },
        AWSOperation(
          .rds, "DescribeDBClusterSnapshots", members: name + listing + ["DBClusterIdentifier", "DbClusterResourceId"],
          isPending: Self.isChanging("DBClusterSnapshots", status: "Status")
        ) { try describeClusterSnapshots($0) },
        AWSOperation(.rds, "DescribeDBClusterSnapshotAttributes", members: name) { try snapshotAttributes($0) },
        AWSOperation(
          .rds, "ModifyDBClusterSnapshotAttribute", members: name + ["AttributeName", "ValuesToAdd", "ValuesToRemove"]
        ) { try snapshotAttributes($0) },
        AWSOperation(.rds, "CreateDBSnapshot", members: ["DBSnapshotIdentifier", "DBInstanceIdentifier", "Tags"]) {
          request in try await withInstanceSnapshotCodes { try await createInstanceSnapshot(request) }
        },
        AWSOperation(.rds, "DeleteDBSnapshot", members: ["DBSnapshotIdentifier"]) { request in
          try await withInstanceSnapshotCodes {
            ["DBSnapshot": dbSnapshot(try await service.deleteSnapshot(namedInstanceSnapshot(request)))]
          }
        },
        AWSOperation(
          .rds, "DescribeDBSnapshots",
          members: listing + ["DBSnapshotIdentifier", "DBInstanceIdentifier", "DbiResourceId"],
          isPending: Self.isChanging("DBSnapshots", status: "Status")
        ) { request in try await withInstanceSnapshotCodes { try describeInstanceSnapshots(request) } },
      ]
    }

    private func snapshotAnnotations(_ request: AWSRequest, of cluster: ClusterRecord) throws -> Annotations {
      let tags = try request.tags()
      return Annotations(tags: tags.isEmpty ? cluster.snapshotTags : tags)
    }

    private func copySnapshot(_ request: AWSRequest) async throws -> AWSValue {
      let original = try namedSnapshot(request, "SourceDBClusterSnapshotIdentifier")
      let key = try keyName(in: request).map { name in
        var ofSource = original.source.annotations
        ofSource[attribute: "KmsKeyId"] = .string(requestedARN(ofKey: name, in: request))
        return (name: name, annotations: ofSource)
      }
      var annotations = Annotations(tags: request["CopyTags"] == true ? original.annotations.tags : [:])
      try annotations.add(tags: request.tags())
      annotations[attribute: "SourceDBClusterSnapshotArn"] = .string(original.rdsARN("cluster-snapshot"))
      let copy = try await service.copySnapshot(
        original, to: request.requiredText("TargetDBClusterSnapshotIdentifier"), in: request.region,
        annotations: annotations, key: key)
      return ["DBClusterSnapshot": dbClusterSnapshot(copy)]
    }

    private func describeClusterSnapshots(_ request: AWSRequest) throws -> AWSValue {
      let filters = try ResourceFilters(
        request, allowing: ["db-cluster-id", "db-cluster-snapshot-id", "snapshot-type", "engine"],
        shorthands: [
          "DBClusterIdentifier": "db-cluster-id", "DbClusterResourceId": "db-cluster-resource-id",
          "SnapshotType": "snapshot-type",
        ])
      let candidates =
        try request.given("DBClusterSnapshotIdentifier").map { _ in [try namedSnapshot(request)] }
        ?? service.catalog.snapshots.filter { request.lists($0) }
      let snapshots = candidates.filter {
        filters.admit(source(of: $0)) && filters.admit("snapshot-type", ["manual"])
          && filters.admit("db-cluster-snapshot-id", [$0.identifier, $0.rdsARN("cluster-snapshot")])
      }
      return try request.page(snapshots, as: "DBClusterSnapshots", key: \.identifier, describe: dbClusterSnapshot)
    }

    /// Returns the attributes of a snapshot, which is never shared, and refuses a request that would share it.
    private func snapshotAttributes(_ request: AWSRequest) throws -> AWSValue {
      let snapshot = try namedSnapshot(request)
      guard request["AttributeName"].string ?? "restore" == "restore" else {
        throw AWSError.rdsValue("A snapshot has no such attribute. Specify the AttributeName restore.")
      }
      guard request["ValuesToAdd"].list?.isEmpty != false else {
        throw AWSError.rdsValue("A snapshot cannot be shared, because the service has only one account.")
      }
      let attribute: AWSValue = ["AttributeName": "restore", "AttributeValues": []]
      return [
        "DBClusterSnapshotAttributesResult": [
          "DBClusterSnapshotIdentifier": .string(snapshot.identifier), "DBClusterSnapshotAttributes": [attribute],
        ]
      ]
    }

    private func createInstanceSnapshot(_ request: AWSRequest) async throws -> AWSValue {
      let (cluster, instance) = try namedInstance(request)
      var annotations = try snapshotAnnotations(request, of: cluster)
      annotations[attribute: "DBInstanceIdentifier"] = .string(instance.record.identifier)
      annotations[attribute: "DbiResourceId"] = .string(instance.record.id)
      let snapshot = try await service.createSnapshot(
        request.requiredText("DBSnapshotIdentifier"), of: cluster, annotations: annotations)
      return ["DBSnapshot": dbSnapshot(snapshot)]
    }

    private func namedInstanceSnapshot(_ request: AWSRequest) throws -> SnapshotRecord {
      let snapshot = try namedSnapshot(request, "DBSnapshotIdentifier")
      guard snapshot.isOfInstance else {
        throw LifecycleError(
          .notFound, .snapshot,
          "Snapshot \(snapshot.identifier) was not taken of an instance. Use the operations for cluster snapshots.")
      }
      return snapshot
    }

    private func describeInstanceSnapshots(_ request: AWSRequest) throws -> AWSValue {
      let filters = try ResourceFilters(
        request, allowing: ["db-instance-id", "db-snapshot-id", "dbi-resource-id", "snapshot-type", "engine"],
        shorthands: [
          "DBInstanceIdentifier": "db-instance-id", "DbiResourceId": "dbi-resource-id", "SnapshotType": "snapshot-type",
        ])
      let candidates =
        try request.given("DBSnapshotIdentifier").map { _ in [try namedInstanceSnapshot(request)] }
        ?? service.catalog.snapshots.filter { request.lists($0) && $0.isOfInstance }
      let snapshots = candidates.filter { snapshot in
        var instance: String { snapshot.annotations[attribute: "DBInstanceIdentifier"].string ?? "" }
        return filters.admit(snapshot.source) && filters.admit("snapshot-type", ["manual"])
          && filters.admit("db-snapshot-id", [snapshot.identifier, snapshot.rdsARN("snapshot")])
          && filters.admit("db-instance-id", [instance, Self.arn("db", instance, region: snapshot.region)])
          && filters.admit("dbi-resource-id", [snapshot.annotations[attribute: "DbiResourceId"].string ?? ""])
      }
      return try request.page(snapshots, as: "DBSnapshots", key: \.identifier, describe: dbSnapshot)
    }

    /// Runs an operation on the snapshots of instances, which have error codes of their own.
    private func withInstanceSnapshotCodes(_ body: () async throws -> AWSValue) async throws -> AWSValue {
      do { return try await body() } catch let error as LifecycleError {
        let codes = [
          "DBClusterSnapshotNotFoundFault": "DBSnapshotNotFound",
          "DBClusterSnapshotAlreadyExistsFault": "DBSnapshotAlreadyExists",
          "InvalidDBClusterSnapshotStateFault": "InvalidDBSnapshotState",
          "InvalidDBClusterStateFault": "InvalidDBInstanceState",
        ]
        guard let code = codes[AWSError(error).code] else { throw error }
        throw AWSError(code, error.description)
      }
    }

    /// Returns the current record of the snapshot's cluster, which may have been renamed.
    ///
    /// If the cluster has been deleted, the result is the record that was saved with the snapshot.
    private func source(of snapshot: SnapshotRecord) -> ClusterRecord {
      service.catalog.cluster(id: snapshot.source.id) ?? snapshot.source
    }

    private func dbClusterSnapshot(_ snapshot: SnapshotRecord) -> AWSValue {
      var value = snapshot.commonMembers
      value["Status"] = .string(service.reportedStatus(of: snapshot))
      value["DBClusterSnapshotIdentifier"] = .string(snapshot.identifier)
      value["DBClusterSnapshotArn"] = .string(snapshot.rdsARN("cluster-snapshot"))
      value["SourceDBClusterSnapshotArn"] = snapshot.annotations[attribute: "SourceDBClusterSnapshotArn"]
      value["DBClusterIdentifier"] = .string(source(of: snapshot).identifier)
      value["DbClusterResourceId"] = .string(snapshot.source.id)
      value["ClusterCreateTime"] = AWSValue(nanoseconds: snapshot.source.created)
      value["AvailabilityZones"] = AWSValue(["a", "b", "c"].map { snapshot.region + $0 })
      value["EngineMode"] = "provisioned"
      value["StorageEncrypted"] = .bool(snapshot.source.keyName != nil)
      return value
    }

    private func dbSnapshot(_ snapshot: SnapshotRecord) -> AWSValue {
      var value = snapshot.commonMembers
      value["Status"] = .string(service.reportedStatus(of: snapshot))
      value["DBSnapshotIdentifier"] = .string(snapshot.identifier)
      value["DBSnapshotArn"] = .string(snapshot.rdsARN("snapshot"))
      for name in ["DBInstanceIdentifier", "DbiResourceId"] { value[name] = snapshot.annotations[attribute: name] }
      value["Encrypted"] = .bool(snapshot.source.keyName != nil)
      return value
    }
  }

  extension SnapshotRecord {
    fileprivate var isOfInstance: Bool { annotations.attributes["DBInstanceIdentifier"] != nil }
    fileprivate func rdsARN(_ type: String) -> String { APIContext.arn(type, identifier, region: region) }

    /// The fields that the structures `DBClusterSnapshot` and `DBSnapshot` have in common.
    fileprivate var commonMembers: AWSValue {
      [
        "SnapshotType": "manual", "TagList": annotations.tagList,
        "SnapshotCreateTime": AWSValue(nanoseconds: created), "PercentProgress": status == .creating ? 0 : 100,
        "Engine": .string(InstalledEngine.rdsName(of: source.engine)), "EngineVersion": .string(source.engineVersion),
        "MasterUsername": .string(source.masterUsername), "Port": AWSValue(Int(source.port)), "AllocatedStorage": 1,
        "IAMDatabaseAuthenticationEnabled": .bool(source.acceptsIAMTokens == true), "KmsKeyId": source.keyARN,
        "LicenseModel": source.licenseModel, "VpcId": "vpc-00000000",
      ]
    }
  }

  extension ClusterRecord {
    /// The tags that a snapshot of this cluster gets if its request has none.
    var snapshotTags: [String: String] { annotations[attribute: "CopyTagsToSnapshot"] == true ? annotations.tags : [:] }
  }
#endif
