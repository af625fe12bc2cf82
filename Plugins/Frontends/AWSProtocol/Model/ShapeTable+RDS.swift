// Written by generate.py; do not edit. NOTICE names the source.
#if API
  extension ServiceModel {
    static let rds = ServiceModel(
      """
      =2014-10-31,,http://rds.amazonaws.com/doc/2014-10-31/ @AddRoleToDBCluster,0,1 @AddTagsToResource,2,1
      @AuthorizeDBSecurityGroupIngress,3,4 @BacktrackDBCluster,5,6 @CopyDBClusterParameterGroup,7,8
      @CopyDBClusterSnapshot,9,10 @CopyDBParameterGroup,11,12 @CopyDBSnapshot,13,14 @CreateDBCluster,15,16
      @CreateDBClusterEndpoint,17,18 @CreateDBClusterParameterGroup,19,20 @CreateDBClusterSnapshot,21,22
      @CreateDBInstance,23,24 @CreateDBParameterGroup,25,26 @CreateDBProxy,27,28 @CreateDBProxyEndpoint,29,30
      @CreateDBSecurityGroup,31,32 @CreateDBSnapshot,33,34 @CreateDBSubnetGroup,35,36 @CreateGlobalCluster,37,38
      @DeleteDBCluster,39,40 @DeleteDBClusterEndpoint,41,18 @DeleteDBClusterParameterGroup,42,1
      @DeleteDBClusterSnapshot,43,44 @DeleteDBInstance,45,46 @DeleteDBParameterGroup,47,1 @DeleteDBProxy,48,49
      @DeleteDBProxyEndpoint,50,51 @DeleteDBSecurityGroup,52,1 @DeleteDBSnapshot,53,54 @DeleteDBSubnetGroup,55,1
      @DeleteGlobalCluster,56,57 @DeregisterDBProxyTargets,58,59 @DescribeDBClusterBacktracks,60,61
      @DescribeDBClusterEndpoints,62,63 @DescribeDBClusterParameterGroups,64,65 @DescribeDBClusterParameters,66,67
      @DescribeDBClusterSnapshotAttributes,68,69 @DescribeDBClusterSnapshots,70,71 @DescribeDBClusters,72,73
      @DescribeDBEngineVersions,74,75 @DescribeDBInstances,76,77 @DescribeDBLogFiles,78,79
      @DescribeDBParameterGroups,80,81 @DescribeDBParameters,82,83 @DescribeDBProxies,84,85
      @DescribeDBProxyEndpoints,86,87 @DescribeDBProxyTargetGroups,88,89 @DescribeDBProxyTargets,90,91
      @DescribeDBSecurityGroups,92,93 @DescribeDBSnapshotAttributes,94,95 @DescribeDBSnapshots,96,97
      @DescribeDBSubnetGroups,98,99 @DescribeEngineDefaultClusterParameters,100,101
      @DescribeEngineDefaultParameters,102,103 @DescribeEventCategories,104,105 @DescribeEvents,106,107
      @DescribeGlobalClusters,108,109 @DescribeOrderableDBInstanceOptions,110,111
      @DescribePendingMaintenanceActions,112,113 @DisableHttpEndpoint,114,115 @DownloadDBLogFilePortion,116,117
      @EnableHttpEndpoint,118,119 @FailoverDBCluster,120,121 @FailoverGlobalCluster,122,123 @ListTagsForResource,124,125
      @ModifyDBCluster,126,127 @ModifyDBClusterEndpoint,128,18 @ModifyDBClusterParameterGroup,129,130
      @ModifyDBClusterSnapshotAttribute,131,132 @ModifyDBInstance,133,134 @ModifyDBParameterGroup,135,136
      @ModifyDBProxy,137,138 @ModifyDBProxyTargetGroup,139,140 @ModifyDBSnapshotAttribute,141,142
      @ModifyDBSubnetGroup,143,144 @ModifyGlobalCluster,145,146 @PromoteReadReplicaDBCluster,147,148
      @RebootDBCluster,149,150 @RebootDBInstance,151,152 @RegisterDBProxyTargets,153,154
      @RemoveFromGlobalCluster,155,156 @RemoveRoleFromDBCluster,157,1 @RemoveTagsFromResource,158,1
      @ResetDBClusterParameterGroup,159,130 @ResetDBParameterGroup,160,136 @RestoreDBClusterFromSnapshot,161,162
      @RestoreDBClusterToPointInTime,163,164 @RevokeDBSecurityGroupIngress,165,166 @StartDBCluster,167,168
      @StopDBCluster,169,170 @SwitchoverGlobalCluster,171,172 !AuthorizationNotFound,404 !BackupPolicyNotFoundFault,404
      !BlueGreenDeploymentNotFoundFault,404 !CertificateNotFound,404 !CustomAvailabilityZoneNotFound,404
      !DBClusterAutomatedBackupNotFoundFault,404 !DBClusterBacktrackNotFoundFault,404
      !DBClusterEndpointQuotaExceededFault,403 !DBClusterNotFoundFault,404 !DBClusterParameterGroupNotFound,404
      !DBClusterQuotaExceededFault,403 !DBClusterRoleNotFound,404 !DBClusterSnapshotNotFoundFault,404
      !DBInstanceNotFound,404 !DBLogFileNotFoundFault,404 !DBParameterGroupNotFound,404
      !DBProxyEndpointNotFoundFault,404 !DBProxyNotFoundFault,404 !DBProxyTargetGroupNotFoundFault,404
      !DBProxyTargetNotFoundFault,404 !DBSecurityGroupNotFound,404 !DBShardGroupNotFound,404 !DBSnapshotNotFound,404
      !DBSnapshotTenantDatabaseNotFoundFault,404 !DBSubnetGroupNotFoundFault,404 !DomainNotFoundFault,404
      !GlobalClusterNotFoundFault,404 !InsufficientDBClusterCapacityFault,403 !IntegrationNotFoundFault,404
      !OptionGroupNotFoundFault,404 !ResourceNotFoundFault,404 !TenantDatabaseNotFound,404 { *DBClusterIdentifier
      *RoleArn FeatureName { { *ResourceName *Tags,173 { *DBSecurityGroupName CIDRIP EC2SecurityGroupName
      EC2SecurityGroupId EC2SecurityGroupOwnerId { DBSecurityGroup,174 { *DBClusterIdentifier *BacktrackTo,t Force,b
      UseEarliestTimeOnPointInTimeUnavailable,b { DBClusterIdentifier BacktrackIdentifier BacktrackTo,t
      BacktrackedFrom,t BacktrackRequestCreationTime,t Status { *SourceDBClusterParameterGroupIdentifier
      *TargetDBClusterParameterGroupIdentifier *TargetDBClusterParameterGroupDescription Tags,173 {
      DBClusterParameterGroup,175 { *SourceDBClusterSnapshotIdentifier *TargetDBClusterSnapshotIdentifier KmsKeyId
      PreSignedUrl CopyTags,b Tags,173 SourceRegion { DBClusterSnapshot,176 { *SourceDBParameterGroupIdentifier
      *TargetDBParameterGroupIdentifier *TargetDBParameterGroupDescription Tags,173 { DBParameterGroup,177 {
      *SourceDBSnapshotIdentifier *TargetDBSnapshotIdentifier KmsKeyId Tags,173 CopyTags,b PreSignedUrl OptionGroupName
      TargetCustomAvailabilityZone SnapshotTarget CopyOptionGroup,b SnapshotAvailabilityZone SourceRegion {
      DBSnapshot,178 { AvailabilityZones,179 BackupRetentionPeriod,i CharacterSetName DatabaseName *DBClusterIdentifier
      DBClusterParameterGroupName VpcSecurityGroupIds,180 DBSubnetGroupName *Engine EngineVersion Port,i MasterUsername
      MasterUserPassword OptionGroupName PreferredBackupWindow PreferredMaintenanceWindow ReplicationSourceIdentifier
      Tags,173 StorageEncrypted,b KmsKeyId PreSignedUrl EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,181 EngineMode ScalingConfiguration,182 RdsCustomClusterConfiguration,183
      DBClusterInstanceClass AllocatedStorage,i StorageType Iops,i PubliclyAccessible,b AutoMinorVersionUpgrade,b
      DeletionProtection,b GlobalClusterIdentifier EnableHttpEndpoint,b CopyTagsToSnapshot,b Domain DomainIAMRoleName
      EnableGlobalWriteForwarding,b NetworkType ServerlessV2ScalingConfiguration,184 MonitoringInterval,i
      MonitoringRoleArn DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i EnableLimitlessDatabase,b ClusterScalabilityType DBSystemId
      ManageMasterUserPassword,b EnableLocalWriteForwarding,b MasterUserSecretKmsKeyId CACertificateIdentifier
      EngineLifecycleSupport TagSpecifications,185 MasterUserAuthenticationType WithExpressConfiguration,b SourceRegion
      { DBCluster,186 { *DBClusterIdentifier *DBClusterEndpointIdentifier *EndpointType StaticMembers,187
      ExcludedMembers,187 Tags,173 { DBClusterEndpointIdentifier DBClusterIdentifier DBClusterEndpointResourceIdentifier
      Endpoint Status EndpointType CustomEndpointType StaticMembers,187 ExcludedMembers,187 DBClusterEndpointArn {
      *DBClusterParameterGroupName *DBParameterGroupFamily *Description Tags,173 { DBClusterParameterGroup,175 {
      *DBClusterSnapshotIdentifier *DBClusterIdentifier Tags,173 { DBClusterSnapshot,176 { DBName *DBInstanceIdentifier
      AllocatedStorage,i *DBInstanceClass *Engine MasterUsername MasterUserPassword DBSecurityGroups,188
      VpcSecurityGroupIds,180 AvailabilityZone DBSubnetGroupName PreferredMaintenanceWindow DBParameterGroupName
      BackupRetentionPeriod,i PreferredBackupWindow Port,i MultiAZ,b EngineVersion AutoMinorVersionUpgrade,b
      LicenseModel Iops,i StorageThroughput,i OptionGroupName CharacterSetName NcharCharacterSetName
      PubliclyAccessible,b Tags,173 DBClusterIdentifier StorageType TdeCredentialArn TdeCredentialPassword
      StorageEncrypted,b KmsKeyId Domain DomainFqdn DomainOu DomainAuthSecretArn DomainDnsIps,187 CopyTagsToSnapshot,b
      MonitoringInterval,i MonitoringRoleArn DomainIAMRoleName PromotionTier,i Timezone
      EnableIAMDatabaseAuthentication,b DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i EnableCloudwatchLogsExports,181 ProcessorFeatures,189 DeletionProtection,b
      MaxAllocatedStorage,i EnableCustomerOwnedIp,b NetworkType BackupTarget CustomIamInstanceProfile DBSystemId
      CACertificateIdentifier ManageMasterUserPassword,b MasterUserSecretKmsKeyId MultiTenant,b DedicatedLogVolume,b
      EngineLifecycleSupport AdditionalStorageVolumes,190 TagSpecifications,185 MasterUserAuthenticationType {
      DBInstance,191 { *DBParameterGroupName *DBParameterGroupFamily *Description Tags,173 { DBParameterGroup,177 {
      *DBProxyName *EngineFamily DefaultAuthScheme Auth,192 *RoleArn *VpcSubnetIds,187 VpcSecurityGroupIds,187
      RequireTLS,b IdleClientTimeout,i DebugLogging,b Tags,173 EndpointNetworkType TargetConnectionNetworkType {
      DBProxy,193 { *DBProxyName *DBProxyEndpointName *VpcSubnetIds,187 VpcSecurityGroupIds,187 TargetRole Tags,173
      EndpointNetworkType { DBProxyEndpoint,194 { *DBSecurityGroupName *DBSecurityGroupDescription Tags,173 {
      DBSecurityGroup,174 { *DBSnapshotIdentifier *DBInstanceIdentifier Tags,173 { DBSnapshot,178 { *DBSubnetGroupName
      *DBSubnetGroupDescription *SubnetIds,195 Tags,173 { DBSubnetGroup,196 { *GlobalClusterIdentifier
      SourceDBClusterIdentifier Engine EngineVersion EngineLifecycleSupport DeletionProtection,b DatabaseName
      StorageEncrypted,b Tags,173 { GlobalCluster,197 { *DBClusterIdentifier SkipFinalSnapshot,b
      FinalDBSnapshotIdentifier DeleteAutomatedBackups,b { DBCluster,186 { *DBClusterEndpointIdentifier {
      *DBClusterParameterGroupName { *DBClusterSnapshotIdentifier { DBClusterSnapshot,176 { *DBInstanceIdentifier
      SkipFinalSnapshot,b FinalDBSnapshotIdentifier DeleteAutomatedBackups,b { DBInstance,191 { *DBParameterGroupName {
      *DBProxyName { DBProxy,193 { *DBProxyEndpointName { DBProxyEndpoint,194 { *DBSecurityGroupName {
      *DBSnapshotIdentifier { DBSnapshot,178 { *DBSubnetGroupName { *GlobalClusterIdentifier { GlobalCluster,197 {
      *DBProxyName TargetGroupName DBInstanceIdentifiers,187 DBClusterIdentifiers,187 { { *DBClusterIdentifier
      BacktrackIdentifier Filters,198 MaxRecords,i Marker { Marker DBClusterBacktracks,199 { DBClusterIdentifier
      DBClusterEndpointIdentifier Filters,198 MaxRecords,i Marker { Marker DBClusterEndpoints,200 {
      DBClusterParameterGroupName Filters,198 MaxRecords,i Marker { Marker DBClusterParameterGroups,201 {
      *DBClusterParameterGroupName Source Filters,198 MaxRecords,i Marker { Parameters,202 Marker {
      *DBClusterSnapshotIdentifier { DBClusterSnapshotAttributesResult,203 { DBClusterIdentifier
      DBClusterSnapshotIdentifier SnapshotType Filters,198 MaxRecords,i Marker IncludeShared,b IncludePublic,b
      DbClusterResourceId { Marker DBClusterSnapshots,204 { DBClusterIdentifier Filters,198 MaxRecords,i Marker
      IncludeShared,b { Marker DBClusters,205 { Engine EngineVersion DBParameterGroupFamily Filters,198 MaxRecords,i
      Marker DefaultOnly,b ListSupportedCharacterSets,b ListSupportedTimezones,b IncludeAll,b { Marker
      DBEngineVersions,206 { DBInstanceIdentifier Filters,198 MaxRecords,i Marker { Marker DBInstances,207 {
      *DBInstanceIdentifier FilenameContains FileLastWritten,l FileSize,l Filters,198 MaxRecords,i Marker {
      DescribeDBLogFiles,208 Marker { DBParameterGroupName Filters,198 MaxRecords,i Marker { Marker
      DBParameterGroups,209 { *DBParameterGroupName Source Filters,198 MaxRecords,i Marker { Parameters,202 Marker {
      DBProxyName Filters,198 Marker MaxRecords,i { DBProxies,210 Marker { DBProxyName DBProxyEndpointName Filters,198
      Marker MaxRecords,i { DBProxyEndpoints,211 Marker { *DBProxyName TargetGroupName Filters,198 Marker MaxRecords,i {
      TargetGroups,212 Marker { *DBProxyName TargetGroupName Filters,198 Marker MaxRecords,i { Targets,213 Marker {
      DBSecurityGroupName Filters,198 MaxRecords,i Marker { Marker DBSecurityGroups,214 { *DBSnapshotIdentifier {
      DBSnapshotAttributesResult,215 { DBInstanceIdentifier DBSnapshotIdentifier SnapshotType Filters,198 MaxRecords,i
      Marker IncludeShared,b IncludePublic,b DbiResourceId { Marker DBSnapshots,216 { DBSubnetGroupName Filters,198
      MaxRecords,i Marker { Marker DBSubnetGroups,217 { *DBParameterGroupFamily Filters,198 MaxRecords,i Marker {
      EngineDefaults,218 { *DBParameterGroupFamily Filters,198 MaxRecords,i Marker { EngineDefaults,218 { SourceType
      Filters,198 { EventCategoriesMapList,219 { SourceIdentifier SourceType StartTime,t EndTime,t Duration,i
      EventCategories,220 Filters,198 MaxRecords,i Marker { Marker Events,221 { GlobalClusterIdentifier Filters,198
      MaxRecords,i Marker { Marker GlobalClusters,222 { *Engine EngineVersion DBInstanceClass LicenseModel
      AvailabilityZoneGroup Vpc,b Filters,198 MaxRecords,i Marker { OrderableDBInstanceOptions,223 Marker {
      ResourceIdentifier Filters,198 Marker MaxRecords,i { PendingMaintenanceActions,224 Marker { *ResourceArn {
      ResourceArn HttpEndpointEnabled,b { *DBInstanceIdentifier *LogFileName Marker NumberOfLines,i { LogFileData Marker
      AdditionalDataPending,b { *ResourceArn { ResourceArn HttpEndpointEnabled,b { *DBClusterIdentifier
      TargetDBInstanceIdentifier { DBCluster,186 { *GlobalClusterIdentifier *TargetDbClusterIdentifier AllowDataLoss,b
      Switchover,b { GlobalCluster,197 { *ResourceName Filters,198 { TagList,173 { *DBClusterIdentifier
      NewDBClusterIdentifier ApplyImmediately,b BackupRetentionPeriod,i DBClusterParameterGroupName
      VpcSecurityGroupIds,180 Port,i MasterUserPassword OptionGroupName PreferredBackupWindow PreferredMaintenanceWindow
      EnableIAMDatabaseAuthentication,b BacktrackWindow,l CloudwatchLogsExportConfiguration,225 EngineVersion
      AllowMajorVersionUpgrade,b DBInstanceParameterGroupName Domain DomainIAMRoleName ScalingConfiguration,182
      DeletionProtection,b EnableHttpEndpoint,b CopyTagsToSnapshot,b EnableGlobalWriteForwarding,b
      DBClusterInstanceClass AllocatedStorage,i StorageType Iops,i AutoMinorVersionUpgrade,b NetworkType
      ServerlessV2ScalingConfiguration,184 MonitoringInterval,i MonitoringRoleArn DatabaseInsightsMode
      EnablePerformanceInsights,b PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i
      ManageMasterUserPassword,b RotateMasterUserPassword,b EnableLocalWriteForwarding,b MasterUserSecretKmsKeyId
      EngineMode AllowEngineModeChange,b AwsBackupRecoveryPointArn EnableLimitlessDatabase,b CACertificateIdentifier
      MasterUserAuthenticationType { DBCluster,186 { *DBClusterEndpointIdentifier EndpointType StaticMembers,187
      ExcludedMembers,187 { *DBClusterParameterGroupName *Parameters,202 { DBClusterParameterGroupName {
      *DBClusterSnapshotIdentifier *AttributeName ValuesToAdd,226 ValuesToRemove,226 {
      DBClusterSnapshotAttributesResult,203 { *DBInstanceIdentifier AllocatedStorage,i DBInstanceClass DBSubnetGroupName
      DBSecurityGroups,188 VpcSecurityGroupIds,180 ApplyImmediately,b MasterUserPassword DBParameterGroupName
      BackupRetentionPeriod,i PreferredBackupWindow PreferredMaintenanceWindow MultiAZ,b EngineVersion
      AllowMajorVersionUpgrade,b AutoMinorVersionUpgrade,b LicenseModel Iops,i StorageThroughput,i OptionGroupName
      NewDBInstanceIdentifier StorageType TdeCredentialArn TdeCredentialPassword CACertificateIdentifier Domain
      DomainFqdn DomainOu DomainAuthSecretArn DomainDnsIps,187 DisableDomain,b CopyTagsToSnapshot,b MonitoringInterval,i
      DBPortNumber,i PubliclyAccessible,b MonitoringRoleArn DomainIAMRoleName PromotionTier,i
      EnableIAMDatabaseAuthentication,b DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i CloudwatchLogsExportConfiguration,225 ProcessorFeatures,189
      UseDefaultProcessorFeatures,b DeletionProtection,b MaxAllocatedStorage,i CertificateRotationRestart,b ReplicaMode
      AutomationMode ResumeFullAutomationModeMinutes,i EnableCustomerOwnedIp,b NetworkType AwsBackupRecoveryPointArn
      ManageMasterUserPassword,b RotateMasterUserPassword,b MasterUserSecretKmsKeyId MultiTenant,b DedicatedLogVolume,b
      Engine AdditionalStorageVolumes,227 TagSpecifications,185 MasterUserAuthenticationType { DBInstance,191 {
      *DBParameterGroupName *Parameters,202 { DBParameterGroupName { *DBProxyName NewDBProxyName DefaultAuthScheme
      Auth,192 RequireTLS,b IdleClientTimeout,i DebugLogging,b RoleArn SecurityGroups,187 { DBProxy,193 {
      *TargetGroupName *DBProxyName ConnectionPoolConfig,228 NewName { DBProxyTargetGroup,229 { *DBSnapshotIdentifier
      *AttributeName ValuesToAdd,226 ValuesToRemove,226 { DBSnapshotAttributesResult,215 { *DBSubnetGroupName
      DBSubnetGroupDescription *SubnetIds,195 { DBSubnetGroup,196 { *GlobalClusterIdentifier NewGlobalClusterIdentifier
      DeletionProtection,b EngineVersion AllowMajorVersionUpgrade,b { GlobalCluster,197 { *DBClusterIdentifier {
      DBCluster,186 { *DBClusterIdentifier { DBCluster,186 { *DBInstanceIdentifier ForceFailover,b { DBInstance,191 {
      *DBProxyName TargetGroupName DBInstanceIdentifiers,187 DBClusterIdentifiers,187 { DBProxyTargets,213 {
      *GlobalClusterIdentifier *DbClusterIdentifier { GlobalCluster,197 { *DBClusterIdentifier *RoleArn FeatureName {
      *ResourceName *TagKeys,230 { *DBClusterParameterGroupName ResetAllParameters,b Parameters,202 {
      *DBParameterGroupName ResetAllParameters,b Parameters,202 { AvailabilityZones,179 *DBClusterIdentifier
      *SnapshotIdentifier *Engine EngineVersion Port,i DBSubnetGroupName DatabaseName OptionGroupName
      VpcSecurityGroupIds,180 Tags,173 KmsKeyId EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,181 EngineMode ScalingConfiguration,182 DBClusterParameterGroupName
      DeletionProtection,b CopyTagsToSnapshot,b Domain DomainIAMRoleName DBClusterInstanceClass StorageType Iops,i
      PubliclyAccessible,b NetworkType ServerlessV2ScalingConfiguration,184 RdsCustomClusterConfiguration,183
      MonitoringInterval,i MonitoringRoleArn EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i BackupRetentionPeriod,i PreferredBackupWindow EngineLifecycleSupport
      TagSpecifications,185 EnableVPCNetworking,b EnableInternetAccessGateway,b { DBCluster,186 { *DBClusterIdentifier
      RestoreType SourceDBClusterIdentifier RestoreToTime,t UseLatestRestorableTime,b Port,i DBSubnetGroupName
      OptionGroupName VpcSecurityGroupIds,180 Tags,173 KmsKeyId EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,181 DBClusterParameterGroupName DeletionProtection,b CopyTagsToSnapshot,b Domain
      DomainIAMRoleName DBClusterInstanceClass StorageType PubliclyAccessible,b Iops,i NetworkType
      SourceDbClusterResourceId ServerlessV2ScalingConfiguration,184 ScalingConfiguration,182 EngineMode
      RdsCustomClusterConfiguration,183 MonitoringInterval,i MonitoringRoleArn EnablePerformanceInsights,b
      PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i BackupRetentionPeriod,i PreferredBackupWindow
      EngineLifecycleSupport TagSpecifications,185 EnableVPCNetworking,b EnableInternetAccessGateway,b { DBCluster,186 {
      *DBSecurityGroupName CIDRIP EC2SecurityGroupName EC2SecurityGroupId EC2SecurityGroupOwnerId { DBSecurityGroup,174
      { *DBClusterIdentifier { DBCluster,186 { *DBClusterIdentifier { DBCluster,186 { *GlobalClusterIdentifier
      *TargetDbClusterIdentifier { GlobalCluster,197 [231,Tag { OwnerId DBSecurityGroupName DBSecurityGroupDescription
      VpcId EC2SecurityGroups,232 IPRanges,233 DBSecurityGroupArn { DBClusterParameterGroupName DBParameterGroupFamily
      Description DBClusterParameterGroupArn { AvailabilityZones,179 DBClusterSnapshotIdentifier DBClusterIdentifier
      SnapshotCreateTime,t Engine EngineMode AllocatedStorage,i Status Port,i VpcId ClusterCreateTime,t MasterUsername
      EngineVersion LicenseModel SnapshotType PercentProgress,i StorageEncrypted,b StorageEncryptionType
      BackupRetentionPeriod,i PreferredBackupWindow KmsKeyId DBClusterSnapshotArn SourceDBClusterSnapshotArn
      IAMDatabaseAuthenticationEnabled,b TagList,173 StorageType StorageThroughput,i DbClusterResourceId DBSystemId {
      DBParameterGroupName DBParameterGroupFamily Description DBParameterGroupArn { DBSnapshotIdentifier
      DBInstanceIdentifier SnapshotCreateTime,t Engine AllocatedStorage,i Status Port,i AvailabilityZone VpcId
      InstanceCreateTime,t MasterUsername EngineVersion LicenseModel SnapshotType Iops,i StorageThroughput,i
      OptionGroupName PercentProgress,i SourceRegion SourceDBSnapshotIdentifier StorageType TdeCredentialArn Encrypted,b
      StorageEncryptionType BackupRetentionPeriod,i PreferredBackupWindow KmsKeyId DBSnapshotArn Timezone
      IAMDatabaseAuthenticationEnabled,b ProcessorFeatures,189 DbiResourceId TagList,173 SnapshotTarget
      OriginalSnapshotCreateTime,t SnapshotDatabaseTime,t DBSystemId MultiTenant,b DedicatedLogVolume,b
      AdditionalStorageVolumes,190 SnapshotAvailabilityZone [s,AvailabilityZone [s,VpcSecurityGroupId [s { MinCapacity,i
      MaxCapacity,i AutoPause,b SecondsUntilAutoPause,i TimeoutAction SecondsBeforeTimeout,i { InterconnectSubnetId
      TransitGatewayMulticastDomainId ReplicaMode { MinCapacity,d MaxCapacity,d SecondsUntilAutoPause,i [234,item {
      AllocatedStorage,i AvailabilityZones,179 BackupRetentionPeriod,i CharacterSetName DatabaseName DBClusterIdentifier
      DBClusterParameterGroup DBSubnetGroup Status PercentProgress EarliestRestorableTime,t Endpoint ReaderEndpoint
      CustomEndpoints,187 MultiAZ,b Engine EngineVersion LatestRestorableTime,t Port,i MasterUsername
      DBClusterOptionGroupMemberships,235 PreferredBackupWindow PreferredMaintenanceWindow UpgradeRolloutOrder
      ReplicationSourceIdentifier ReadReplicaIdentifiers,236 StatusInfos,237 DBClusterMembers,238 VpcSecurityGroups,239
      HostedZoneId StorageEncrypted,b StorageEncryptionType KmsKeyId DbClusterResourceId DBClusterArn
      AssociatedRoles,240 IAMDatabaseAuthenticationEnabled,b CloneGroupId ClusterCreateTime,t EarliestBacktrackTime,t
      BacktrackWindow,l BacktrackConsumedChangeRecords,l EnabledCloudwatchLogsExports,181 Capacity,i
      PendingModifiedValues,241 EngineMode ScalingConfigurationInfo,242 RdsCustomClusterConfiguration,183
      DBClusterInstanceClass StorageType Iops,i StorageThroughput,i IOOptimizedNextAllowedModificationTime,t
      PubliclyAccessible,b AutoMinorVersionUpgrade,b DeletionProtection,b HttpEndpointEnabled,b ActivityStreamMode
      ActivityStreamStatus ActivityStreamKmsKeyId ActivityStreamKinesisStreamName CopyTagsToSnapshot,b
      CrossAccountClone,b DomainMemberships,243 TagList,173 GlobalClusterIdentifier GlobalWriteForwardingStatus
      GlobalWriteForwardingRequested,b NetworkType AutomaticRestartTime,t ServerlessV2ScalingConfiguration,244
      ServerlessV2PlatformVersion MonitoringInterval,i MonitoringRoleArn DatabaseInsightsMode
      PerformanceInsightsEnabled,b PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i DBSystemId
      MasterUserSecret,245 LocalWriteForwardingStatus AwsBackupRecoveryPointArn LimitlessDatabase,246
      ClusterScalabilityType CertificateDetails,247 EngineLifecycleSupport VPCNetworkingEnabled,b
      InternetAccessGatewayEnabled,b [s [s,DBSecurityGroupName [248,ProcessorFeature [249 { DBInstanceIdentifier
      DBInstanceClass Engine DBInstanceStatus MasterUsername DBName Endpoint,250 AllocatedStorage,i InstanceCreateTime,t
      PreferredBackupWindow BackupRetentionPeriod,i DBSecurityGroups,251 VpcSecurityGroups,239 DBParameterGroups,252
      AvailabilityZone DBSubnetGroup,196 PreferredMaintenanceWindow UpgradeRolloutOrder PendingModifiedValues,253
      LatestRestorableTime,t MultiAZ,b EngineVersion AutoMinorVersionUpgrade,b ReadReplicaSourceDBInstanceIdentifier
      ReadReplicaDBInstanceIdentifiers,254 ReadReplicaDBClusterIdentifiers,255 ReplicaMode LicenseModel Iops,i
      StorageThroughput,i OptionGroupMemberships,256 CharacterSetName NcharCharacterSetName SecondaryAvailabilityZone
      PubliclyAccessible,b StatusInfos,257 StorageType StorageEncryptionType TdeCredentialArn DbInstancePort,i
      DBClusterIdentifier StorageEncrypted,b KmsKeyId DbiResourceId CACertificateIdentifier DomainMemberships,243
      CopyTagsToSnapshot,b MonitoringInterval,i EnhancedMonitoringResourceArn MonitoringRoleArn PromotionTier,i
      DBInstanceArn Timezone IAMDatabaseAuthenticationEnabled,b DatabaseInsightsMode PerformanceInsightsEnabled,b
      PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i EnabledCloudwatchLogsExports,181
      ProcessorFeatures,189 DeletionProtection,b AssociatedRoles,258 ListenerEndpoint,250 MaxAllocatedStorage,i
      TagList,173 AutomationMode ResumeFullAutomationModeTime,t CustomerOwnedIpEnabled,b NetworkType
      ActivityStreamStatus ActivityStreamKmsKeyId ActivityStreamKinesisStreamName ActivityStreamMode
      ActivityStreamEngineNativeAuditFieldsIncluded,b AwsBackupRecoveryPointArn
      DBInstanceAutomatedBackupsReplications,259 BackupTarget AutomaticRestartTime,t CustomIamInstanceProfile
      ActivityStreamPolicyStatus CertificateDetails,247 DBSystemId MasterUserSecret,245
      ReadReplicaSourceDBClusterIdentifier PercentProgress MultiTenant,b DedicatedLogVolume,b
      IsStorageConfigUpgradeAvailable,b EngineLifecycleSupport AdditionalStorageVolumes,260 StorageVolumeStatus [261 {
      DBProxyName DBProxyArn Status EngineFamily VpcId VpcSecurityGroupIds,187 VpcSubnetIds,187 DefaultAuthScheme
      Auth,262 RoleArn Endpoint RequireTLS,b IdleClientTimeout,i DebugLogging,b CreatedDate,t UpdatedDate,t
      EndpointNetworkType TargetConnectionNetworkType { DBProxyEndpointName DBProxyEndpointArn DBProxyName Status VpcId
      VpcSecurityGroupIds,187 VpcSubnetIds,187 Endpoint CreatedDate,t TargetRole IsDefault,b EndpointNetworkType
      [s,SubnetIdentifier { DBSubnetGroupName DBSubnetGroupDescription VpcId SubnetGroupStatus Subnets,263
      DBSubnetGroupArn SupportedNetworkTypes,187 { GlobalClusterIdentifier GlobalClusterResourceId GlobalClusterArn
      Status Engine EngineVersion EngineLifecycleSupport DatabaseName StorageEncrypted,b StorageEncryptionType
      DeletionProtection,b GlobalClusterMembers,264 Endpoint FailoverState,265 TagList,173 [266,Filter
      [6,DBClusterBacktrack [18,DBClusterEndpointList [175,DBClusterParameterGroup [267,Parameter {
      DBClusterSnapshotIdentifier DBClusterSnapshotAttributes,268 [176,DBClusterSnapshot [186,DBCluster
      [269,DBEngineVersion [191,DBInstance [270,DescribeDBLogFilesDetails [177,DBParameterGroup [193 [194 [229 [271
      [174,DBSecurityGroup { DBSnapshotIdentifier DBSnapshotAttributes,272 [178,DBSnapshot [196,DBSubnetGroup {
      DBParameterGroupFamily Marker Parameters,202 [273,EventCategoriesMap [s,EventCategory [274,Event
      [197,GlobalClusterMember [275,OrderableDBInstanceOption [276,ResourcePendingMaintenanceActions {
      EnableLogTypes,181 DisableLogTypes,181 [s,AttributeValue [277 { MaxConnectionsPercent,i
      MaxIdleConnectionsPercent,i ConnectionBorrowTimeout,i SessionPinningFilters,187 InitQuery { DBProxyName
      TargetGroupName TargetGroupArn IsDefault,b Status ConnectionPoolConfig,278 CreatedDate,t UpdatedDate,t [s { Key
      Value [279,EC2SecurityGroup [280,IPRange { ResourceType Tags,173 [281,DBClusterOptionGroup
      [s,ReadReplicaIdentifier [282,DBClusterStatusInfo [283,DBClusterMember [284,VpcSecurityGroupMembership
      [285,DBClusterRole { PendingCloudwatchLogsExports,286 DBClusterIdentifier MasterUserPassword
      IAMDatabaseAuthenticationEnabled,b EngineVersion BackupRetentionPeriod,i StorageType AllocatedStorage,i
      RdsCustomClusterConfiguration,183 Iops,i CertificateDetails,247 { MinCapacity,i MaxCapacity,i AutoPause,b
      SecondsUntilAutoPause,i TimeoutAction SecondsBeforeTimeout,i [287,DomainMembership { MinCapacity,d MaxCapacity,d
      SecondsUntilAutoPause,i { SecretArn SecretStatus KmsKeyId { Status MinRequiredACU,d { CAIdentifier ValidTill,t {
      Name Value { *VolumeName AllocatedStorage,i IOPS,i MaxAllocatedStorage,i StorageThroughput,i StorageType { Address
      Port,i HostedZoneId [288,DBSecurityGroup [289,DBParameterGroup { DBInstanceClass AllocatedStorage,i
      MasterUserPassword Port,i BackupRetentionPeriod,i MultiAZ,b EngineVersion LicenseModel Iops,i StorageThroughput,i
      DBInstanceIdentifier StorageType CACertificateIdentifier DBSubnetGroupName PendingCloudwatchLogsExports,286
      ProcessorFeatures,189 AutomationMode ResumeFullAutomationModeTime,t MultiTenant,b
      IAMDatabaseAuthenticationEnabled,b DedicatedLogVolume,b Engine AdditionalStorageVolumes,190
      [s,ReadReplicaDBInstanceIdentifier [s,ReadReplicaDBClusterIdentifier [290,OptionGroupMembership
      [291,DBInstanceStatusInfo [292,DBInstanceRole [293,DBInstanceAutomatedBackupsReplication [294 { Description
      UserName AuthScheme SecretArn IAMAuth ClientPasswordAuthType [295 [296,Subnet [297,GlobalClusterMember { Status
      FromDbClusterArn ToDbClusterArn IsDataLossAllowed,b { *Name *Values,298 { ParameterName ParameterValue Description
      Source ApplyType DataType AllowedValues IsModifiable,b MinimumEngineVersion ApplyMethod SupportedEngineModes,299
      [300,DBClusterSnapshotAttribute { Engine MajorEngineVersion EngineVersion DatabaseInstallationFilesS3BucketName
      DatabaseInstallationFilesS3Prefix DatabaseInstallationFiles,187 CustomDBEngineVersionManifest
      DBParameterGroupFamily DBEngineDescription DBEngineVersionArn DBEngineVersionDescription DefaultCharacterSet,301
      FailureReason Image,302 DBEngineMediaType KMSKeyId CreateTime,t SupportedCharacterSets,303
      SupportedNcharCharacterSets,303 ValidUpgradeTarget,304 SupportedTimezones,305 ExportableLogTypes,181
      SupportsLogExportsToCloudwatchLogs,b SupportsReadReplica,b SupportedEngineModes,299 SupportedFeatureNames,306
      Status SupportsParallelQuery,b SupportsGlobalDatabases,b TagList,173 SupportsBabelfish,b
      SupportsLimitlessDatabase,b SupportsCertificateRotationWithoutRestart,b SupportedCACertificateIdentifiers,307
      SupportsLocalWriteForwarding,b SupportsIntegrations,b ServerlessV2FeaturesSupport,308 { LogFileName LastWritten,l
      Size,l { TargetArn Endpoint TrackedClusterId RdsResourceId Port,i Type Role TargetHealth,309
      [310,DBSnapshotAttribute { SourceType EventCategories,220 { SourceIdentifier SourceType Message
      EventCategories,220 Date,t SourceArn { Engine EngineVersion DBInstanceClass LicenseModel AvailabilityZoneGroup
      AvailabilityZones,311 MultiAZCapable,b ReadReplicaCapable,b Vpc,b SupportsStorageEncryption,b StorageType
      SupportsIops,b SupportsStorageThroughput,b SupportsEnhancedMonitoring,b SupportsIAMDatabaseAuthentication,b
      SupportsPerformanceInsights,b MinStorageSize,i MaxStorageSize,i MinIopsPerDbInstance,i MaxIopsPerDbInstance,i
      MinIopsPerGib,d MaxIopsPerGib,d MinStorageThroughputPerDbInstance,i MaxStorageThroughputPerDbInstance,i
      MinStorageThroughputPerIops,d MaxStorageThroughputPerIops,d AvailableProcessorFeatures,312
      SupportedEngineModes,299 SupportsStorageAutoscaling,b SupportsKerberosAuthentication,b OutpostCapable,b
      SupportedActivityStreamModes,313 SupportsGlobalDatabases,b SupportedNetworkTypes,187 SupportsClusters,b
      SupportsDedicatedLogVolume,b SupportsAdditionalStorageVolumes,b SupportsHttpEndpoint,b
      AvailableAdditionalStorageVolumesOptions,314 { ResourceIdentifier PendingMaintenanceActionDetails,315 {
      *VolumeName AllocatedStorage,i IOPS,i MaxAllocatedStorage,i StorageThroughput,i StorageType SetForDelete,b {
      MaxConnectionsPercent,i MaxIdleConnectionsPercent,i ConnectionBorrowTimeout,i SessionPinningFilters,187 InitQuery
      { Status EC2SecurityGroupName EC2SecurityGroupId EC2SecurityGroupOwnerId { Status CIDRIP {
      DBClusterOptionGroupName Status { StatusType Normal,b Status Message { DBInstanceIdentifier IsClusterWriter,b
      DBClusterParameterGroupStatus PromotionTier,i { VpcSecurityGroupId Status { RoleArn Status FeatureName {
      LogTypesToEnable,181 LogTypesToDisable,181 { Domain Status FQDN IAMRoleName OU AuthSecretArn DnsIps,187 {
      DBSecurityGroupName Status { DBParameterGroupName ParameterApplyStatus { OptionGroupName Status { StatusType
      Normal,b Status Message { RoleArn FeatureName Status { DBInstanceAutomatedBackupsArn { VolumeName
      StorageVolumeStatus AllocatedStorage,i IOPS,i MaxAllocatedStorage,i StorageThroughput,i StorageType { Description
      UserName AuthScheme SecretArn IAMAuth ClientPasswordAuthType { SubnetIdentifier SubnetAvailabilityZone,316
      SubnetOutpost,317 SubnetStatus { DBClusterArn Readers,318 IsWriter,b GlobalWriteForwardingStatus
      SynchronizationStatus [s,Value [s { AttributeName AttributeValues,226 { CharacterSetName CharacterSetDescription {
      ImageId Status [301,CharacterSet [319,UpgradeTarget [320,Timezone [s [s { MinCapacity,d MaxCapacity,d { State
      Reason Description { AttributeName AttributeValues,226 [316,AvailabilityZone [321,AvailableProcessorFeature [s
      [322,AvailableAdditionalStorageVolumesOption [323,PendingMaintenanceAction { Name { Arn [s { Engine EngineVersion
      Description AutoUpgrade,b IsMajorVersionUpgrade,b SupportedEngineModes,299 SupportsParallelQuery,b
      SupportsGlobalDatabases,b SupportsBabelfish,b SupportsLimitlessDatabase,b SupportsLocalWriteForwarding,b
      SupportsIntegrations,b { TimezoneName { Name DefaultValue AllowedValues { SupportsStorageAutoscaling,b
      SupportsStorageThroughput,b SupportsIops,b StorageType MinStorageSize,i MaxStorageSize,i MinIops,i MaxIops,i
      MinIopsPerGib,d MaxIopsPerGib,d MinStorageThroughput,i MaxStorageThroughput,i { Action AutoAppliedAfterDate,t
      ForcedApplyDate,t OptInStatus CurrentApplyDate,t Description
      """)
  }
#endif
