#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import Borealis

  extension APIContext {
    /// The operations for restores, backtracks and the retained backups of deleted clusters.
    var restoreOperations: [AWSOperation] {
      let fromSnapshot = ["SnapshotIdentifier", "Engine", "EngineVersion", "DatabaseName", "AvailabilityZones"]
      let toTime = [
        "SourceDBClusterIdentifier", "SourceDbClusterResourceId", "RestoreType", "RestoreToTime",
        "UseLatestRestorableTime",
      ]
      return [
        clusterOperation("RestoreDBClusterFromSnapshot", ClusterInput.newClusterMembers + fromSnapshot) {
          try await restoreFromSnapshot($0)
        },
        clusterOperation("RestoreDBClusterToPointInTime", ClusterInput.newClusterMembers + toTime) {
          try await restoreToTime($0)
        },
        AWSOperation(
          .rds, "BacktrackDBCluster",
          members: ["DBClusterIdentifier", "BacktrackTo", "Force", "UseEarliestTimeOnPointInTimeUnavailable"]
        ) { try await backtrack($0) },
        AWSOperation(
          .rds, "DescribeDBClusterBacktracks",
          members: ["DBClusterIdentifier", "BacktrackIdentifier", "Filters", "MaxRecords", "Marker"]
        ) { try describeBacktracks($0) },
        AWSOperation(
          .rds, "DescribeDBClusterAutomatedBackups",
          members: ["DbClusterResourceId", "DBClusterIdentifier", "Filters", "MaxRecords", "Marker"]
        ) { request in
          let filters = try ResourceFilters(
            request, allowing: ["status", "db-cluster-id", "db-cluster-resource-id"],
            shorthands: ["DBClusterIdentifier": "db-cluster-id", "DbClusterResourceId": "db-cluster-resource-id"])
          let found = deletedClusters(in: request).filter {
            filters.admit($0.record) && filters.admit("status", ["retained"])
          }
          return try request.page(found, as: "DBClusterAutomatedBackups", key: \.record.id) {
            automatedBackup($0, "retained")
          }
        },
        AWSOperation(.rds, "DeleteDBClusterAutomatedBackup", members: ["DbClusterResourceId"]) { request in
          let id = request.requiredText("DbClusterResourceId")
          guard let deleted = deletedClusters(in: request).first(where: { $0.record.id == id }) else {
            throw AWSError(
              "DBClusterAutomatedBackupNotFoundFault", "No retained backup has the resource ID \(id.prefix(64)).")
          }
          try await service.change { $0.expireBackup(ofDeleted: id) }
          return ["DBClusterAutomatedBackup": automatedBackup(deleted, "deleting")]
        },
      ]
    }

    private func deletedClusters(in request: AWSRequest) -> [DeletedCluster] {
      service.catalog.deletedClusters.filter { deleted in
        deleted.record.region == request.region && request.sees { $0.reach(ofClusterID: deleted.record.id) }
      }
    }
    private func automatedBackup(_ deleted: DeletedCluster, _ status: AWSValue) -> AWSValue {
      let (cluster, times) = (deleted.record, service.restorableTimes(of: deleted))
      return [
        "DBClusterIdentifier": .string(cluster.identifier), "DbClusterResourceId": .string(cluster.id),
        "Status": status,
        "DBClusterArn": .string(cluster.clusterARN), "Region": .string(cluster.region),
        "Engine": .string(InstalledEngine.rdsName(of: cluster.engine)), "EngineVersion": .string(cluster.engineVersion),
        "MasterUsername": .string(cluster.masterUsername), "ClusterCreateTime": AWSValue(nanoseconds: cluster.created),
        "BackupRetentionPeriod": AWSValue(cluster.backupRetentionDays), "Port": AWSValue(Int(cluster.port)),
        "StorageEncrypted": .bool(cluster.keyName != nil), "KmsKeyId": cluster.keyARN,
        "RestoreWindow": [
          "EarliestTime": AWSValue(nanoseconds: times?.lowerBound),
          "LatestTime": AWSValue(nanoseconds: times?.upperBound),
        ],
      ]
    }

    private func restoreFromSnapshot(_ request: AWSRequest) async throws -> ClusterRecord {
      let snapshot = try namedSnapshot(request, "SnapshotIdentifier")
      try snapshot.source.checkAgrees(with: request, in: ["Engine", "DatabaseName"])
      var settings = try ClusterInput(request, context: self).settings
      // A cluster that inherits the snapshot's key reports the same ARN, unless that belongs to another Region.
      let key = snapshot.source.keyARN
      if settings.keyName == nil, key.string?.contains(":\(request.region):") == true {
        settings.edit = { [edit = settings.edit] catalog, cluster in
          try edit?(&catalog, cluster)
          catalog.update(cluster: cluster.id) { $0.annotations[attribute: "KmsKeyId"] = key }
        }
      }
      return try await service.restoreCluster(
        request.requiredText("DBClusterIdentifier"), in: request.region, from: snapshot, settings: settings)
    }

    private func restoreToTime(_ request: AWSRequest) async throws -> ClusterRecord {
      let type = request.given("RestoreType") ?? "full-copy"
      guard type == "full-copy" || type == "copy-on-write" else {
        throw AWSError.rdsValue("RestoreType \(type.prefix(64)) does not exist. Specify full-copy or copy-on-write.")
      }
      let (time, isLatest) = (request["RestoreToTime"].nanoseconds, request["UseLatestRestorableTime"] == true)
      guard isLatest == (time == nil) || (type == "copy-on-write" && time == nil) else {
        throw AWSError.rdsCombination("Specify either RestoreToTime or UseLatestRestorableTime, but not both.")
      }
      let name = request.requiredText("DBClusterIdentifier")
      let point: PointInTime = time.map(PointInTime.time) ?? .latest
      var settings: ClusterSettings = try ClusterInput(request, context: self).settings
      if let lifetime = settings.tags?[BranchRecord.tag] {
        guard type == "copy-on-write" else {
          throw AWSError.rdsCombination("A branch is a clone. Specify the RestoreType copy-on-write, or omit its tag.")
        }
        settings.branch = try BranchRequest(lifetime)
      }
      if let id = request.given("SourceDbClusterResourceId"), request.given("SourceDBClusterIdentifier") == nil,
        deletedClusters(in: request).contains(where: { $0.record.id == id })
      {
        guard type == "full-copy" else {
          throw AWSError.rdsCombination("A deleted cluster cannot be cloned. Omit RestoreType.")
        }
        return try await service.restoreCluster(name, fromDeleted: id, at: time, settings: settings)
      }
      let source = try restoreSource(request)
      guard type == "full-copy" else {
        return try await service.cloneCluster(name, from: source, at: point, settings: settings)
      }
      return try await service.restoreCluster(name, from: source, at: point, settings: settings)
    }

    private func restoreSource(_ request: AWSRequest) throws -> ClusterRecord {
      let id = request.given("SourceDbClusterResourceId")
      guard (id == nil) != (request.given("SourceDBClusterIdentifier") == nil) else {
        throw AWSError.rdsCombination(
          "Specify either SourceDBClusterIdentifier or SourceDbClusterResourceId, but not both.")
      }
      let source = try id.map(service.catalog.cluster(id:)) ?? namedCluster(request, "SourceDBClusterIdentifier")
      guard let source, source.region == request.region else {
        throw LifecycleError(.notFound, .cluster, "The source cluster was not found in \(request.region).")
      }
      return source
    }

    private func backtrack(_ request: AWSRequest) async throws -> AWSValue {
      let cluster = try namedCluster(request)
      var time = request["BacktrackTo"].nanoseconds ?? 0
      if request["UseEarliestTimeOnPointInTimeUnavailable"] == true, cluster.backtrackWindowSeconds > 0,
        let earliest = cluster.earliestBacktrack(in: service.state(of: cluster)), time < earliest
      {
        // Add 100 ms, because the start of the backtrack window advances while the request is validated.
        time = earliest + 100_000_000
      }
      return dbBacktrack(try await service.backtrack(cluster, to: time), of: cluster)
    }

    private func describeBacktracks(_ request: AWSRequest) throws -> AWSValue {
      let cluster = try namedCluster(request)
      let filters = try ResourceFilters(
        request, allowing: ["db-cluster-backtrack-id", "db-cluster-backtrack-status"],
        shorthands: ["BacktrackIdentifier": "db-cluster-backtrack-id"])
      if let id = request.given("BacktrackIdentifier"), !cluster.backtracks.contains(where: { $0.id == id }) {
        throw AWSError(
          "DBClusterBacktrackNotFoundFault", "Cluster \(cluster.identifier) has no backtrack \(id.prefix(64)).")
      }
      let backtracks = cluster.backtracks.filter {
        filters.admit("db-cluster-backtrack-id", [$0.id])
          && filters.admit("db-cluster-backtrack-status", [$0.status.rawValue])
      }
      // The key puts the latest backtrack first, as in RDS.
      return try request.page(backtracks, as: "DBClusterBacktracks", key: { String(UInt64.max - $0.created) }) {
        dbBacktrack($0, of: cluster)
      }
    }

    private func dbBacktrack(_ backtrack: BacktrackRecord, of cluster: ClusterRecord) -> AWSValue {
      let created = AWSValue(nanoseconds: backtrack.created)
      return [
        "DBClusterIdentifier": .string(cluster.identifier), "BacktrackIdentifier": .string(backtrack.id),
        "BacktrackTo": AWSValue(nanoseconds: backtrack.target), "BacktrackedFrom": created,
        "BacktrackRequestCreationTime": created, "Status": .string(backtrack.status.rawValue),
      ]
    }
  }

  extension ClusterRecord {
    /// Throws if a request gives one of the fields in `members` a value other than this cluster's.
    func checkAgrees(with request: AWSRequest, in members: [String]) throws {
      let inherited = [
        "Engine": InstalledEngine.rdsName(of: engine), "EngineVersion": engineVersion, "DatabaseName": databaseName,
        "DBSubnetGroupName": annotations[attribute: "DBSubnetGroupName"].string ?? request.given("DBSubnetGroupName"),
      ]
      for member in members {
        let actual = inherited[member] ?? nil
        guard let value = request.given(member), value.lowercased() != actual?.lowercased() else { continue }
        if member == "EngineVersion", engineVersion.hasPrefix(value + ".") { continue }
        throw AWSError.rdsCombination(
          "\(member) must be that of cluster \(identifier), which has \(actual ?? "none"). Correct it or omit it.")
      }
    }
  }
#endif
