/// Everything that the users of a `LifecycleService` have requested.
///
/// The catalog records the desired state. `LifecycleService.state(of:)` reports how far a cluster has reached it.
/// All times are in nanoseconds since the Unix epoch, and all identifiers are in lower case.
public struct Catalog: Codable, Equatable, Sendable {
  var format = 1
  /// The number of changes, which shows whether the catalog's local file or its copy in the backup is newer.
  var revision: UInt64?
  /// The clusters of all Regions, in the order of their creation.
  public internal(set) var clusters: [ClusterRecord] = []
  /// The snapshots of all Regions, in the order of their creation.
  public internal(set) var snapshots: [SnapshotRecord] = []
  /// The parameter groups that users have created.
  public internal(set) var parameterGroups: [ParameterGroupRecord] = []
  /// The global clusters.
  public internal(set) var globalClusters: [GlobalClusterRecord] = []
  /// The security groups that users have created or changed.
  var storedSecurityGroups: [SecurityGroupRecord]?
  var storedProxies: [ProxyRecord]?
  var storedDeployments: [BlueGreenRecord]?
  var storedMachines: [MachineRecord]?
  /// The format level to which the service raises every volume that it opens, or nil if each keeps its own.
  var formatLevel: Int?
  /// What the services of other Regions have last reported, by Region.
  var peers: [String: PeerRecord]?
  /// The name of the `DestinationMark` of each directory that the machines use as a backup destination.
  var destinationMarks: [String: String]?
  /// The deleted volumes that may still have keys in etcd.
  var discardedVolumes: [String]?
  /// The size at which the tables of a cluster stop growing, in bytes, unless the cluster has a limit of its own.
  var storageLimit: UInt64?
  var furtherExtensions: AllowedExtensions?
  /// The references to the encryption keys, such as `file:/etc/borealis.key`, by the names that requests use.
  var keys: [String: String]?
  /// The references to replaced keys, which old backups may still need.
  var formerKeys: [String]?
  /// The former keys and key versions that nothing needed when everything was last examined.
  ///
  /// It only keeps `borealis check` from naming them whenever a machine is absent, and never permits their removal.
  var releasedKeys: [String]?
  /// The random label that makes the service's DNS names unique, or nil if the service has never run with
  /// `--hosts-file`.
  var nameLabel: String?
  /// The pattern of the endpoints' DNS names, or nil if they have the same form as in Amazon RDS.
  var nameTemplate: String?
  /// The backups of deleted clusters that still exist.
  var retainedBackups: [RetainedBackup] = []
  /// The imports that may have holds in their sources.
  var importHolds: [ImportHold]?
  /// The resources that only the API module interprets, such as subnet groups, as JSON by kind and key.
  package var documents: [String: [String: String]] = [:]

  /// The references to all keys that may be needed to decrypt a backup.
  var allKeys: [String] { (formerKeys ?? []) + (keys ?? [:]).values.sorted() }

  /// Returns the cluster with a resource ID.
  public func cluster(id: String) -> ClusterRecord? {
    clusters.indices.first { clusters[$0].id == id }.map { clusters[$0] }
  }

  /// Changes the cluster with a resource ID, if it exists.
  package mutating func update(cluster id: String, _ change: (inout ClusterRecord) throws -> Void) rethrows {
    if let index = clusters.firstIndex(where: { $0.id == id }) { try change(&clusters[index]) }
  }
  /// Returns a new resource ID, which begins like `identifier` so that operators recognize it.
  static func newID(for identifier: String) -> String {
    let stem = identifier.prefix(16).split(separator: "-").joined(separator: "-")
    return "\(stem)-\(String(platform.random(in: 0x1000_0000...0xFFFF_FFFF), radix: 16))"
  }
}

/// The tags of a resource, and the settings that only the API module interprets.
public struct Annotations: Codable, Equatable, Sendable {
  /// The tags by key.
  public var tags: [String: String] = [:]
  /// The API module's settings, as JSON by name.
  package var attributes: [String: String] = [:]

  /// Creates annotations with tags.
  public init(tags: [String: String] = [:]) { self.tags = tags }
}

/// The backup of a deleted cluster, which is removed once it has expired and no snapshot or clone needs it.
///
/// A snapshot that was copied with a key has such a backup too, under its own resource ID.
struct RetainedBackup: Codable, Equatable, Sendable {
  /// The resource ID of the deleted cluster.
  var cluster: String
  var location: String
  /// The location of the backup in which the cluster has a hold, if it was a clone or a restore.
  var sourceLocation: String?
  var expires: UInt64
  /// The record of the deleted cluster without its instances, or nil if it cannot be restored through the API.
  var source: ClusterRecord?
  /// The time of the last restorable commit, or nil if the API knows none.
  var lastCommit: UInt64?
  /// The time of the cluster's deletion, or nil before release 0.6.0.
  var deleted: UInt64?
}

extension Catalog {
  /// Returns the last record of a deleted cluster and the time of its deletion, if its backup still exists.
  package func deletion(ofCluster id: String) -> (record: ClusterRecord, time: UInt64?)? {
    retainedBackups.first { $0.cluster == id }.flatMap { backup in backup.source.map { ($0, backup.deleted) } }
  }
  /// Requests that a master password is set in the database again, unless another password is pending.
  ///
  /// This is needed after a backtrack, which can revert the database's password along with the data.
  package mutating func reapply(password: String, toCluster id: String) {
    update(cluster: id) {
      if $0.pendingPassword == nil { ($0.pendingPassword, $0.isRotationPending) = (password, nil) }
    }
  }
}
