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
      @DeleteDBCluster,39,40 @DeleteDBClusterAutomatedBackup,41,42 @DeleteDBClusterEndpoint,43,18
      @DeleteDBClusterParameterGroup,44,1 @DeleteDBClusterSnapshot,45,46 @DeleteDBInstance,47,48
      @DeleteDBParameterGroup,49,1 @DeleteDBProxy,50,51 @DeleteDBProxyEndpoint,52,53 @DeleteDBSecurityGroup,54,1
      @DeleteDBSnapshot,55,56 @DeleteDBSubnetGroup,57,1 @DeleteGlobalCluster,58,59 @DeregisterDBProxyTargets,60,61
      @DescribeDBClusterAutomatedBackups,62,63 @DescribeDBClusterBacktracks,64,65 @DescribeDBClusterEndpoints,66,67
      @DescribeDBClusterParameterGroups,68,69 @DescribeDBClusterParameters,70,71
      @DescribeDBClusterSnapshotAttributes,72,73 @DescribeDBClusterSnapshots,74,75 @DescribeDBClusters,76,77
      @DescribeDBEngineVersions,78,79 @DescribeDBInstances,80,81 @DescribeDBLogFiles,82,83
      @DescribeDBParameterGroups,84,85 @DescribeDBParameters,86,87 @DescribeDBProxies,88,89
      @DescribeDBProxyEndpoints,90,91 @DescribeDBProxyTargetGroups,92,93 @DescribeDBProxyTargets,94,95
      @DescribeDBSecurityGroups,96,97 @DescribeDBSnapshotAttributes,98,99 @DescribeDBSnapshots,100,101
      @DescribeDBSubnetGroups,102,103 @DescribeEngineDefaultClusterParameters,104,105
      @DescribeEngineDefaultParameters,106,107 @DescribeEventCategories,108,109 @DescribeEvents,110,111
      @DescribeGlobalClusters,112,113 @DescribeOrderableDBInstanceOptions,114,115
      @DescribePendingMaintenanceActions,116,117 @DisableHttpEndpoint,118,119 @DownloadDBLogFilePortion,120,121
      @EnableHttpEndpoint,122,123 @FailoverDBCluster,124,125 @FailoverGlobalCluster,126,127 @ListTagsForResource,128,129
      @ModifyDBCluster,130,131 @ModifyDBClusterEndpoint,132,18 @ModifyDBClusterParameterGroup,133,134
      @ModifyDBClusterSnapshotAttribute,135,136 @ModifyDBInstance,137,138 @ModifyDBParameterGroup,139,140
      @ModifyDBProxy,141,142 @ModifyDBProxyTargetGroup,143,144 @ModifyDBSnapshotAttribute,145,146
      @ModifyDBSubnetGroup,147,148 @ModifyGlobalCluster,149,150 @PromoteReadReplicaDBCluster,151,152
      @RebootDBCluster,153,154 @RebootDBInstance,155,156 @RegisterDBProxyTargets,157,158
      @RemoveFromGlobalCluster,159,160 @RemoveRoleFromDBCluster,161,1 @RemoveTagsFromResource,162,1
      @ResetDBClusterParameterGroup,163,134 @ResetDBParameterGroup,164,140 @RestoreDBClusterFromSnapshot,165,166
      @RestoreDBClusterToPointInTime,167,168 @RevokeDBSecurityGroupIngress,169,170 @StartDBCluster,171,172
      @StopDBCluster,173,174 @SwitchoverGlobalCluster,175,176 !AuthorizationNotFound,404 !BackupPolicyNotFoundFault,404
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
      *RoleArn FeatureName { { *ResourceName *Tags,177 { *DBSecurityGroupName CIDRIP EC2SecurityGroupName
      EC2SecurityGroupId EC2SecurityGroupOwnerId { DBSecurityGroup,178 { *DBClusterIdentifier *BacktrackTo,t Force,b
      UseEarliestTimeOnPointInTimeUnavailable,b { DBClusterIdentifier BacktrackIdentifier BacktrackTo,t
      BacktrackedFrom,t BacktrackRequestCreationTime,t Status { *SourceDBClusterParameterGroupIdentifier
      *TargetDBClusterParameterGroupIdentifier *TargetDBClusterParameterGroupDescription Tags,177 {
      DBClusterParameterGroup,179 { *SourceDBClusterSnapshotIdentifier *TargetDBClusterSnapshotIdentifier KmsKeyId
      PreSignedUrl CopyTags,b Tags,177 SourceRegion { DBClusterSnapshot,180 { *SourceDBParameterGroupIdentifier
      *TargetDBParameterGroupIdentifier *TargetDBParameterGroupDescription Tags,177 { DBParameterGroup,181 {
      *SourceDBSnapshotIdentifier *TargetDBSnapshotIdentifier KmsKeyId Tags,177 CopyTags,b PreSignedUrl OptionGroupName
      TargetCustomAvailabilityZone SnapshotTarget CopyOptionGroup,b SnapshotAvailabilityZone SourceRegion {
      DBSnapshot,182 { AvailabilityZones,183 BackupRetentionPeriod,i CharacterSetName DatabaseName *DBClusterIdentifier
      DBClusterParameterGroupName VpcSecurityGroupIds,184 DBSubnetGroupName *Engine EngineVersion Port,i MasterUsername
      MasterUserPassword OptionGroupName PreferredBackupWindow PreferredMaintenanceWindow ReplicationSourceIdentifier
      Tags,177 StorageEncrypted,b KmsKeyId PreSignedUrl EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,185 EngineMode ScalingConfiguration,186 RdsCustomClusterConfiguration,187
      DBClusterInstanceClass AllocatedStorage,i StorageType Iops,i PubliclyAccessible,b AutoMinorVersionUpgrade,b
      DeletionProtection,b GlobalClusterIdentifier EnableHttpEndpoint,b CopyTagsToSnapshot,b Domain DomainIAMRoleName
      EnableGlobalWriteForwarding,b NetworkType ServerlessV2ScalingConfiguration,188 MonitoringInterval,i
      MonitoringRoleArn DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i EnableLimitlessDatabase,b ClusterScalabilityType DBSystemId
      ManageMasterUserPassword,b EnableLocalWriteForwarding,b MasterUserSecretKmsKeyId CACertificateIdentifier
      EngineLifecycleSupport TagSpecifications,189 MasterUserAuthenticationType WithExpressConfiguration,b SourceRegion
      { DBCluster,190 { *DBClusterIdentifier *DBClusterEndpointIdentifier *EndpointType StaticMembers,191
      ExcludedMembers,191 Tags,177 { DBClusterEndpointIdentifier DBClusterIdentifier DBClusterEndpointResourceIdentifier
      Endpoint Status EndpointType CustomEndpointType StaticMembers,191 ExcludedMembers,191 DBClusterEndpointArn {
      *DBClusterParameterGroupName *DBParameterGroupFamily *Description Tags,177 { DBClusterParameterGroup,179 {
      *DBClusterSnapshotIdentifier *DBClusterIdentifier Tags,177 { DBClusterSnapshot,180 { DBName *DBInstanceIdentifier
      AllocatedStorage,i *DBInstanceClass *Engine MasterUsername MasterUserPassword DBSecurityGroups,192
      VpcSecurityGroupIds,184 AvailabilityZone DBSubnetGroupName PreferredMaintenanceWindow DBParameterGroupName
      BackupRetentionPeriod,i PreferredBackupWindow Port,i MultiAZ,b EngineVersion AutoMinorVersionUpgrade,b
      LicenseModel Iops,i StorageThroughput,i OptionGroupName CharacterSetName NcharCharacterSetName
      PubliclyAccessible,b Tags,177 DBClusterIdentifier StorageType TdeCredentialArn TdeCredentialPassword
      StorageEncrypted,b KmsKeyId Domain DomainFqdn DomainOu DomainAuthSecretArn DomainDnsIps,191 CopyTagsToSnapshot,b
      MonitoringInterval,i MonitoringRoleArn DomainIAMRoleName PromotionTier,i Timezone
      EnableIAMDatabaseAuthentication,b DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i EnableCloudwatchLogsExports,185 ProcessorFeatures,193 DeletionProtection,b
      MaxAllocatedStorage,i EnableCustomerOwnedIp,b NetworkType BackupTarget CustomIamInstanceProfile DBSystemId
      CACertificateIdentifier ManageMasterUserPassword,b MasterUserSecretKmsKeyId MultiTenant,b DedicatedLogVolume,b
      EngineLifecycleSupport AdditionalStorageVolumes,194 TagSpecifications,189 MasterUserAuthenticationType {
      DBInstance,195 { *DBParameterGroupName *DBParameterGroupFamily *Description Tags,177 { DBParameterGroup,181 {
      *DBProxyName *EngineFamily DefaultAuthScheme Auth,196 *RoleArn *VpcSubnetIds,191 VpcSecurityGroupIds,191
      RequireTLS,b IdleClientTimeout,i DebugLogging,b Tags,177 EndpointNetworkType TargetConnectionNetworkType {
      DBProxy,197 { *DBProxyName *DBProxyEndpointName *VpcSubnetIds,191 VpcSecurityGroupIds,191 TargetRole Tags,177
      EndpointNetworkType { DBProxyEndpoint,198 { *DBSecurityGroupName *DBSecurityGroupDescription Tags,177 {
      DBSecurityGroup,178 { *DBSnapshotIdentifier *DBInstanceIdentifier Tags,177 { DBSnapshot,182 { *DBSubnetGroupName
      *DBSubnetGroupDescription *SubnetIds,199 Tags,177 { DBSubnetGroup,200 { *GlobalClusterIdentifier
      SourceDBClusterIdentifier Engine EngineVersion EngineLifecycleSupport DeletionProtection,b DatabaseName
      StorageEncrypted,b Tags,177 { GlobalCluster,201 { *DBClusterIdentifier SkipFinalSnapshot,b
      FinalDBSnapshotIdentifier DeleteAutomatedBackups,b { DBCluster,190 { *DbClusterResourceId {
      DBClusterAutomatedBackup,202 { *DBClusterEndpointIdentifier { *DBClusterParameterGroupName {
      *DBClusterSnapshotIdentifier { DBClusterSnapshot,180 { *DBInstanceIdentifier SkipFinalSnapshot,b
      FinalDBSnapshotIdentifier DeleteAutomatedBackups,b { DBInstance,195 { *DBParameterGroupName { *DBProxyName {
      DBProxy,197 { *DBProxyEndpointName { DBProxyEndpoint,198 { *DBSecurityGroupName { *DBSnapshotIdentifier {
      DBSnapshot,182 { *DBSubnetGroupName { *GlobalClusterIdentifier { GlobalCluster,201 { *DBProxyName TargetGroupName
      DBInstanceIdentifiers,191 DBClusterIdentifiers,191 { { DbClusterResourceId DBClusterIdentifier Filters,203
      MaxRecords,i Marker { Marker DBClusterAutomatedBackups,204 { *DBClusterIdentifier BacktrackIdentifier Filters,203
      MaxRecords,i Marker { Marker DBClusterBacktracks,205 { DBClusterIdentifier DBClusterEndpointIdentifier Filters,203
      MaxRecords,i Marker { Marker DBClusterEndpoints,206 { DBClusterParameterGroupName Filters,203 MaxRecords,i Marker
      { Marker DBClusterParameterGroups,207 { *DBClusterParameterGroupName Source Filters,203 MaxRecords,i Marker {
      Parameters,208 Marker { *DBClusterSnapshotIdentifier { DBClusterSnapshotAttributesResult,209 { DBClusterIdentifier
      DBClusterSnapshotIdentifier SnapshotType Filters,203 MaxRecords,i Marker IncludeShared,b IncludePublic,b
      DbClusterResourceId { Marker DBClusterSnapshots,210 { DBClusterIdentifier Filters,203 MaxRecords,i Marker
      IncludeShared,b { Marker DBClusters,211 { Engine EngineVersion DBParameterGroupFamily Filters,203 MaxRecords,i
      Marker DefaultOnly,b ListSupportedCharacterSets,b ListSupportedTimezones,b IncludeAll,b { Marker
      DBEngineVersions,212 { DBInstanceIdentifier Filters,203 MaxRecords,i Marker { Marker DBInstances,213 {
      *DBInstanceIdentifier FilenameContains FileLastWritten,l FileSize,l Filters,203 MaxRecords,i Marker {
      DescribeDBLogFiles,214 Marker { DBParameterGroupName Filters,203 MaxRecords,i Marker { Marker
      DBParameterGroups,215 { *DBParameterGroupName Source Filters,203 MaxRecords,i Marker { Parameters,208 Marker {
      DBProxyName Filters,203 Marker MaxRecords,i { DBProxies,216 Marker { DBProxyName DBProxyEndpointName Filters,203
      Marker MaxRecords,i { DBProxyEndpoints,217 Marker { *DBProxyName TargetGroupName Filters,203 Marker MaxRecords,i {
      TargetGroups,218 Marker { *DBProxyName TargetGroupName Filters,203 Marker MaxRecords,i { Targets,219 Marker {
      DBSecurityGroupName Filters,203 MaxRecords,i Marker { Marker DBSecurityGroups,220 { *DBSnapshotIdentifier {
      DBSnapshotAttributesResult,221 { DBInstanceIdentifier DBSnapshotIdentifier SnapshotType Filters,203 MaxRecords,i
      Marker IncludeShared,b IncludePublic,b DbiResourceId { Marker DBSnapshots,222 { DBSubnetGroupName Filters,203
      MaxRecords,i Marker { Marker DBSubnetGroups,223 { *DBParameterGroupFamily Filters,203 MaxRecords,i Marker {
      EngineDefaults,224 { *DBParameterGroupFamily Filters,203 MaxRecords,i Marker { EngineDefaults,224 { SourceType
      Filters,203 { EventCategoriesMapList,225 { SourceIdentifier SourceType StartTime,t EndTime,t Duration,i
      EventCategories,226 Filters,203 MaxRecords,i Marker { Marker Events,227 { GlobalClusterIdentifier Filters,203
      MaxRecords,i Marker { Marker GlobalClusters,228 { *Engine EngineVersion DBInstanceClass LicenseModel
      AvailabilityZoneGroup Vpc,b Filters,203 MaxRecords,i Marker { OrderableDBInstanceOptions,229 Marker {
      ResourceIdentifier Filters,203 Marker MaxRecords,i { PendingMaintenanceActions,230 Marker { *ResourceArn {
      ResourceArn HttpEndpointEnabled,b { *DBInstanceIdentifier *LogFileName Marker NumberOfLines,i { LogFileData Marker
      AdditionalDataPending,b { *ResourceArn { ResourceArn HttpEndpointEnabled,b { *DBClusterIdentifier
      TargetDBInstanceIdentifier { DBCluster,190 { *GlobalClusterIdentifier *TargetDbClusterIdentifier AllowDataLoss,b
      Switchover,b { GlobalCluster,201 { *ResourceName Filters,203 { TagList,177 { *DBClusterIdentifier
      NewDBClusterIdentifier ApplyImmediately,b BackupRetentionPeriod,i DBClusterParameterGroupName
      VpcSecurityGroupIds,184 Port,i MasterUserPassword OptionGroupName PreferredBackupWindow PreferredMaintenanceWindow
      EnableIAMDatabaseAuthentication,b BacktrackWindow,l CloudwatchLogsExportConfiguration,231 EngineVersion
      AllowMajorVersionUpgrade,b DBInstanceParameterGroupName Domain DomainIAMRoleName ScalingConfiguration,186
      DeletionProtection,b EnableHttpEndpoint,b CopyTagsToSnapshot,b EnableGlobalWriteForwarding,b
      DBClusterInstanceClass AllocatedStorage,i StorageType Iops,i AutoMinorVersionUpgrade,b NetworkType
      ServerlessV2ScalingConfiguration,188 MonitoringInterval,i MonitoringRoleArn DatabaseInsightsMode
      EnablePerformanceInsights,b PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i
      ManageMasterUserPassword,b RotateMasterUserPassword,b EnableLocalWriteForwarding,b MasterUserSecretKmsKeyId
      EngineMode AllowEngineModeChange,b AwsBackupRecoveryPointArn EnableLimitlessDatabase,b CACertificateIdentifier
      MasterUserAuthenticationType { DBCluster,190 { *DBClusterEndpointIdentifier EndpointType StaticMembers,191
      ExcludedMembers,191 { *DBClusterParameterGroupName *Parameters,208 { DBClusterParameterGroupName {
      *DBClusterSnapshotIdentifier *AttributeName ValuesToAdd,232 ValuesToRemove,232 {
      DBClusterSnapshotAttributesResult,209 { *DBInstanceIdentifier AllocatedStorage,i DBInstanceClass DBSubnetGroupName
      DBSecurityGroups,192 VpcSecurityGroupIds,184 ApplyImmediately,b MasterUserPassword DBParameterGroupName
      BackupRetentionPeriod,i PreferredBackupWindow PreferredMaintenanceWindow MultiAZ,b EngineVersion
      AllowMajorVersionUpgrade,b AutoMinorVersionUpgrade,b LicenseModel Iops,i StorageThroughput,i OptionGroupName
      NewDBInstanceIdentifier StorageType TdeCredentialArn TdeCredentialPassword CACertificateIdentifier Domain
      DomainFqdn DomainOu DomainAuthSecretArn DomainDnsIps,191 DisableDomain,b CopyTagsToSnapshot,b MonitoringInterval,i
      DBPortNumber,i PubliclyAccessible,b MonitoringRoleArn DomainIAMRoleName PromotionTier,i
      EnableIAMDatabaseAuthentication,b DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i CloudwatchLogsExportConfiguration,231 ProcessorFeatures,193
      UseDefaultProcessorFeatures,b DeletionProtection,b MaxAllocatedStorage,i CertificateRotationRestart,b ReplicaMode
      AutomationMode ResumeFullAutomationModeMinutes,i EnableCustomerOwnedIp,b NetworkType AwsBackupRecoveryPointArn
      ManageMasterUserPassword,b RotateMasterUserPassword,b MasterUserSecretKmsKeyId MultiTenant,b DedicatedLogVolume,b
      Engine AdditionalStorageVolumes,233 TagSpecifications,189 MasterUserAuthenticationType { DBInstance,195 {
      *DBParameterGroupName *Parameters,208 { DBParameterGroupName { *DBProxyName NewDBProxyName DefaultAuthScheme
      Auth,196 RequireTLS,b IdleClientTimeout,i DebugLogging,b RoleArn SecurityGroups,191 { DBProxy,197 {
      *TargetGroupName *DBProxyName ConnectionPoolConfig,234 NewName { DBProxyTargetGroup,235 { *DBSnapshotIdentifier
      *AttributeName ValuesToAdd,232 ValuesToRemove,232 { DBSnapshotAttributesResult,221 { *DBSubnetGroupName
      DBSubnetGroupDescription *SubnetIds,199 { DBSubnetGroup,200 { *GlobalClusterIdentifier NewGlobalClusterIdentifier
      DeletionProtection,b EngineVersion AllowMajorVersionUpgrade,b { GlobalCluster,201 { *DBClusterIdentifier {
      DBCluster,190 { *DBClusterIdentifier { DBCluster,190 { *DBInstanceIdentifier ForceFailover,b { DBInstance,195 {
      *DBProxyName TargetGroupName DBInstanceIdentifiers,191 DBClusterIdentifiers,191 { DBProxyTargets,219 {
      *GlobalClusterIdentifier *DbClusterIdentifier { GlobalCluster,201 { *DBClusterIdentifier *RoleArn FeatureName {
      *ResourceName *TagKeys,236 { *DBClusterParameterGroupName ResetAllParameters,b Parameters,208 {
      *DBParameterGroupName ResetAllParameters,b Parameters,208 { AvailabilityZones,183 *DBClusterIdentifier
      *SnapshotIdentifier *Engine EngineVersion Port,i DBSubnetGroupName DatabaseName OptionGroupName
      VpcSecurityGroupIds,184 Tags,177 KmsKeyId EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,185 EngineMode ScalingConfiguration,186 DBClusterParameterGroupName
      DeletionProtection,b CopyTagsToSnapshot,b Domain DomainIAMRoleName DBClusterInstanceClass StorageType Iops,i
      PubliclyAccessible,b NetworkType ServerlessV2ScalingConfiguration,188 RdsCustomClusterConfiguration,187
      MonitoringInterval,i MonitoringRoleArn EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i BackupRetentionPeriod,i PreferredBackupWindow EngineLifecycleSupport
      TagSpecifications,189 EnableVPCNetworking,b EnableInternetAccessGateway,b { DBCluster,190 { *DBClusterIdentifier
      RestoreType SourceDBClusterIdentifier RestoreToTime,t UseLatestRestorableTime,b Port,i DBSubnetGroupName
      OptionGroupName VpcSecurityGroupIds,184 Tags,177 KmsKeyId EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,185 DBClusterParameterGroupName DeletionProtection,b CopyTagsToSnapshot,b Domain
      DomainIAMRoleName DBClusterInstanceClass StorageType PubliclyAccessible,b Iops,i NetworkType
      SourceDbClusterResourceId ServerlessV2ScalingConfiguration,188 ScalingConfiguration,186 EngineMode
      RdsCustomClusterConfiguration,187 MonitoringInterval,i MonitoringRoleArn EnablePerformanceInsights,b
      PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i BackupRetentionPeriod,i PreferredBackupWindow
      EngineLifecycleSupport TagSpecifications,189 EnableVPCNetworking,b EnableInternetAccessGateway,b { DBCluster,190 {
      *DBSecurityGroupName CIDRIP EC2SecurityGroupName EC2SecurityGroupId EC2SecurityGroupOwnerId { DBSecurityGroup,178
      { *DBClusterIdentifier { DBCluster,190 { *DBClusterIdentifier { DBCluster,190 { *GlobalClusterIdentifier
      *TargetDbClusterIdentifier { GlobalCluster,201 [237,Tag { OwnerId DBSecurityGroupName DBSecurityGroupDescription
      VpcId EC2SecurityGroups,238 IPRanges,239 DBSecurityGroupArn { DBClusterParameterGroupName DBParameterGroupFamily
      Description DBClusterParameterGroupArn { AvailabilityZones,183 DBClusterSnapshotIdentifier DBClusterIdentifier
      SnapshotCreateTime,t Engine EngineMode AllocatedStorage,i Status Port,i VpcId ClusterCreateTime,t MasterUsername
      EngineVersion LicenseModel SnapshotType PercentProgress,i StorageEncrypted,b StorageEncryptionType
      BackupRetentionPeriod,i PreferredBackupWindow KmsKeyId DBClusterSnapshotArn SourceDBClusterSnapshotArn
      IAMDatabaseAuthenticationEnabled,b TagList,177 StorageType StorageThroughput,i DbClusterResourceId DBSystemId {
      DBParameterGroupName DBParameterGroupFamily Description DBParameterGroupArn { DBSnapshotIdentifier
      DBInstanceIdentifier SnapshotCreateTime,t Engine AllocatedStorage,i Status Port,i AvailabilityZone VpcId
      InstanceCreateTime,t MasterUsername EngineVersion LicenseModel SnapshotType Iops,i StorageThroughput,i
      OptionGroupName PercentProgress,i SourceRegion SourceDBSnapshotIdentifier StorageType TdeCredentialArn Encrypted,b
      StorageEncryptionType BackupRetentionPeriod,i PreferredBackupWindow KmsKeyId DBSnapshotArn Timezone
      IAMDatabaseAuthenticationEnabled,b ProcessorFeatures,193 DbiResourceId TagList,177 SnapshotTarget
      OriginalSnapshotCreateTime,t SnapshotDatabaseTime,t DBSystemId MultiTenant,b DedicatedLogVolume,b
      AdditionalStorageVolumes,194 SnapshotAvailabilityZone [s,AvailabilityZone [s,VpcSecurityGroupId [s { MinCapacity,i
      MaxCapacity,i AutoPause,b SecondsUntilAutoPause,i TimeoutAction SecondsBeforeTimeout,i { InterconnectSubnetId
      TransitGatewayMulticastDomainId ReplicaMode { MinCapacity,d MaxCapacity,d SecondsUntilAutoPause,i [240,item {
      AllocatedStorage,i AvailabilityZones,183 BackupRetentionPeriod,i CharacterSetName DatabaseName DBClusterIdentifier
      DBClusterParameterGroup DBSubnetGroup Status PercentProgress EarliestRestorableTime,t Endpoint ReaderEndpoint
      CustomEndpoints,191 MultiAZ,b Engine EngineVersion LatestRestorableTime,t Port,i MasterUsername
      DBClusterOptionGroupMemberships,241 PreferredBackupWindow PreferredMaintenanceWindow UpgradeRolloutOrder
      ReplicationSourceIdentifier ReadReplicaIdentifiers,242 StatusInfos,243 DBClusterMembers,244 VpcSecurityGroups,245
      HostedZoneId StorageEncrypted,b StorageEncryptionType KmsKeyId DbClusterResourceId DBClusterArn
      AssociatedRoles,246 IAMDatabaseAuthenticationEnabled,b CloneGroupId ClusterCreateTime,t EarliestBacktrackTime,t
      BacktrackWindow,l BacktrackConsumedChangeRecords,l EnabledCloudwatchLogsExports,185 Capacity,i
      PendingModifiedValues,247 EngineMode ScalingConfigurationInfo,248 RdsCustomClusterConfiguration,187
      DBClusterInstanceClass StorageType Iops,i StorageThroughput,i IOOptimizedNextAllowedModificationTime,t
      PubliclyAccessible,b AutoMinorVersionUpgrade,b DeletionProtection,b HttpEndpointEnabled,b ActivityStreamMode
      ActivityStreamStatus ActivityStreamKmsKeyId ActivityStreamKinesisStreamName CopyTagsToSnapshot,b
      CrossAccountClone,b DomainMemberships,249 TagList,177 GlobalClusterIdentifier GlobalWriteForwardingStatus
      GlobalWriteForwardingRequested,b NetworkType AutomaticRestartTime,t ServerlessV2ScalingConfiguration,250
      ServerlessV2PlatformVersion MonitoringInterval,i MonitoringRoleArn DatabaseInsightsMode
      PerformanceInsightsEnabled,b PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i DBSystemId
      MasterUserSecret,251 LocalWriteForwardingStatus AwsBackupRecoveryPointArn LimitlessDatabase,252
      ClusterScalabilityType CertificateDetails,253 EngineLifecycleSupport VPCNetworkingEnabled,b
      InternetAccessGatewayEnabled,b [s [s,DBSecurityGroupName [254,ProcessorFeature [255 { DBInstanceIdentifier
      DBInstanceClass Engine DBInstanceStatus MasterUsername DBName Endpoint,256 AllocatedStorage,i InstanceCreateTime,t
      PreferredBackupWindow BackupRetentionPeriod,i DBSecurityGroups,257 VpcSecurityGroups,245 DBParameterGroups,258
      AvailabilityZone DBSubnetGroup,200 PreferredMaintenanceWindow UpgradeRolloutOrder PendingModifiedValues,259
      LatestRestorableTime,t MultiAZ,b EngineVersion AutoMinorVersionUpgrade,b ReadReplicaSourceDBInstanceIdentifier
      ReadReplicaDBInstanceIdentifiers,260 ReadReplicaDBClusterIdentifiers,261 ReplicaMode LicenseModel Iops,i
      StorageThroughput,i OptionGroupMemberships,262 CharacterSetName NcharCharacterSetName SecondaryAvailabilityZone
      PubliclyAccessible,b StatusInfos,263 StorageType StorageEncryptionType TdeCredentialArn DbInstancePort,i
      DBClusterIdentifier StorageEncrypted,b KmsKeyId DbiResourceId CACertificateIdentifier DomainMemberships,249
      CopyTagsToSnapshot,b MonitoringInterval,i EnhancedMonitoringResourceArn MonitoringRoleArn PromotionTier,i
      DBInstanceArn Timezone IAMDatabaseAuthenticationEnabled,b DatabaseInsightsMode PerformanceInsightsEnabled,b
      PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i EnabledCloudwatchLogsExports,185
      ProcessorFeatures,193 DeletionProtection,b AssociatedRoles,264 ListenerEndpoint,256 MaxAllocatedStorage,i
      TagList,177 AutomationMode ResumeFullAutomationModeTime,t CustomerOwnedIpEnabled,b NetworkType
      ActivityStreamStatus ActivityStreamKmsKeyId ActivityStreamKinesisStreamName ActivityStreamMode
      ActivityStreamEngineNativeAuditFieldsIncluded,b AwsBackupRecoveryPointArn
      DBInstanceAutomatedBackupsReplications,265 BackupTarget AutomaticRestartTime,t CustomIamInstanceProfile
      ActivityStreamPolicyStatus CertificateDetails,253 DBSystemId MasterUserSecret,251
      ReadReplicaSourceDBClusterIdentifier PercentProgress MultiTenant,b DedicatedLogVolume,b
      IsStorageConfigUpgradeAvailable,b EngineLifecycleSupport AdditionalStorageVolumes,266 StorageVolumeStatus [267 {
      DBProxyName DBProxyArn Status EngineFamily VpcId VpcSecurityGroupIds,191 VpcSubnetIds,191 DefaultAuthScheme
      Auth,268 RoleArn Endpoint RequireTLS,b IdleClientTimeout,i DebugLogging,b CreatedDate,t UpdatedDate,t
      EndpointNetworkType TargetConnectionNetworkType { DBProxyEndpointName DBProxyEndpointArn DBProxyName Status VpcId
      VpcSecurityGroupIds,191 VpcSubnetIds,191 Endpoint CreatedDate,t TargetRole IsDefault,b EndpointNetworkType
      [s,SubnetIdentifier { DBSubnetGroupName DBSubnetGroupDescription VpcId SubnetGroupStatus Subnets,269
      DBSubnetGroupArn SupportedNetworkTypes,191 { GlobalClusterIdentifier GlobalClusterResourceId GlobalClusterArn
      Status Engine EngineVersion EngineLifecycleSupport DatabaseName StorageEncrypted,b StorageEncryptionType
      DeletionProtection,b GlobalClusterMembers,270 Endpoint FailoverState,271 TagList,177 { Engine VpcId
      DBClusterAutomatedBackupsArn DBClusterIdentifier RestoreWindow,272 MasterUsername DbClusterResourceId Region
      LicenseModel Status IAMDatabaseAuthenticationEnabled,b ClusterCreateTime,t StorageEncrypted,b
      StorageEncryptionType AllocatedStorage,i EngineVersion DBClusterArn BackupRetentionPeriod,i PreferredBackupWindow
      EngineMode AvailabilityZones,183 Port,i KmsKeyId StorageType Iops,i StorageThroughput,i AwsBackupRecoveryPointArn
      TagList,177 [273,Filter [202,DBClusterAutomatedBackup [6,DBClusterBacktrack [18,DBClusterEndpointList
      [179,DBClusterParameterGroup [274,Parameter { DBClusterSnapshotIdentifier DBClusterSnapshotAttributes,275
      [180,DBClusterSnapshot [190,DBCluster [276,DBEngineVersion [195,DBInstance [277,DescribeDBLogFilesDetails
      [181,DBParameterGroup [197 [198 [235 [278 [178,DBSecurityGroup { DBSnapshotIdentifier DBSnapshotAttributes,279
      [182,DBSnapshot [200,DBSubnetGroup { DBParameterGroupFamily Marker Parameters,208 [280,EventCategoriesMap
      [s,EventCategory [281,Event [201,GlobalClusterMember [282,OrderableDBInstanceOption
      [283,ResourcePendingMaintenanceActions { EnableLogTypes,185 DisableLogTypes,185 [s,AttributeValue [284 {
      MaxConnectionsPercent,i MaxIdleConnectionsPercent,i ConnectionBorrowTimeout,i SessionPinningFilters,191 InitQuery
      { DBProxyName TargetGroupName TargetGroupArn IsDefault,b Status ConnectionPoolConfig,285 CreatedDate,t
      UpdatedDate,t [s { Key Value [286,EC2SecurityGroup [287,IPRange { ResourceType Tags,177 [288,DBClusterOptionGroup
      [s,ReadReplicaIdentifier [289,DBClusterStatusInfo [290,DBClusterMember [291,VpcSecurityGroupMembership
      [292,DBClusterRole { PendingCloudwatchLogsExports,293 DBClusterIdentifier MasterUserPassword
      IAMDatabaseAuthenticationEnabled,b EngineVersion BackupRetentionPeriod,i StorageType AllocatedStorage,i
      RdsCustomClusterConfiguration,187 Iops,i CertificateDetails,253 { MinCapacity,i MaxCapacity,i AutoPause,b
      SecondsUntilAutoPause,i TimeoutAction SecondsBeforeTimeout,i [294,DomainMembership { MinCapacity,d MaxCapacity,d
      SecondsUntilAutoPause,i { SecretArn SecretStatus KmsKeyId { Status MinRequiredACU,d { CAIdentifier ValidTill,t {
      Name Value { *VolumeName AllocatedStorage,i IOPS,i MaxAllocatedStorage,i StorageThroughput,i StorageType { Address
      Port,i HostedZoneId [295,DBSecurityGroup [296,DBParameterGroup { DBInstanceClass AllocatedStorage,i
      MasterUserPassword Port,i BackupRetentionPeriod,i MultiAZ,b EngineVersion LicenseModel Iops,i StorageThroughput,i
      DBInstanceIdentifier StorageType CACertificateIdentifier DBSubnetGroupName PendingCloudwatchLogsExports,293
      ProcessorFeatures,193 AutomationMode ResumeFullAutomationModeTime,t MultiTenant,b
      IAMDatabaseAuthenticationEnabled,b DedicatedLogVolume,b Engine AdditionalStorageVolumes,194
      [s,ReadReplicaDBInstanceIdentifier [s,ReadReplicaDBClusterIdentifier [297,OptionGroupMembership
      [298,DBInstanceStatusInfo [299,DBInstanceRole [300,DBInstanceAutomatedBackupsReplication [301 { Description
      UserName AuthScheme SecretArn IAMAuth ClientPasswordAuthType [302 [303,Subnet [304,GlobalClusterMember { Status
      FromDbClusterArn ToDbClusterArn IsDataLossAllowed,b { EarliestTime,t LatestTime,t { *Name *Values,305 {
      ParameterName ParameterValue Description Source ApplyType DataType AllowedValues IsModifiable,b
      MinimumEngineVersion ApplyMethod SupportedEngineModes,306 [307,DBClusterSnapshotAttribute { Engine
      MajorEngineVersion EngineVersion DatabaseInstallationFilesS3BucketName DatabaseInstallationFilesS3Prefix
      DatabaseInstallationFiles,191 CustomDBEngineVersionManifest DBParameterGroupFamily DBEngineDescription
      DBEngineVersionArn DBEngineVersionDescription DefaultCharacterSet,308 FailureReason Image,309 DBEngineMediaType
      KMSKeyId CreateTime,t SupportedCharacterSets,310 SupportedNcharCharacterSets,310 ValidUpgradeTarget,311
      SupportedTimezones,312 ExportableLogTypes,185 SupportsLogExportsToCloudwatchLogs,b SupportsReadReplica,b
      SupportedEngineModes,306 SupportedFeatureNames,313 Status SupportsParallelQuery,b SupportsGlobalDatabases,b
      TagList,177 SupportsBabelfish,b SupportsLimitlessDatabase,b SupportsCertificateRotationWithoutRestart,b
      SupportedCACertificateIdentifiers,314 SupportsLocalWriteForwarding,b SupportsIntegrations,b
      ServerlessV2FeaturesSupport,315 { LogFileName LastWritten,l Size,l { TargetArn Endpoint TrackedClusterId
      RdsResourceId Port,i Type Role TargetHealth,316 [317,DBSnapshotAttribute { SourceType EventCategories,226 {
      SourceIdentifier SourceType Message EventCategories,226 Date,t SourceArn { Engine EngineVersion DBInstanceClass
      LicenseModel AvailabilityZoneGroup AvailabilityZones,318 MultiAZCapable,b ReadReplicaCapable,b Vpc,b
      SupportsStorageEncryption,b StorageType SupportsIops,b SupportsStorageThroughput,b SupportsEnhancedMonitoring,b
      SupportsIAMDatabaseAuthentication,b SupportsPerformanceInsights,b MinStorageSize,i MaxStorageSize,i
      MinIopsPerDbInstance,i MaxIopsPerDbInstance,i MinIopsPerGib,d MaxIopsPerGib,d MinStorageThroughputPerDbInstance,i
      MaxStorageThroughputPerDbInstance,i MinStorageThroughputPerIops,d MaxStorageThroughputPerIops,d
      AvailableProcessorFeatures,319 SupportedEngineModes,306 SupportsStorageAutoscaling,b
      SupportsKerberosAuthentication,b OutpostCapable,b SupportedActivityStreamModes,320 SupportsGlobalDatabases,b
      SupportedNetworkTypes,191 SupportsClusters,b SupportsDedicatedLogVolume,b SupportsAdditionalStorageVolumes,b
      SupportsHttpEndpoint,b AvailableAdditionalStorageVolumesOptions,321 { ResourceIdentifier
      PendingMaintenanceActionDetails,322 { *VolumeName AllocatedStorage,i IOPS,i MaxAllocatedStorage,i
      StorageThroughput,i StorageType SetForDelete,b { MaxConnectionsPercent,i MaxIdleConnectionsPercent,i
      ConnectionBorrowTimeout,i SessionPinningFilters,191 InitQuery { Status EC2SecurityGroupName EC2SecurityGroupId
      EC2SecurityGroupOwnerId { Status CIDRIP { DBClusterOptionGroupName Status { StatusType Normal,b Status Message {
      DBInstanceIdentifier IsClusterWriter,b DBClusterParameterGroupStatus PromotionTier,i { VpcSecurityGroupId Status {
      RoleArn Status FeatureName { LogTypesToEnable,185 LogTypesToDisable,185 { Domain Status FQDN IAMRoleName OU
      AuthSecretArn DnsIps,191 { DBSecurityGroupName Status { DBParameterGroupName ParameterApplyStatus {
      OptionGroupName Status { StatusType Normal,b Status Message { RoleArn FeatureName Status {
      DBInstanceAutomatedBackupsArn { VolumeName StorageVolumeStatus AllocatedStorage,i IOPS,i MaxAllocatedStorage,i
      StorageThroughput,i StorageType { Description UserName AuthScheme SecretArn IAMAuth ClientPasswordAuthType {
      SubnetIdentifier SubnetAvailabilityZone,323 SubnetOutpost,324 SubnetStatus { DBClusterArn Readers,325 IsWriter,b
      GlobalWriteForwardingStatus SynchronizationStatus [s,Value [s { AttributeName AttributeValues,232 {
      CharacterSetName CharacterSetDescription { ImageId Status [308,CharacterSet [326,UpgradeTarget [327,Timezone [s [s
      { MinCapacity,d MaxCapacity,d { State Reason Description { AttributeName AttributeValues,232 [323,AvailabilityZone
      [328,AvailableProcessorFeature [s [329,AvailableAdditionalStorageVolumesOption [330,PendingMaintenanceAction {
      Name { Arn [s { Engine EngineVersion Description AutoUpgrade,b IsMajorVersionUpgrade,b SupportedEngineModes,306
      SupportsParallelQuery,b SupportsGlobalDatabases,b SupportsBabelfish,b SupportsLimitlessDatabase,b
      SupportsLocalWriteForwarding,b SupportsIntegrations,b { TimezoneName { Name DefaultValue AllowedValues {
      SupportsStorageAutoscaling,b SupportsStorageThroughput,b SupportsIops,b StorageType MinStorageSize,i
      MaxStorageSize,i MinIops,i MaxIops,i MinIopsPerGib,d MaxIopsPerGib,d MinStorageThroughput,i MaxStorageThroughput,i
      { Action AutoAppliedAfterDate,t ForcedApplyDate,t OptInStatus CurrentApplyDate,t Description
      """)
  }
#endif
