// Written by generate.py; do not edit. NOTICE names the source.
#if API
  extension ServiceModel {
    static let rds = ServiceModel(
      """
      =2014-10-31,,http://rds.amazonaws.com/doc/2014-10-31/ @AddRoleToDBCluster,0,1 @AddTagsToResource,2,1
      @AuthorizeDBSecurityGroupIngress,3,4 @BacktrackDBCluster,5,6 @CopyDBClusterParameterGroup,7,8
      @CopyDBClusterSnapshot,9,10 @CopyDBParameterGroup,11,12 @CopyDBSnapshot,13,14 @CreateDBCluster,15,16
      @CreateDBClusterEndpoint,17,18 @CreateDBClusterParameterGroup,19,20 @CreateDBClusterSnapshot,21,22
      @CreateDBInstance,23,24 @CreateDBParameterGroup,25,26 @CreateDBSecurityGroup,27,28 @CreateDBSnapshot,29,30
      @CreateDBSubnetGroup,31,32 @CreateGlobalCluster,33,34 @DeleteDBCluster,35,36 @DeleteDBClusterEndpoint,37,18
      @DeleteDBClusterParameterGroup,38,1 @DeleteDBClusterSnapshot,39,40 @DeleteDBInstance,41,42
      @DeleteDBParameterGroup,43,1 @DeleteDBSecurityGroup,44,1 @DeleteDBSnapshot,45,46 @DeleteDBSubnetGroup,47,1
      @DeleteGlobalCluster,48,49 @DescribeDBClusterBacktracks,50,51 @DescribeDBClusterEndpoints,52,53
      @DescribeDBClusterParameterGroups,54,55 @DescribeDBClusterParameters,56,57
      @DescribeDBClusterSnapshotAttributes,58,59 @DescribeDBClusterSnapshots,60,61 @DescribeDBClusters,62,63
      @DescribeDBEngineVersions,64,65 @DescribeDBInstances,66,67 @DescribeDBLogFiles,68,69
      @DescribeDBParameterGroups,70,71 @DescribeDBParameters,72,73 @DescribeDBSecurityGroups,74,75
      @DescribeDBSnapshotAttributes,76,77 @DescribeDBSnapshots,78,79 @DescribeDBSubnetGroups,80,81
      @DescribeEngineDefaultClusterParameters,82,83 @DescribeEngineDefaultParameters,84,85
      @DescribeEventCategories,86,87 @DescribeEvents,88,89 @DescribeGlobalClusters,90,91
      @DescribeOrderableDBInstanceOptions,92,93 @DescribePendingMaintenanceActions,94,95 @DisableHttpEndpoint,96,97
      @DownloadDBLogFilePortion,98,99 @EnableHttpEndpoint,100,101 @FailoverDBCluster,102,103
      @FailoverGlobalCluster,104,105 @ListTagsForResource,106,107 @ModifyDBCluster,108,109
      @ModifyDBClusterEndpoint,110,18 @ModifyDBClusterParameterGroup,111,112 @ModifyDBClusterSnapshotAttribute,113,114
      @ModifyDBInstance,115,116 @ModifyDBParameterGroup,117,118 @ModifyDBSnapshotAttribute,119,120
      @ModifyDBSubnetGroup,121,122 @ModifyGlobalCluster,123,124 @PromoteReadReplicaDBCluster,125,126
      @RebootDBCluster,127,128 @RebootDBInstance,129,130 @RemoveFromGlobalCluster,131,132 @RemoveRoleFromDBCluster,133,1
      @RemoveTagsFromResource,134,1 @ResetDBClusterParameterGroup,135,112 @ResetDBParameterGroup,136,118
      @RestoreDBClusterFromSnapshot,137,138 @RestoreDBClusterToPointInTime,139,140 @RevokeDBSecurityGroupIngress,141,142
      @StartDBCluster,143,144 @StopDBCluster,145,146 @SwitchoverGlobalCluster,147,148 !AuthorizationNotFound,404
      !BackupPolicyNotFoundFault,404 !BlueGreenDeploymentNotFoundFault,404 !CertificateNotFound,404
      !CustomAvailabilityZoneNotFound,404 !DBClusterAutomatedBackupNotFoundFault,404
      !DBClusterBacktrackNotFoundFault,404 !DBClusterEndpointQuotaExceededFault,403 !DBClusterNotFoundFault,404
      !DBClusterParameterGroupNotFound,404 !DBClusterQuotaExceededFault,403 !DBClusterRoleNotFound,404
      !DBClusterSnapshotNotFoundFault,404 !DBInstanceNotFound,404 !DBLogFileNotFoundFault,404
      !DBParameterGroupNotFound,404 !DBProxyEndpointNotFoundFault,404 !DBProxyNotFoundFault,404
      !DBProxyTargetGroupNotFoundFault,404 !DBSecurityGroupNotFound,404 !DBShardGroupNotFound,404
      !DBSnapshotNotFound,404 !DBSnapshotTenantDatabaseNotFoundFault,404 !DBSubnetGroupNotFoundFault,404
      !DomainNotFoundFault,404 !GlobalClusterNotFoundFault,404 !InsufficientDBClusterCapacityFault,403
      !IntegrationNotFoundFault,404 !OptionGroupNotFoundFault,404 !ResourceNotFoundFault,404 !TenantDatabaseNotFound,404
      { *DBClusterIdentifier *RoleArn FeatureName { { *ResourceName *Tags,149 { *DBSecurityGroupName CIDRIP
      EC2SecurityGroupName EC2SecurityGroupId EC2SecurityGroupOwnerId { DBSecurityGroup,150 { *DBClusterIdentifier
      *BacktrackTo,t Force,b UseEarliestTimeOnPointInTimeUnavailable,b { DBClusterIdentifier BacktrackIdentifier
      BacktrackTo,t BacktrackedFrom,t BacktrackRequestCreationTime,t Status { *SourceDBClusterParameterGroupIdentifier
      *TargetDBClusterParameterGroupIdentifier *TargetDBClusterParameterGroupDescription Tags,149 {
      DBClusterParameterGroup,151 { *SourceDBClusterSnapshotIdentifier *TargetDBClusterSnapshotIdentifier KmsKeyId
      PreSignedUrl CopyTags,b Tags,149 SourceRegion { DBClusterSnapshot,152 { *SourceDBParameterGroupIdentifier
      *TargetDBParameterGroupIdentifier *TargetDBParameterGroupDescription Tags,149 { DBParameterGroup,153 {
      *SourceDBSnapshotIdentifier *TargetDBSnapshotIdentifier KmsKeyId Tags,149 CopyTags,b PreSignedUrl OptionGroupName
      TargetCustomAvailabilityZone SnapshotTarget CopyOptionGroup,b SnapshotAvailabilityZone SourceRegion {
      DBSnapshot,154 { AvailabilityZones,155 BackupRetentionPeriod,i CharacterSetName DatabaseName *DBClusterIdentifier
      DBClusterParameterGroupName VpcSecurityGroupIds,156 DBSubnetGroupName *Engine EngineVersion Port,i MasterUsername
      MasterUserPassword OptionGroupName PreferredBackupWindow PreferredMaintenanceWindow ReplicationSourceIdentifier
      Tags,149 StorageEncrypted,b KmsKeyId PreSignedUrl EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,157 EngineMode ScalingConfiguration,158 RdsCustomClusterConfiguration,159
      DBClusterInstanceClass AllocatedStorage,i StorageType Iops,i PubliclyAccessible,b AutoMinorVersionUpgrade,b
      DeletionProtection,b GlobalClusterIdentifier EnableHttpEndpoint,b CopyTagsToSnapshot,b Domain DomainIAMRoleName
      EnableGlobalWriteForwarding,b NetworkType ServerlessV2ScalingConfiguration,160 MonitoringInterval,i
      MonitoringRoleArn DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i EnableLimitlessDatabase,b ClusterScalabilityType DBSystemId
      ManageMasterUserPassword,b EnableLocalWriteForwarding,b MasterUserSecretKmsKeyId CACertificateIdentifier
      EngineLifecycleSupport TagSpecifications,161 MasterUserAuthenticationType WithExpressConfiguration,b SourceRegion
      { DBCluster,162 { *DBClusterIdentifier *DBClusterEndpointIdentifier *EndpointType StaticMembers,163
      ExcludedMembers,163 Tags,149 { DBClusterEndpointIdentifier DBClusterIdentifier DBClusterEndpointResourceIdentifier
      Endpoint Status EndpointType CustomEndpointType StaticMembers,163 ExcludedMembers,163 DBClusterEndpointArn {
      *DBClusterParameterGroupName *DBParameterGroupFamily *Description Tags,149 { DBClusterParameterGroup,151 {
      *DBClusterSnapshotIdentifier *DBClusterIdentifier Tags,149 { DBClusterSnapshot,152 { DBName *DBInstanceIdentifier
      AllocatedStorage,i *DBInstanceClass *Engine MasterUsername MasterUserPassword DBSecurityGroups,164
      VpcSecurityGroupIds,156 AvailabilityZone DBSubnetGroupName PreferredMaintenanceWindow DBParameterGroupName
      BackupRetentionPeriod,i PreferredBackupWindow Port,i MultiAZ,b EngineVersion AutoMinorVersionUpgrade,b
      LicenseModel Iops,i StorageThroughput,i OptionGroupName CharacterSetName NcharCharacterSetName
      PubliclyAccessible,b Tags,149 DBClusterIdentifier StorageType TdeCredentialArn TdeCredentialPassword
      StorageEncrypted,b KmsKeyId Domain DomainFqdn DomainOu DomainAuthSecretArn DomainDnsIps,163 CopyTagsToSnapshot,b
      MonitoringInterval,i MonitoringRoleArn DomainIAMRoleName PromotionTier,i Timezone
      EnableIAMDatabaseAuthentication,b DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i EnableCloudwatchLogsExports,157 ProcessorFeatures,165 DeletionProtection,b
      MaxAllocatedStorage,i EnableCustomerOwnedIp,b NetworkType BackupTarget CustomIamInstanceProfile DBSystemId
      CACertificateIdentifier ManageMasterUserPassword,b MasterUserSecretKmsKeyId MultiTenant,b DedicatedLogVolume,b
      EngineLifecycleSupport AdditionalStorageVolumes,166 TagSpecifications,161 MasterUserAuthenticationType {
      DBInstance,167 { *DBParameterGroupName *DBParameterGroupFamily *Description Tags,149 { DBParameterGroup,153 {
      *DBSecurityGroupName *DBSecurityGroupDescription Tags,149 { DBSecurityGroup,150 { *DBSnapshotIdentifier
      *DBInstanceIdentifier Tags,149 { DBSnapshot,154 { *DBSubnetGroupName *DBSubnetGroupDescription *SubnetIds,168
      Tags,149 { DBSubnetGroup,169 { *GlobalClusterIdentifier SourceDBClusterIdentifier Engine EngineVersion
      EngineLifecycleSupport DeletionProtection,b DatabaseName StorageEncrypted,b Tags,149 { GlobalCluster,170 {
      *DBClusterIdentifier SkipFinalSnapshot,b FinalDBSnapshotIdentifier DeleteAutomatedBackups,b { DBCluster,162 {
      *DBClusterEndpointIdentifier { *DBClusterParameterGroupName { *DBClusterSnapshotIdentifier { DBClusterSnapshot,152
      { *DBInstanceIdentifier SkipFinalSnapshot,b FinalDBSnapshotIdentifier DeleteAutomatedBackups,b { DBInstance,167 {
      *DBParameterGroupName { *DBSecurityGroupName { *DBSnapshotIdentifier { DBSnapshot,154 { *DBSubnetGroupName {
      *GlobalClusterIdentifier { GlobalCluster,170 { *DBClusterIdentifier BacktrackIdentifier Filters,171 MaxRecords,i
      Marker { Marker DBClusterBacktracks,172 { DBClusterIdentifier DBClusterEndpointIdentifier Filters,171 MaxRecords,i
      Marker { Marker DBClusterEndpoints,173 { DBClusterParameterGroupName Filters,171 MaxRecords,i Marker { Marker
      DBClusterParameterGroups,174 { *DBClusterParameterGroupName Source Filters,171 MaxRecords,i Marker {
      Parameters,175 Marker { *DBClusterSnapshotIdentifier { DBClusterSnapshotAttributesResult,176 { DBClusterIdentifier
      DBClusterSnapshotIdentifier SnapshotType Filters,171 MaxRecords,i Marker IncludeShared,b IncludePublic,b
      DbClusterResourceId { Marker DBClusterSnapshots,177 { DBClusterIdentifier Filters,171 MaxRecords,i Marker
      IncludeShared,b { Marker DBClusters,178 { Engine EngineVersion DBParameterGroupFamily Filters,171 MaxRecords,i
      Marker DefaultOnly,b ListSupportedCharacterSets,b ListSupportedTimezones,b IncludeAll,b { Marker
      DBEngineVersions,179 { DBInstanceIdentifier Filters,171 MaxRecords,i Marker { Marker DBInstances,180 {
      *DBInstanceIdentifier FilenameContains FileLastWritten,l FileSize,l Filters,171 MaxRecords,i Marker {
      DescribeDBLogFiles,181 Marker { DBParameterGroupName Filters,171 MaxRecords,i Marker { Marker
      DBParameterGroups,182 { *DBParameterGroupName Source Filters,171 MaxRecords,i Marker { Parameters,175 Marker {
      DBSecurityGroupName Filters,171 MaxRecords,i Marker { Marker DBSecurityGroups,183 { *DBSnapshotIdentifier {
      DBSnapshotAttributesResult,184 { DBInstanceIdentifier DBSnapshotIdentifier SnapshotType Filters,171 MaxRecords,i
      Marker IncludeShared,b IncludePublic,b DbiResourceId { Marker DBSnapshots,185 { DBSubnetGroupName Filters,171
      MaxRecords,i Marker { Marker DBSubnetGroups,186 { *DBParameterGroupFamily Filters,171 MaxRecords,i Marker {
      EngineDefaults,187 { *DBParameterGroupFamily Filters,171 MaxRecords,i Marker { EngineDefaults,187 { SourceType
      Filters,171 { EventCategoriesMapList,188 { SourceIdentifier SourceType StartTime,t EndTime,t Duration,i
      EventCategories,189 Filters,171 MaxRecords,i Marker { Marker Events,190 { GlobalClusterIdentifier Filters,171
      MaxRecords,i Marker { Marker GlobalClusters,191 { *Engine EngineVersion DBInstanceClass LicenseModel
      AvailabilityZoneGroup Vpc,b Filters,171 MaxRecords,i Marker { OrderableDBInstanceOptions,192 Marker {
      ResourceIdentifier Filters,171 Marker MaxRecords,i { PendingMaintenanceActions,193 Marker { *ResourceArn {
      ResourceArn HttpEndpointEnabled,b { *DBInstanceIdentifier *LogFileName Marker NumberOfLines,i { LogFileData Marker
      AdditionalDataPending,b { *ResourceArn { ResourceArn HttpEndpointEnabled,b { *DBClusterIdentifier
      TargetDBInstanceIdentifier { DBCluster,162 { *GlobalClusterIdentifier *TargetDbClusterIdentifier AllowDataLoss,b
      Switchover,b { GlobalCluster,170 { *ResourceName Filters,171 { TagList,149 { *DBClusterIdentifier
      NewDBClusterIdentifier ApplyImmediately,b BackupRetentionPeriod,i DBClusterParameterGroupName
      VpcSecurityGroupIds,156 Port,i MasterUserPassword OptionGroupName PreferredBackupWindow PreferredMaintenanceWindow
      EnableIAMDatabaseAuthentication,b BacktrackWindow,l CloudwatchLogsExportConfiguration,194 EngineVersion
      AllowMajorVersionUpgrade,b DBInstanceParameterGroupName Domain DomainIAMRoleName ScalingConfiguration,158
      DeletionProtection,b EnableHttpEndpoint,b CopyTagsToSnapshot,b EnableGlobalWriteForwarding,b
      DBClusterInstanceClass AllocatedStorage,i StorageType Iops,i AutoMinorVersionUpgrade,b NetworkType
      ServerlessV2ScalingConfiguration,160 MonitoringInterval,i MonitoringRoleArn DatabaseInsightsMode
      EnablePerformanceInsights,b PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i
      ManageMasterUserPassword,b RotateMasterUserPassword,b EnableLocalWriteForwarding,b MasterUserSecretKmsKeyId
      EngineMode AllowEngineModeChange,b AwsBackupRecoveryPointArn EnableLimitlessDatabase,b CACertificateIdentifier
      MasterUserAuthenticationType { DBCluster,162 { *DBClusterEndpointIdentifier EndpointType StaticMembers,163
      ExcludedMembers,163 { *DBClusterParameterGroupName *Parameters,175 { DBClusterParameterGroupName {
      *DBClusterSnapshotIdentifier *AttributeName ValuesToAdd,195 ValuesToRemove,195 {
      DBClusterSnapshotAttributesResult,176 { *DBInstanceIdentifier AllocatedStorage,i DBInstanceClass DBSubnetGroupName
      DBSecurityGroups,164 VpcSecurityGroupIds,156 ApplyImmediately,b MasterUserPassword DBParameterGroupName
      BackupRetentionPeriod,i PreferredBackupWindow PreferredMaintenanceWindow MultiAZ,b EngineVersion
      AllowMajorVersionUpgrade,b AutoMinorVersionUpgrade,b LicenseModel Iops,i StorageThroughput,i OptionGroupName
      NewDBInstanceIdentifier StorageType TdeCredentialArn TdeCredentialPassword CACertificateIdentifier Domain
      DomainFqdn DomainOu DomainAuthSecretArn DomainDnsIps,163 DisableDomain,b CopyTagsToSnapshot,b MonitoringInterval,i
      DBPortNumber,i PubliclyAccessible,b MonitoringRoleArn DomainIAMRoleName PromotionTier,i
      EnableIAMDatabaseAuthentication,b DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i CloudwatchLogsExportConfiguration,194 ProcessorFeatures,165
      UseDefaultProcessorFeatures,b DeletionProtection,b MaxAllocatedStorage,i CertificateRotationRestart,b ReplicaMode
      AutomationMode ResumeFullAutomationModeMinutes,i EnableCustomerOwnedIp,b NetworkType AwsBackupRecoveryPointArn
      ManageMasterUserPassword,b RotateMasterUserPassword,b MasterUserSecretKmsKeyId MultiTenant,b DedicatedLogVolume,b
      Engine AdditionalStorageVolumes,196 TagSpecifications,161 MasterUserAuthenticationType { DBInstance,167 {
      *DBParameterGroupName *Parameters,175 { DBParameterGroupName { *DBSnapshotIdentifier *AttributeName
      ValuesToAdd,195 ValuesToRemove,195 { DBSnapshotAttributesResult,184 { *DBSubnetGroupName DBSubnetGroupDescription
      *SubnetIds,168 { DBSubnetGroup,169 { *GlobalClusterIdentifier NewGlobalClusterIdentifier DeletionProtection,b
      EngineVersion AllowMajorVersionUpgrade,b { GlobalCluster,170 { *DBClusterIdentifier { DBCluster,162 {
      *DBClusterIdentifier { DBCluster,162 { *DBInstanceIdentifier ForceFailover,b { DBInstance,167 {
      *GlobalClusterIdentifier *DbClusterIdentifier { GlobalCluster,170 { *DBClusterIdentifier *RoleArn FeatureName {
      *ResourceName *TagKeys,197 { *DBClusterParameterGroupName ResetAllParameters,b Parameters,175 {
      *DBParameterGroupName ResetAllParameters,b Parameters,175 { AvailabilityZones,155 *DBClusterIdentifier
      *SnapshotIdentifier *Engine EngineVersion Port,i DBSubnetGroupName DatabaseName OptionGroupName
      VpcSecurityGroupIds,156 Tags,149 KmsKeyId EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,157 EngineMode ScalingConfiguration,158 DBClusterParameterGroupName
      DeletionProtection,b CopyTagsToSnapshot,b Domain DomainIAMRoleName DBClusterInstanceClass StorageType Iops,i
      PubliclyAccessible,b NetworkType ServerlessV2ScalingConfiguration,160 RdsCustomClusterConfiguration,159
      MonitoringInterval,i MonitoringRoleArn EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i BackupRetentionPeriod,i PreferredBackupWindow EngineLifecycleSupport
      TagSpecifications,161 EnableVPCNetworking,b EnableInternetAccessGateway,b { DBCluster,162 { *DBClusterIdentifier
      RestoreType SourceDBClusterIdentifier RestoreToTime,t UseLatestRestorableTime,b Port,i DBSubnetGroupName
      OptionGroupName VpcSecurityGroupIds,156 Tags,149 KmsKeyId EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,157 DBClusterParameterGroupName DeletionProtection,b CopyTagsToSnapshot,b Domain
      DomainIAMRoleName DBClusterInstanceClass StorageType PubliclyAccessible,b Iops,i NetworkType
      SourceDbClusterResourceId ServerlessV2ScalingConfiguration,160 ScalingConfiguration,158 EngineMode
      RdsCustomClusterConfiguration,159 MonitoringInterval,i MonitoringRoleArn EnablePerformanceInsights,b
      PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i BackupRetentionPeriod,i PreferredBackupWindow
      EngineLifecycleSupport TagSpecifications,161 EnableVPCNetworking,b EnableInternetAccessGateway,b { DBCluster,162 {
      *DBSecurityGroupName CIDRIP EC2SecurityGroupName EC2SecurityGroupId EC2SecurityGroupOwnerId { DBSecurityGroup,150
      { *DBClusterIdentifier { DBCluster,162 { *DBClusterIdentifier { DBCluster,162 { *GlobalClusterIdentifier
      *TargetDbClusterIdentifier { GlobalCluster,170 [198,Tag { OwnerId DBSecurityGroupName DBSecurityGroupDescription
      VpcId EC2SecurityGroups,199 IPRanges,200 DBSecurityGroupArn { DBClusterParameterGroupName DBParameterGroupFamily
      Description DBClusterParameterGroupArn { AvailabilityZones,155 DBClusterSnapshotIdentifier DBClusterIdentifier
      SnapshotCreateTime,t Engine EngineMode AllocatedStorage,i Status Port,i VpcId ClusterCreateTime,t MasterUsername
      EngineVersion LicenseModel SnapshotType PercentProgress,i StorageEncrypted,b StorageEncryptionType
      BackupRetentionPeriod,i PreferredBackupWindow KmsKeyId DBClusterSnapshotArn SourceDBClusterSnapshotArn
      IAMDatabaseAuthenticationEnabled,b TagList,149 StorageType StorageThroughput,i DbClusterResourceId DBSystemId {
      DBParameterGroupName DBParameterGroupFamily Description DBParameterGroupArn { DBSnapshotIdentifier
      DBInstanceIdentifier SnapshotCreateTime,t Engine AllocatedStorage,i Status Port,i AvailabilityZone VpcId
      InstanceCreateTime,t MasterUsername EngineVersion LicenseModel SnapshotType Iops,i StorageThroughput,i
      OptionGroupName PercentProgress,i SourceRegion SourceDBSnapshotIdentifier StorageType TdeCredentialArn Encrypted,b
      StorageEncryptionType BackupRetentionPeriod,i PreferredBackupWindow KmsKeyId DBSnapshotArn Timezone
      IAMDatabaseAuthenticationEnabled,b ProcessorFeatures,165 DbiResourceId TagList,149 SnapshotTarget
      OriginalSnapshotCreateTime,t SnapshotDatabaseTime,t DBSystemId MultiTenant,b DedicatedLogVolume,b
      AdditionalStorageVolumes,166 SnapshotAvailabilityZone [s,AvailabilityZone [s,VpcSecurityGroupId [s { MinCapacity,i
      MaxCapacity,i AutoPause,b SecondsUntilAutoPause,i TimeoutAction SecondsBeforeTimeout,i { InterconnectSubnetId
      TransitGatewayMulticastDomainId ReplicaMode { MinCapacity,d MaxCapacity,d SecondsUntilAutoPause,i [201,item {
      AllocatedStorage,i AvailabilityZones,155 BackupRetentionPeriod,i CharacterSetName DatabaseName DBClusterIdentifier
      DBClusterParameterGroup DBSubnetGroup Status PercentProgress EarliestRestorableTime,t Endpoint ReaderEndpoint
      CustomEndpoints,163 MultiAZ,b Engine EngineVersion LatestRestorableTime,t Port,i MasterUsername
      DBClusterOptionGroupMemberships,202 PreferredBackupWindow PreferredMaintenanceWindow UpgradeRolloutOrder
      ReplicationSourceIdentifier ReadReplicaIdentifiers,203 StatusInfos,204 DBClusterMembers,205 VpcSecurityGroups,206
      HostedZoneId StorageEncrypted,b StorageEncryptionType KmsKeyId DbClusterResourceId DBClusterArn
      AssociatedRoles,207 IAMDatabaseAuthenticationEnabled,b CloneGroupId ClusterCreateTime,t EarliestBacktrackTime,t
      BacktrackWindow,l BacktrackConsumedChangeRecords,l EnabledCloudwatchLogsExports,157 Capacity,i
      PendingModifiedValues,208 EngineMode ScalingConfigurationInfo,209 RdsCustomClusterConfiguration,159
      DBClusterInstanceClass StorageType Iops,i StorageThroughput,i IOOptimizedNextAllowedModificationTime,t
      PubliclyAccessible,b AutoMinorVersionUpgrade,b DeletionProtection,b HttpEndpointEnabled,b ActivityStreamMode
      ActivityStreamStatus ActivityStreamKmsKeyId ActivityStreamKinesisStreamName CopyTagsToSnapshot,b
      CrossAccountClone,b DomainMemberships,210 TagList,149 GlobalClusterIdentifier GlobalWriteForwardingStatus
      GlobalWriteForwardingRequested,b NetworkType AutomaticRestartTime,t ServerlessV2ScalingConfiguration,211
      ServerlessV2PlatformVersion MonitoringInterval,i MonitoringRoleArn DatabaseInsightsMode
      PerformanceInsightsEnabled,b PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i DBSystemId
      MasterUserSecret,212 LocalWriteForwardingStatus AwsBackupRecoveryPointArn LimitlessDatabase,213
      ClusterScalabilityType CertificateDetails,214 EngineLifecycleSupport VPCNetworkingEnabled,b
      InternetAccessGatewayEnabled,b [s [s,DBSecurityGroupName [215,ProcessorFeature [216 { DBInstanceIdentifier
      DBInstanceClass Engine DBInstanceStatus MasterUsername DBName Endpoint,217 AllocatedStorage,i InstanceCreateTime,t
      PreferredBackupWindow BackupRetentionPeriod,i DBSecurityGroups,218 VpcSecurityGroups,206 DBParameterGroups,219
      AvailabilityZone DBSubnetGroup,169 PreferredMaintenanceWindow UpgradeRolloutOrder PendingModifiedValues,220
      LatestRestorableTime,t MultiAZ,b EngineVersion AutoMinorVersionUpgrade,b ReadReplicaSourceDBInstanceIdentifier
      ReadReplicaDBInstanceIdentifiers,221 ReadReplicaDBClusterIdentifiers,222 ReplicaMode LicenseModel Iops,i
      StorageThroughput,i OptionGroupMemberships,223 CharacterSetName NcharCharacterSetName SecondaryAvailabilityZone
      PubliclyAccessible,b StatusInfos,224 StorageType StorageEncryptionType TdeCredentialArn DbInstancePort,i
      DBClusterIdentifier StorageEncrypted,b KmsKeyId DbiResourceId CACertificateIdentifier DomainMemberships,210
      CopyTagsToSnapshot,b MonitoringInterval,i EnhancedMonitoringResourceArn MonitoringRoleArn PromotionTier,i
      DBInstanceArn Timezone IAMDatabaseAuthenticationEnabled,b DatabaseInsightsMode PerformanceInsightsEnabled,b
      PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i EnabledCloudwatchLogsExports,157
      ProcessorFeatures,165 DeletionProtection,b AssociatedRoles,225 ListenerEndpoint,217 MaxAllocatedStorage,i
      TagList,149 AutomationMode ResumeFullAutomationModeTime,t CustomerOwnedIpEnabled,b NetworkType
      ActivityStreamStatus ActivityStreamKmsKeyId ActivityStreamKinesisStreamName ActivityStreamMode
      ActivityStreamEngineNativeAuditFieldsIncluded,b AwsBackupRecoveryPointArn
      DBInstanceAutomatedBackupsReplications,226 BackupTarget AutomaticRestartTime,t CustomIamInstanceProfile
      ActivityStreamPolicyStatus CertificateDetails,214 DBSystemId MasterUserSecret,212
      ReadReplicaSourceDBClusterIdentifier PercentProgress MultiTenant,b DedicatedLogVolume,b
      IsStorageConfigUpgradeAvailable,b EngineLifecycleSupport AdditionalStorageVolumes,227 StorageVolumeStatus
      [s,SubnetIdentifier { DBSubnetGroupName DBSubnetGroupDescription VpcId SubnetGroupStatus Subnets,228
      DBSubnetGroupArn SupportedNetworkTypes,163 { GlobalClusterIdentifier GlobalClusterResourceId GlobalClusterArn
      Status Engine EngineVersion EngineLifecycleSupport DatabaseName StorageEncrypted,b StorageEncryptionType
      DeletionProtection,b GlobalClusterMembers,229 Endpoint FailoverState,230 TagList,149 [231,Filter
      [6,DBClusterBacktrack [18,DBClusterEndpointList [151,DBClusterParameterGroup [232,Parameter {
      DBClusterSnapshotIdentifier DBClusterSnapshotAttributes,233 [152,DBClusterSnapshot [162,DBCluster
      [234,DBEngineVersion [167,DBInstance [235,DescribeDBLogFilesDetails [153,DBParameterGroup [150,DBSecurityGroup {
      DBSnapshotIdentifier DBSnapshotAttributes,236 [154,DBSnapshot [169,DBSubnetGroup { DBParameterGroupFamily Marker
      Parameters,175 [237,EventCategoriesMap [s,EventCategory [238,Event [170,GlobalClusterMember
      [239,OrderableDBInstanceOption [240,ResourcePendingMaintenanceActions { EnableLogTypes,157 DisableLogTypes,157
      [s,AttributeValue [241 [s { Key Value [242,EC2SecurityGroup [243,IPRange { ResourceType Tags,149
      [244,DBClusterOptionGroup [s,ReadReplicaIdentifier [245,DBClusterStatusInfo [246,DBClusterMember
      [247,VpcSecurityGroupMembership [248,DBClusterRole { PendingCloudwatchLogsExports,249 DBClusterIdentifier
      MasterUserPassword IAMDatabaseAuthenticationEnabled,b EngineVersion BackupRetentionPeriod,i StorageType
      AllocatedStorage,i RdsCustomClusterConfiguration,159 Iops,i CertificateDetails,214 { MinCapacity,i MaxCapacity,i
      AutoPause,b SecondsUntilAutoPause,i TimeoutAction SecondsBeforeTimeout,i [250,DomainMembership { MinCapacity,d
      MaxCapacity,d SecondsUntilAutoPause,i { SecretArn SecretStatus KmsKeyId { Status MinRequiredACU,d { CAIdentifier
      ValidTill,t { Name Value { *VolumeName AllocatedStorage,i IOPS,i MaxAllocatedStorage,i StorageThroughput,i
      StorageType { Address Port,i HostedZoneId [251,DBSecurityGroup [252,DBParameterGroup { DBInstanceClass
      AllocatedStorage,i MasterUserPassword Port,i BackupRetentionPeriod,i MultiAZ,b EngineVersion LicenseModel Iops,i
      StorageThroughput,i DBInstanceIdentifier StorageType CACertificateIdentifier DBSubnetGroupName
      PendingCloudwatchLogsExports,249 ProcessorFeatures,165 AutomationMode ResumeFullAutomationModeTime,t MultiTenant,b
      IAMDatabaseAuthenticationEnabled,b DedicatedLogVolume,b Engine AdditionalStorageVolumes,166
      [s,ReadReplicaDBInstanceIdentifier [s,ReadReplicaDBClusterIdentifier [253,OptionGroupMembership
      [254,DBInstanceStatusInfo [255,DBInstanceRole [256,DBInstanceAutomatedBackupsReplication [257 [258,Subnet
      [259,GlobalClusterMember { Status FromDbClusterArn ToDbClusterArn IsDataLossAllowed,b { *Name *Values,260 {
      ParameterName ParameterValue Description Source ApplyType DataType AllowedValues IsModifiable,b
      MinimumEngineVersion ApplyMethod SupportedEngineModes,261 [262,DBClusterSnapshotAttribute { Engine
      MajorEngineVersion EngineVersion DatabaseInstallationFilesS3BucketName DatabaseInstallationFilesS3Prefix
      DatabaseInstallationFiles,163 CustomDBEngineVersionManifest DBParameterGroupFamily DBEngineDescription
      DBEngineVersionArn DBEngineVersionDescription DefaultCharacterSet,263 FailureReason Image,264 DBEngineMediaType
      KMSKeyId CreateTime,t SupportedCharacterSets,265 SupportedNcharCharacterSets,265 ValidUpgradeTarget,266
      SupportedTimezones,267 ExportableLogTypes,157 SupportsLogExportsToCloudwatchLogs,b SupportsReadReplica,b
      SupportedEngineModes,261 SupportedFeatureNames,268 Status SupportsParallelQuery,b SupportsGlobalDatabases,b
      TagList,149 SupportsBabelfish,b SupportsLimitlessDatabase,b SupportsCertificateRotationWithoutRestart,b
      SupportedCACertificateIdentifiers,269 SupportsLocalWriteForwarding,b SupportsIntegrations,b
      ServerlessV2FeaturesSupport,270 { LogFileName LastWritten,l Size,l [271,DBSnapshotAttribute { SourceType
      EventCategories,189 { SourceIdentifier SourceType Message EventCategories,189 Date,t SourceArn { Engine
      EngineVersion DBInstanceClass LicenseModel AvailabilityZoneGroup AvailabilityZones,272 MultiAZCapable,b
      ReadReplicaCapable,b Vpc,b SupportsStorageEncryption,b StorageType SupportsIops,b SupportsStorageThroughput,b
      SupportsEnhancedMonitoring,b SupportsIAMDatabaseAuthentication,b SupportsPerformanceInsights,b MinStorageSize,i
      MaxStorageSize,i MinIopsPerDbInstance,i MaxIopsPerDbInstance,i MinIopsPerGib,d MaxIopsPerGib,d
      MinStorageThroughputPerDbInstance,i MaxStorageThroughputPerDbInstance,i MinStorageThroughputPerIops,d
      MaxStorageThroughputPerIops,d AvailableProcessorFeatures,273 SupportedEngineModes,261 SupportsStorageAutoscaling,b
      SupportsKerberosAuthentication,b OutpostCapable,b SupportedActivityStreamModes,274 SupportsGlobalDatabases,b
      SupportedNetworkTypes,163 SupportsClusters,b SupportsDedicatedLogVolume,b SupportsAdditionalStorageVolumes,b
      SupportsHttpEndpoint,b AvailableAdditionalStorageVolumesOptions,275 { ResourceIdentifier
      PendingMaintenanceActionDetails,276 { *VolumeName AllocatedStorage,i IOPS,i MaxAllocatedStorage,i
      StorageThroughput,i StorageType SetForDelete,b { Status EC2SecurityGroupName EC2SecurityGroupId
      EC2SecurityGroupOwnerId { Status CIDRIP { DBClusterOptionGroupName Status { StatusType Normal,b Status Message {
      DBInstanceIdentifier IsClusterWriter,b DBClusterParameterGroupStatus PromotionTier,i { VpcSecurityGroupId Status {
      RoleArn Status FeatureName { LogTypesToEnable,157 LogTypesToDisable,157 { Domain Status FQDN IAMRoleName OU
      AuthSecretArn DnsIps,163 { DBSecurityGroupName Status { DBParameterGroupName ParameterApplyStatus {
      OptionGroupName Status { StatusType Normal,b Status Message { RoleArn FeatureName Status {
      DBInstanceAutomatedBackupsArn { VolumeName StorageVolumeStatus AllocatedStorage,i IOPS,i MaxAllocatedStorage,i
      StorageThroughput,i StorageType { SubnetIdentifier SubnetAvailabilityZone,277 SubnetOutpost,278 SubnetStatus {
      DBClusterArn Readers,279 IsWriter,b GlobalWriteForwardingStatus SynchronizationStatus [s,Value [s { AttributeName
      AttributeValues,195 { CharacterSetName CharacterSetDescription { ImageId Status [263,CharacterSet
      [280,UpgradeTarget [281,Timezone [s [s { MinCapacity,d MaxCapacity,d { AttributeName AttributeValues,195
      [277,AvailabilityZone [282,AvailableProcessorFeature [s [283,AvailableAdditionalStorageVolumesOption
      [284,PendingMaintenanceAction { Name { Arn [s { Engine EngineVersion Description AutoUpgrade,b
      IsMajorVersionUpgrade,b SupportedEngineModes,261 SupportsParallelQuery,b SupportsGlobalDatabases,b
      SupportsBabelfish,b SupportsLimitlessDatabase,b SupportsLocalWriteForwarding,b SupportsIntegrations,b {
      TimezoneName { Name DefaultValue AllowedValues { SupportsStorageAutoscaling,b SupportsStorageThroughput,b
      SupportsIops,b StorageType MinStorageSize,i MaxStorageSize,i MinIops,i MaxIops,i MinIopsPerGib,d MaxIopsPerGib,d
      MinStorageThroughput,i MaxStorageThroughput,i { Action AutoAppliedAfterDate,t ForcedApplyDate,t OptInStatus
      CurrentApplyDate,t Description
      """)
  }
#endif
