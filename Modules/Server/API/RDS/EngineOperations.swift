#if API
  import Borealis
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisSystem

  extension APIContext {
    /// The operations that list the installed engines and the instance classes.
    var engineOperations: [AWSOperation] {
      let listing = ["Engine", "EngineVersion", "Filters", "MaxRecords", "Marker"]
      let versions = [
        "DBParameterGroupFamily", "DefaultOnly", "IncludeAll", "ListSupportedCharacterSets", "ListSupportedTimezones",
      ]
      return [
        AWSOperation(.rds, "DescribeDBEngineVersions", members: listing + versions) { request in
          try await onThread(throwing: { try self.describeEngineVersions(request) })
        },
        AWSOperation(
          .rds, "DescribeOrderableDBInstanceOptions", members: listing + ["DBInstanceClass", "LicenseModel", "Vpc"]
        ) { request in
          try await onThread(throwing: { try self.describeInstanceOptions(request) })
        },
      ]
    }

    /// Returns the engines that `Engine` and `EngineVersion` select, each with the version under which it is listed.
    ///
    /// A requested version selects the installed engine with the same major version. If the request also names a minor
    /// version, the engine is listed under the requested version, and otherwise under the installed one.
    private static func engines(selectedBy request: AWSRequest) -> [(engine: InstalledEngine, version: String)] {
      InstalledEngine.all.compactMap { engine in
        let name = InstalledEngine.rdsName(of: engine.engine)
        guard request["Engine"].string ?? name == name else { return nil }
        guard let version = request["EngineVersion"].string else { return (engine, engine.version) }
        guard (try? InstalledEngine.find(rdsEngine: name, version: version)) == engine else { return nil }
        return (engine, version == engine.majorVersion ? engine.version : version)
      }
    }

    private func supports(_ feature: Feature, _ engine: InstalledEngine) -> AWSValue {
      (try? service.require(feature, engine: engine.engine)) == nil ? false : true
    }

    private func describeEngineVersions(_ request: AWSRequest) throws -> AWSValue {
      let filters = try request.filters(
        allowing: ["db-parameter-group-family", "engine", "engine-mode", "engine-version", "status"])
      var found = Self.engines(selectedBy: request).filter { engine, version in
        let values = [
          "db-parameter-group-family": engine.family, "engine": InstalledEngine.rdsName(of: engine.engine),
          "engine-mode": "provisioned", "engine-version": version, "status": "available",
        ]
        return request["DBParameterGroupFamily"].string ?? engine.family == engine.family
          && filters.allSatisfy { $0.value.contains(values[$0.key] ?? "") }
      }
      if request["DefaultOnly"] == true {
        var seen = Set<String>()
        found = found.filter { seen.insert($0.engine.engine).inserted }
      }
      return try request.page(found, as: "DBEngineVersions", key: \.engine.family) { engine, version in
        [
          "Engine": .string(InstalledEngine.rdsName(of: engine.engine)), "EngineVersion": .string(version),
          "MajorEngineVersion": .string(engine.majorVersion), "DBParameterGroupFamily": .string(engine.family),
          "DBEngineDescription": engine.engine == "postgresql" ? "Borealis (PostgreSQL)" : "Borealis (MySQL)",
          "DBEngineVersionDescription": .string(engine.server), "Status": "available",
          "ValidUpgradeTarget": Self.upgradeTargets(of: engine),
          "SupportedEngineModes": ["provisioned"], "SupportedFeatureNames": [],
          "ExportableLogTypes": engine.engine == "postgresql" ? ["postgresql"] : ["error", "slowquery"],
          "SupportsLogExportsToCloudwatchLogs": true, "SupportsReadReplica": false,
          "SupportsGlobalDatabases": supports(.globalDatabase, engine),
          "SupportsParallelQuery": supports(.parallelQuery, engine), "SupportsBabelfish": false,
          "SupportsLimitlessDatabase": false,
          "ServerlessV2FeaturesSupport": ["MinCapacity": .double(0), "MaxCapacity": .double(256)],
        ]
      }
    }

    private static func upgradeTargets(of engine: InstalledEngine) -> AWSValue {
      guard engine.engine == "postgresql", let major = Int(engine.majorVersion) else { return [] }
      return .list(
        InstalledEngine.all.filter { $0.engine == engine.engine && Int($0.majorVersion) ?? 0 > major }.map {
          ["Engine": "aurora-postgresql", "EngineVersion": .string($0.version), "IsMajorVersionUpgrade": true]
        })
    }

    private func describeInstanceOptions(_ request: AWSRequest) throws -> AWSValue {
      _ = try request.filters(allowing: [])
      let engine = try InstalledEngine.find(rdsEngine: request.requiredText("Engine"), version: nil)
      let classes = (InstanceClass.all.map(\.name) + [InstanceRecord.serverlessClass]).filter {
        request["DBInstanceClass"].string ?? $0 == $0
      }
      let license = request["Engine"] == "aurora-mysql" ? "general-public-license" : "postgresql-license"
      var options: [(version: String, instanceClass: String, storage: String)] = []
      for (_, version) in Self.engines(selectedBy: request) where request["LicenseModel"].string ?? license == license {
        for name in classes { options += [(version, name, "aurora"), (version, name, "aurora-iopt1")] }
      }
      let zones = AWSValue.list(["a", "b", "c"].map { ["Name": .string(request.region + $0)] })
      return try request.page(
        options, as: "OrderableDBInstanceOptions", key: { "\($0.version),\($0.instanceClass),\($0.storage)" },
        describe: { option in
          [
            "Engine": request["Engine"], "EngineVersion": .string(option.version), "LicenseModel": .string(license),
            "DBInstanceClass": .string(option.instanceClass), "StorageType": .string(option.storage),
            "AvailabilityZones": zones, "Vpc": true, "MultiAZCapable": false, "ReadReplicaCapable": false,
            "SupportsClusters": true, "SupportsGlobalDatabases": supports(.globalDatabase, engine),
            "SupportedEngineModes": ["provisioned"],
            "SupportedNetworkTypes": ["IPV4"], "SupportsStorageEncryption": supports(.encryption, engine),
            "SupportsIops": false,
            "SupportsEnhancedMonitoring": true, "SupportsPerformanceInsights": supports(.insights, engine),
            "SupportsIAMDatabaseAuthentication": supports(.iamTokens, engine), "SupportsKerberosAuthentication": false,
          ]
        })
    }
  }
#endif
