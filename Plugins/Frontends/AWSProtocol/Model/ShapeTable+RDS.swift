// Written by generate.py; do not edit. NOTICE names the source.
#if API
  extension ServiceModel {
    static let rds = ServiceModel(
      """
      =2014-10-31,,http://rds.amazonaws.com/doc/2014-10-31/ @AddRoleToDBCluster,0,1 @AddTagsToResource,2,1
      @BacktrackDBCluster,3,4 @CopyDBClusterParameterGroup,5,6 @CopyDBClusterSnapshot,7,8 @CopyDBParameterGroup,9,10
      @CopyDBSnapshot,11,12 @CreateDBCluster,13,14 @CreateDBClusterEndpoint,15,16 @CreateDBClusterParameterGroup,17,18
      @CreateDBClusterSnapshot,19,20 @CreateDBInstance,21,22 @CreateDBParameterGroup,23,24 @CreateDBSnapshot,25,26
      @CreateDBSubnetGroup,27,28 @CreateGlobalCluster,29,30 @DeleteDBCluster,31,32 @DeleteDBClusterEndpoint,33,16
      @DeleteDBClusterParameterGroup,34,1 @DeleteDBClusterSnapshot,35,36 @DeleteDBInstance,37,38
      @DeleteDBParameterGroup,39,1 @DeleteDBSnapshot,40,41 @DeleteDBSubnetGroup,42,1 @DeleteGlobalCluster,43,44
      @DescribeDBClusterBacktracks,45,46 @DescribeDBClusterEndpoints,47,48 @DescribeDBClusterParameterGroups,49,50
      @DescribeDBClusterParameters,51,52 @DescribeDBClusterSnapshotAttributes,53,54 @DescribeDBClusterSnapshots,55,56
      @DescribeDBClusters,57,58 @DescribeDBEngineVersions,59,60 @DescribeDBInstances,61,62 @DescribeDBLogFiles,63,64
      @DescribeDBParameterGroups,65,66 @DescribeDBParameters,67,68 @DescribeDBSnapshotAttributes,69,70
      @DescribeDBSnapshots,71,72 @DescribeDBSubnetGroups,73,74 @DescribeEngineDefaultClusterParameters,75,76
      @DescribeEngineDefaultParameters,77,78 @DescribeEventCategories,79,80 @DescribeEvents,81,82
      @DescribeGlobalClusters,83,84 @DescribeOrderableDBInstanceOptions,85,86 @DescribePendingMaintenanceActions,87,88
      @DisableHttpEndpoint,89,90 @DownloadDBLogFilePortion,91,92 @EnableHttpEndpoint,93,94 @FailoverDBCluster,95,96
      @FailoverGlobalCluster,97,98 @ListTagsForResource,99,100 @ModifyDBCluster,101,102 @ModifyDBClusterEndpoint,103,16
      @ModifyDBClusterParameterGroup,104,105 @ModifyDBClusterSnapshotAttribute,106,107 @ModifyDBInstance,108,109
      @ModifyDBParameterGroup,110,111 @ModifyDBSnapshotAttribute,112,113 @ModifyDBSubnetGroup,114,115
      @ModifyGlobalCluster,116,117 @PromoteReadReplicaDBCluster,118,119 @RebootDBCluster,120,121
      @RebootDBInstance,122,123 @RemoveFromGlobalCluster,124,125 @RemoveRoleFromDBCluster,126,1
      @RemoveTagsFromResource,127,1 @ResetDBClusterParameterGroup,128,105 @ResetDBParameterGroup,129,111
      @RestoreDBClusterFromSnapshot,130,131 @RestoreDBClusterToPointInTime,132,133 @StartDBCluster,134,135
      @StopDBCluster,136,137 @SwitchoverGlobalCluster,138,139 !AuthorizationNotFound,404 !BackupPolicyNotFoundFault,404
      !BlueGreenDeploymentNotFoundFault,404 !CertificateNotFound,404 !CustomAvailabilityZoneNotFound,404
      !DBClusterAutomatedBackupNotFoundFault,404 !DBClusterBacktrackNotFoundFault,404
      !DBClusterEndpointQuotaExceededFault,403 !DBClusterNotFoundFault,404 !DBClusterParameterGroupNotFound,404
      !DBClusterQuotaExceededFault,403 !DBClusterRoleNotFound,404 !DBClusterSnapshotNotFoundFault,404
      !DBInstanceNotFound,404 !DBLogFileNotFoundFault,404 !DBParameterGroupNotFound,404
      !DBProxyEndpointNotFoundFault,404 !DBProxyNotFoundFault,404 !DBProxyTargetGroupNotFoundFault,404
      !DBSecurityGroupNotFound,404 !DBShardGroupNotFound,404 !DBSnapshotNotFound,404
      !DBSnapshotTenantDatabaseNotFoundFault,404 !DBSubnetGroupNotFoundFault,404 !DomainNotFoundFault,404
      !GlobalClusterNotFoundFault,404 !InsufficientDBClusterCapacityFault,403 !IntegrationNotFoundFault,404
      !OptionGroupNotFoundFault,404 !ResourceNotFoundFault,404 !TenantDatabaseNotFound,404 { *DBClusterIdentifier
      *RoleArn FeatureName { { *ResourceName *Tags,140 { *DBClusterIdentifier *BacktrackTo,t Force,b
      UseEarliestTimeOnPointInTimeUnavailable,b { DBClusterIdentifier BacktrackIdentifier BacktrackTo,t
      BacktrackedFrom,t BacktrackRequestCreationTime,t Status { *SourceDBClusterParameterGroupIdentifier
      *TargetDBClusterParameterGroupIdentifier *TargetDBClusterParameterGroupDescription Tags,140 {
      DBClusterParameterGroup,141 { *SourceDBClusterSnapshotIdentifier *TargetDBClusterSnapshotIdentifier KmsKeyId
      PreSignedUrl CopyTags,b Tags,140 SourceRegion { DBClusterSnapshot,142 { *SourceDBParameterGroupIdentifier
      *TargetDBParameterGroupIdentifier *TargetDBParameterGroupDescription Tags,140 { DBParameterGroup,143 {
      *SourceDBSnapshotIdentifier *TargetDBSnapshotIdentifier KmsKeyId Tags,140 CopyTags,b PreSignedUrl OptionGroupName
      TargetCustomAvailabilityZone SnapshotTarget CopyOptionGroup,b SnapshotAvailabilityZone SourceRegion {
      DBSnapshot,144 { AvailabilityZones,145 BackupRetentionPeriod,i CharacterSetName DatabaseName *DBClusterIdentifier
      DBClusterParameterGroupName VpcSecurityGroupIds,146 DBSubnetGroupName *Engine EngineVersion Port,i MasterUsername
      MasterUserPassword OptionGroupName PreferredBackupWindow PreferredMaintenanceWindow ReplicationSourceIdentifier
      Tags,140 StorageEncrypted,b KmsKeyId PreSignedUrl EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,147 EngineMode ScalingConfiguration,148 RdsCustomClusterConfiguration,149
      DBClusterInstanceClass AllocatedStorage,i StorageType Iops,i PubliclyAccessible,b AutoMinorVersionUpgrade,b
      DeletionProtection,b GlobalClusterIdentifier EnableHttpEndpoint,b CopyTagsToSnapshot,b Domain DomainIAMRoleName
      EnableGlobalWriteForwarding,b NetworkType ServerlessV2ScalingConfiguration,150 MonitoringInterval,i
      MonitoringRoleArn DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i EnableLimitlessDatabase,b ClusterScalabilityType DBSystemId
      ManageMasterUserPassword,b EnableLocalWriteForwarding,b MasterUserSecretKmsKeyId CACertificateIdentifier
      EngineLifecycleSupport TagSpecifications,151 MasterUserAuthenticationType WithExpressConfiguration,b SourceRegion
      { DBCluster,152 { *DBClusterIdentifier *DBClusterEndpointIdentifier *EndpointType StaticMembers,153
      ExcludedMembers,153 Tags,140 { DBClusterEndpointIdentifier DBClusterIdentifier DBClusterEndpointResourceIdentifier
      Endpoint Status EndpointType CustomEndpointType StaticMembers,153 ExcludedMembers,153 DBClusterEndpointArn {
      *DBClusterParameterGroupName *DBParameterGroupFamily *Description Tags,140 { DBClusterParameterGroup,141 {
      *DBClusterSnapshotIdentifier *DBClusterIdentifier Tags,140 { DBClusterSnapshot,142 { DBName *DBInstanceIdentifier
      AllocatedStorage,i *DBInstanceClass *Engine MasterUsername MasterUserPassword DBSecurityGroups,154
      VpcSecurityGroupIds,146 AvailabilityZone DBSubnetGroupName PreferredMaintenanceWindow DBParameterGroupName
      BackupRetentionPeriod,i PreferredBackupWindow Port,i MultiAZ,b EngineVersion AutoMinorVersionUpgrade,b
      LicenseModel Iops,i StorageThroughput,i OptionGroupName CharacterSetName NcharCharacterSetName
      PubliclyAccessible,b Tags,140 DBClusterIdentifier StorageType TdeCredentialArn TdeCredentialPassword
      StorageEncrypted,b KmsKeyId Domain DomainFqdn DomainOu DomainAuthSecretArn DomainDnsIps,153 CopyTagsToSnapshot,b
      MonitoringInterval,i MonitoringRoleArn DomainIAMRoleName PromotionTier,i Timezone
      EnableIAMDatabaseAuthentication,b DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i EnableCloudwatchLogsExports,147 ProcessorFeatures,155 DeletionProtection,b
      MaxAllocatedStorage,i EnableCustomerOwnedIp,b NetworkType BackupTarget CustomIamInstanceProfile DBSystemId
      CACertificateIdentifier ManageMasterUserPassword,b MasterUserSecretKmsKeyId MultiTenant,b DedicatedLogVolume,b
      EngineLifecycleSupport AdditionalStorageVolumes,156 TagSpecifications,151 MasterUserAuthenticationType {
      DBInstance,157 { *DBParameterGroupName *DBParameterGroupFamily *Description Tags,140 { DBParameterGroup,143 {
      *DBSnapshotIdentifier *DBInstanceIdentifier Tags,140 { DBSnapshot,144 { *DBSubnetGroupName
      *DBSubnetGroupDescription *SubnetIds,158 Tags,140 { DBSubnetGroup,159 { *GlobalClusterIdentifier
      SourceDBClusterIdentifier Engine EngineVersion EngineLifecycleSupport DeletionProtection,b DatabaseName
      StorageEncrypted,b Tags,140 { GlobalCluster,160 { *DBClusterIdentifier SkipFinalSnapshot,b
      FinalDBSnapshotIdentifier DeleteAutomatedBackups,b { DBCluster,152 { *DBClusterEndpointIdentifier {
      *DBClusterParameterGroupName { *DBClusterSnapshotIdentifier { DBClusterSnapshot,142 { *DBInstanceIdentifier
      SkipFinalSnapshot,b FinalDBSnapshotIdentifier DeleteAutomatedBackups,b { DBInstance,157 { *DBParameterGroupName {
      *DBSnapshotIdentifier { DBSnapshot,144 { *DBSubnetGroupName { *GlobalClusterIdentifier { GlobalCluster,160 {
      *DBClusterIdentifier BacktrackIdentifier Filters,161 MaxRecords,i Marker { Marker DBClusterBacktracks,162 {
      DBClusterIdentifier DBClusterEndpointIdentifier Filters,161 MaxRecords,i Marker { Marker DBClusterEndpoints,163 {
      DBClusterParameterGroupName Filters,161 MaxRecords,i Marker { Marker DBClusterParameterGroups,164 {
      *DBClusterParameterGroupName Source Filters,161 MaxRecords,i Marker { Parameters,165 Marker {
      *DBClusterSnapshotIdentifier { DBClusterSnapshotAttributesResult,166 { DBClusterIdentifier
      DBClusterSnapshotIdentifier SnapshotType Filters,161 MaxRecords,i Marker IncludeShared,b IncludePublic,b
      DbClusterResourceId { Marker DBClusterSnapshots,167 { DBClusterIdentifier Filters,161 MaxRecords,i Marker
      IncludeShared,b { Marker DBClusters,168 { Engine EngineVersion DBParameterGroupFamily Filters,161 MaxRecords,i
      Marker DefaultOnly,b ListSupportedCharacterSets,b ListSupportedTimezones,b IncludeAll,b { Marker
      DBEngineVersions,169 { DBInstanceIdentifier Filters,161 MaxRecords,i Marker { Marker DBInstances,170 {
      *DBInstanceIdentifier FilenameContains FileLastWritten,l FileSize,l Filters,161 MaxRecords,i Marker {
      DescribeDBLogFiles,171 Marker { DBParameterGroupName Filters,161 MaxRecords,i Marker { Marker
      DBParameterGroups,172 { *DBParameterGroupName Source Filters,161 MaxRecords,i Marker { Parameters,165 Marker {
      *DBSnapshotIdentifier { DBSnapshotAttributesResult,173 { DBInstanceIdentifier DBSnapshotIdentifier SnapshotType
      Filters,161 MaxRecords,i Marker IncludeShared,b IncludePublic,b DbiResourceId { Marker DBSnapshots,174 {
      DBSubnetGroupName Filters,161 MaxRecords,i Marker { Marker DBSubnetGroups,175 { *DBParameterGroupFamily
      Filters,161 MaxRecords,i Marker { EngineDefaults,176 { *DBParameterGroupFamily Filters,161 MaxRecords,i Marker {
      EngineDefaults,176 { SourceType Filters,161 { EventCategoriesMapList,177 { SourceIdentifier SourceType StartTime,t
      EndTime,t Duration,i EventCategories,178 Filters,161 MaxRecords,i Marker { Marker Events,179 {
      GlobalClusterIdentifier Filters,161 MaxRecords,i Marker { Marker GlobalClusters,180 { *Engine EngineVersion
      DBInstanceClass LicenseModel AvailabilityZoneGroup Vpc,b Filters,161 MaxRecords,i Marker {
      OrderableDBInstanceOptions,181 Marker { ResourceIdentifier Filters,161 Marker MaxRecords,i {
      PendingMaintenanceActions,182 Marker { *ResourceArn { ResourceArn HttpEndpointEnabled,b { *DBInstanceIdentifier
      *LogFileName Marker NumberOfLines,i { LogFileData Marker AdditionalDataPending,b { *ResourceArn { ResourceArn
      HttpEndpointEnabled,b { *DBClusterIdentifier TargetDBInstanceIdentifier { DBCluster,152 { *GlobalClusterIdentifier
      *TargetDbClusterIdentifier AllowDataLoss,b Switchover,b { GlobalCluster,160 { *ResourceName Filters,161 {
      TagList,140 { *DBClusterIdentifier NewDBClusterIdentifier ApplyImmediately,b BackupRetentionPeriod,i
      DBClusterParameterGroupName VpcSecurityGroupIds,146 Port,i MasterUserPassword OptionGroupName
      PreferredBackupWindow PreferredMaintenanceWindow EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      CloudwatchLogsExportConfiguration,183 EngineVersion AllowMajorVersionUpgrade,b DBInstanceParameterGroupName Domain
      DomainIAMRoleName ScalingConfiguration,148 DeletionProtection,b EnableHttpEndpoint,b CopyTagsToSnapshot,b
      EnableGlobalWriteForwarding,b DBClusterInstanceClass AllocatedStorage,i StorageType Iops,i
      AutoMinorVersionUpgrade,b NetworkType ServerlessV2ScalingConfiguration,150 MonitoringInterval,i MonitoringRoleArn
      DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i
      ManageMasterUserPassword,b RotateMasterUserPassword,b EnableLocalWriteForwarding,b MasterUserSecretKmsKeyId
      EngineMode AllowEngineModeChange,b AwsBackupRecoveryPointArn EnableLimitlessDatabase,b CACertificateIdentifier
      MasterUserAuthenticationType { DBCluster,152 { *DBClusterEndpointIdentifier EndpointType StaticMembers,153
      ExcludedMembers,153 { *DBClusterParameterGroupName *Parameters,165 { DBClusterParameterGroupName {
      *DBClusterSnapshotIdentifier *AttributeName ValuesToAdd,184 ValuesToRemove,184 {
      DBClusterSnapshotAttributesResult,166 { *DBInstanceIdentifier AllocatedStorage,i DBInstanceClass DBSubnetGroupName
      DBSecurityGroups,154 VpcSecurityGroupIds,146 ApplyImmediately,b MasterUserPassword DBParameterGroupName
      BackupRetentionPeriod,i PreferredBackupWindow PreferredMaintenanceWindow MultiAZ,b EngineVersion
      AllowMajorVersionUpgrade,b AutoMinorVersionUpgrade,b LicenseModel Iops,i StorageThroughput,i OptionGroupName
      NewDBInstanceIdentifier StorageType TdeCredentialArn TdeCredentialPassword CACertificateIdentifier Domain
      DomainFqdn DomainOu DomainAuthSecretArn DomainDnsIps,153 DisableDomain,b CopyTagsToSnapshot,b MonitoringInterval,i
      DBPortNumber,i PubliclyAccessible,b MonitoringRoleArn DomainIAMRoleName PromotionTier,i
      EnableIAMDatabaseAuthentication,b DatabaseInsightsMode EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i CloudwatchLogsExportConfiguration,183 ProcessorFeatures,155
      UseDefaultProcessorFeatures,b DeletionProtection,b MaxAllocatedStorage,i CertificateRotationRestart,b ReplicaMode
      AutomationMode ResumeFullAutomationModeMinutes,i EnableCustomerOwnedIp,b NetworkType AwsBackupRecoveryPointArn
      ManageMasterUserPassword,b RotateMasterUserPassword,b MasterUserSecretKmsKeyId MultiTenant,b DedicatedLogVolume,b
      Engine AdditionalStorageVolumes,185 TagSpecifications,151 MasterUserAuthenticationType { DBInstance,157 {
      *DBParameterGroupName *Parameters,165 { DBParameterGroupName { *DBSnapshotIdentifier *AttributeName
      ValuesToAdd,184 ValuesToRemove,184 { DBSnapshotAttributesResult,173 { *DBSubnetGroupName DBSubnetGroupDescription
      *SubnetIds,158 { DBSubnetGroup,159 { *GlobalClusterIdentifier NewGlobalClusterIdentifier DeletionProtection,b
      EngineVersion AllowMajorVersionUpgrade,b { GlobalCluster,160 { *DBClusterIdentifier { DBCluster,152 {
      *DBClusterIdentifier { DBCluster,152 { *DBInstanceIdentifier ForceFailover,b { DBInstance,157 {
      *GlobalClusterIdentifier *DbClusterIdentifier { GlobalCluster,160 { *DBClusterIdentifier *RoleArn FeatureName {
      *ResourceName *TagKeys,186 { *DBClusterParameterGroupName ResetAllParameters,b Parameters,165 {
      *DBParameterGroupName ResetAllParameters,b Parameters,165 { AvailabilityZones,145 *DBClusterIdentifier
      *SnapshotIdentifier *Engine EngineVersion Port,i DBSubnetGroupName DatabaseName OptionGroupName
      VpcSecurityGroupIds,146 Tags,140 KmsKeyId EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,147 EngineMode ScalingConfiguration,148 DBClusterParameterGroupName
      DeletionProtection,b CopyTagsToSnapshot,b Domain DomainIAMRoleName DBClusterInstanceClass StorageType Iops,i
      PubliclyAccessible,b NetworkType ServerlessV2ScalingConfiguration,150 RdsCustomClusterConfiguration,149
      MonitoringInterval,i MonitoringRoleArn EnablePerformanceInsights,b PerformanceInsightsKMSKeyId
      PerformanceInsightsRetentionPeriod,i BackupRetentionPeriod,i PreferredBackupWindow EngineLifecycleSupport
      TagSpecifications,151 EnableVPCNetworking,b EnableInternetAccessGateway,b { DBCluster,152 { *DBClusterIdentifier
      RestoreType SourceDBClusterIdentifier RestoreToTime,t UseLatestRestorableTime,b Port,i DBSubnetGroupName
      OptionGroupName VpcSecurityGroupIds,146 Tags,140 KmsKeyId EnableIAMDatabaseAuthentication,b BacktrackWindow,l
      EnableCloudwatchLogsExports,147 DBClusterParameterGroupName DeletionProtection,b CopyTagsToSnapshot,b Domain
      DomainIAMRoleName DBClusterInstanceClass StorageType PubliclyAccessible,b Iops,i NetworkType
      SourceDbClusterResourceId ServerlessV2ScalingConfiguration,150 ScalingConfiguration,148 EngineMode
      RdsCustomClusterConfiguration,149 MonitoringInterval,i MonitoringRoleArn EnablePerformanceInsights,b
      PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i BackupRetentionPeriod,i PreferredBackupWindow
      EngineLifecycleSupport TagSpecifications,151 EnableVPCNetworking,b EnableInternetAccessGateway,b { DBCluster,152 {
      *DBClusterIdentifier { DBCluster,152 { *DBClusterIdentifier { DBCluster,152 { *GlobalClusterIdentifier
      *TargetDbClusterIdentifier { GlobalCluster,160 [187,Tag { DBClusterParameterGroupName DBParameterGroupFamily
      Description DBClusterParameterGroupArn { AvailabilityZones,145 DBClusterSnapshotIdentifier DBClusterIdentifier
      SnapshotCreateTime,t Engine EngineMode AllocatedStorage,i Status Port,i VpcId ClusterCreateTime,t MasterUsername
      EngineVersion LicenseModel SnapshotType PercentProgress,i StorageEncrypted,b StorageEncryptionType
      BackupRetentionPeriod,i PreferredBackupWindow KmsKeyId DBClusterSnapshotArn SourceDBClusterSnapshotArn
      IAMDatabaseAuthenticationEnabled,b TagList,140 StorageType StorageThroughput,i DbClusterResourceId DBSystemId {
      DBParameterGroupName DBParameterGroupFamily Description DBParameterGroupArn { DBSnapshotIdentifier
      DBInstanceIdentifier SnapshotCreateTime,t Engine AllocatedStorage,i Status Port,i AvailabilityZone VpcId
      InstanceCreateTime,t MasterUsername EngineVersion LicenseModel SnapshotType Iops,i StorageThroughput,i
      OptionGroupName PercentProgress,i SourceRegion SourceDBSnapshotIdentifier StorageType TdeCredentialArn Encrypted,b
      StorageEncryptionType BackupRetentionPeriod,i PreferredBackupWindow KmsKeyId DBSnapshotArn Timezone
      IAMDatabaseAuthenticationEnabled,b ProcessorFeatures,155 DbiResourceId TagList,140 SnapshotTarget
      OriginalSnapshotCreateTime,t SnapshotDatabaseTime,t DBSystemId MultiTenant,b DedicatedLogVolume,b
      AdditionalStorageVolumes,156 SnapshotAvailabilityZone [s,AvailabilityZone [s,VpcSecurityGroupId [s { MinCapacity,i
      MaxCapacity,i AutoPause,b SecondsUntilAutoPause,i TimeoutAction SecondsBeforeTimeout,i { InterconnectSubnetId
      TransitGatewayMulticastDomainId ReplicaMode { MinCapacity,d MaxCapacity,d SecondsUntilAutoPause,i [188,item {
      AllocatedStorage,i AvailabilityZones,145 BackupRetentionPeriod,i CharacterSetName DatabaseName DBClusterIdentifier
      DBClusterParameterGroup DBSubnetGroup Status PercentProgress EarliestRestorableTime,t Endpoint ReaderEndpoint
      CustomEndpoints,153 MultiAZ,b Engine EngineVersion LatestRestorableTime,t Port,i MasterUsername
      DBClusterOptionGroupMemberships,189 PreferredBackupWindow PreferredMaintenanceWindow UpgradeRolloutOrder
      ReplicationSourceIdentifier ReadReplicaIdentifiers,190 StatusInfos,191 DBClusterMembers,192 VpcSecurityGroups,193
      HostedZoneId StorageEncrypted,b StorageEncryptionType KmsKeyId DbClusterResourceId DBClusterArn
      AssociatedRoles,194 IAMDatabaseAuthenticationEnabled,b CloneGroupId ClusterCreateTime,t EarliestBacktrackTime,t
      BacktrackWindow,l BacktrackConsumedChangeRecords,l EnabledCloudwatchLogsExports,147 Capacity,i
      PendingModifiedValues,195 EngineMode ScalingConfigurationInfo,196 RdsCustomClusterConfiguration,149
      DBClusterInstanceClass StorageType Iops,i StorageThroughput,i IOOptimizedNextAllowedModificationTime,t
      PubliclyAccessible,b AutoMinorVersionUpgrade,b DeletionProtection,b HttpEndpointEnabled,b ActivityStreamMode
      ActivityStreamStatus ActivityStreamKmsKeyId ActivityStreamKinesisStreamName CopyTagsToSnapshot,b
      CrossAccountClone,b DomainMemberships,197 TagList,140 GlobalClusterIdentifier GlobalWriteForwardingStatus
      GlobalWriteForwardingRequested,b NetworkType AutomaticRestartTime,t ServerlessV2ScalingConfiguration,198
      ServerlessV2PlatformVersion MonitoringInterval,i MonitoringRoleArn DatabaseInsightsMode
      PerformanceInsightsEnabled,b PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i DBSystemId
      MasterUserSecret,199 LocalWriteForwardingStatus AwsBackupRecoveryPointArn LimitlessDatabase,200
      ClusterScalabilityType CertificateDetails,201 EngineLifecycleSupport VPCNetworkingEnabled,b
      InternetAccessGatewayEnabled,b [s [s,DBSecurityGroupName [202,ProcessorFeature [203 { DBInstanceIdentifier
      DBInstanceClass Engine DBInstanceStatus MasterUsername DBName Endpoint,204 AllocatedStorage,i InstanceCreateTime,t
      PreferredBackupWindow BackupRetentionPeriod,i DBSecurityGroups,205 VpcSecurityGroups,193 DBParameterGroups,206
      AvailabilityZone DBSubnetGroup,159 PreferredMaintenanceWindow UpgradeRolloutOrder PendingModifiedValues,207
      LatestRestorableTime,t MultiAZ,b EngineVersion AutoMinorVersionUpgrade,b ReadReplicaSourceDBInstanceIdentifier
      ReadReplicaDBInstanceIdentifiers,208 ReadReplicaDBClusterIdentifiers,209 ReplicaMode LicenseModel Iops,i
      StorageThroughput,i OptionGroupMemberships,210 CharacterSetName NcharCharacterSetName SecondaryAvailabilityZone
      PubliclyAccessible,b StatusInfos,211 StorageType StorageEncryptionType TdeCredentialArn DbInstancePort,i
      DBClusterIdentifier StorageEncrypted,b KmsKeyId DbiResourceId CACertificateIdentifier DomainMemberships,197
      CopyTagsToSnapshot,b MonitoringInterval,i EnhancedMonitoringResourceArn MonitoringRoleArn PromotionTier,i
      DBInstanceArn Timezone IAMDatabaseAuthenticationEnabled,b DatabaseInsightsMode PerformanceInsightsEnabled,b
      PerformanceInsightsKMSKeyId PerformanceInsightsRetentionPeriod,i EnabledCloudwatchLogsExports,147
      ProcessorFeatures,155 DeletionProtection,b AssociatedRoles,212 ListenerEndpoint,204 MaxAllocatedStorage,i
      TagList,140 AutomationMode ResumeFullAutomationModeTime,t CustomerOwnedIpEnabled,b NetworkType
      ActivityStreamStatus ActivityStreamKmsKeyId ActivityStreamKinesisStreamName ActivityStreamMode
      ActivityStreamEngineNativeAuditFieldsIncluded,b AwsBackupRecoveryPointArn
      DBInstanceAutomatedBackupsReplications,213 BackupTarget AutomaticRestartTime,t CustomIamInstanceProfile
      ActivityStreamPolicyStatus CertificateDetails,201 DBSystemId MasterUserSecret,199
      ReadReplicaSourceDBClusterIdentifier PercentProgress MultiTenant,b DedicatedLogVolume,b
      IsStorageConfigUpgradeAvailable,b EngineLifecycleSupport AdditionalStorageVolumes,214 StorageVolumeStatus
      [s,SubnetIdentifier { DBSubnetGroupName DBSubnetGroupDescription VpcId SubnetGroupStatus Subnets,215
      DBSubnetGroupArn SupportedNetworkTypes,153 { GlobalClusterIdentifier GlobalClusterResourceId GlobalClusterArn
      Status Engine EngineVersion EngineLifecycleSupport DatabaseName StorageEncrypted,b StorageEncryptionType
      DeletionProtection,b GlobalClusterMembers,216 Endpoint FailoverState,217 TagList,140 [218,Filter
      [4,DBClusterBacktrack [16,DBClusterEndpointList [141,DBClusterParameterGroup [219,Parameter {
      DBClusterSnapshotIdentifier DBClusterSnapshotAttributes,220 [142,DBClusterSnapshot [152,DBCluster
      [221,DBEngineVersion [157,DBInstance [222,DescribeDBLogFilesDetails [143,DBParameterGroup { DBSnapshotIdentifier
      DBSnapshotAttributes,223 [144,DBSnapshot [159,DBSubnetGroup { DBParameterGroupFamily Marker Parameters,165
      [224,EventCategoriesMap [s,EventCategory [225,Event [160,GlobalClusterMember [226,OrderableDBInstanceOption
      [227,ResourcePendingMaintenanceActions { EnableLogTypes,147 DisableLogTypes,147 [s,AttributeValue [228 [s { Key
      Value { ResourceType Tags,140 [229,DBClusterOptionGroup [s,ReadReplicaIdentifier [230,DBClusterStatusInfo
      [231,DBClusterMember [232,VpcSecurityGroupMembership [233,DBClusterRole { PendingCloudwatchLogsExports,234
      DBClusterIdentifier MasterUserPassword IAMDatabaseAuthenticationEnabled,b EngineVersion BackupRetentionPeriod,i
      StorageType AllocatedStorage,i RdsCustomClusterConfiguration,149 Iops,i CertificateDetails,201 { MinCapacity,i
      MaxCapacity,i AutoPause,b SecondsUntilAutoPause,i TimeoutAction SecondsBeforeTimeout,i [235,DomainMembership {
      MinCapacity,d MaxCapacity,d SecondsUntilAutoPause,i { SecretArn SecretStatus KmsKeyId { Status MinRequiredACU,d {
      CAIdentifier ValidTill,t { Name Value { *VolumeName AllocatedStorage,i IOPS,i MaxAllocatedStorage,i
      StorageThroughput,i StorageType { Address Port,i HostedZoneId [236,DBSecurityGroup [237,DBParameterGroup {
      DBInstanceClass AllocatedStorage,i MasterUserPassword Port,i BackupRetentionPeriod,i MultiAZ,b EngineVersion
      LicenseModel Iops,i StorageThroughput,i DBInstanceIdentifier StorageType CACertificateIdentifier DBSubnetGroupName
      PendingCloudwatchLogsExports,234 ProcessorFeatures,155 AutomationMode ResumeFullAutomationModeTime,t MultiTenant,b
      IAMDatabaseAuthenticationEnabled,b DedicatedLogVolume,b Engine AdditionalStorageVolumes,156
      [s,ReadReplicaDBInstanceIdentifier [s,ReadReplicaDBClusterIdentifier [238,OptionGroupMembership
      [239,DBInstanceStatusInfo [240,DBInstanceRole [241,DBInstanceAutomatedBackupsReplication [242 [243,Subnet
      [244,GlobalClusterMember { Status FromDbClusterArn ToDbClusterArn IsDataLossAllowed,b { *Name *Values,245 {
      ParameterName ParameterValue Description Source ApplyType DataType AllowedValues IsModifiable,b
      MinimumEngineVersion ApplyMethod SupportedEngineModes,246 [247,DBClusterSnapshotAttribute { Engine
      MajorEngineVersion EngineVersion DatabaseInstallationFilesS3BucketName DatabaseInstallationFilesS3Prefix
      DatabaseInstallationFiles,153 CustomDBEngineVersionManifest DBParameterGroupFamily DBEngineDescription
      DBEngineVersionArn DBEngineVersionDescription DefaultCharacterSet,248 FailureReason Image,249 DBEngineMediaType
      KMSKeyId CreateTime,t SupportedCharacterSets,250 SupportedNcharCharacterSets,250 ValidUpgradeTarget,251
      SupportedTimezones,252 ExportableLogTypes,147 SupportsLogExportsToCloudwatchLogs,b SupportsReadReplica,b
      SupportedEngineModes,246 SupportedFeatureNames,253 Status SupportsParallelQuery,b SupportsGlobalDatabases,b
      TagList,140 SupportsBabelfish,b SupportsLimitlessDatabase,b SupportsCertificateRotationWithoutRestart,b
      SupportedCACertificateIdentifiers,254 SupportsLocalWriteForwarding,b SupportsIntegrations,b
      ServerlessV2FeaturesSupport,255 { LogFileName LastWritten,l Size,l [256,DBSnapshotAttribute { SourceType
      EventCategories,178 { SourceIdentifier SourceType Message EventCategories,178 Date,t SourceArn { Engine
      EngineVersion DBInstanceClass LicenseModel AvailabilityZoneGroup AvailabilityZones,257 MultiAZCapable,b
      ReadReplicaCapable,b Vpc,b SupportsStorageEncryption,b StorageType SupportsIops,b SupportsStorageThroughput,b
      SupportsEnhancedMonitoring,b SupportsIAMDatabaseAuthentication,b SupportsPerformanceInsights,b MinStorageSize,i
      MaxStorageSize,i MinIopsPerDbInstance,i MaxIopsPerDbInstance,i MinIopsPerGib,d MaxIopsPerGib,d
      MinStorageThroughputPerDbInstance,i MaxStorageThroughputPerDbInstance,i MinStorageThroughputPerIops,d
      MaxStorageThroughputPerIops,d AvailableProcessorFeatures,258 SupportedEngineModes,246 SupportsStorageAutoscaling,b
      SupportsKerberosAuthentication,b OutpostCapable,b SupportedActivityStreamModes,259 SupportsGlobalDatabases,b
      SupportedNetworkTypes,153 SupportsClusters,b SupportsDedicatedLogVolume,b SupportsAdditionalStorageVolumes,b
      SupportsHttpEndpoint,b AvailableAdditionalStorageVolumesOptions,260 { ResourceIdentifier
      PendingMaintenanceActionDetails,261 { *VolumeName AllocatedStorage,i IOPS,i MaxAllocatedStorage,i
      StorageThroughput,i StorageType SetForDelete,b { DBClusterOptionGroupName Status { StatusType Normal,b Status
      Message { DBInstanceIdentifier IsClusterWriter,b DBClusterParameterGroupStatus PromotionTier,i {
      VpcSecurityGroupId Status { RoleArn Status FeatureName { LogTypesToEnable,147 LogTypesToDisable,147 { Domain
      Status FQDN IAMRoleName OU AuthSecretArn DnsIps,153 { DBSecurityGroupName Status { DBParameterGroupName
      ParameterApplyStatus { OptionGroupName Status { StatusType Normal,b Status Message { RoleArn FeatureName Status {
      DBInstanceAutomatedBackupsArn { VolumeName StorageVolumeStatus AllocatedStorage,i IOPS,i MaxAllocatedStorage,i
      StorageThroughput,i StorageType { SubnetIdentifier SubnetAvailabilityZone,262 SubnetOutpost,263 SubnetStatus {
      DBClusterArn Readers,264 IsWriter,b GlobalWriteForwardingStatus SynchronizationStatus [s,Value [s { AttributeName
      AttributeValues,184 { CharacterSetName CharacterSetDescription { ImageId Status [248,CharacterSet
      [265,UpgradeTarget [266,Timezone [s [s { MinCapacity,d MaxCapacity,d { AttributeName AttributeValues,184
      [262,AvailabilityZone [267,AvailableProcessorFeature [s [268,AvailableAdditionalStorageVolumesOption
      [269,PendingMaintenanceAction { Name { Arn [s { Engine EngineVersion Description AutoUpgrade,b
      IsMajorVersionUpgrade,b SupportedEngineModes,246 SupportsParallelQuery,b SupportsGlobalDatabases,b
      SupportsBabelfish,b SupportsLimitlessDatabase,b SupportsLocalWriteForwarding,b SupportsIntegrations,b {
      TimezoneName { Name DefaultValue AllowedValues { SupportsStorageAutoscaling,b SupportsStorageThroughput,b
      SupportsIops,b StorageType MinStorageSize,i MaxStorageSize,i MinIops,i MaxIops,i MinIopsPerGib,d MaxIopsPerGib,d
      MinStorageThroughput,i MaxStorageThroughput,i { Action AutoAppliedAfterDate,t ForcedApplyDate,t OptInStatus
      CurrentApplyDate,t Description
      """)
  }
#endif
