#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension APIContext {
    /// The operations that create, describe, change and delete instances.
    var instanceOperations: [AWSOperation] {
      let name = ["DBInstanceIdentifier"]
      let settings =
        name + StoredSettings.monitoringMembers + [
          "DBInstanceClass", "DBParameterGroupName", "PromotionTier", "PreferredMaintenanceWindow",
          "PreferredBackupWindow", "AutoMinorVersionUpgrade", "PubliclyAccessible", "CopyTagsToSnapshot", "NetworkType",
          "EnableIAMDatabaseAuthentication", "DatabaseInsightsMode", Self.authorityMember, "Engine", "EngineVersion",
          "DBSubnetGroupName",
        ]
      let creation = [
        "DBClusterIdentifier", "AvailabilityZone", "Tags", "StorageEncrypted", "KmsKeyId",
        "EnableCloudwatchLogsExports",
      ]
      let modification = [
        "NewDBInstanceIdentifier", "ApplyImmediately", "CloudwatchLogsExportConfiguration", "AllowMajorVersionUpgrade",
        "CertificateRotationRestart",
      ]
      return [
        AWSOperation(.rds, "CreateDBInstance", members: settings + creation) { try await createInstance($0) },
        AWSOperation(.rds, "ModifyDBInstance", members: settings + modification) { request in
          let (cluster, instance) = try namedInstance(request)
          let changed = try await service.modifyInstance(
            instance.record, of: cluster, identifier: request.given("NewDBInstanceIdentifier"),
            instanceClass: request.given("DBInstanceClass"), settings: instanceSettings(request, in: cluster))
          return instanceOutput(changed, of: cluster)
        },
        AWSOperation(.rds, "RebootDBInstance", members: name) { request in
          let (cluster, instance) = try namedInstance(request)
          try await service.rebootInstance(instance.record, of: cluster)
          return instanceOutput(instance.record, of: cluster)
        },
        // The last two fields are accepted and ignored, because snapshots and backups belong to the cluster.
        AWSOperation(.rds, "DeleteDBInstance", members: name + ["SkipFinalSnapshot", "DeleteAutomatedBackups"]) {
          let (cluster, instance) = try namedInstance($0)
          try await service.deleteInstance(instance.record, of: cluster)
          return instanceOutput(instance.record, of: cluster)
        },
        AWSOperation(
          .rds, "DescribeDBInstances", members: name + ["Filters", "MaxRecords", "Marker"],
          isPending: Self.isChanging("DBInstances", status: "DBInstanceStatus")
        ) { try describeInstances($0) },
      ]
    }

    private func createInstance(_ request: AWSRequest) async throws -> AWSValue {
      guard request.given("DBClusterIdentifier") != nil else {
        throw AWSError.rdsValue(
          "Only instances of Aurora clusters are supported. Create a cluster, and specify its DBClusterIdentifier.")
      }
      let cluster = try namedCluster(request)
      var settings = try instanceSettings(request, in: cluster)
      settings.tags = try request.tags()
      let instance = try await service.createInstance(
        request.requiredText("DBInstanceIdentifier"), in: cluster,
        instanceClass: request.requiredText("DBInstanceClass"),
        zone: request.given("AvailabilityZone").map(request.zone(named:)), settings: settings)
      return instanceOutput(instance, of: cluster)
    }

    private func instanceSettings(_ request: AWSRequest, in cluster: ClusterRecord) throws -> InstanceSettings {
      var annotations = Annotations()
      try StoredSettings(request, context: self).write(to: &annotations)
      guard annotations[attribute: StoredSettings.logExports] == .null else {
        throw AWSError.rdsCombination("Set the log exports on the cluster instead of its instances.")
      }
      try checkSecurity(of: cluster, agreesWith: request)
      try cluster.checkAgrees(with: request, in: ["Engine", "EngineVersion", "DBSubnetGroupName"])
      var settings = InstanceSettings(
        promotionTier: request["PromotionTier"].int, parameterGroup: request.given("DBParameterGroupName"))
      settings.attributes = annotations.attributes
      settings.timing = request.timing
      return settings
    }

    /// Returns the output for an instance that has just been changed, and whose deletion may have finished already.
    private func instanceOutput(_ record: InstanceRecord, of cluster: ClusterRecord) -> AWSValue {
      let cluster = service.catalog.cluster(id: cluster.id) ?? cluster
      let state = service.state(of: cluster)
      guard let instance = state.instances.first(where: { $0.record.id == record.id }) else {
        return ["DBInstance": ["DBInstanceIdentifier": .string(record.identifier), "DBInstanceStatus": "deleting"]]
      }
      return ["DBInstance": dbInstance(instance, of: cluster, state: state)]
    }

    private func describeInstances(_ request: AWSRequest) throws -> AWSValue {
      let filters = try ResourceFilters(
        request, allowing: ["db-cluster-id", "db-instance-id", "dbi-resource-id", "engine", "domain"])
      let named = try request.given("DBInstanceIdentifier").map { _ in try namedInstance(request) }
      let clusters = named.map { [$0.cluster] } ?? service.catalog.clusters.filter { request.lists($0) }
      var found: [(instance: ClusterState.Instance, cluster: ClusterRecord, state: ClusterState)] = []
      for cluster in clusters where filters.admit(cluster) {
        let state = service.state(of: cluster)
        for instance in named.map({ [$0.instance] }) ?? state.instances {
          let name = instance.record.identifier
          if filters.admit("db-instance-id", [name, Self.arn("db", name, region: cluster.region)]),
            filters.admit("dbi-resource-id", [instance.record.id])
          {
            found.append((instance, cluster, state))
          }
        }
      }
      return try request.page(found, as: "DBInstances", key: \.instance.record.identifier) {
        dbInstance($0.instance, of: $0.cluster, state: $0.state)
      }
    }
  }
#endif
