import BorealisBackup
import BorealisCluster
import BorealisEndpointResolver

/// A management request for a cluster, which `ManagementService` validates and performs.
///
/// No cases will be added, so that exhaustive switches keep compiling. Each newer request is a `ManagementOperation`.
public enum ManagementRequest: Hashable, Sendable, Codable {
  /// Describes the cluster; the reply is `.status`.
  case status
  /// Adds a reader and replies with its name; `size` is an instance class, `tier` is 0 to 15, and nil selects a
  /// default.
  case addReader(name: String?, size: String?, tier: Int?, zone: String?)
  /// Removes an instance, after a failover if it is the writer.
  case removeInstance(String)
  /// Changes the class or the promotion tier of an instance; nil keeps the current value.
  case modifyInstance(String, size: String?, tier: Int?)
  /// Promotes a reader, or for nil the one that an automatic failover would choose; the reply is `.failover`.
  case failover(to: String?)
  /// Adds a custom endpoint; with a server engine it listens on `port` (1 to 65535), or for nil on a free port.
  case addEndpoint(String, EndpointRule, port: UInt16?)
  /// Changes the instances to which a custom endpoint routes.
  case modifyEndpoint(String, EndpointRule)
  /// Removes a custom endpoint.
  case removeEndpoint(String)
  /// Saves the billable usage that has accumulated so far, for cost estimates.
  case saveUsage
  /// Waits until all acknowledged commits can be restored; the reply is `.archived`.
  case archive
  /// Backtracks the cluster in place; the reply is `.backtrack`.
  case backtrack(to: PointInTime)
  /// Injects a fault and replies with the name of its target.
  case fault(Fault, target: String?)
  /// A request for the global database of which the cluster is a Region.
  case global(GlobalRequest)
  /// Asks the cluster to stop; the reply comes before it has stopped.
  case stop

  /// The members of a custom endpoint; a nil property keeps its current value, or does not restrict a new endpoint.
  public struct EndpointRule: Hashable, Sendable, Codable {
    /// The roles to which the endpoint routes.
    public var kind: CustomEndpoint.Kind?
    /// The only instances to which the endpoint routes; it cannot be combined with `excludedMembers`.
    public var staticMembers: [String]?
    /// The instances to which the endpoint does not route.
    public var excludedMembers: [String]?
    /// Creates a rule.
    public init(kind: CustomEndpoint.Kind? = nil, staticMembers: [String]? = nil, excludedMembers: [String]? = nil) {
      (self.kind, self.staticMembers, self.excludedMembers) = (kind, staticMembers, excludedMembers)
    }
  }
  /// A fault for a failover drill.
  public enum Fault: String, CaseIterable, Sendable, Codable {
    /// Kills the current writer as `kill -9` would.
    case killWriter = "kill-writer"
    /// Kills the current writer during its next commit.
    case killDuringCommit = "kill-during-commit"
    /// Kills the target instance.
    case kill
    /// Makes the target instance unreachable for health checks.
    case isolate
    /// Kills the target storage node.
    case killNode = "kill-node"
    /// Starts the target storage node.
    case startNode = "start-node"
    /// Stops the storage nodes and instances of the target zone.
    case zoneDown = "zone-down"
    /// Restarts the target zone.
    case zoneUp = "zone-up"
  }
}

/// The reply to a `ManagementRequest`.
public enum ManagementReply: Hashable, Sendable, Codable {
  /// The cluster's state.
  case status(ClusterStatus)
  /// The failover has completed.
  case failover(FailoverReport)
  /// The backup is complete up to this position.
  case archived(BackupEnd)
  /// The backtrack has completed.
  case backtrack(BacktrackReport)
  /// The state of the global database.
  case global(GlobalStatus)
  /// The switchover, or the failover to another Region, has completed.
  case regionChange(RegionChange)
  /// The request has completed; the value names the affected object, or is empty.
  case done(String)
}

/// The reason why a management request or operation failed.
public struct ManagementError: Error, Hashable, Sendable, Codable, CustomStringConvertible {
  /// The category of an error; this enum gains no more cases, and `Reason` refines it.
  public enum Code: String, Sendable, Codable {
    /// The request is invalid for any cluster.
    case invalidArgument
    /// It names something that this cluster does not have.
    case notFound
    /// The current state of the cluster does not allow the request.
    case refused
    /// The request was started and failed; part of it may be in effect.
    case failed
  }
  /// The kind of failure.
  public let code: Code
  /// What happened and what to do.
  public let description: String
  /// The specific cause, or nil if `code` is all that is known.
  ///
  /// Releases that predate this property ignore it, and see only `code` and `description`.
  public let reason: Reason?

  /// Creates an error without a specific reason.
  public init(_ code: Code, _ description: String) { (self.code, self.description, reason) = (code, description, nil) }
  /// Creates an error with a specific reason; `code` is the closest category, for programs that do not know the reason.
  public init(_ code: Code, _ description: String, reason: Reason) {
    (self.code, self.description, self.reason) = (code, description, reason)
  }
  package init(_ error: any Error) {
    if let known = error as? ManagementError {
      self = known
      return
    }
    if let failure = error as? BackupError {
      let codes: [BackupError.Code: Code] = [.notFound: .notFound, .notRestorable: .refused, .refused: .refused]
      self.init(codes[failure.code] ?? .failed, failure.description)
      return
    }
    switch error as? ClusterError {
    case .configuration: self.init(.invalidArgument, "\(error)")
    case .notFound: self.init(.notFound, "\(error)")
    case .refused, .stopped: self.init(.refused, "\(error)")
    case .storage, .volume, .engine, nil: self.init(.failed, "\(error)")
    }
  }
}
