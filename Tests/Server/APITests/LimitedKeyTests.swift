#if API
  import BorealisAWSProtocol
  import BorealisService
  import Foundation
  import Testing

  @testable import BorealisAPI
  @testable import BorealisLifecycle

  /// The decisions about limited keys, for a catalog with the same resources for the teams `shop` and `blog`.
  struct LimitedKeyTests {
    private static let region: String = "eu-west-1"
    private static let secret: String = String(repeating: "s", count: 40)
    /// A profile in format 1, which must never be edited.
    private static let stored: String = """
      [ci]
      format = 1
      aws_access_key_id = BRLSLIMITEDci
      aws_secret_access_key = ssssssssssssssssssssssssssssssssssssssss
      created = 100
      role = branches
      clusters = shop,shop-*
      max_branches = 1

      """
    private var catalog: Catalog = Catalog()

    init() {
      for team in ["shop", "blog"] {
        var cluster: ClusterRecord = Self.cluster(team)
        cluster.instances = [
          InstanceRecord(
            id: "\(team)-1-id", identifier: "\(team)-1", created: 1, host: 10, instanceClass: "db.serverless", zone: "a"
          )
        ]
        cluster.endpoints = [EndpointRecord(id: "e", identifier: "\(team)-1", host: 3, kind: .any)]
        catalog.clusters.append(cluster)
        catalog.snapshots.append(
          SnapshotRecord(id: team, region: Self.region, identifier: "\(team)-1", created: 1, source: cluster))
        catalog.globalClusters.append(
          GlobalClusterRecord(
            id: team, identifier: team, engine: "postgresql", engineVersion: "15", members: [cluster.id]))
        let deployment: BlueGreenRecord = BlueGreenRecord(
          id: team, region: Self.region, name: team, created: 1, blue: cluster.id, green: "", annotations: Annotations()
        )
        catalog.storedDeployments = catalog.blueGreenDeployments + [deployment]
        catalog.proxies.append(
          ProxyRecord(
            id: team, region: Self.region, name: team, created: 1, network: "127.1.2", settings: .init(),
            annotations: Annotations(), readerEndpoint: .init(name: team, annotations: Annotations())))
        catalog.putMasterSecret(of: cluster, password: "password")
        catalog[kind: "scalable-target", key: cluster.id] = ["MinCapacity": 0]
      }
    }
    private static func cluster(_ name: String) -> ClusterRecord {
      ClusterRecord(
        id: name + "-id", region: region, identifier: name, created: 1, engine: "postgresql", engineVersion: "15",
        network: "127.1.1", port: 5432, backupLocation: "", masterUsername: "master")
    }
    private func scope(_ role: LimitedKey.Role, _ patterns: String = "shop,shop-*", name: String = "ci") throws
      -> KeyScope
    {
      let key: LimitedKey = try LimitedKey(
        name: name, id: LimitedKey.idPrefix + name, secret: Self.secret, created: 100, role: role,
        patterns: LimitedKey.list(patterns), branchesMax: role == .branches ? 1 : nil, databaseUsers: [])
      return KeyScope(key: key, catalog: catalog) { $0.instances }
    }
    private func code(_ scope: KeyScope, _ name: String, _ input: AWSValue, in service: AWSService = .rds) -> String? {
      scope.refusal(of: name, in: service, AWSRequest(region: Self.region, input: input))?.code
    }
    /// Returns the ways in which a member can name a resource of a team.
    private func names(_ reference: ResourceReference, of team: String) -> [String] {
      func forms(_ type: String, _ name: String) -> [String] {
        [name, name.uppercased(), APIContext.arn(type, name.uppercased(), region: Self.region)]
      }
      switch reference.kind {
      case .cluster: return forms("cluster", team)
      case .instance: return forms("db", team + "-1")
      case .endpoint: return forms("cluster-endpoint", team + "-1")
      case .snapshot: return forms("snapshot", team + "-1") + forms("cluster-snapshot", team + "-1")
      case .group(let kind): return forms(kind == .cluster ? "cluster-pg" : "pg", team)
      case .clusterID: return [team + "-id"]
      case .instanceID: return [team + "-1-id"]
      case .deployment, .global, .proxy, .proxyEndpoint: return [team, team.uppercased()]
      case .newName, .newPartName: return [team + "-new", team.uppercased() + "-new"]
      case .newSecretName: return [team + "/app"]
      case .logGroup: return ["/aws/rds/cluster/\(team)/postgresql"]
      case .forbidden: return team == "shop" ? [] : ["shop", team]
      case .secret:
        let name: String = "rds!cluster-\(team)-id"
        let arn: String = catalog.secret(name, in: Self.region)?.arn ?? ""
        return [name, arn, String(arn.dropLast(7))]
      case .scalableTarget:
        let arn: String = "arn:aws:application-autoscaling:\(Self.region):000000000000:scalable-target/\(team)-id"
        return [reference.member == "ResourceId" ? "cluster:" + team : arn]
      case .tagged:
        let parts: [String] = ["db", "cluster-endpoint", "snapshot", "cluster-snapshot"].map {
          forms($0, team + "-1")[2]
        }
        return parts + ["cluster", "pg", "cluster-pg", "deployment", "db-proxy"].map { forms($0, team)[2] }
      }
    }

    @Test func classifiesEveryOperationAndEveryMemberThatMayNameAResource() async throws {
      let directory: String = "/tmp/limited-keys-\(UInt32.random(in: 0...UInt32.max))"
      defer { try? FileManager.default.removeItem(atPath: directory) }
      let service: LifecycleService = try await LifecycleService(directory: directory)
      let operations: [AWSOperation] = APIContext(service: service).allOperations
      await service.close()
      // These name nothing that has an owner, or only a part of the resource that another member names.
      let harmless: Set<String> = [
        "DatabaseName", "KmsKeyId", "RoleArn", "RoleARN", "MonitoringRoleArn", "FeatureName", "DBSubnetGroupName",
        "VpcSecurityGroupIds", "VpcSubnetIds", "CACertificateIdentifier", "CertificateIdentifier",
        "BacktrackIdentifier",
        "AttributeName", "LogFileName", "TargetGroupName", "VersionId", "MoveToVersionId", "RemoveFromVersionId",
        "transactionId", "GroupIdentifier", "logStreamName", "PolicyName", "PolicyNames", "MetricName", "ZoneNames",
      ]
      // These only narrow a listing, which has nothing but what the key sees.
      let filters: [String: Set<String>] = [
        "DescribeDBClusterSnapshots": ["DBClusterIdentifier", "DbClusterResourceId"],
        "DescribeDBClusterAutomatedBackups": ["DBClusterIdentifier", "DbClusterResourceId"],
        "DescribeDBSnapshots": ["DBInstanceIdentifier", "DbiResourceId"], "DescribeEvents": ["SourceIdentifier"],
        "DescribeDBClusterEndpoints": ["DBClusterEndpointIdentifier"],
        "DescribeDBProxyEndpoints": ["DBProxyEndpointName"],
        "DescribePendingMaintenanceActions": ["ResourceIdentifier"], "DescribeScalableTargets": ["ResourceIds"],
        "DescribeScalingPolicies": ["ResourceId"], "DescribeDBParameters": ["Source"],
        "DescribeDBClusterParameters": ["Source"],
      ]
      for operation in operations {
        let rule: OperationRule? = .of(operation.name, in: operation.service)
        #expect(rule != nil, "\(operation.service) \(operation.name) needs a row in OperationRule.swift")
        guard let rule, rule.need != nil else { continue }
        let known: Set<String> = harmless.union(rule.references.map(\.member)).union(filters[operation.name] ?? [])
        let unchecked: Set<String> = operation.members.subtracting(known).filter {
          $0.firstMatch(of: /(Identifier|Id|Name|Arn|ARN|Source)s?$/) != nil
        }
        #expect(unchecked == [], "\(operation.name)")
      }
      #expect(OperationRule.table.values.map(\.count).reduce(0, +) == operations.count)
      #expect(try code(scope(.owner, "*"), "AnOperationWithoutARule", [:]) == "AccessDenied")
    }

    @Test(arguments: LimitedKey.Role.allCases)
    func permitsTheOperationsOfItsRoleOnlyForItsOwnResources(role: LimitedKey.Role) throws {
      let scope: KeyScope = try scope(role)
      for service in AWSService.allCases {
        for (name, rule) in OperationRule.table[service] ?? [:] {
          var own: AWSValue = ["ServiceNamespace": "rds", "ScalableDimension": .string(ScalableTarget.dimension)]
          for reference in rule.references where reference.member != "ResourceARN" || name.contains("Resource") {
            own[reference.member] = AWSValue(names(reference, of: "shop").first)
          }
          let isPermitted: Bool = code(scope, name, own, in: service) == nil
          #expect(
            role == .owner ? isPermitted == (rule.need != nil) : !isPermitted || AWSOperation.onlyReads(name), "\(name)"
          )
          for reference in rule.references {
            for text in names(reference, of: "blog") {
              var input: AWSValue = own
              if reference.kind == .scalableTarget { (input["ResourceId"], input["ResourceARN"]) = (.null, .null) }
              input[reference.member] = .string(text)
              #expect(code(scope, name, input, in: service) != nil, "\(name) \(reference.member) \(text)")
            }
          }
        }
      }
      let read: String? = code(scope, "GetSecretValue", ["SecretId": "rds!cluster-shop-id"], in: .secretsManager)
      #expect(read == (role == .owner ? nil : "AccessDeniedException"))
      let log: String? = code(scope, "DownloadDBLogFilePortion", ["DBInstanceIdentifier": "shop-1"])
      #expect(log == (role == .branches ? "AccessDenied" : nil))
    }

    @Test mutating func followsARenameAndWithholdsWhatWasDeletedBeforeTheKey() throws {
      let restore: AWSValue = ["DBClusterIdentifier": "shop-new", "SnapshotIdentifier": "shop-1"]
      let name: String = "RestoreDBClusterFromSnapshot"
      catalog.globalClusters = []
      catalog.clusters[0].identifier = "blog-moved"
      #expect(try code(scope(.owner), name, restore) == "AccessDenied")
      let moved: ClusterRecord = catalog.clusters.removeFirst()
      let cases: [(ClusterRecord, UInt64?, Bool)] = [
        (moved, 200, false), (Self.cluster("shop"), 200, true), (Self.cluster("shop"), 50, false),
        (Self.cluster("shop"), nil, false),
      ]
      for (record, time, isReached) in cases {
        catalog.retainedBackups = [
          RetainedBackup(cluster: moved.id, location: "", expires: 0, source: record, deleted: time)
        ]
        #expect(try (code(scope(.owner), name, restore) == nil) == isReached)
        #expect(try (scope(.owner).reach(ofClusterID: moved.id) == .manage) == isReached)
      }
    }

    @Test mutating func changesNothingThatItSharesWithAnotherTeam() throws {
      catalog.clusters[1].parameterGroup = "shop"
      catalog.clusters[0].parameterGroup = "common"
      catalog.proxies[0].cluster = "blog-id"
      for group in ["shop", "common"] {
        #expect(try scope(.owner).reach(ofGroup: group, kind: .cluster, in: Self.region) == .see)
      }
      #expect(try scope(.owner).reach(of: catalog.proxies[0]) == .nothing)
      let limit: AWSValue = ["DBClusterIdentifier": "shop-2", "Tags": [["Key": "borealis:storage-limit"]]]
      #expect(try code(scope(.owner), "CreateDBCluster", limit) == "AccessDenied")
      #expect(try code(scope(.owner, "shop"), "CreateBlueGreenDeployment", ["Source": "shop"]) == "AccessDenied")
      catalog.globalClusters[0].members.append("blog-id")
      #expect(try scope(.owner).reach(of: catalog.clusters[0]) == .inspect)
      #expect(try scope(.owner).reach(of: catalog.globalClusters[0]) == .nothing)
    }

    @Test mutating func aKeyHasOnlyItsOwnBranchesUpToItsLimit() throws {
      let name: String = "RestoreDBClusterToPointInTime"
      let request: AWSValue = [
        "DBClusterIdentifier": "shop-b", "SourceDBClusterIdentifier": "shop", "RestoreType": "copy-on-write",
        "Tags": [["Key": "borealis:branch"]],
      ]
      let empty: KeyScope = try scope(.branches)
      #expect(code(empty, name, request) == nil)
      let wrong: [String: AWSValue] = [
        "DBClusterIdentifier": "blog-b", "SourceDBClusterIdentifier": .null, "RestoreType": "full-copy", "Tags": .null,
        "DeletionProtection": true, "SourceDbClusterResourceId": "blog-id",
      ]
      for (member, value) in wrong {
        var input: AWSValue = request
        input[member] = value
        #expect(code(empty, name, input) == "AccessDenied", "\(member)")
      }
      catalog.clusters.append(Self.cluster("shop-a"))
      empty.claimNewBranches(in: &catalog)
      #expect(try code(scope(.branches), name, request) == "DBClusterQuotaExceededFault")
      #expect(try catalog.clusters.map(scope(.branches).reach(of:)) == [.see, .nothing, .use])
      #expect(try scope(.branches, name: "other").reach(of: catalog.clusters[2]) == .nothing)
      let rename: AWSValue = ["DBClusterIdentifier": "shop-a", "NewDBClusterIdentifier": "shop-c"]
      #expect(try code(scope(.branches), "ModifyDBCluster", rename) == "AccessDenied")
      catalog.clusters[2].identifier = "shop-kept"
      #expect(try scope(.branches).reach(of: catalog.clusters[2]) == .see)
    }

    @Test(arguments: ["expires = 5", "role = owner", "clusters", "database_users = app", "[broken"])
    func aProfileWithALineThatIsNotUnderstoodAdmitsNothing(line: String) throws {
      let key: LimitedKey = try scope(.branches).key
      #expect(LimitedKeyFile(Self.stored).keys == [key])
      var file: LimitedKeyFile = LimitedKeyFile(Self.stored + line)
      let other: LimitedKey = try scope(.owner, name: "other").key
      try file.apply(.add(other))
      #expect(LimitedKeyFile(file.text).keys == [other])
    }
  }
#endif
