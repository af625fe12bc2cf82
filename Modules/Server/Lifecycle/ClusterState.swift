import Borealis

/// The state of a cluster as users see it, derived from its latest observation and from the catalog.
public struct ClusterState: Equatable, Sendable {
  /// The status of a cluster, an instance or an endpoint; the raw values are the words of RDS.
  public enum Status: String, Sendable {
    case creating, available, modifying, starting, stopping, stopped, rebooting, backtracking, deleting, failed
    case upgrading
    case failingOver = "failing-over"
    case incompatibleParameters = "incompatible-parameters"

    /// Whether the status describes a change in progress, which completes without a further request.
    public var isTransitional: Bool { ![.available, .stopped, .failed, .incompatibleParameters].contains(self) }
  }
  /// The state of one instance.
  public struct Instance: Equatable, Sendable {
    /// The instance; for a reader that auto scaling has added, this record is not in the catalog.
    public var record: InstanceRecord
    /// The status.
    public var status: Status
    /// Whether the instance is the writer, or will be when the cluster starts.
    public var isWriter: Bool
    /// Whether auto scaling has added the instance.
    public var isScaled = false
    /// The address of the instance's own endpoint.
    public var address: String
    /// Whether a changed parameter takes effect only after a reboot.
    public var needsReboot = false
  }

  /// The status of the cluster.
  public var status: Status
  /// The instances in the catalog, followed by the readers that auto scaling has added.
  public var instances: [Instance] = []
  /// The status of each custom endpoint by its resource ID.
  public var endpoints: [String: Status] = [:]
  /// Whether the servers have not loaded the current values of the parameter groups yet.
  public var isApplyingParameters = false
  /// The restorable window in nanoseconds since the Unix epoch, or nil if there is none or it was not checked recently.
  public var restorableTimes: ClosedRange<UInt64>?
  /// The size of the database in bytes, if it is known.
  public var dataBytes: UInt64?
  /// The status of the connection proxy, or nil until the cluster runs it with the requested settings.
  package var proxy: ClusterStatus.Proxy?
}

/// Something that has happened to a resource.
public struct LifecycleEvent: Codable, Equatable, Sendable {
  /// The time in nanoseconds since the Unix epoch.
  public let time: UInt64
  /// The Region of the resource.
  public let region: String
  /// The kind of resource as RDS names it, such as `db-cluster`, `db-instance` or `db-cluster-snapshot`.
  public let sourceType: String
  /// The identifier of the resource.
  public let source: String
  /// The category as RDS names it, such as `creation`, `failover`, `failure` or `notification`.
  public let category: String
  /// What has happened.
  public let message: String
}
