public import Borealis

/// The desired state of one cluster.
///
/// Times are in nanoseconds since the Unix epoch. Some flags are optional, with nil for false, so that catalogs that
/// were stored before those flags existed can be decoded.
public struct ClusterRecord: Codable, Equatable, Sendable {
  /// The capacity range of the cluster's Serverless v2 instances.
  public struct ServerlessRange: Codable, Equatable, Sendable {
    /// The minimum in Aurora capacity units; 0 allows the cluster to pause.
    public var minimum: Double
    /// The maximum in Aurora capacity units.
    public var maximum: Double
    /// The idle time before a pause, or nil for five minutes.
    public var secondsUntilPause: Int?

    /// Creates a range.
    public init(minimum: Double, maximum: Double, secondsUntilPause: Int? = nil) {
      (self.minimum, self.maximum, self.secondsUntilPause) = (minimum, maximum, secondsUntilPause)
    }
  }
  /// The data with which a restored or cloned cluster begins.
  struct Origin: Codable, Equatable, Sendable {
    /// The resource ID of the cluster that wrote the backup, which may have been deleted.
    var cluster: String
    var backupLocation: String
    /// The point to restore; a snapshot is named by its resource ID.
    var point: PointInTime
    /// Whether all pages are copied from the backup in the background.
    ///
    /// It is false for a clone, which keeps reading its unchanged pages from the backup.
    var isCopied: Bool
    /// The commit to restore, which takes precedence over a time in `point`.
    var commit: CommitMark?
  }
  /// How far the creation of the database has come.
  enum Phase: String, Codable, Sendable {
    /// The cluster directory has not been set up yet.
    case new
    /// The cluster directory is set up, but the database has never been available.
    case prepared
    /// The database has been available, so missing data must be recovered instead of being created again.
    case created
  }
  /// A change of the engine version, with the parameter groups that take effect together with a major upgrade.
  package struct VersionChange: Codable, Equatable, Sendable {
    package var version: String
    var clusterGroup: String?
    var instanceGroup: String?
  }
  /// The request to delete the cluster.
  struct Deletion: Codable, Equatable, Sendable {
    /// The time until which the backup is kept even if nothing depends on it.
    var backupExpires: UInt64
  }

  /// The resource ID, which names the cluster's directory and is never reused.
  public let id: String
  /// The Region, within which `identifier` is unique.
  public let region: String
  /// The name that users have given the cluster.
  public internal(set) var identifier: String
  /// The time of the request that created the cluster.
  public let created: UInt64
  /// The server that runs the cluster: `postgresql`, `mysql` or `mariadb`.
  public let engine: String
  /// The engine version as it was requested.
  public internal(set) var engineVersion: String
  /// The first three bytes of the IPv4 addresses of all endpoints, such as `127.77.1`.
  var network: String
  /// The port of all endpoints.
  public internal(set) var port: UInt16
  /// The location of the cluster's own backup.
  let backupLocation: String
  /// The location of the volume in Ceph, or nil if the cluster does not use Ceph.
  var storage: String?
  var plugins: PluginChoice?
  /// The JSON of the `TaggedSettings`, with `null` for one whose tag has been removed.
  var taggedSettings: [String: String]?
  /// The name of the master user.
  public internal(set) var masterUsername: String
  /// The name of the database that is created with the cluster.
  public internal(set) var databaseName: String?
  /// A new password of the master user, which has been requested but not yet set in the database.
  package internal(set) var pendingPassword: String?
  /// True if `pendingPassword` is that of a rotation, which must end before the next one begins.
  var isRotationPending: Bool?
  /// The name in `LifecycleService.Options.keys` of the key that encrypts the cluster; nil if it is not encrypted.
  public internal(set) var keyName: String?
  /// Whether IAM database authentication is enabled; nil for no.
  public internal(set) var acceptsIAMTokens: Bool?
  /// The names of the security groups, or nil for the default group.
  public internal(set) var securityGroups: [String]?
  /// The instances, in the order of their creation.
  public internal(set) var instances: [InstanceRecord] = []
  /// The custom endpoints.
  public internal(set) var endpoints: [EndpointRecord] = []
  /// The name of the cluster parameter group, or nil for the default group.
  public internal(set) var parameterGroup: String?
  /// The backup retention period in days.
  public internal(set) var backupRetentionDays = 1
  /// How far back a backtrack may go, in seconds; 0 disables backtracks.
  public internal(set) var backtrackWindowSeconds = 0
  /// Whether storage is billed as I/O-Optimized instead of Standard.
  public internal(set) var isIOOptimized = false
  /// The capacity range of the instances of class `db.serverless`.
  public internal(set) var serverless: ServerlessRange?
  /// The reader scaler in the form that `BuiltInScalers.readerScaler(named:)` parses.
  public internal(set) var readerScaling: String?
  /// Whether a deletion is refused.
  public internal(set) var hasDeletionProtection = false
  /// The tags of the cluster.
  public package(set) var annotations = Annotations()
  /// The backtracks that were requested, the oldest first.
  public internal(set) var backtracks: [BacktrackRecord] = []

  /// The version change that waits for the maintenance window.
  package internal(set) var deferredVersion: VersionChange?
  /// The major upgrade that is in progress.
  var upgrade: VersionChange?
  var isStopped = false
  /// The time at which `isStopped` takes effect, or nil for at once.
  var stopTime: UInt64?
  /// Whether transactions are read-only by default, as on the side of a blue/green deployment that is not production.
  var isReadOnly: Bool?
  var origin: Origin?
  /// The import from a backup outside the service, which takes the place of the backup that `origin` names.
  var imported: ImportRecord?
  /// Whether the cluster is meant to replace the one that it was copied from.
  ///
  /// Any other restored or cloned cluster must not act on behalf of its source. It therefore starts without the
  /// features that affect other systems, such as logical replication subscriptions.
  var continuesSource: Bool?
  var branch: BranchRecord?
  var phase = Phase.new
  /// The time at which the database first had its master user; no earlier time can be restored.
  ///
  /// It comes from the writer's clock, because it is compared with commit times.
  var firstAvailable: UInt64?
  /// The backup histories from which the cluster was recovered after a loss, the oldest first.
  var formerHistories: [String]?
  var deletion: Deletion?
  package var isDeleting: Bool { deletion != nil }
  /// The one-time operations that have not finished, in the order of their requests.
  var commands: [ClusterCommand] = []
  /// The settings for replication between Regions, which are kept even after the cluster has left its global cluster.
  var replication: RegionReplication?
  /// Whether the cluster forwards writes while it is a secondary; nil, if no request has said so, means that it does.
  package internal(set) var forwardsWrites: Bool?
  /// Why the cluster has failed and is no longer started, for example because its restore has failed.
  @StoredFailure var failure: String? = nil
  /// Whether the directory was lost, and the cluster has not yet run on the data of its backup; nil for no.
  var isRecovering: Bool?
  /// Whether the last attempts to start the cluster have failed, or it was stopped for being unresponsive; nil for no.
  var cannotStart: Bool?
  /// The machines that store and run the cluster, in a service on several machines.
  ///
  /// It is nil in any other service, and while the cluster has no volume.
  var placement: ClusterPlacement?

  /// The backup from which the cluster is created, or nil if it starts empty or copies a primary cluster.
  var startingPoint: Origin? { replication?.sourceAddress == nil ? origin : nil }
  /// Whether the cluster is neither a restore nor a clone, and its database has not been created yet.
  var hasNoData: Bool { phase != .created && origin == nil }
  /// Returns `firstAvailable`, or 0 if a clock that was ahead has recorded it; `latest` is the last restorable time.
  func firstRestorableTime(latest: UInt64?) -> UInt64? {
    firstAvailable.map { $0 > max(latest ?? 0, platform.wallClock) + Duration.seconds(60).nanoseconds ? 0 : $0 }
  }
  /// The major version of a PostgreSQL cluster; nil for other engines.
  var majorVersion: Int? { engine == "postgresql" ? Int(engineVersion.prefix { $0 != "." }) : nil }
  /// The address of the writer endpoint.
  public var writerAddress: String { address(ofHost: 1) }
  /// The address of the reader endpoint.
  public var readerAddress: String { address(ofHost: 2) }
  /// Returns the address of a custom endpoint.
  public func address(of endpoint: EndpointRecord) -> String { address(ofHost: endpoint.host) }
  func address(ofHost host: Int) -> String { "\(network).\(host)" }
}

/// The desired state of one instance.
public struct InstanceRecord: Codable, Equatable, Sendable {
  /// The class of Serverless v2 instances.
  public static let serverlessClass = "db.serverless"

  /// The resource ID, which is the instance's name in the cluster's directory.
  public let id: String
  /// The name that users have given the instance, which is unique in its Region.
  public internal(set) var identifier: String
  /// The time of the request that created the instance.
  public let created: UInt64
  /// The last byte of the instance's address, from `ManagedNetwork.instanceHosts`.
  package let host: Int
  /// The name of an `InstanceClass`, or `serverlessClass`.
  public internal(set) var instanceClass: String
  /// The new instance class that takes effect in the next maintenance window or at a reboot.
  package internal(set) var deferredClass: String?
  /// The memory in MiB that the instance gets if the service's memory budget is too small for its instance class.
  var memoryLimit: Int?
  /// The promotion tier, from 0 to 15.
  public internal(set) var promotionTier = 1
  /// The zone: `a`, `b` or `c`.
  public internal(set) var zone: String
  /// The name of the instance parameter group, or nil for the default group.
  public internal(set) var parameterGroup: String?
  /// The tags of the instance.
  public package(set) var annotations = Annotations()

  var hasBeenAvailable = false
  var isDeleting = false
}

/// The desired state of one custom endpoint.
public struct EndpointRecord: Codable, Equatable, Sendable {
  /// The resource ID, which is the endpoint's name in the cluster's directory.
  public let id: String
  /// The name that users have given the endpoint, which is unique in its Region.
  public internal(set) var identifier: String
  /// The last byte of the endpoint's address, from `ManagedNetwork.endpointHosts`.
  let host: Int
  /// The roles to which the endpoint routes.
  public internal(set) var kind: CustomEndpoint.Kind
  /// The resource IDs of the only members, or nil if all instances but `excludedMembers` are members.
  public internal(set) var staticMembers: [String]?
  /// The resource IDs of the instances to which the endpoint does not route.
  public internal(set) var excludedMembers: [String] = []
  /// The tags of the endpoint.
  public package(set) var annotations = Annotations()

  var isDeleting = false
}

/// A backtrack and its outcome.
public struct BacktrackRecord: Codable, Equatable, Sendable {
  /// The progress of a backtrack, in the words of RDS.
  public enum Status: String, Codable, Sendable { case pending, applying, completed, failed }

  /// The identifier of the backtrack.
  public let id: String
  /// The time of the request.
  public let created: UInt64
  /// The time whose state the cluster is to have after the backtrack.
  public let target: UInt64
  /// The progress.
  public internal(set) var status = Status.pending
}

/// An operation that is performed once; instances and clusters are named by their resource IDs.
enum ClusterCommand: Codable, Equatable, Sendable {
  case failover(to: String)
  case reboot(instance: String)
  /// Performs the entry of `ClusterRecord.backtracks` with this ID.
  case backtrack(id: String)
  /// Restarts the servers if a newer minor version is installed.
  case patch
  /// Upgrades to the major version of the given engine version, and then sets `engineVersion` to the given version.
  case upgrade(to: String)
  /// Makes this secondary cluster the primary of its global cluster.
  case promote(allowsDataLoss: Bool)
  /// Makes this secondary cluster independent, and then removes it from its global cluster.
  case detach
}

/// The settings with which a cluster runs as a Region of a global database.
struct RegionReplication: Codable, Equatable, Sendable {
  /// The cluster name in the `cluster.json` of every Region, which is the resource ID of the database's first cluster.
  var databaseID: String
  /// The writer address of the cluster from which this cluster got its data, or nil for the database's first cluster.
  var sourceAddress: String?
  /// The resource ID of the primary that the last requested failover is to replace, and when that request expires.
  var failoverFrom: String?
  var failoverExpires: UInt64?
}
