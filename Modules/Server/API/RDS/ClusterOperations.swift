#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    /// The operations that create, describe, change, restore and delete clusters.
    var clusterOperations: [AWSOperation] {
      let name = ["DBClusterIdentifier"]
      let creation = [
        "Engine", "MasterUsername", "DatabaseName", "GlobalClusterIdentifier", "AvailabilityZones", "StorageEncrypted",
        "PreSignedUrl",
      ]
      let modification = [
        "NewDBClusterIdentifier", "ApplyImmediately", "AllowMajorVersionUpgrade", "RotateMasterUserPassword",
        "CloudwatchLogsExportConfiguration", "DBInstanceParameterGroupName",
      ]
      let deletion = ["SkipFinalSnapshot", "FinalDBSnapshotIdentifier", "DeleteAutomatedBackups"]
      let role = ["RoleArn", "FeatureName"]
      return [
        clusterOperation("CreateDBCluster", ClusterInput.newClusterMembers + ClusterInput.directMembers + creation) {
          try await createCluster($0)
        },
        clusterOperation("ModifyDBCluster", ClusterInput.members + ClusterInput.directMembers + modification) {
          let cluster = try namedCluster($0)
          let input = try ClusterInput($0, current: cluster, context: self)
          return try await service.modifyCluster(
            cluster, identifier: $0.given("NewDBClusterIdentifier"), password: input.password, settings: input.settings)
        },
        clusterOperation("DeleteDBCluster", name + deletion) { try await deleteCluster($0) },
        clusterOperation("StartDBCluster", name) { try await service.startCluster(namedCluster($0)) },
        // RDS still reports the status `available` for a while after `StopDBCluster`. Ansible relies on that, because
        // it waits for this status after the call. The stop is therefore delayed here too, so that Ansible's wait ends.
        clusterOperation("StopDBCluster", name) { try await service.stopCluster(namedCluster($0), after: .seconds(3)) },
        clusterOperation("FailoverDBCluster", name + ["TargetDBInstanceIdentifier"]) { request in
          let (cluster, member) = (try namedCluster(request), "TargetDBInstanceIdentifier")
          let target = try request.given(member).map { _ in try namedInstance(request, member).instance.record }
          return try await service.failOver(cluster, to: target)
        },
        AWSOperation(
          .rds, "DescribeDBClusters", members: name + ["Filters", "MaxRecords", "Marker", "IncludeShared"],
          isPending: Self.isChanging("DBClusters", status: "Status")
        ) { try describeClusters($0) },
        AWSOperation(.rds, "AddRoleToDBCluster", members: name + role) { try await setRole($0, isAssociated: true) },
        AWSOperation(.rds, "RemoveRoleFromDBCluster", members: name + role) {
          try await setRole($0, isAssociated: false)
        },
        AWSOperation(.rds, "EnableHttpEndpoint", members: ["ResourceArn"]) { try await setHTTPEndpoint($0, true) },
        AWSOperation(.rds, "DisableHttpEndpoint", members: ["ResourceArn"]) { try await setHTTPEndpoint($0, false) },
        AWSOperation(
          .rds, "DescribePendingMaintenanceActions", members: ["ResourceIdentifier", "Filters", "MaxRecords", "Marker"]
        ) { request in
          _ = try request.filters(allowing: ["db-cluster-id", "db-instance-id"])
          return ["PendingMaintenanceActions": []]
        },
      ] + restoreOperations
    }

    /// Returns an operation whose output is the cluster that `body` returns.
    func clusterOperation(
      _ name: String, _ members: [String], body: @escaping @Sendable (AWSRequest) async throws -> ClusterRecord
    ) -> AWSOperation {
      AWSOperation(.rds, name, members: members) { request in
        let cluster = try await AWSError.namingClusterParameterGroup { try await body(request) }
        return ["DBCluster": dbCluster(cluster, in: service.catalog)]
      }
    }

    private func createCluster(_ request: AWSRequest) async throws -> ClusterRecord {
      let input = try ClusterInput(request, context: self)
      let global = request.given("GlobalClusterIdentifier").map {
        Self.resource($0, type: "global-cluster", region: "").name
      }
      if global != nil { await service.refreshGlobalClusters() }
      var settings = input.settings
      if service.catalog.globalClusters.first(where: { $0.identifier == global })?.annotations[
        attribute: "StorageEncrypted"] == true
      {
        settings.keyName = settings.keyName ?? LifecycleService.Options.defaultKey
      }
      return try await service.createCluster(
        request.requiredText("DBClusterIdentifier"), in: request.region, engine: request.requiredText("Engine"),
        masterUsername: request.given("MasterUsername"), password: input.password,
        databaseName: request.given("DatabaseName"), globalCluster: global, settings: settings)
    }

    private func deleteCluster(_ request: AWSRequest) async throws -> ClusterRecord {
      let (cluster, snapshot) = (try namedCluster(request), request.given("FinalDBSnapshotIdentifier"))
      guard (request["SkipFinalSnapshot"] == true) == (snapshot == nil) else {
        throw AWSError.rdsCombination(
          snapshot == nil
            ? "FinalDBSnapshotIdentifier is required unless SkipFinalSnapshot is specified."
            : "Specify either FinalDBSnapshotIdentifier or SkipFinalSnapshot, but not both.")
      }
      let days = request["DeleteAutomatedBackups"].bool.map { $0 ? 0 : cluster.backupRetentionDays } ?? 1
      return try await service.deleteCluster(
        cluster, finalSnapshot: snapshot, snapshotTags: cluster.snapshotTags, backupRetention: .seconds(days * 86_400)
      ) { catalog, cluster in catalog.removeMasterSecret(of: cluster) }
    }

    private func describeClusters(_ request: AWSRequest) throws -> AWSValue {
      let catalog = service.catalog
      let filters = try ResourceFilters(
        request, allowing: ["db-cluster-id", "db-cluster-resource-id", "engine", "domain"])
      let clusters =
        try request.given("DBClusterIdentifier").map { _ in [try namedCluster(request)] }
        ?? catalog.clusters.filter { request.lists($0) }
      return try request.page(clusters.filter { filters.admit($0) }, as: "DBClusters", key: \.identifier) {
        dbCluster($0, in: catalog)
      }
    }

    /// Associates an IAM role with a cluster or removes it; the role is only stored, and has no effect.
    private func setRole(_ request: AWSRequest, isAssociated: Bool) async throws -> AWSValue {
      let (cluster, arn, feature) = (try namedCluster(request), request["RoleArn"], request.given("FeatureName"))
      guard arn.string?.wholeMatch(of: /arn:aws:iam::[0-9]{12}:role\/.{1,600}/) != nil, feature?.count ?? 0 <= 64 else {
        throw AWSError.rdsValue("Specify the ARN of an IAM role, and a FeatureName of at most 64 characters.")
      }
      try await service.change { catalog in
        try catalog.update(cluster: cluster.id) { cluster in
          let roles = cluster.annotations[attribute: "AssociatedRoles"].list ?? []
          let others = roles.filter { $0["RoleArn"] != arn }
          guard (others.count == roles.count) == isAssociated else {
            throw isAssociated
              ? AWSError("DBClusterRoleAlreadyExists", "The role is already associated with the cluster.")
              : AWSError("DBClusterRoleNotFound", "The role is not associated with the cluster.")
          }
          guard others.count < 5 else { throw AWSError("DBClusterRoleQuotaExceeded", "A cluster can have five roles.") }
          let role: AWSValue = ["RoleArn": arn, "Status": "ACTIVE", "FeatureName": AWSValue(feature)]
          cluster.annotations[attribute: "AssociatedRoles"] = .list(others + (isAssociated ? [role] : []))
        }
      }
      return [:]
    }

    private func setHTTPEndpoint(_ request: AWSRequest, _ isEnabled: Bool) async throws -> AWSValue {
      var settings = ClusterSettings()
      settings.edit = { catalog, cluster in
        catalog.update(cluster: cluster.id) { $0.annotations[attribute: "HttpEndpointEnabled"] = .bool(isEnabled) }
      }
      do {
        let cluster = try await service.modifyCluster(namedCluster(request, "ResourceArn"), settings: settings)
        return ["ResourceArn": .string(cluster.clusterARN), "HttpEndpointEnabled": .bool(isEnabled)]
      } catch let error as LifecycleError where error.resource != nil {
        // These operations use RDS's generic error codes, such as `ResourceNotFoundFault`, so the resource kind is
        // dropped.
        throw LifecycleError(error.code, nil, error.description)
      }
    }
  }
#endif
