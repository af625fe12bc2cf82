#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  /// What a limited key needs in order to call an operation.
  ///
  /// An operation without a rule is refused. An operation that lists resources must also filter them by the request's
  /// `scope`. A test fails for an operation that is not in the table, and for a member that may name a resource.
  struct OperationRule: Sendable {
    /// The reach that the key's role must be able to have, or nil if only keys with full access may call it.
    let need: Reach?
    let references: [ResourceReference]

    static func of(_ name: String, in service: AWSService) -> OperationRule? { table[service]?[name] }

    static let table: [AWSService: [String: OperationRule]] = {
      var table: [AWSService: [String: OperationRule]] = [:]
      for row in clusterRows + partRows + groupRows(.cluster) + groupRows(.instance) + relatedRows + reservedRows {
        for name in row.names.split(whereSeparator: \.isWhitespace) {
          table[row.service, default: [:]][String(name)] = OperationRule(need: row.need, references: row.references)
        }
      }
      return table
    }()
  }

  /// The rule of some operations, whose names are separated by spaces.
  private struct Row: Sendable {
    let service: AWSService
    let need: Reach?
    let names: String
    let references: [ResourceReference]

    init(_ service: AWSService, _ need: Reach?, _ names: String, _ references: [ResourceReference] = []) {
      (self.service, self.need, self.names, self.references) = (service, need, names, references)
    }
  }

  extension OperationRule {
    private typealias Member = ResourceReference
    private static let cluster: Member = Member("DBClusterIdentifier", .cluster)
    private static let instance: Member = Member("DBInstanceIdentifier", .instance)
    private static let clusterGroup: Member = Member("DBClusterParameterGroupName", .group(.cluster), need: .see)

    private static var clusterRows: [Row] {
      let new: [Member] = [Member("DBClusterIdentifier", .newName), clusterGroup]
      let deployment: [Member] = [Member("BlueGreenDeploymentIdentifier", .deployment)]
      let modification: [Member] = [
        cluster, clusterGroup, Member("NewDBClusterIdentifier", .newName, need: .manage),
        Member("DBInstanceParameterGroupName", .group(.instance), need: .see),
      ]
      let sources: [Member] = [
        Member("SourceDBClusterIdentifier", .cluster), Member("SourceDbClusterResourceId", .clusterID),
      ]
      let green: [Member] = [
        Member("Source", .cluster), Member("BlueGreenDeploymentName", .newPartName),
        Member("TargetDBClusterParameterGroupName", .group(.cluster), need: .see),
        Member("TargetDBParameterGroupName", .group(.instance), need: .see),
      ]
      return [
        Row(.rds, .see, "DescribeDBClusters DescribeDBClusterBacktracks DescribeDBClusterEndpoints", [cluster]),
        Row(.rds, .see, "DescribeDBClusterAutomatedBackups DescribeEvents DescribePendingMaintenanceActions"),
        Row(.rds, .see, "DescribeDBEngineVersions DescribeOrderableDBInstanceOptions DescribeCertificates"),
        Row(.rds, .see, "DescribeGlobalClusters", [Member("GlobalClusterIdentifier", .global)]),
        Row(.rds, .manage, "CreateDBCluster", new + [Member("GlobalClusterIdentifier", .forbidden)]),
        Row(.rds, .use, "ModifyDBCluster", modification),
        Row(.rds, .use, "DeleteDBCluster", [cluster, Member("FinalDBSnapshotIdentifier", .newPartName)]),
        Row(.rds, .use, "StartDBCluster StopDBCluster", [cluster]),
        Row(.rds, .use, "EnableHttpEndpoint DisableHttpEndpoint", [Member("ResourceArn", .cluster)]),
        Row(.rds, .manage, "FailoverDBCluster", [cluster, Member("TargetDBInstanceIdentifier", .instance)]),
        Row(.rds, .manage, "BacktrackDBCluster AddRoleToDBCluster RemoveRoleFromDBCluster", [cluster]),
        Row(.rds, .manage, "RestoreDBClusterFromSnapshot", new + [Member("SnapshotIdentifier", .snapshot)]),
        Row(.rds, .manage, "RestoreDBClusterToPointInTime", new + sources),
        Row(.rds, .manage, "DeleteDBClusterAutomatedBackup", [Member("DbClusterResourceId", .clusterID)]),
        Row(.rds, .see, "DescribeBlueGreenDeployments", deployment),
        Row(.rds, .manage, "CreateBlueGreenDeployment", green),
        Row(.rds, .manage, "SwitchoverBlueGreenDeployment DeleteBlueGreenDeployment", deployment),
        Row(.rds, .see, "ListTagsForResource", [Member("ResourceName", .tagged)]),
        Row(.rds, .use, "AddTagsToResource RemoveTagsFromResource", [Member("ResourceName", .tagged)]),
      ]
    }
    /// The rule that replaces that of `RestoreDBClusterToPointInTime` for the role `branches`.
    static let branching: OperationRule = OperationRule(
      need: .use,
      references: [
        Member("SourceDBClusterIdentifier", .cluster, need: .see), Member("SourceDbClusterResourceId", .forbidden),
        clusterGroup,
      ])

    private static var partRows: [Row] {
      let group: Member = Member("DBParameterGroupName", .group(.instance), need: .see)
      let (ofCluster, ofInstance): (String, String) = ("DBClusterSnapshotIdentifier", "DBSnapshotIdentifier")
      let copy: [Member] = [Member("Source" + ofCluster, .snapshot), Member("Target" + ofCluster, .newPartName)]
      let (endpoint, proxyEndpoint): (String, String) = ("DBClusterEndpointIdentifier", "DBProxyEndpointName")
      let proxy: Member = Member("DBProxyName", .proxy)
      let targets: Member = Member("DBClusterIdentifiers", .cluster)
      return [
        Row(.rds, .see, "DescribeDBInstances", [instance]),
        Row(.rds, .inspect, "DescribeDBLogFiles DownloadDBLogFilePortion", [instance]),
        Row(.rds, .use, "CreateDBInstance", [cluster, group, Member("DBInstanceIdentifier", .newPartName)]),
        Row(.rds, .use, "RebootDBInstance DeleteDBInstance", [instance]),
        Row(.rds, .manage, "ModifyDBInstance", [instance, group, Member("NewDBInstanceIdentifier", .newPartName)]),
        Row(
          .rds, .see, "DescribeDBClusterSnapshots DescribeDBClusterSnapshotAttributes", [Member(ofCluster, .snapshot)]),
        Row(.rds, .see, "DescribeDBSnapshots", [Member(ofInstance, .snapshot)]),
        Row(.rds, .manage, "CreateDBClusterSnapshot", [cluster, Member(ofCluster, .newPartName)]),
        Row(.rds, .manage, "CreateDBSnapshot", [instance, Member(ofInstance, .newPartName)]),
        Row(.rds, .manage, "CopyDBClusterSnapshot", copy),
        Row(.rds, .manage, "DeleteDBClusterSnapshot ModifyDBClusterSnapshotAttribute", [Member(ofCluster, .snapshot)]),
        Row(.rds, .manage, "DeleteDBSnapshot", [Member(ofInstance, .snapshot)]),
        Row(.rds, .manage, "CreateDBClusterEndpoint", [cluster, Member(endpoint, .newPartName)]),
        Row(.rds, .manage, "ModifyDBClusterEndpoint DeleteDBClusterEndpoint", [Member(endpoint, .endpoint)]),
        Row(.rds, .see, "DescribeDBProxies DescribeDBProxyEndpoints", [proxy]),
        Row(.rds, .see, "DescribeDBProxyTargets DescribeDBProxyTargetGroups", [proxy]),
        Row(.rds, .manage, "CreateDBProxy", [Member("DBProxyName", .newName)]),
        Row(.rds, .manage, "ModifyDBProxy", [proxy, Member("NewDBProxyName", .newName)]),
        Row(.rds, .manage, "DeleteDBProxy ModifyDBProxyTargetGroup", [proxy]),
        Row(.rds, .manage, "RegisterDBProxyTargets DeregisterDBProxyTargets", [proxy, targets]),
        Row(.rds, .manage, "CreateDBProxyEndpoint", [proxy, Member(proxyEndpoint, .newPartName)]),
        Row(.rds, .manage, "DeleteDBProxyEndpoint", [Member(proxyEndpoint, .proxyEndpoint)]),
      ]
    }

    private static func groupRows(_ kind: ParameterGroupRecord.Kind) -> [Row] {
      let word: String = kind == .cluster ? "Cluster" : ""
      let noun: String = "DB\(word)ParameterGroup"
      let group: [Member] = [Member(noun + "Name", .group(kind))]
      let copy: [Member] = [
        Member("Source\(noun)Identifier", .group(kind), need: .see), Member("Target\(noun)Identifier", .newName),
      ]
      return [
        Row(.rds, .see, "DescribeEngineDefault\(word)Parameters"),
        Row(.rds, .see, "Describe\(noun)s DescribeDB\(word)Parameters", group),
        Row(.rds, .manage, "Create\(noun)", [Member(noun + "Name", .newName)]),
        Row(.rds, .manage, "Copy\(noun)", copy),
        Row(.rds, .manage, "Modify\(noun) Reset\(noun) Delete\(noun)", group),
      ]
    }

    private static var relatedRows: [Row] {
      let secret: [Member] = [Member("SecretId", .secret)]
      let target: [Member] = [Member("ResourceId", .scalableTarget), Member("ResourceARN", .scalableTarget)]
      let data: [Member] = [Member("resourceArn", .cluster), Member("secretArn", .secret)]
      let sampled: [Member] = [Member("Identifier", .instanceID)]
      return [
        Row(.sts, .see, "GetCallerIdentity"),
        Row(.dataAPI, .use, "ExecuteStatement BatchExecuteStatement", data),
        Row(.dataAPI, .use, "BeginTransaction CommitTransaction RollbackTransaction", data),
        Row(.secretsManager, .see, "ListSecrets"),
        Row(.secretsManager, .see, "DescribeSecret GetResourcePolicy ListSecretVersionIds", secret),
        Row(.secretsManager, .use, "GetSecretValue", secret),
        Row(.secretsManager, .manage, "CreateSecret", [Member("Name", .newSecretName)]),
        Row(.secretsManager, .manage, "UpdateSecret PutSecretValue UpdateSecretVersionStage DeleteSecret", secret),
        Row(
          .secretsManager, .manage, "RestoreSecret TagResource UntagResource RotateSecret CancelRotateSecret", secret),
        Row(.cloudWatch, .see, "GetMetricStatistics GetMetricData ListMetrics"),
        Row(.insights, .inspect, "GetResourceMetrics DescribeDimensionKeys GetDimensionKeyDetails", sampled),
        Row(.insights, .inspect, "GetResourceMetadata ListAvailableResourceMetrics", sampled),
        Row(.insights, .inspect, "ListAvailableResourceDimensions", sampled),
        Row(.logs, .see, "DescribeLogGroups"),
        Row(.logs, .inspect, "DescribeLogStreams GetLogEvents", [Member("logGroupName", .logGroup)]),
        Row(.autoScaling, .see, "DescribeScalableTargets DescribeScalingPolicies"),
        Row(.autoScaling, .see, "ListTagsForResource", target),
        Row(.autoScaling, .manage, "RegisterScalableTarget DeregisterScalableTarget TagResource UntagResource", target),
        Row(.autoScaling, .manage, "PutScalingPolicy DeleteScalingPolicy", target),
        Row(.ec2, .see, "DescribeAvailabilityZones"),
      ]
    }

    /// The operations on what all clusters of a service share, or what joins clusters, which need full access.
    private static var reservedRows: [Row] {
      [
        Row(
          .rds, nil,
          """
          CreateGlobalCluster ModifyGlobalCluster DeleteGlobalCluster RemoveFromGlobalCluster SwitchoverGlobalCluster
          FailoverGlobalCluster CreateDBSecurityGroup AuthorizeDBSecurityGroupIngress RevokeDBSecurityGroupIngress
          DeleteDBSecurityGroup DescribeDBSecurityGroups CreateDBSubnetGroup ModifyDBSubnetGroup DeleteDBSubnetGroup
          DescribeDBSubnetGroups
          """),
        Row(
          .ec2, nil,
          """
          CreateSecurityGroup DeleteSecurityGroup DescribeSecurityGroups DescribeSecurityGroupRules CreateTags DeleteTags
          AuthorizeSecurityGroupIngress AuthorizeSecurityGroupEgress RevokeSecurityGroupIngress RevokeSecurityGroupEgress
          ModifySecurityGroupRules UpdateSecurityGroupRuleDescriptionsIngress UpdateSecurityGroupRuleDescriptionsEgress
          DescribeNetworkInterfaces
          """),
        Row(
          .iam, nil,
          """
          CreateRole GetRole ListRoleTags ListRolePolicies ListInstanceProfilesForRole ListAttachedRolePolicies UpdateRole
          UpdateRoleDescription UpdateAssumeRolePolicy TagRole UntagRole AttachRolePolicy DetachRolePolicy DeleteRole
          """),
        Row(
          .kms, nil,
          """
          CreateKey DescribeKey GetKeyPolicy GetKeyRotationStatus ListResourceTags PutKeyPolicy UpdateKeyDescription
          TagResource UntagResource ScheduleKeyDeletion
          """),
        Row(
          .logs, nil,
          """
          CreateLogGroup ListTagsForResource DeleteLogGroup PutRetentionPolicy DeleteRetentionPolicy TagResource
          UntagResource
          """),
      ]
    }
  }
#endif
