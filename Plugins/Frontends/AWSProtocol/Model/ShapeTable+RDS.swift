// Written by generate.py; do not edit. NOTICE names the source.
#if API
  extension ServiceModel {
    static let rds = ServiceModel(
      """
      =2014-10-31,,http://rds.amazonaws.com/doc/2014-10-31/ @AddRoleToDBCluster,0,1 @AddTagsToResource,2,1
      @AuthorizeDBSecurityGroupIngress,3,4 @BacktrackDBCluster,5,6 @CopyDBClusterParameterGroup,7,8
      @CopyDBClusterSnapshot,9,10 @CopyDBParameterGroup,11,12 @CopyDBSnapshot,13,14 @CreateBlueGreenDeployment,15,16
      @CreateDBCluster,17,18 @CreateDBClusterEndpoint,19,20 @CreateDBClusterParameterGroup,21,22
      @CreateDBClusterSnapshot,23,24 @CreateDBInstance,25,26 @CreateDBParameterGroup,27,28 @CreateDBProxy,29,30
      @CreateDBProxyEndpoint,31,32 @CreateDBSecurityGroup,33,34 @CreateDBSnapshot,35,36 @CreateDBSubnetGroup,37,38
      @CreateGlobalCluster,39,40 @DeleteBlueGreenDeployment,41,42 @DeleteDBCluster,43,44
      @DeleteDBClusterAutomatedBackup,45,46 @DeleteDBClusterEndpoint,47,20 @DeleteDBClusterParameterGroup,48,1
      @DeleteDBClusterSnapshot,49,50 @DeleteDBInstance,51,52 @DeleteDBParameterGroup,53,1 @DeleteDBProxy,54,55
      @DeleteDBProxyEndpoint,56,57 @DeleteDBSecurityGroup,58,1 @DeleteDBSnapshot,59,60 @DeleteDBSubnetGroup,61,1
      @DeleteGlobalCluster,62,63 @DeregisterDBProxyTargets,64,65 @DescribeBlueGreenDeployments,66,67
      @DescribeCertificates,68,69 @DescribeDBClusterAutomatedBackups,70,71 @DescribeDBClusterBacktracks,72,73
      @DescribeDBClusterEndpoints,74,75 @DescribeDBClusterParameterGroups,76,77 @DescribeDBClusterParameters,78,79
      @DescribeDBClusterSnapshotAttributes,80,81 @DescribeDBClusterSnapshots,82,83 @DescribeDBClusters,84,85
      @DescribeDBEngineVersions,86,87 @DescribeDBInstances,88,89 @DescribeDBLogFiles,90,91
      @DescribeDBParameterGroups,92,93 @DescribeDBParameters,94,95 @DescribeDBProxies,96,97
      @DescribeDBProxyEndpoints,98,99 @DescribeDBProxyTargetGroups,100,101 @DescribeDBProxyTargets,102,103
      @DescribeDBSecurityGroups,104,105 @DescribeDBSnapshotAttributes,106,107 @DescribeDBSnapshots,108,109
      @DescribeDBSubnetGroups,110,111 @DescribeEngineDefaultClusterParameters,112,113
      @DescribeEngineDefaultParameters,114,115 @DescribeEventCategories,116,117 @DescribeEvents,118,119
      @DescribeGlobalClusters,120,121 @DescribeOrderableDBInstanceOptions,122,123
      @DescribePendingMaintenanceActions,124,125 @DisableHttpEndpoint,126,127 @DownloadDBLogFilePortion,128,129
      @EnableHttpEndpoint,130,131 @FailoverDBCluster,132,133 @FailoverGlobalCluster,134,135 @ListTagsForResource,136,137
      @ModifyDBCluster,138,139 @ModifyDBClusterEndpoint,140,20 @ModifyDBClusterParameterGroup,141,142
      @ModifyDBClusterSnapshotAttribute,143,144 @ModifyDBInstance,145,146 @ModifyDBParameterGroup,147,148
      @ModifyDBProxy,149,150 @ModifyDBProxyTargetGroup,151,152 @ModifyDBSnapshotAttribute,153,154
      @ModifyDBSubnetGroup,155,156 @ModifyGlobalCluster,157,158 @PromoteReadReplicaDBCluster,159,160
      @RebootDBCluster,161,162 @RebootDBInstance,163,164 @RegisterDBProxyTargets,165,166
      @RemoveFromGlobalCluster,167,168 @RemoveRoleFromDBCluster,169,1 @RemoveTagsFromResource,170,1
      @ResetDBClusterParameterGroup,171,142 @ResetDBParameterGroup,172,148 @RestoreDBClusterFromSnapshot,173,174
      @RestoreDBClusterToPointInTime,175,176 @RevokeDBSecurityGroupIngress,177,178 @StartDBCluster,179,180
      @StopDBCluster,181,182 @SwitchoverBlueGreenDeployment,183,184 @SwitchoverGlobalCluster,185,186
      !AuthorizationNotFound,404 !BackupPolicyNotFoundFault,404 !BlueGreenDeploymentNotFoundFault,404
      !CertificateNotFound,404 !CustomAvailabilityZoneNotFound,404 !DBClusterAutomatedBackupNotFoundFault,404
      !DBClusterBacktrackNotFoundFault,404 !DBClusterEndpointQuotaExceededFault,403 !DBClusterNotFoundFault,404
      !DBClusterParameterGroupNotFound,404 !DBClusterQuotaExceededFault,403 !DBClusterRoleNotFound,404
      !DBClusterSnapshotNotFoundFault,404 !DBInstanceNotFound,404 !DBLogFileNotFoundFault,404
      !DBParameterGroupNotFound,404 !DBProxyEndpointNotFoundFault,404 !DBProxyNotFoundFault,404
      !DBProxyTargetGroupNotFoundFault,404 !DBProxyTargetNotFoundFault,404 !DBSecurityGroupNotFound,404
      !DBShardGroupNotFound,404 !DBSnapshotNotFound,404 !DBSnapshotTenantDatabaseNotFoundFault,404
      !DBSubnetGroupNotFoundFault,404 !DomainNotFoundFault,404 !GlobalClusterNotFoundFault,404
      !InsufficientDBClusterCapacityFault,403 !IntegrationNotFoundFault,404 !OptionGroupNotFoundFault,404
      !ResourceNotFoundFault,404 !TenantDatabaseNotFound,404 { *DBClusterIdentifier *RoleArn FeatureName { {
      *ResourceName *Tags,187 { *DBSecurityGroupName CIDRIP EC2SecurityGroupName EC2SecurityGroupId
      EC2SecurityGroupOwnerId { DBSecurityGroup,188 { *DBClusterIdentifier *BacktrackTo,t Force,b
      UseEarliestTimeOnPointInTimeUnavailable,b { DBClusterIdentifier BacktrackIdentifier BacktrackTo,t
      BacktrackedFrom,t BacktrackRequestCreationTime,t Status { *SourceDBClusterParameterGroupIdentifier
      *TargetDBClusterParameterGroupIdentifier *TargetDBClusterParameterGroupDescription Tags,187 {
      DBClusterParameterGroup,189 { *SourceDBClusterSnapshotIdentifier *TargetDBClusterSnapshotIdentifier KmsKeyId
      PreSignedUrl CopyTags,b Tags,187 SourceRegion { DBClusterSnapshot,190 { *SourceDBParameterGroupIdentifier
      *TargetDBParameterGroupIdentifier *TargetDBParameterGroupDescription Tags,187 { DBParameterGroup,191 {
      *SourceDBSnapshotIdentifier *TargetDBSnapshotIdentifier KmsKeyId Tags,187 CopyTags,b PreSignedUrl OptionGroupName
      TargetCustomAvailabilityZone SnapshotTarget CopyOptionGroup,b SnapshotAvailabilityZone SourceRegion {
      DBSnapshot,192 { *BlueGreenDeploymentName *Source TargetEngineVersion TargetDBParameterGroupName
      TargetDBClusterParameterGroupName Tags,187 TargetDBInstanceClass UpgradeTargetStorageConfig,b TargetIops,i
      TargetStorageType TargetAllocatedStorage,i TargetStorageThroughput,i { BlueGreenDeployment,193 {
      AvailabilityZones,194 BackupRetentionPeriod,i CharacterSetName DatabaseName *DBClusterIdentifier
      DBClusterParameterGroupName VpcSecurityGroupIds,195 DBSubnetGroupName *Engine EngineVersion Port,i MasterUsername
      MasterUserPassword OptionGroupName PreferredBackupWindow PreferredMaintenanceWindow ReplicationSourceIdentifier
      Tags,187 StorageEncrypted,b KmsKeyId PreSignedUrl EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,196 EngineMode ScalingConfiguration,197 RdsCustomClusterConfiguration,198
      DBClusterInstanceClass AllocatedStorage,i StorageType Iops,i PubliclyAccessible,b AutoMinorVersionUpgrade,b
      DeletionProtection,b GlobalClusterIdentifier EnableHttpEndpoint,b CopyTagsToSnapshot,b Domain DomainIAMRoleName
      EnableGlobalWriteForwarding,b NetworkType ServerlessV2ScalingConfiguration,199 MonitoringInterval,i
      MonitoringRoleArn DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i EnableLimitlessDatabase,b ClusterScalabilityType DBSystemId
      ManageMasterUserPassword,b EnableLocalWriteForwarding,b MasterUserSecretKmsKeyId CACertificateIdentifier
      EngineLifecycleSupport TagSpecifications,200 MasterUserAuthenticationType WithExpressConfiguration,b SourceRegion
      { DBCluster,201 { *DBClusterIdentifier *DBClusterEndpointIdentifier *EndpointType StaticMembers,202
      ExcludedMembers,202 Tags,187 { DBClusterEndpointIdentifier DBClusterIdentifier DBClusterEndpointResourceIdentifier
      Endpoint Status EndpointType CustomEndpointType StaticMembers,202 ExcludedMembers,202 DBClusterEndpointArn {
      *DBClusterParameterGroupName *DBParameterGroupFamily *Description Tags,187 { DBClusterParameterGroup,189 {
      *DBClusterSnapshotIdentifier *DBClusterIdentifier Tags,187 { DBClusterSnapshot,190 { DBName *DBInstanceIdentifier
      AllocatedStorage,i *DBInstanceClass *Engine MasterUsername MasterUserPassword DBSecurityGroups,203
      VpcSecurityGroupIds,195 AvailabilityZone DBSubnetGroupName PreferredMaintenanceWindow DBParameterGroupName
      BackupRetentionPeriod,i PreferredBackupWindow Port,i MultiAZ,b EngineVersion AutoMinorVersionUpgrade,b
      LicenseModel Iops,i StorageThroughput,i OptionGroupName CharacterSetName NcharCharacterSetName
      PubliclyAccessible,b Tags,187 DBClusterIdentifier StorageType TdeCredentialArn TdeCredentialPassword
      StorageEncrypted,b KmsKeyId Domain DomainFqdn DomainOu DomainAuthSecretArn DomainDnsIps,202 CopyTagsToSnapshot,b
      MonitoringInterval,i MonitoringRoleArn DomainIAMRoleName PromotionTier,i Timezone
      EnableIAMDatabaseAuthentication,b DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i EnableCloudwatchLogsExports,196 ProcessorFeatures,204 DeletionProtection,b
      MaxAllocatedStorage,i EnableCustomerOwnedIp,b NetworkType BackupTarget CustomIamInstanceProfile DBSystemId
      CACertificateIdentifier ManageMasterUserPassword,b MasterUserSecretKmsKeyId MultiTenant,b DedicatedLogVolume,b
      EngineLifecycleSupport AdditionalStorageVolumes,205 TagSpecifications,200 MasterUserAuthenticationType {
      DBInstance,206 { *DBParameterGroupName *DBParameterGroupFamily *Description Tags,187 { DBParameterGroup,191 {
      *DBProxyName *EngineFamily DefaultAuthScheme Auth,207 *RoleArn *VpcSubnetIds,202 VpcSecurityGroupIds,202
      RequireTLS,b IdleClientTimeout,i DebugLogging,b Tags,187 EndpointNetworkType TargetConnectionNetworkType {
      DBProxy,208 { *DBProxyName *DBProxyEndpointName *VpcSubnetIds,202 VpcSecurityGroupIds,202 TargetRole Tags,187
      EndpointNetworkType { DBProxyEndpoint,209 { *DBSecurityGroupName *DBSecurityGroupDescription Tags,187 {
      DBSecurityGroup,188 { *DBSnapshotIdentifier *DBInstanceIdentifier Tags,187 { DBSnapshot,192 { *DBSubnetGroupName
      *DBSubnetGroupDescription *SubnetIds,210 Tags,187 { DBSubnetGroup,211 { *GlobalClusterIdentifier
      SourceDBClusterIdentifier Engine EngineVersion EngineLifecycleSupport DeletionProtection,b DatabaseName
      StorageEncrypted,b Tags,187 { GlobalCluster,212 { *BlueGreenDeploymentIdentifier DeleteTarget,b {
      BlueGreenDeployment,193 { *DBClusterIdentifier SkipFinalSnapshot,b FinalDBSnapshotIdentifier
      DeleteAutomatedBackups,b { DBCluster,201 { *DbClusterResourceId { DBClusterAutomatedBackup,213 {
      *DBClusterEndpointIdentifier { *DBClusterParameterGroupName { *DBClusterSnapshotIdentifier { DBClusterSnapshot,190
      { *DBInstanceIdentifier SkipFinalSnapshot,b FinalDBSnapshotIdentifier DeleteAutomatedBackups,b { DBInstance,206 {
      *DBParameterGroupName { *DBProxyName { DBProxy,208 { *DBProxyEndpointName { DBProxyEndpoint,209 {
      *DBSecurityGroupName { *DBSnapshotIdentifier { DBSnapshot,192 { *DBSubnetGroupName { *GlobalClusterIdentifier {
      GlobalCluster,212 { *DBProxyName TargetGroupName DBInstanceIdentifiers,202 DBClusterIdentifiers,202 { {
      BlueGreenDeploymentIdentifier Filters,214 Marker MaxRecords,i { BlueGreenDeployments,215 Marker {
      CertificateIdentifier Filters,214 MaxRecords,i Marker { DefaultCertificateForNewLaunches Certificates,216 Marker {
      DbClusterResourceId DBClusterIdentifier Filters,214 MaxRecords,i Marker { Marker DBClusterAutomatedBackups,217 {
      *DBClusterIdentifier BacktrackIdentifier Filters,214 MaxRecords,i Marker { Marker DBClusterBacktracks,218 {
      DBClusterIdentifier DBClusterEndpointIdentifier Filters,214 MaxRecords,i Marker { Marker DBClusterEndpoints,219 {
      DBClusterParameterGroupName Filters,214 MaxRecords,i Marker { Marker DBClusterParameterGroups,220 {
      *DBClusterParameterGroupName Source Filters,214 MaxRecords,i Marker { Parameters,221 Marker {
      *DBClusterSnapshotIdentifier { DBClusterSnapshotAttributesResult,222 { DBClusterIdentifier
      DBClusterSnapshotIdentifier SnapshotType Filters,214 MaxRecords,i Marker IncludeShared,b IncludePublic,b
      DbClusterResourceId { Marker DBClusterSnapshots,223 { DBClusterIdentifier Filters,214 MaxRecords,i Marker
      IncludeShared,b { Marker DBClusters,224 { Engine EngineVersion DBParameterGroupFamily Filters,214 MaxRecords,i
      Marker DefaultOnly,b ListSupportedCharacterSets,b ListSupportedTimezones,b IncludeAll,b { Marker
      DBEngineVersions,225 { DBInstanceIdentifier Filters,214 MaxRecords,i Marker { Marker DBInstances,226 {
      *DBInstanceIdentifier FilenameContains FileLastWritten,l FileSize,l Filters,214 MaxRecords,i Marker {
      DescribeDBLogFiles,227 Marker { DBParameterGroupName Filters,214 MaxRecords,i Marker { Marker
      DBParameterGroups,228 { *DBParameterGroupName Source Filters,214 MaxRecords,i Marker { Parameters,221 Marker {
      DBProxyName Filters,214 Marker MaxRecords,i { DBProxies,229 Marker { DBProxyName DBProxyEndpointName Filters,214
      Marker MaxRecords,i { DBProxyEndpoints,230 Marker { *DBProxyName TargetGroupName Filters,214 Marker MaxRecords,i {
      TargetGroups,231 Marker { *DBProxyName TargetGroupName Filters,214 Marker MaxRecords,i { Targets,232 Marker {
      DBSecurityGroupName Filters,214 MaxRecords,i Marker { Marker DBSecurityGroups,233 { *DBSnapshotIdentifier {
      DBSnapshotAttributesResult,234 { DBInstanceIdentifier DBSnapshotIdentifier SnapshotType Filters,214 MaxRecords,i
      Marker IncludeShared,b IncludePublic,b DbiResourceId { Marker DBSnapshots,235 { DBSubnetGroupName Filters,214
      MaxRecords,i Marker { Marker DBSubnetGroups,236 { *DBParameterGroupFamily Filters,214 MaxRecords,i Marker {
      EngineDefaults,237 { *DBParameterGroupFamily Filters,214 MaxRecords,i Marker { EngineDefaults,237 { SourceType
      Filters,214 { EventCategoriesMapList,238 { SourceIdentifier SourceType StartTime,t EndTime,t Duration,i
      EventCategories,239 Filters,214 MaxRecords,i Marker { Marker Events,240 { GlobalClusterIdentifier Filters,214
      MaxRecords,i Marker { Marker GlobalClusters,241 { *Engine EngineVersion DBInstanceClass LicenseModel
      AvailabilityZoneGroup Vpc,b Filters,214 MaxRecords,i Marker { OrderableDBInstanceOptions,242 Marker {
      ResourceIdentifier Filters,214 Marker MaxRecords,i { PendingMaintenanceActions,243 Marker { *ResourceArn {
      ResourceArn HttpEndpointEnabled,b { *DBInstanceIdentifier *LogFileName Marker NumberOfLines,i { LogFileData Marker
      AdditionalDataPending,b { *ResourceArn { ResourceArn HttpEndpointEnabled,b { *DBClusterIdentifier
      TargetDBInstanceIdentifier { DBCluster,201 { *GlobalClusterIdentifier *TargetDbClusterIdentifier AllowDataLoss,b
      Switchover,b { GlobalCluster,212 { *ResourceName Filters,214 { TagList,187 { *DBClusterIdentifier
      NewDBClusterIdentifier ApplyImmediately,b BackupRetentionPeriod,i DBClusterParameterGroupName
      VpcSecurityGroupIds,195 Port,i MasterUserPassword OptionGroupName PreferredBackupWindow PreferredMaintenanceWindow
      EnableIAMDatabaseAuthentication,b BacktrackWindow,l CloudwatchLogsExportConfiguration,244 EngineVersion
      AllowMajorVersionUpgrade,b DBInstanceParameterGroupName Domain DomainIAMRoleName ScalingConfiguration,197
      DeletionProtection,b EnableHttpEndpoint,b CopyTagsToSnapshot,b EnableGlobalWriteForwarding,b
      DBClusterInstanceClass AllocatedStorage,i StorageType Iops,i AutoMinorVersionUpgrade,b NetworkType
      ServerlessV2ScalingConfiguration,199 MonitoringInterval,i MonitoringRoleArn DatabaseInsightsMode
      EnablePerformanceInsights,b PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i
      ManageMasterUserPassword,b RotateMasterUserPassword,b EnableLocalWriteForwarding,b MasterUserSecretKmsKeyId
      EngineMode AllowEngineModeChange,b AwsBackupRecoveryPointArn EnableLimitlessDatabase,b CACertificateIdentifier
      MasterUserAuthenticationType { DBCluster,201 { *DBClusterEndpointIdentifier EndpointType StaticMembers,202
      ExcludedMembers,202 { *DBClusterParameterGroupName *Parameters,221 { DBClusterParameterGroupName {
      *DBClusterSnapshotIdentifier *AttributeName ValuesToAdd,245 ValuesToRemove,245 {
      DBClusterSnapshotAttributesResult,222 { *DBInstanceIdentifier AllocatedStorage,i DBInstanceClass DBSubnetGroupName
      DBSecurityGroups,203 VpcSecurityGroupIds,195 ApplyImmediately,b MasterUserPassword DBParameterGroupName
      BackupRetentionPeriod,i PreferredBackupWindow PreferredMaintenanceWindow MultiAZ,b EngineVersion
      AllowMajorVersionUpgrade,b AutoMinorVersionUpgrade,b LicenseModel Iops,i StorageThroughput,i OptionGroupName
      NewDBInstanceIdentifier StorageType TdeCredentialArn TdeCredentialPassword CACertificateIdentifier Domain
      DomainFqdn DomainOu DomainAuthSecretArn DomainDnsIps,202 DisableDomain,b CopyTagsToSnapshot,b MonitoringInterval,i
      DBPortNumber,i PubliclyAccessible,b MonitoringRoleArn DomainIAMRoleName PromotionTier,i
      EnableIAMDatabaseAuthentication,b DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i CloudwatchLogsExportConfiguration,244 ProcessorFeatures,204
      UseDefaultProcessorFeatures,b DeletionProtection,b MaxAllocatedStorage,i CertificateRotationRestart,b ReplicaMode
      AutomationMode ResumeFullAutomationModeMinutes,i EnableCustomerOwnedIp,b NetworkType AwsBackupRecoveryPointArn
      ManageMasterUserPassword,b RotateMasterUserPassword,b MasterUserSecretKmsKeyId MultiTenant,b DedicatedLogVolume,b
      Engine AdditionalStorageVolumes,246 TagSpecifications,200 MasterUserAuthenticationType { DBInstance,206 {
      *DBParameterGroupName *Parameters,221 { DBParameterGroupName { *DBProxyName NewDBProxyName DefaultAuthScheme
      Auth,207 RequireTLS,b IdleClientTimeout,i DebugLogging,b RoleArn SecurityGroups,202 { DBProxy,208 {
      *TargetGroupName *DBProxyName ConnectionPoolConfig,247 NewName { DBProxyTargetGroup,248 { *DBSnapshotIdentifier
      *AttributeName ValuesToAdd,245 ValuesToRemove,245 { DBSnapshotAttributesResult,234 { *DBSubnetGroupName
      DBSubnetGroupDescription *SubnetIds,210 { DBSubnetGroup,211 { *GlobalClusterIdentifier NewGlobalClusterIdentifier
      DeletionProtection,b EngineVersion AllowMajorVersionUpgrade,b { GlobalCluster,212 { *DBClusterIdentifier {
      DBCluster,201 { *DBClusterIdentifier { DBCluster,201 { *DBInstanceIdentifier ForceFailover,b { DBInstance,206 {
      *DBProxyName TargetGroupName DBInstanceIdentifiers,202 DBClusterIdentifiers,202 { DBProxyTargets,232 {
      *GlobalClusterIdentifier *DbClusterIdentifier { GlobalCluster,212 { *DBClusterIdentifier *RoleArn FeatureName {
      *ResourceName *TagKeys,249 { *DBClusterParameterGroupName ResetAllParameters,b Parameters,221 {
      *DBParameterGroupName ResetAllParameters,b Parameters,221 { AvailabilityZones,194 *DBClusterIdentifier
      *SnapshotIdentifier *Engine EngineVersion Port,i DBSubnetGroupName DatabaseName OptionGroupName
      VpcSecurityGroupIds,195 Tags,187 KmsKeyId EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,196 EngineMode ScalingConfiguration,197 DBClusterParameterGroupName
      DeletionProtection,b CopyTagsToSnapshot,b Domain DomainIAMRoleName DBClusterInstanceClass StorageType Iops,i
      PubliclyAccessible,b NetworkType ServerlessV2ScalingConfiguration,199 RdsCustomClusterConfiguration,198
      MonitoringInterval,i MonitoringRoleArn EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i BackupRetentionPeriod,i PreferredBackupWindow EngineLifecycleSupport
      TagSpecifications,200 EnableVPCNetworking,b EnableInternetAccessGateway,b { DBCluster,201 { *DBClusterIdentifier
      RestoreType SourceDBClusterIdentifier RestoreToTime,t UseLatestRestorableTime,b Port,i DBSubnetGroupName
      OptionGroupName VpcSecurityGroupIds,195 Tags,187 KmsKeyId EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,196 DBClusterParameterGroupName DeletionProtection,b CopyTagsToSnapshot,b Domain
      DomainIAMRoleName DBClusterInstanceClass StorageType PubliclyAccessible,b Iops,i NetworkType
      SourceDbClusterResourceId ServerlessV2ScalingConfiguration,199 ScalingConfiguration,197 EngineMode
      RdsCustomClusterConfiguration,198 MonitoringInterval,i MonitoringRoleArn EnablePerformanceInsights,b
      PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i BackupRetentionPeriod,i PreferredBackupWindow
      EngineLifecycleSupport TagSpecifications,200 EnableVPCNetworking,b EnableInternetAccessGateway,b { DBCluster,201 {
      *DBSecurityGroupName CIDRIP EC2SecurityGroupName EC2SecurityGroupId EC2SecurityGroupOwnerId { DBSecurityGroup,188
      { *DBClusterIdentifier { DBCluster,201 { *DBClusterIdentifier { DBCluster,201 { *BlueGreenDeploymentIdentifier
      SwitchoverTimeout,i { BlueGreenDeployment,193 { *GlobalClusterIdentifier *TargetDbClusterIdentifier {
      GlobalCluster,212 [250,Tag { OwnerId DBSecurityGroupName DBSecurityGroupDescription VpcId EC2SecurityGroups,251
      IPRanges,252 DBSecurityGroupArn { DBClusterParameterGroupName DBParameterGroupFamily Description
      DBClusterParameterGroupArn { AvailabilityZones,194 DBClusterSnapshotIdentifier DBClusterIdentifier
      SnapshotCreateTime,t Engine EngineMode AllocatedStorage,i Status Port,i VpcId ClusterCreateTime,t MasterUsername
      EngineVersion LicenseModel SnapshotType PercentProgress,i StorageEncrypted,b StorageEncryptionType
      BackupRetentionPeriod,i PreferredBackupWindow KmsKeyId DBClusterSnapshotArn SourceDBClusterSnapshotArn
      IAMDatabaseAuthenticationEnabled,b TagList,187 StorageType StorageThroughput,i DbClusterResourceId DBSystemId {
      DBParameterGroupName DBParameterGroupFamily Description DBParameterGroupArn { DBSnapshotIdentifier
      DBInstanceIdentifier SnapshotCreateTime,t Engine AllocatedStorage,i Status Port,i AvailabilityZone VpcId
      InstanceCreateTime,t MasterUsername EngineVersion LicenseModel SnapshotType Iops,i StorageThroughput,i
      OptionGroupName PercentProgress,i SourceRegion SourceDBSnapshotIdentifier StorageType TdeCredentialArn Encrypted,b
      StorageEncryptionType BackupRetentionPeriod,i PreferredBackupWindow KmsKeyId DBSnapshotArn Timezone
      IAMDatabaseAuthenticationEnabled,b ProcessorFeatures,204 DbiResourceId TagList,187 SnapshotTarget
      OriginalSnapshotCreateTime,t SnapshotDatabaseTime,t DBSystemId MultiTenant,b DedicatedLogVolume,b
      AdditionalStorageVolumes,205 SnapshotAvailabilityZone { BlueGreenDeploymentIdentifier BlueGreenDeploymentName
      Source Target SwitchoverDetails,253 Tasks,254 Status StatusDetails CreateTime,t DeleteTime,t TagList,187
      [s,AvailabilityZone [s,VpcSecurityGroupId [s { MinCapacity,i MaxCapacity,i AutoPause,b SecondsUntilAutoPause,i
      TimeoutAction SecondsBeforeTimeout,i { InterconnectSubnetId TransitGatewayMulticastDomainId ReplicaMode {
      MinCapacity,d MaxCapacity,d SecondsUntilAutoPause,i [255,item { AllocatedStorage,i AvailabilityZones,194
      BackupRetentionPeriod,i CharacterSetName DatabaseName DBClusterIdentifier DBClusterParameterGroup DBSubnetGroup
      Status PercentProgress EarliestRestorableTime,t Endpoint ReaderEndpoint CustomEndpoints,202 MultiAZ,b Engine
      EngineVersion LatestRestorableTime,t Port,i MasterUsername DBClusterOptionGroupMemberships,256
      PreferredBackupWindow PreferredMaintenanceWindow UpgradeRolloutOrder ReplicationSourceIdentifier
      ReadReplicaIdentifiers,257 StatusInfos,258 DBClusterMembers,259 VpcSecurityGroups,260 HostedZoneId
      StorageEncrypted,b StorageEncryptionType KmsKeyId DbClusterResourceId DBClusterArn AssociatedRoles,261
      IAMDatabaseAuthenticationEnabled,b CloneGroupId ClusterCreateTime,t EarliestBacktrackTime,t BacktrackWindow,l
      BacktrackConsumedChangeRecords,l EnabledCloudwatchLogsExports,196 Capacity,i PendingModifiedValues,262 EngineMode
      ScalingConfigurationInfo,263 RdsCustomClusterConfiguration,198 DBClusterInstanceClass StorageType Iops,i
      StorageThroughput,i IOOptimizedNextAllowedModificationTime,t PubliclyAccessible,b AutoMinorVersionUpgrade,b
      DeletionProtection,b HttpEndpointEnabled,b ActivityStreamMode ActivityStreamStatus ActivityStreamKmsKeyId
      ActivityStreamKinesisStreamName CopyTagsToSnapshot,b CrossAccountClone,b DomainMemberships,264 TagList,187
      GlobalClusterIdentifier GlobalWriteForwardingStatus GlobalWriteForwardingRequested,b NetworkType
      AutomaticRestartTime,t ServerlessV2ScalingConfiguration,265 ServerlessV2PlatformVersion MonitoringInterval,i
      MonitoringRoleArn DatabaseInsightsMode PerformanceInsightsEnabled,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i DBSystemId MasterUserSecret,266 LocalWriteForwardingStatus
      AwsBackupRecoveryPointArn LimitlessDatabase,267 ClusterScalabilityType CertificateDetails,268
      EngineLifecycleSupport VPCNetworkingEnabled,b InternetAccessGatewayEnabled,b [s [s,DBSecurityGroupName
      [269,ProcessorFeature [270 { DBInstanceIdentifier DBInstanceClass Engine DBInstanceStatus MasterUsername DBName
      Endpoint,271 AllocatedStorage,i InstanceCreateTime,t PreferredBackupWindow BackupRetentionPeriod,i
      DBSecurityGroups,272 VpcSecurityGroups,260 DBParameterGroups,273 AvailabilityZone DBSubnetGroup,211
      PreferredMaintenanceWindow UpgradeRolloutOrder PendingModifiedValues,274 LatestRestorableTime,t MultiAZ,b
      EngineVersion AutoMinorVersionUpgrade,b ReadReplicaSourceDBInstanceIdentifier ReadReplicaDBInstanceIdentifiers,275
      ReadReplicaDBClusterIdentifiers,276 ReplicaMode LicenseModel Iops,i StorageThroughput,i OptionGroupMemberships,277
      CharacterSetName NcharCharacterSetName SecondaryAvailabilityZone PubliclyAccessible,b StatusInfos,278 StorageType
      StorageEncryptionType TdeCredentialArn DbInstancePort,i DBClusterIdentifier StorageEncrypted,b KmsKeyId
      DbiResourceId CACertificateIdentifier DomainMemberships,264 CopyTagsToSnapshot,b MonitoringInterval,i
      EnhancedMonitoringResourceArn MonitoringRoleArn PromotionTier,i DBInstanceArn Timezone
      IAMDatabaseAuthenticationEnabled,b DatabaseInsightsMode PerformanceInsightsEnabled,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i EnabledCloudwatchLogsExports,196 ProcessorFeatures,204 DeletionProtection,b
      AssociatedRoles,279 ListenerEndpoint,271 MaxAllocatedStorage,i TagList,187 AutomationMode
      ResumeFullAutomationModeTime,t CustomerOwnedIpEnabled,b NetworkType ActivityStreamStatus ActivityStreamKmsKeyId
      ActivityStreamKinesisStreamName ActivityStreamMode ActivityStreamEngineNativeAuditFieldsIncluded,b
      AwsBackupRecoveryPointArn DBInstanceAutomatedBackupsReplications,280 BackupTarget AutomaticRestartTime,t
      CustomIamInstanceProfile ActivityStreamPolicyStatus CertificateDetails,268 DBSystemId MasterUserSecret,266
      ReadReplicaSourceDBClusterIdentifier PercentProgress MultiTenant,b DedicatedLogVolume,b
      IsStorageConfigUpgradeAvailable,b EngineLifecycleSupport AdditionalStorageVolumes,281 StorageVolumeStatus [282 {
      DBProxyName DBProxyArn Status EngineFamily VpcId VpcSecurityGroupIds,202 VpcSubnetIds,202 DefaultAuthScheme
      Auth,283 RoleArn Endpoint RequireTLS,b IdleClientTimeout,i DebugLogging,b CreatedDate,t UpdatedDate,t
      EndpointNetworkType TargetConnectionNetworkType { DBProxyEndpointName DBProxyEndpointArn DBProxyName Status VpcId
      VpcSecurityGroupIds,202 VpcSubnetIds,202 Endpoint CreatedDate,t TargetRole IsDefault,b EndpointNetworkType
      [s,SubnetIdentifier { DBSubnetGroupName DBSubnetGroupDescription VpcId SubnetGroupStatus Subnets,284
      DBSubnetGroupArn SupportedNetworkTypes,202 { GlobalClusterIdentifier GlobalClusterResourceId GlobalClusterArn
      Status Engine EngineVersion EngineLifecycleSupport DatabaseName StorageEncrypted,b StorageEncryptionType
      DeletionProtection,b GlobalClusterMembers,285 Endpoint FailoverState,286 TagList,187 { Engine VpcId
      DBClusterAutomatedBackupsArn DBClusterIdentifier RestoreWindow,287 MasterUsername DbClusterResourceId Region
      LicenseModel Status IAMDatabaseAuthenticationEnabled,b ClusterCreateTime,t StorageEncrypted,b
      StorageEncryptionType AllocatedStorage,i EngineVersion DBClusterArn BackupRetentionPeriod,i PreferredBackupWindow
      EngineMode AvailabilityZones,194 Port,i KmsKeyId StorageType Iops,i StorageThroughput,i AwsBackupRecoveryPointArn
      TagList,187 [288,Filter [193 [289,Certificate [213,DBClusterAutomatedBackup [6,DBClusterBacktrack
      [20,DBClusterEndpointList [189,DBClusterParameterGroup [290,Parameter { DBClusterSnapshotIdentifier
      DBClusterSnapshotAttributes,291 [190,DBClusterSnapshot [201,DBCluster [292,DBEngineVersion [206,DBInstance
      [293,DescribeDBLogFilesDetails [191,DBParameterGroup [208 [209 [248 [294 [188,DBSecurityGroup {
      DBSnapshotIdentifier DBSnapshotAttributes,295 [192,DBSnapshot [211,DBSubnetGroup { DBParameterGroupFamily Marker
      Parameters,221 [296,EventCategoriesMap [s,EventCategory [297,Event [212,GlobalClusterMember
      [298,OrderableDBInstanceOption [299,ResourcePendingMaintenanceActions { EnableLogTypes,196 DisableLogTypes,196
      [s,AttributeValue [300 { MaxConnectionsPercent,i MaxIdleConnectionsPercent,i ConnectionBorrowTimeout,i
      SessionPinningFilters,202 InitQuery { DBProxyName TargetGroupName TargetGroupArn IsDefault,b Status
      ConnectionPoolConfig,301 CreatedDate,t UpdatedDate,t [s { Key Value [302,EC2SecurityGroup [303,IPRange [304 [305 {
      ResourceType Tags,187 [306,DBClusterOptionGroup [s,ReadReplicaIdentifier [307,DBClusterStatusInfo
      [308,DBClusterMember [309,VpcSecurityGroupMembership [310,DBClusterRole { PendingCloudwatchLogsExports,311
      DBClusterIdentifier MasterUserPassword IAMDatabaseAuthenticationEnabled,b EngineVersion BackupRetentionPeriod,i
      StorageType AllocatedStorage,i RdsCustomClusterConfiguration,198 Iops,i CertificateDetails,268 { MinCapacity,i
      MaxCapacity,i AutoPause,b SecondsUntilAutoPause,i TimeoutAction SecondsBeforeTimeout,i [312,DomainMembership {
      MinCapacity,d MaxCapacity,d SecondsUntilAutoPause,i { SecretArn SecretStatus KmsKeyId { Status MinRequiredACU,d {
      CAIdentifier ValidTill,t { Name Value { *VolumeName AllocatedStorage,i IOPS,i MaxAllocatedStorage,i
      StorageThroughput,i StorageType { Address Port,i HostedZoneId [313,DBSecurityGroup [314,DBParameterGroup {
      DBInstanceClass AllocatedStorage,i MasterUserPassword Port,i BackupRetentionPeriod,i MultiAZ,b EngineVersion
      LicenseModel Iops,i StorageThroughput,i DBInstanceIdentifier StorageType CACertificateIdentifier DBSubnetGroupName
      PendingCloudwatchLogsExports,311 ProcessorFeatures,204 AutomationMode ResumeFullAutomationModeTime,t MultiTenant,b
      IAMDatabaseAuthenticationEnabled,b DedicatedLogVolume,b Engine AdditionalStorageVolumes,205
      [s,ReadReplicaDBInstanceIdentifier [s,ReadReplicaDBClusterIdentifier [315,OptionGroupMembership
      [316,DBInstanceStatusInfo [317,DBInstanceRole [318,DBInstanceAutomatedBackupsReplication [319 { Description
      UserName AuthScheme SecretArn IAMAuth ClientPasswordAuthType [320 [321,Subnet [322,GlobalClusterMember { Status
      FromDbClusterArn ToDbClusterArn IsDataLossAllowed,b { EarliestTime,t LatestTime,t { *Name *Values,323 {
      CertificateIdentifier CertificateType Thumbprint ValidFrom,t ValidTill,t CertificateArn CustomerOverride,b
      CustomerOverrideValidTill,t { ParameterName ParameterValue Description Source ApplyType DataType AllowedValues
      IsModifiable,b MinimumEngineVersion ApplyMethod SupportedEngineModes,324 [325,DBClusterSnapshotAttribute { Engine
      MajorEngineVersion EngineVersion DatabaseInstallationFilesS3BucketName DatabaseInstallationFilesS3Prefix
      DatabaseInstallationFiles,202 CustomDBEngineVersionManifest DBParameterGroupFamily DBEngineDescription
      DBEngineVersionArn DBEngineVersionDescription DefaultCharacterSet,326 FailureReason Image,327 DBEngineMediaType
      KMSKeyId CreateTime,t SupportedCharacterSets,328 SupportedNcharCharacterSets,328 ValidUpgradeTarget,329
      SupportedTimezones,330 ExportableLogTypes,196 SupportsLogExportsToCloudwatchLogs,b SupportsReadReplica,b
      SupportedEngineModes,324 SupportedFeatureNames,331 Status SupportsParallelQuery,b SupportsGlobalDatabases,b
      TagList,187 SupportsBabelfish,b SupportsLimitlessDatabase,b SupportsCertificateRotationWithoutRestart,b
      SupportedCACertificateIdentifiers,332 SupportsLocalWriteForwarding,b SupportsIntegrations,b
      ServerlessV2FeaturesSupport,333 { LogFileName LastWritten,l Size,l { TargetArn Endpoint TrackedClusterId
      RdsResourceId Port,i Type Role TargetHealth,334 [335,DBSnapshotAttribute { SourceType EventCategories,239 {
      SourceIdentifier SourceType Message EventCategories,239 Date,t SourceArn { Engine EngineVersion DBInstanceClass
      LicenseModel AvailabilityZoneGroup AvailabilityZones,336 MultiAZCapable,b ReadReplicaCapable,b Vpc,b
      SupportsStorageEncryption,b StorageType SupportsIops,b SupportsStorageThroughput,b SupportsEnhancedMonitoring,b
      SupportsIAMDatabaseAuthentication,b SupportsPerformanceInsights,b MinStorageSize,i MaxStorageSize,i
      MinIopsPerDbInstance,i MaxIopsPerDbInstance,i MinIopsPerGib,d MaxIopsPerGib,d MinStorageThroughputPerDbInstance,i
      MaxStorageThroughputPerDbInstance,i MinStorageThroughputPerIops,d MaxStorageThroughputPerIops,d
      AvailableProcessorFeatures,337 SupportedEngineModes,324 SupportsStorageAutoscaling,b
      SupportsKerberosAuthentication,b OutpostCapable,b SupportedActivityStreamModes,338 SupportsGlobalDatabases,b
      SupportedNetworkTypes,202 SupportsClusters,b SupportsDedicatedLogVolume,b SupportsAdditionalStorageVolumes,b
      SupportsHttpEndpoint,b AvailableAdditionalStorageVolumesOptions,339 { ResourceIdentifier
      PendingMaintenanceActionDetails,340 { *VolumeName AllocatedStorage,i IOPS,i MaxAllocatedStorage,i
      StorageThroughput,i StorageType SetForDelete,b { MaxConnectionsPercent,i MaxIdleConnectionsPercent,i
      ConnectionBorrowTimeout,i SessionPinningFilters,202 InitQuery { Status EC2SecurityGroupName EC2SecurityGroupId
      EC2SecurityGroupOwnerId { Status CIDRIP { SourceMember TargetMember Status { Name Status {
      DBClusterOptionGroupName Status { StatusType Normal,b Status Message { DBInstanceIdentifier IsClusterWriter,b
      DBClusterParameterGroupStatus PromotionTier,i { VpcSecurityGroupId Status { RoleArn Status FeatureName {
      LogTypesToEnable,196 LogTypesToDisable,196 { Domain Status FQDN IAMRoleName OU AuthSecretArn DnsIps,202 {
      DBSecurityGroupName Status { DBParameterGroupName ParameterApplyStatus { OptionGroupName Status { StatusType
      Normal,b Status Message { RoleArn FeatureName Status { DBInstanceAutomatedBackupsArn { VolumeName
      StorageVolumeStatus AllocatedStorage,i IOPS,i MaxAllocatedStorage,i StorageThroughput,i StorageType { Description
      UserName AuthScheme SecretArn IAMAuth ClientPasswordAuthType { SubnetIdentifier SubnetAvailabilityZone,341
      SubnetOutpost,342 SubnetStatus { DBClusterArn Readers,343 IsWriter,b GlobalWriteForwardingStatus
      SynchronizationStatus [s,Value [s { AttributeName AttributeValues,245 { CharacterSetName CharacterSetDescription {
      ImageId Status [326,CharacterSet [344,UpgradeTarget [345,Timezone [s [s { MinCapacity,d MaxCapacity,d { State
      Reason Description { AttributeName AttributeValues,245 [341,AvailabilityZone [346,AvailableProcessorFeature [s
      [347,AvailableAdditionalStorageVolumesOption [348,PendingMaintenanceAction { Name { Arn [s { Engine EngineVersion
      Description AutoUpgrade,b IsMajorVersionUpgrade,b SupportedEngineModes,324 SupportsParallelQuery,b
      SupportsGlobalDatabases,b SupportsBabelfish,b SupportsLimitlessDatabase,b SupportsLocalWriteForwarding,b
      SupportsIntegrations,b { TimezoneName { Name DefaultValue AllowedValues { SupportsStorageAutoscaling,b
      SupportsStorageThroughput,b SupportsIops,b StorageType MinStorageSize,i MaxStorageSize,i MinIops,i MaxIops,i
      MinIopsPerGib,d MaxIopsPerGib,d MinStorageThroughput,i MaxStorageThroughput,i { Action AutoAppliedAfterDate,t
      ForcedApplyDate,t OptInStatus CurrentApplyDate,t Description
      """)
  }
#endif
