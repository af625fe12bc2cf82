// Written by generate.py; do not edit. NOTICE names the source.
#if API
  extension ServiceModel {
    static let sts = ServiceModel(
      """
      =2011-06-15,,https://sts.amazonaws.com/doc/2011-06-15/ @GetCallerIdentity,0,1 { { UserId Account Arn
      """)
    static let cloudWatch = ServiceModel(
      """
      =2010-08-01,GraniteServiceVersion20100801,http://monitoring.amazonaws.com/doc/2010-08-01/ @GetMetricData,0,1
      @GetMetricStatistics,2,3 @ListMetrics,4,5 !InternalServiceError,500,InternalServiceFault
      !InvalidParameterCombination,400,InvalidParameterCombinationException
      !InvalidParameterValue,400,InvalidParameterValueException !MissingParameter,400,MissingRequiredParameterException
      { *MetricDataQueries,6 *StartTime,t *EndTime,t NextToken ScanBy MaxDatapoints,i LabelOptions,7 {
      MetricDataResults,8 NextToken Messages,9 { *Namespace *MetricName Dimensions,10 *StartTime,t *EndTime,t *Period,i
      Statistics,11 ExtendedStatistics,12 Unit { Label Datapoints,13 { Namespace MetricName Dimensions,14 NextToken
      RecentlyActive IncludeLinkedAccounts,b OwningAccount { Metrics,15 NextToken OwningAccounts,16 [17 { Timezone [18
      [19 [20 [s [s [21 [22 [23 [s { *Id MetricStat,24 Expression Label ReturnData,b Period,i AccountId { Id Label
      Timestamps,25 Values,26 StatusCode Messages,9 { Code Value { *Name *Value { Timestamp,t SampleCount,d Average,d
      Sum,d Minimum,d Maximum,d Unit ExtendedStatistics,27 { *Name Value { Namespace MetricName Dimensions,10 {
      *Metric,23 *Period,i *Stat Unit [t [d <d
      """)
    static let autoScaling = ServiceModel(
      """
      =2016-02-06,AnyScaleFrontendService, @DeleteScalingPolicy,0,1 @DeleteScheduledAction,2,3
      @DeregisterScalableTarget,4,5 @DescribeScalableTargets,6,7 @DescribeScalingActivities,8,9
      @DescribeScalingPolicies,10,11 @DescribeScheduledActions,12,13 @GetPredictiveScalingForecast,14,15
      @ListTagsForResource,16,17 @PutScalingPolicy,18,19 @PutScheduledAction,20,21 @RegisterScalableTarget,22,23
      @TagResource,24,25 @UntagResource,26,27 { *PolicyName *ServiceNamespace *ResourceId *ScalableDimension { {
      *ServiceNamespace *ScheduledActionName *ResourceId *ScalableDimension { { *ServiceNamespace *ResourceId
      *ScalableDimension { { *ServiceNamespace ResourceIds,28 ScalableDimension MaxResults,i NextToken {
      ScalableTargets,29 NextToken { *ServiceNamespace ResourceId ScalableDimension MaxResults,i NextToken
      IncludeNotScaledActivities,b { ScalingActivities,30 NextToken { PolicyNames,28 *ServiceNamespace ResourceId
      ScalableDimension MaxResults,i NextToken { ScalingPolicies,31 NextToken { ScheduledActionNames,28
      *ServiceNamespace ResourceId ScalableDimension MaxResults,i NextToken { ScheduledActions,32 NextToken {
      *ServiceNamespace *ResourceId *ScalableDimension *PolicyName *StartTime,t *EndTime,t { LoadForecast,33
      CapacityForecast,34 UpdateTime,t { *ResourceARN { Tags,35 { *PolicyName *ServiceNamespace *ResourceId
      *ScalableDimension PolicyType StepScalingPolicyConfiguration,36 TargetTrackingScalingPolicyConfiguration,37
      PredictiveScalingPolicyConfiguration,38 { *PolicyARN Alarms,39 { *ServiceNamespace Schedule Timezone
      *ScheduledActionName *ResourceId *ScalableDimension StartTime,t EndTime,t ScalableTargetAction,40 { {
      *ServiceNamespace *ResourceId *ScalableDimension MinCapacity,i MaxCapacity,i RoleARN SuspendedState,41 Tags,35 {
      ScalableTargetARN { *ResourceARN *Tags,35 { { *ResourceARN *TagKeys,42 { [s [43 [44 [45 [46 [47 { *Timestamps,48
      *Values,49 <s { AdjustmentType StepAdjustments,50 MinAdjustmentMagnitude,i Cooldown,i MetricAggregationType {
      *TargetValue,d PredefinedMetricSpecification,51 CustomizedMetricSpecification,52 ScaleOutCooldown,i
      ScaleInCooldown,i DisableScaleIn,b { *MetricSpecifications,53 Mode SchedulingBufferTime,i
      MaxCapacityBreachBehavior MaxCapacityBuffer,i [54 { MinCapacity,i MaxCapacity,i { DynamicScalingInSuspended,b
      DynamicScalingOutSuspended,b ScheduledScalingSuspended,b [s { *ServiceNamespace *ResourceId *ScalableDimension
      *MinCapacity,i *MaxCapacity,i PredictedCapacity,i *RoleARN *CreationTime,t SuspendedState,41 ScalableTargetARN {
      *ActivityId *ServiceNamespace *ResourceId *ScalableDimension *Description *Cause *StartTime,t EndTime,t
      *StatusCode StatusMessage Details NotScaledReasons,55 { *PolicyARN *PolicyName *ServiceNamespace *ResourceId
      *ScalableDimension *PolicyType StepScalingPolicyConfiguration,36 TargetTrackingScalingPolicyConfiguration,37
      PredictiveScalingPolicyConfiguration,38 Alarms,39 *CreationTime,t { *ScheduledActionName *ScheduledActionARN
      *ServiceNamespace *Schedule Timezone *ResourceId ScalableDimension StartTime,t EndTime,t ScalableTargetAction,40
      *CreationTime,t { *Timestamps,48 *Values,49 *MetricSpecification,56 [t [d [57 { *PredefinedMetricType
      ResourceLabel { MetricName Namespace Dimensions,58 Statistic Unit Metrics,59 [56 { *AlarmName *AlarmARN [60 {
      *TargetValue,d PredefinedMetricPairSpecification,61 PredefinedScalingMetricSpecification,62
      PredefinedLoadMetricSpecification,63 CustomizedScalingMetricSpecification,64 CustomizedLoadMetricSpecification,64
      CustomizedCapacityMetricSpecification,64 { MetricIntervalLowerBound,d MetricIntervalUpperBound,d
      *ScalingAdjustment,i [65 [66 { *Code MaxCapacity,i MinCapacity,i CurrentCapacity,i { *PredefinedMetricType
      ResourceLabel { *PredefinedMetricType ResourceLabel { *PredefinedMetricType ResourceLabel { *MetricDataQueries,67
      { *Name *Value { Expression *Id Label MetricStat,68 ReturnData,b [69 { *Metric,70 *Stat Unit { *Id Expression
      MetricStat,71 Label ReturnData,b { Dimensions,72 MetricName Namespace { *Metric,73 *Stat Unit [74 { Dimensions,75
      MetricName Namespace { *Name *Value [76 { *Name *Value
      """)
    static let secretsManager = ServiceModel(
      """
      =2017-10-17,secretsmanager, @BatchGetSecretValue,0,1 @CancelRotateSecret,2,3 @CreateSecret,4,5
      @DeleteResourcePolicy,6,7 @DeleteSecret,8,9 @DescribeSecret,10,11 @GetRandomPassword,12,13
      @GetResourcePolicy,14,15 @GetSecretValue,16,17 @ListSecretVersionIds,18,19 @ListSecrets,20,21
      @PutResourcePolicy,22,23 @PutSecretValue,24,25 @RemoveRegionsFromReplication,26,27 @ReplicateSecretToRegions,28,29
      @RestoreSecret,30,31 @RotateSecret,32,33 @StopReplicationToReplica,34,35 @TagResource,36,37 @UntagResource,38,37
      @UpdateSecret,39,40 @UpdateSecretVersionStage,41,42 @ValidateResourcePolicy,43,44 { SecretIdList,45 Filters,46
      MaxResults,i NextToken { SecretValues,47 NextToken Errors,48 { *SecretId { ARN Name VersionId { *Name
      ClientRequestToken Description KmsKeyId SecretBinary,x SecretString Tags,49 AddReplicaRegions,50
      ForceOverwriteReplicaSecret,b Type { ARN Name VersionId ReplicationStatus,51 { *SecretId { ARN Name { *SecretId
      RecoveryWindowInDays,l ForceDeleteWithoutRecovery,b { ARN Name DeletionDate,t { *SecretId { ARN Name Type
      Description KmsKeyId RotationEnabled,b RotationLambdaARN RotationRules,52 ExternalSecretRotationMetadata,53
      ExternalSecretRotationRoleArn LastRotatedDate,t LastChangedDate,t LastAccessedDate,t DeletedDate,t
      NextRotationDate,t Tags,49 VersionIdsToStages,54 OwningService CreatedDate,t PrimaryRegion ReplicationStatus,51 {
      PasswordLength,l ExcludeCharacters ExcludeNumbers,b ExcludePunctuation,b ExcludeUppercase,b ExcludeLowercase,b
      IncludeSpace,b RequireEachIncludedType,b { RandomPassword { *SecretId { ARN Name ResourcePolicy { *SecretId
      VersionId VersionStage { ARN Name VersionId SecretBinary,x SecretString VersionStages,55 CreatedDate,t { *SecretId
      MaxResults,i NextToken IncludeDeprecated,b { Versions,56 NextToken ARN Name { IncludePlannedDeletion,b
      MaxResults,i NextToken Filters,46 SortOrder SortBy { SecretList,57 NextToken { *SecretId *ResourcePolicy
      BlockPublicPolicy,b { ARN Name { *SecretId ClientRequestToken SecretBinary,x SecretString VersionStages,55
      RotationToken { ARN Name VersionId VersionStages,55 { *SecretId *RemoveReplicaRegions,58 { ARN
      ReplicationStatus,51 { *SecretId *AddReplicaRegions,50 ForceOverwriteReplicaSecret,b { ARN ReplicationStatus,51 {
      *SecretId { ARN Name { *SecretId ClientRequestToken RotationLambdaARN RotationRules,52
      ExternalSecretRotationMetadata,53 ExternalSecretRotationRoleArn RotateImmediately,b { ARN Name VersionId {
      *SecretId { ARN { *SecretId *Tags,49 { { *SecretId *TagKeys,59 { *SecretId ClientRequestToken Description KmsKeyId
      SecretBinary,x SecretString Type { ARN Name VersionId { *SecretId *VersionStage RemoveFromVersionId
      MoveToVersionId { ARN Name { SecretId *ResourcePolicy { PolicyValidationPassed,b ValidationErrors,60 [s [61 [62
      [63 [64 [65 [66 { AutomaticallyAfterDays,l Duration ScheduleExpression [67 <55 [s [68 [69 [s [s [70 { Key
      Values,71 { ARN Name VersionId SecretBinary,x SecretString VersionStages,55 CreatedDate,t { SecretId ErrorCode
      Message { Key Value { Region KmsKeyId { Region KmsKeyId Status StatusMessage LastAccessedDate,t { Key Value {
      VersionId VersionStages,55 LastAccessedDate,t CreatedDate,t KmsKeyIds,72 { ARN Name Type Description KmsKeyId
      RotationEnabled,b RotationLambdaARN RotationRules,52 ExternalSecretRotationMetadata,53
      ExternalSecretRotationRoleArn LastRotatedDate,t LastChangedDate,t LastAccessedDate,t DeletedDate,t
      NextRotationDate,t Tags,49 SecretVersionsToStages,54 OwningService CreatedDate,t PrimaryRegion { CheckName
      ErrorMessage [s [s
      """)
    static let insights = ServiceModel(
      """
      =2018-02-27,PerformanceInsightsv20180227, @DescribeDimensionKeys,0,1 @GetDimensionKeyDetails,2,3
      @GetResourceMetadata,4,5 @GetResourceMetrics,6,7 @ListAvailableResourceDimensions,8,9
      @ListAvailableResourceMetrics,10,11 { *ServiceType *Identifier *StartTime,t *EndTime,t *Metric PeriodInSeconds,i
      *GroupBy,12 AdditionalMetrics,13 PartitionBy,12 Filter,14 MaxResults,i NextToken { AlignedStartTime,t
      AlignedEndTime,t PartitionKeys,15 Keys,16 NextToken { *ServiceType *Identifier *Group *GroupIdentifier
      RequestedDimensions,17 { Dimensions,18 { *ServiceType *Identifier { Identifier Features,19 { *ServiceType
      *Identifier *MetricQueries,20 *StartTime,t *EndTime,t PeriodInSeconds,i MaxResults,i NextToken PeriodAlignment {
      AlignedStartTime,t AlignedEndTime,t Identifier MetricList,21 NextToken { *ServiceType *Identifier *Metrics,22
      MaxResults,i NextToken AuthorizedActions,23 { MetricDimensions,24 NextToken { *ServiceType *Identifier
      *MetricTypes,25 NextToken MaxResults,i { Metrics,26 NextToken { *Group Dimensions,27 Limit,i [s <s [28 [29 [s [30
      <31 [32 [33 [s [s [34 [s [35 [s { *Dimensions,36 { Dimensions,36 Total,d AdditionalMetrics,37 Partitions,38 {
      Value Dimension Status { Status { *Metric GroupBy,12 Filter,14 { Key,39 DataPoints,40 { Metric Groups,41 { Metric
      Description Unit <s <d [d { *Metric Dimensions,36 [42 [43 { *Timestamp,t *Value,d { Group Dimensions,44 [45 {
      Identifier
      """)
    static let logs = ServiceModel(
      """
      =2014-03-28,Logs_20140328, @CreateLogGroup,0,1 @DeleteLogGroup,2,1 @DeleteRetentionPolicy,3,1
      @DescribeLogGroups,4,5 @DescribeLogStreams,6,7 @GetLogEvents,8,9 @ListTagsForResource,10,11
      @PutRetentionPolicy,12,1 @TagResource,13,1 @UntagResource,14,1 { *logGroupName kmsKeyId tags,15 logGroupClass
      deletionProtectionEnabled,b { { *logGroupName { *logGroupName { accountIdentifiers,16 logGroupNamePrefix
      logGroupNamePattern nextToken limit,i includeLinkedAccounts,b logGroupClass logGroupIdentifiers,17 { logGroups,18
      nextToken { logGroupName logGroupIdentifier logStreamNamePrefix orderBy descending,b nextToken limit,i {
      logStreams,19 nextToken { logGroupName logGroupIdentifier *logStreamName startTime,l endTime,l nextToken limit,i
      startFromHead,b unmask,b { events,20 nextForwardToken nextBackwardToken { *resourceArn { tags,15 { *logGroupName
      *retentionInDays,i { *resourceArn *tags,15 { *resourceArn *tagKeys,21 <s [s [s [22 [23 [24 [s { logGroupName
      creationTime,l retentionInDays,i metricFilterCount,i arn storedBytes,l kmsKeyId dataProtectionStatus
      inheritedProperties,25 logGroupClass logGroupArn deletionProtectionEnabled,b bearerTokenAuthenticationEnabled,b {
      logStreamName creationTime,l firstEventTimestamp,l lastEventTimestamp,l lastIngestionTime,l uploadSequenceToken
      arn storedBytes,l { timestamp,l message ingestionTime,l [s
      """)
    static let ec2 = ServiceModel(
      """
      =2016-11-15,,http://ec2.amazonaws.com/doc/2016-11-15 @AuthorizeSecurityGroupEgress,0,1
      @AuthorizeSecurityGroupIngress,2,3 @CreateSecurityGroup,4,5 @CreateTags,6,7 @DeleteSecurityGroup,8,9
      @DeleteTags,10,7 @DescribeAvailabilityZones,11,12 @DescribeNetworkInterfaces,13,14
      @DescribeSecurityGroupRules,15,16 @DescribeSecurityGroups,17,18 @ModifySecurityGroupRules,19,20
      @RevokeSecurityGroupEgress,21,22 @RevokeSecurityGroupIngress,23,24
      @UpdateSecurityGroupRuleDescriptionsEgress,25,26 @UpdateSecurityGroupRuleDescriptionsIngress,27,28 {
      TagSpecification,29 DryRun,b *GroupId SourceSecurityGroupName SourceSecurityGroupOwnerId IpProtocol FromPort,i
      ToPort,i CidrIp IpPermissions,30 { return,b securityGroupRuleSet,31 { CidrIp FromPort,i GroupId GroupName
      IpPermissions,30 IpProtocol SourceSecurityGroupName SourceSecurityGroupOwnerId ToPort,i TagSpecification,29
      DryRun,b { return,b securityGroupRuleSet,31 { *GroupDescription *GroupName VpcId TagSpecification,29 DryRun,b {
      groupId tagSet,32 securityGroupArn { DryRun,b *ResourceId,33 *Tag,34 { { GroupId GroupName DryRun,b { return,b
      groupId { DryRun,b *ResourceId,33 Tag,34 { ZoneName,35 ZoneId,36 AllAvailabilityZones,b DryRun,b Filter,37 {
      availabilityZoneInfo,38 { NextToken MaxResults,i IncludeManagedResources,b DryRun,b NetworkInterfaceId,39
      Filter,37 { networkInterfaceSet,40 nextToken { Filter,37 SecurityGroupRuleId,41 DryRun,b NextToken MaxResults,i {
      securityGroupRuleSet,31 nextToken { GroupId,42 GroupName,43 NextToken MaxResults,i DryRun,b Filter,37 { nextToken
      securityGroupInfo,44 { *GroupId *SecurityGroupRule,45 DryRun,b { return,b { SecurityGroupRuleId,41 DryRun,b
      *GroupId SourceSecurityGroupName SourceSecurityGroupOwnerId IpProtocol FromPort,i ToPort,i CidrIp IpPermissions,30
      { return,b unknownIpPermissionSet,46 revokedSecurityGroupRuleSet,47 { CidrIp FromPort,i GroupId GroupName
      IpPermissions,30 IpProtocol SourceSecurityGroupName SourceSecurityGroupOwnerId ToPort,i SecurityGroupRuleId,41
      DryRun,b { return,b unknownIpPermissionSet,46 revokedSecurityGroupRuleSet,47 { DryRun,b GroupId GroupName
      IpPermissions,30 SecurityGroupRuleDescription,48 { return,b { DryRun,b GroupId GroupName IpPermissions,30
      SecurityGroupRuleDescription,48 { return,b [49, [50, [51,item [52,item [s, [53, [s, [s, [54, [55,item [s, [56,item
      [s, [s, [s, [57,item [58, [59,item [60,item [61, { ResourceType Tag,34 { IpProtocol FromPort,i ToPort,i Groups,62
      IpRanges,63 Ipv6Ranges,64 PrefixListIds,65 { securityGroupRuleId groupId groupOwnerId isEgress,b ipProtocol
      fromPort,i toPort,i cidrIpv4 cidrIpv6 prefixListId referencedGroupInfo,66 description tagSet,32
      securityGroupRuleArn { key value { Key Value { Name Value,67 { optInStatus messageSet,68 regionName zoneName
      zoneId groupName networkBorderGroup zoneType parentZoneName parentZoneId groupLongName geographySet,69
      subGeographySet,70 zoneState { association,71 attachment,72 availabilityZone connectionTrackingConfiguration,73
      description groupSet,74 interfaceType ipv6AddressesSet,75 macAddress networkInterfaceId outpostArn ownerId
      privateDnsName publicDnsName publicIpDnsNameOptions,76 privateIpAddress privateIpAddressesSet,77 ipv4PrefixSet,78
      ipv6PrefixSet,79 requesterId requesterManaged,b sourceDestCheck,b status subnetId tagSet,32 vpcId
      denyAllIgwTraffic,b ipv6Native,b ipv6Address operator,80 associatedSubnetSet,81 availabilityZoneId { groupId
      ipPermissionsEgress,46 tagSet,32 vpcId securityGroupArn ownerId groupName groupDescription ipPermissions,46 {
      *SecurityGroupRuleId SecurityGroupRule,82 { ipProtocol fromPort,i toPort,i groups,83 ipRanges,84 ipv6Ranges,85
      prefixListIds,86 { securityGroupRuleId groupId isEgress,b ipProtocol fromPort,i toPort,i cidrIpv4 cidrIpv6
      prefixListId referencedGroupId description { SecurityGroupRuleId Description [87, [88, [89, [90, { groupId
      peeringStatus userId vpcId vpcPeeringConnectionId [s, [91,item [92,item [93,item { allocationId associationId
      ipOwnerId publicDnsName publicIp customerOwnedIp carrierIp { attachTime,t attachmentId deleteOnTermination,b
      deviceIndex,i networkCardIndex,i instanceId instanceOwnerId status enaSrdSpecification,94 enaQueueCount,i {
      tcpEstablishedTimeout,i udpStreamTimeout,i udpTimeout,i [95,item [96,item { dnsHostnameType publicIpv4DnsName
      publicIpv6DnsName publicDualStackDnsName [97,item [98,item [99,item { managed,b principal hiddenByDefault,b
      [s,item { IpProtocol FromPort,i ToPort,i CidrIpv4 CidrIpv6 PrefixListId ReferencedGroupId Description [100,item
      [101,item [102,item [103,item { Description UserId GroupName GroupId VpcId VpcPeeringConnectionId PeeringStatus {
      Description CidrIp { Description CidrIpv6 { Description PrefixListId { message { name { name { enaSrdEnabled,b
      enaSrdUdpSpecification,104 { groupId groupName { ipv6Address publicIpv6DnsName isPrimaryIpv6,b { association,71
      primary,b privateDnsName privateIpAddress { ipv4Prefix { ipv6Prefix { description userId groupName groupId vpcId
      vpcPeeringConnectionId peeringStatus { description cidrIp { description cidrIpv6 { description prefixListId {
      enaSrdUdpEnabled,b
      """)
    static let iam = ServiceModel(
      """
      =2010-05-08,,https://iam.amazonaws.com/doc/2010-05-08/ @AttachRolePolicy,0,1 @CreateRole,2,3 @DeleteRole,4,1
      @DetachRolePolicy,5,1 @GetRole,6,7 @ListAttachedRolePolicies,8,9 @ListInstanceProfilesForRole,10,11
      @ListRolePolicies,12,13 @ListRoleTags,14,15 @TagRole,16,1 @UntagRole,17,1 @UpdateAssumeRolePolicy,18,1
      @UpdateRole,19,20 @UpdateRoleDescription,21,22 !ConcurrentModification,409 !DeleteConflict,409
      !EntityAlreadyExists,409 !LimitExceeded,409 !NoSuchEntity,404 !ServiceFailure,500 { *RoleName *PolicyArn { { Path
      *RoleName *AssumeRolePolicyDocument Description MaxSessionDuration,i PermissionsBoundary Tags,23 { *Role,24 {
      *RoleName { *RoleName *PolicyArn { *RoleName { *Role,24 { *RoleName PathPrefix Marker MaxItems,i {
      AttachedPolicies,25 IsTruncated,b Marker { *RoleName Marker MaxItems,i { *InstanceProfiles,26 IsTruncated,b Marker
      { *RoleName Marker MaxItems,i { *PolicyNames,27 IsTruncated,b Marker { *RoleName Marker MaxItems,i { *Tags,23
      IsTruncated,b Marker { *RoleName *Tags,23 { *RoleName *TagKeys,28 { *RoleName *PolicyDocument { *RoleName
      Description MaxSessionDuration,i { { *RoleName *Description { Role,24 [29 { *Path *RoleName *RoleId *Arn
      *CreateDate,t AssumeRolePolicyDocument Description MaxSessionDuration,i PermissionsBoundary,30 Tags,23
      RoleLastUsed,31 [32 [33 [s [s { *Key *Value { PermissionsBoundaryType PermissionsBoundaryArn { LastUsedDate,t
      Region { PolicyName PolicyArn { *Path *InstanceProfileName *InstanceProfileId *Arn *CreateDate,t *Roles,34 Tags,23
      [24
      """)
    static let kms = ServiceModel(
      """
      =2014-11-01,TrentService, @CreateKey,0,1 @DescribeKey,2,3 @GetKeyPolicy,4,5 @GetKeyRotationStatus,6,7
      @ListResourceTags,8,9 @PutKeyPolicy,10,11 @ScheduleKeyDeletion,12,13 @TagResource,14,11 @UntagResource,15,11
      @UpdateKeyDescription,16,11 { Policy Description KeyUsage CustomerMasterKeySpec KeySpec Origin CustomKeyStoreId
      BypassPolicyLockoutSafetyCheck,b Tags,17 MultiRegion,b XksKeyId { KeyMetadata,18 { *KeyId GrantTokens,19 {
      KeyMetadata,18 { *KeyId PolicyName { Policy PolicyName { *KeyId { KeyRotationEnabled,b KeyId
      RotationPeriodInDays,i NextRotationDate,t OnDemandRotationStartDate,t { *KeyId Limit,i Marker { Tags,17 NextMarker
      Truncated,b { *KeyId PolicyName *Policy BypassPolicyLockoutSafetyCheck,b { { *KeyId PendingWindowInDays,i { KeyId
      DeletionDate,t KeyState PendingWindowInDays,i { *KeyId *Tags,17 { *KeyId *TagKeys,20 { *KeyId *Description [21 {
      AWSAccountId *KeyId Arn CreationDate,t Enabled,b Description KeyUsage KeyState DeletionDate,t ValidTo,t Origin
      CustomKeyStoreId CloudHsmClusterId ExpirationModel KeyManager CustomerMasterKeySpec KeySpec
      EncryptionAlgorithms,22 SigningAlgorithms,23 KeyAgreementAlgorithms,24 MultiRegion,b MultiRegionConfiguration,25
      PendingDeletionWindowInDays,i MacAlgorithms,26 XksKeyConfiguration,27 CurrentKeyMaterialId [s [s { *TagKey
      *TagValue [s [s [s { MultiRegionKeyType PrimaryKey,28 ReplicaKeys,29 [s { Id { Arn Region [28
      """)
    static let dataAPI = ServiceModel(
      """
      =2018-08-01,, @BatchExecuteStatement,0,1,/BatchExecute @BeginTransaction,2,3,/BeginTransaction
      @CommitTransaction,4,5,/CommitTransaction @ExecuteStatement,6,7,/Execute
      @RollbackTransaction,8,9,/RollbackTransaction !AccessDeniedException,403 !DatabaseNotFoundException,404
      !DatabaseUnavailableException,504 !ForbiddenException,403 !InternalServerErrorException,500 !NotFoundException,404
      !ServiceUnavailableError,503 !TransactionNotFoundException,404 { *resourceArn *secretArn *sql database schema
      parameterSets,10 transactionId { updateResults,11 { *resourceArn *secretArn database schema { transactionId {
      *resourceArn *secretArn *transactionId { transactionStatus { *resourceArn *secretArn *sql database schema
      parameters,12 transactionId includeResultMetadata,b continueAfterTimeout,b resultSetOptions,13 formatRecordsAs {
      records,14 columnMetadata,15 numberOfRecordsUpdated,l generatedFields,16 formattedRecords { *resourceArn
      *secretArn *transactionId { transactionStatus [12 [17 [18 { decimalReturnType longReturnType [16 [19 [20 {
      generatedFields,16 { name value,20 typeHint { name type,i typeName label schemaName tableName isAutoIncrement,b
      isSigned,b isCurrency,b isCaseSensitive,b nullable,i precision,i scale,i arrayBaseColumnType,i ( isNull,b
      booleanValue,b longValue,l doubleValue,d stringValue blobValue,x arrayValue,21 ( booleanValues,22 longValues,23
      doubleValues,24 stringValues,25 arrayValues,26 [b [l [d [s [21
      """)
  }
#endif
