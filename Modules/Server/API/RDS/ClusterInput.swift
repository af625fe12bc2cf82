#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  /// The settings and the password in a request that creates, restores or modifies a cluster.
  struct ClusterInput {
    /// The members that all of these requests have.
    static let members =
      [
        "DBClusterIdentifier", "BackupRetentionPeriod", "DBClusterParameterGroupName", "VpcSecurityGroupIds", "Port",
        "PreferredBackupWindow", "EnableIAMDatabaseAuthentication", "BacktrackWindow", "DeletionProtection",
        "CopyTagsToSnapshot", "StorageType", "NetworkType", "ServerlessV2ScalingConfiguration", "EngineMode",
      ] + StoredSettings.monitoringMembers
    /// The members of the requests that create or restore a cluster.
    static let newClusterMembers =
      members + [
        "DBSubnetGroupName", "Tags", "KmsKeyId", "EnableCloudwatchLogsExports", "PubliclyAccessible",
        "EngineLifecycleSupport",
      ]
    /// The members that CreateDBCluster and ModifyDBCluster have, but the restores do not.
    static let directMembers = [
      "EngineVersion", "MasterUserPassword", "ManageMasterUserPassword", "EnableHttpEndpoint",
      "PreferredMaintenanceWindow", "AutoMinorVersionUpgrade", "DatabaseInsightsMode", "EnableGlobalWriteForwarding",
    ]

    private(set) var settings: ClusterSettings
    /// The new master password, which was given or generated, or nil if the request sets none.
    let password: String?

    /// Reads a request; `current` is the cluster that it modifies.
    init(_ request: AWSRequest, current: ClusterRecord? = nil, context: APIContext) throws {
      var stored = try StoredSettings(request, context: context)
      if let isEnabled = request["EnableHttpEndpoint"].bool { stored.values["HttpEndpointEnabled"] = .bool(isEnabled) }
      if request["StorageType"] != .null { stored.values["StorageType"] = AWSValue(request.given("StorageType")) }
      if let key = request.given("KmsKeyId") { stored.values["KmsKeyId"] = .string(String(key.prefix(2048))) }
      settings = ClusterSettings(
        engineVersion: request.given("EngineVersion"), port: request["Port"].int,
        parameterGroup: request.given("DBClusterParameterGroupName"),
        backupRetentionDays: request["BackupRetentionPeriod"].int,
        backtrackWindowSeconds: request["BacktrackWindow"].int,
        isIOOptimized: request["StorageType"].string.map { $0 == "aurora-iopt1" },
        serverless: try Self.range(request["ServerlessV2ScalingConfiguration"], current: current?.serverless),
        hasDeletionProtection: request["DeletionProtection"].bool, tags: current == nil ? try request.tags() : nil)
      (settings.keyName, settings.securityGroups) = (
        try context.keyName(in: request), request["VpcSecurityGroupIds"].strings
      )
      settings.allowsMajorUpgrade = request["AllowMajorVersionUpgrade"] == true
      settings.instanceParameterGroup = request.given("DBInstanceParameterGroupName")
      if current != nil { settings.timing = request.timing }
      settings.acceptsIAMTokens = request["EnableIAMDatabaseAuthentication"].bool
      settings.forwardsWrites = request["EnableGlobalWriteForwarding"].bool
      // A password is "managed" if the service generates it and keeps it in a master secret.
      let wasManaged = current.flatMap { context.service.catalog.masterSecret(of: $0) } != nil
      let isManaged = request["ManageMasterUserPassword"].bool ?? wasManaged
      let password = try Self.password(request, wasManaged: wasManaged, isManaged: isManaged)
      self.password = password
      settings.rotatesPassword = wasManaged && isManaged
      settings.edit = { [stored] catalog, cluster in
        catalog.update(cluster: cluster.id) { stored.write(to: &$0.annotations) }
        guard let password else { return }
        if isManaged {
          catalog.putMasterSecret(of: cluster, password: password)
        } else {
          catalog.removeMasterSecret(of: cluster)
        }
      }
    }

    private static func password(_ request: AWSRequest, wasManaged: Bool, isManaged: Bool) throws -> String? {
      let (given, rotates) = (request["MasterUserPassword"].string, request["RotateMasterUserPassword"] == true)
      guard isManaged else {
        guard !rotates else {
          throw AWSError.rdsCombination("Only a managed password can be rotated. Set ManageMasterUserPassword first.")
        }
        guard !wasManaged || given != nil else {
          throw AWSError.rdsCombination("To stop managing the master password, specify MasterUserPassword too.")
        }
        return given
      }
      guard given == nil else {
        throw AWSError.rdsCombination(
          "A managed master password cannot be specified. Omit MasterUserPassword, or set ManageMasterUserPassword "
            + "to false.")
      }
      guard rotates || !wasManaged else { return nil }
      return APIContext.randomPassword()
    }

    private static func range(_ value: AWSValue, current: ClusterRecord.ServerlessRange?) throws
      -> ClusterRecord.ServerlessRange?
    {
      guard value.object?.isEmpty == false else { return nil }
      guard let minimum = value["MinCapacity"].double ?? current?.minimum,
        let maximum = value["MaxCapacity"].double ?? current?.maximum
      else { throw AWSError.rdsValue("ServerlessV2ScalingConfiguration needs both MinCapacity and MaxCapacity.") }
      let seconds = value["SecondsUntilAutoPause"].int ?? current?.secondsUntilPause
      return .init(minimum: minimum, maximum: maximum, secondsUntilPause: seconds)
    }
  }
#endif
