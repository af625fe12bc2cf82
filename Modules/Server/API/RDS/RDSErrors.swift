#if API
  import BorealisAWSProtocol
  import BorealisLifecycle

  extension AWSError {
    /// Creates the error with which RDS reports a refusal.
    init(_ error: LifecycleError) {
      let codes = error.resource.map(Self.codes)
      let code =
        switch error.code {
        case .invalidValue: "InvalidParameterValue"
        case .invalidCombination: "InvalidParameterCombination"
        case .notFound: codes?.notFound ?? "ResourceNotFoundFault"
        case .alreadyExists: codes?.exists ?? "InvalidParameterValue"
        case .invalidState: codes?.state ?? "InvalidResourceStateFault"
        case .quotaExceeded: codes?.quota ?? "InvalidParameterValue"
        case .insufficientCapacity: "InsufficientDBInstanceCapacity"
        case .unavailable: error.isOutcomeUnknown ? "InternalFailure" : "ServiceUnavailable"
        }
      self.init(code, error.description)
    }

    /// Returns the RDS error codes for a kind of resource, which are too irregular to derive from its name.
    private static func codes(of resource: LifecycleError.Resource)
      -> (notFound: String, exists: String, state: String, quota: String)
    {
      switch resource {
      case .cluster:
        (
          "DBClusterNotFoundFault", "DBClusterAlreadyExistsFault", "InvalidDBClusterStateFault",
          "DBClusterQuotaExceededFault"
        )
      case .instance:
        ("DBInstanceNotFound", "DBInstanceAlreadyExists", "InvalidDBInstanceState", "InstanceQuotaExceeded")
      case .endpoint:
        (
          "DBClusterEndpointNotFoundFault", "DBClusterEndpointAlreadyExistsFault", "InvalidDBClusterEndpointStateFault",
          "DBClusterEndpointQuotaExceededFault"
        )
      case .snapshot:
        (
          "DBClusterSnapshotNotFoundFault", "DBClusterSnapshotAlreadyExistsFault", "InvalidDBClusterSnapshotStateFault",
          "SnapshotQuotaExceeded"
        )
      case .clusterParameterGroup, .instanceParameterGroup:
        (
          "DBParameterGroupNotFound", "DBParameterGroupAlreadyExists", "InvalidDBParameterGroupState",
          "DBParameterGroupQuotaExceeded"
        )
      case .globalCluster:
        (
          "GlobalClusterNotFoundFault", "GlobalClusterAlreadyExistsFault", "InvalidGlobalClusterStateFault",
          "GlobalClusterQuotaExceededFault"
        )
      }
    }

    /// Returns an `InvalidParameterValue` error.
    static func rdsValue(_ message: String) -> AWSError { AWSError("InvalidParameterValue", message) }
    /// Returns an `InvalidParameterCombination` error.
    static func rdsCombination(_ message: String) -> AWSError { AWSError("InvalidParameterCombination", message) }

    /// Runs a request that assigns a cluster parameter group, and adjusts the error code if the group does not exist.
    ///
    /// For such requests, RDS uses `DBClusterParameterGroupNotFound` instead of the usual `DBParameterGroupNotFound`.
    static func namingClusterParameterGroup<Value>(_ body: () async throws -> Value) async throws -> Value {
      do { return try await body() } catch let error as LifecycleError
        where error.code == .notFound && error.resource == .clusterParameterGroup
      {
        throw AWSError("DBClusterParameterGroupNotFound", error.description)
      }
    }
  }
#endif
