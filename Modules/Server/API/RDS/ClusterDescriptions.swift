#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem

  extension APIContext {
    /// Returns the `DBCluster` structure of a cluster.
    func dbCluster(_ cluster: ClusterRecord, in catalog: Catalog) -> AWSValue {
      let (state, stored) = (service.state(of: cluster), cluster.annotations)
      let global = catalog.globalCluster(of: cluster)
      let primary = catalog.primary(of: cluster)
      var value: AWSValue = [
        "DBClusterIdentifier": .string(cluster.identifier), "DBClusterArn": .string(cluster.clusterARN),
        "DbClusterResourceId": .string(cluster.id), "Status": .string(state.status.rawValue),
        "ClusterCreateTime": AWSValue(nanoseconds: cluster.created), "EngineMode": "provisioned",
        "Endpoint": host(cluster.writerAddress), "ReaderEndpoint": host(cluster.readerAddress),
        "Port": AWSValue(Int(cluster.port)), "DatabaseName": AWSValue(cluster.databaseName),
      ]
      addCommonMembers(of: cluster, to: &value)
      value["CustomEndpoints"] = .list(cluster.endpoints.map { host(cluster.address(of: $0)) })
      value["DBClusterMembers"] = .list(state.instances.map { member($0, state: state) })
      value["MultiAZ"] = .bool(Set(state.instances.map(\.record.zone)).count > 1)
      value["AvailabilityZones"] = AWSValue(["a", "b", "c"].map { cluster.region + $0 })
      value["DBClusterParameterGroup"] = .string(cluster.parameterGroup ?? cluster.defaultGroupName)
      value["DBSubnetGroup"] = .string(stored[attribute: "DBSubnetGroupName"].string ?? "default")
      if let change = cluster.deferredVersion {
        value["PendingModifiedValues"] = ["EngineVersion": .string(change.version)]
      }
      value["DeletionProtection"] = .bool(cluster.hasDeletionProtection)
      value["HttpEndpointEnabled"] = .bool(stored[attribute: "HttpEndpointEnabled"] == true)
      value["StorageType"] = cluster.isIOOptimized ? "aurora-iopt1" : stored[attribute: "StorageType"]
      value["GlobalClusterIdentifier"] = AWSValue(global?.identifier)
      value["ReplicationSourceIdentifier"] = AWSValue(primary?.clusterARN)
      value["GlobalWriteForwardingStatus"] = AWSValue(service.writeForwarding(of: cluster, in: catalog)?.rawValue)
      if let isRequested = cluster.forwardsWrites { value["GlobalWriteForwardingRequested"] = .bool(isRequested) }
      value["EarliestRestorableTime"] = AWSValue(nanoseconds: state.restorableTimes?.lowerBound)
      value["LatestRestorableTime"] = AWSValue(nanoseconds: state.restorableTimes?.upperBound)
      if let problems = service.backupCondition(of: cluster)?.problems, !problems.isEmpty {
        value["StatusInfos"] = .list(
          problems.map { ["StatusType": "backup", "Normal": false, "Status": "damaged", "Message": .string($0)] })
      }
      if cluster.backtrackWindowSeconds > 0 {
        value["BacktrackWindow"] = AWSValue(cluster.backtrackWindowSeconds)
        value["EarliestBacktrackTime"] = AWSValue(nanoseconds: cluster.earliestBacktrack(in: state))
      }
      if let range = cluster.serverless {
        value["ServerlessV2ScalingConfiguration"] = [
          "MinCapacity": .double(range.minimum), "MaxCapacity": .double(range.maximum),
          "SecondsUntilAutoPause": AWSValue(range.minimum == 0 ? range.secondsUntilPause ?? 300 : nil),
        ]
      }
      if let secret = catalog.masterSecret(of: cluster) {
        let isRotating = catalog.managedSecret(of: cluster)?.version(labeled: Secret.pending) != nil
        value["MasterUserSecret"] = [
          "SecretArn": .string(secret), "SecretStatus": isRotating ? "rotating" : "active",
        ]
      }
      value["AssociatedRoles"] = .list(stored[attribute: "AssociatedRoles"].list ?? [])
      for member in ["ReadReplicaIdentifiers", "DomainMemberships"] { value[member] = [] }
      addStoredMembers(stored, to: &value)
      return value
    }

    /// Returns the `DBInstance` structure of an instance.
    func dbInstance(_ instance: ClusterState.Instance, of cluster: ClusterRecord, state: ClusterState) -> AWSValue {
      let record = instance.record
      var value: AWSValue = [
        "DBInstanceIdentifier": .string(record.identifier), "DbiResourceId": .string(record.id),
        "DBInstanceArn": .string(Self.arn("db", record.identifier, region: cluster.region)),
        "DBInstanceStatus": .string(instance.status.rawValue), "DBInstanceClass": .string(record.instanceClass),
        "DBClusterIdentifier": .string(cluster.identifier), "DBName": AWSValue(cluster.databaseName),
        "InstanceCreateTime": AWSValue(nanoseconds: record.created), "PromotionTier": AWSValue(record.promotionTier),
      ]
      addCommonMembers(of: cluster, to: &value)
      value["Endpoint"] = ["Address": host(instance.address), "Port": AWSValue(Int(cluster.port))]
      value["AvailabilityZone"] = .string(cluster.region + record.zone)
      value["StorageType"] = cluster.isIOOptimized ? "aurora-iopt1" : "aurora"
      value["PubliclyAccessible"] = .bool(!cluster.isOnLoopback)
      value["LicenseModel"] = cluster.licenseModel
      value["MultiAZ"] = false
      value[Self.authorityMember] = .string(
        record.annotations[attribute: Self.authorityMember].string ?? Self.authorities[0])
      value["CertificateDetails"] = ["CAIdentifier": value[Self.authorityMember]]
      value["PendingModifiedValues"] = record.deferredClass.map { ["DBInstanceClass": .string($0)] } ?? [:]
      let group: AWSValue = [
        "DBParameterGroupName": .string(record.parameterGroup ?? cluster.defaultGroupName),
        "ParameterApplyStatus": parameterStatus(of: instance, state: state),
      ]
      value["DBParameterGroups"] = [group]
      let subnetGroups = [cluster.annotations, record.annotations].lazy.compactMap {
        $0[attribute: "DBSubnetGroupName"].string
      }
      value["DBSubnetGroup"] = [
        "DBSubnetGroupName": .string(subnetGroups.first ?? "default"), "SubnetGroupStatus": "Complete",
      ]
      addStoredMembers(record.annotations, to: &value)
      return value
    }

    /// Returns a predicate for whether a response lists a resource that is still changing, such as one in `creating`.
    static func isChanging(_ list: String, status member: String) -> @Sendable (AWSValue) -> Bool {
      { output in
        (output[list].list ?? []).contains { item in
          item[member].string.flatMap(ClusterState.Status.init)?.isTransitional == true
        }
      }
    }

    /// Adds the fields that the descriptions of a cluster and of its instances have in common.
    private func addCommonMembers(of cluster: ClusterRecord, to value: inout AWSValue) {
      let groups = cluster.annotations[attribute: "VpcSecurityGroupIds"].list ?? []
      var members = value.object ?? [:]
      members["Engine"] = .string(InstalledEngine.rdsName(of: cluster.engine))
      members["EngineVersion"] = .string(cluster.engineVersion)
      members["MasterUsername"] = .string(cluster.masterUsername)
      members["BackupRetentionPeriod"] = AWSValue(cluster.backupRetentionDays)
      members["VpcSecurityGroups"] = .list(groups.map { ["VpcSecurityGroupId": $0, "Status": "active"] })
      members[StoredSettings.logExports] = cluster.annotations[attribute: StoredSettings.logExports]
      members["AllocatedStorage"] = 1
      members["StorageEncrypted"] = .bool(cluster.keyName != nil)
      members["KmsKeyId"] = cluster.keyName == nil ? nil : cluster.keyARN
      members["IAMDatabaseAuthenticationEnabled"] = .bool(cluster.acceptsIAMTokens == true)
      members["CopyTagsToSnapshot"] = false
      members["AutoMinorVersionUpgrade"] = false
      members["PreferredBackupWindow"] = .string(
        cluster.annotations[attribute: "PreferredBackupWindow"].string ?? "03:00-03:30")
      members[MaintenanceWindow.member] = .string(MaintenanceWindow(of: cluster).text)
      value = .object(members)
    }

    private func addStoredMembers(_ annotations: Annotations, to value: inout AWSValue) {
      value["TagList"] = annotations.tagList
      value["PerformanceInsightsEnabled"] = .bool(annotations[attribute: "EnablePerformanceInsights"] == true)
      for member in StoredSettings.plainMembers where annotations.attributes[member] != nil {
        value[member] = annotations[attribute: member]
      }
    }

    private func member(_ instance: ClusterState.Instance, state: ClusterState) -> AWSValue {
      [
        "DBInstanceIdentifier": .string(instance.record.identifier), "IsClusterWriter": .bool(instance.isWriter),
        "PromotionTier": AWSValue(instance.record.promotionTier),
        "DBClusterParameterGroupStatus": parameterStatus(of: instance, state: state),
      ]
    }

    private func parameterStatus(of instance: ClusterState.Instance, state: ClusterState) -> AWSValue {
      state.isApplyingParameters ? "applying" : instance.needsReboot ? "pending-reboot" : "in-sync"
    }
  }

  extension ClusterRecord {
    /// The ARN of the cluster.
    var clusterARN: String { APIContext.arn("cluster", identifier, region: region) }

    /// The license of the engine, in the words of RDS.
    var licenseModel: AWSValue { engine == "postgresql" ? "postgresql-license" : "general-public-license" }

    /// Returns the earliest time to which the cluster can be backtracked, if it is known.
    func earliestBacktrack(in state: ClusterState) -> UInt64? {
      let start = SystemClock.wallClock - UInt64(backtrackWindowSeconds) * 1_000_000_000
      return state.restorableTimes.map { max($0.lowerBound, start) }
    }

    /// The name that the default cluster parameter group and the default instance parameter group share.
    ///
    /// It is derived from the recorded version, because looking up the installed server would block.
    fileprivate var defaultGroupName: String {
      let major = engineVersion.split(separator: ".").prefix(engine == "postgresql" ? 1 : 2).joined(separator: ".")
      return "default." + InstalledEngine.rdsName(of: engine) + major
    }
  }
#endif
