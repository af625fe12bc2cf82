import Borealis

/// A manual snapshot of a cluster.
public struct SnapshotRecord: Codable, Equatable, Sendable {
  /// The progress of a snapshot, in the words of RDS.
  public enum Status: String, Codable, Sendable { case creating, available, deleting, failed }

  /// The resource ID, which is the snapshot's name in the backup.
  public let id: String
  /// The Region, within which `identifier` is unique.
  public let region: String
  /// The name that users have given the snapshot.
  public let identifier: String
  /// The point in time that the snapshot captures.
  ///
  /// It is the time at which the snapshot was requested. A copy of a snapshot has the time of the original.
  public let created: UInt64
  /// The cluster as it was at the time of the request, without its instances, endpoints, backtracks and pending
  /// operations.
  public internal(set) var source: ClusterRecord
  /// The progress.
  public internal(set) var status = Status.creating
  /// The tags of the snapshot.
  public package(set) var annotations = Annotations()

  /// The commit to capture, until the snapshot is available; if it is nil, `created` selects the commit.
  var commit: CommitMark?
  /// The resource ID of the snapshot of which this is a copy.
  var original: String?
  /// The identifier of the backup history that contains the snapshot, or nil until the snapshot is available.
  var history: String?
  /// Whether the cluster had no database yet, so that a restore creates an empty database with the settings of
  /// `source`.
  var isEmpty = false
  /// The backup that has the snapshot, if it is not that of `source`.
  ///
  /// It is the primary's backup if `source` was a secondary cluster, or the backup of a copy that was made with a key.
  var primaryBackup: BackupReference?

  /// The backup that has the snapshot.
  var backup: BackupReference { primaryBackup ?? source.backup }
}

/// A reference to a cluster's backup, which stays valid after the cluster is deleted.
struct BackupReference: Codable, Equatable, Sendable {
  /// The resource ID of the cluster, or of a snapshot that was copied with a key.
  var cluster: String
  var location: String

  /// Returns the origin of a cluster that begins with the data at a point of this backup.
  func origin(at point: PointInTime, commit: CommitMark? = nil, isCopied: Bool) -> ClusterRecord.Origin {
    ClusterRecord.Origin(cluster: cluster, backupLocation: location, point: point, isCopied: isCopied, commit: commit)
  }
}

extension ClusterRecord {
  var backup: BackupReference { BackupReference(cluster: id, location: backupLocation) }
}

/// A named set of server parameters.
public struct ParameterGroupRecord: Codable, Equatable, Sendable {
  /// What a group is assigned to.
  public enum Kind: String, Codable, Sendable { case cluster, instance }

  /// The Region, within which `name` is unique for each kind.
  public let region: String
  /// What the group is assigned to.
  public let kind: Kind
  /// The name of the group.
  public let name: String
  /// The family, such as `aurora-postgresql15`.
  public let family: String
  /// The user's description.
  public let description: String
  /// The values that users have set, by the parameter's name in lower case.
  public internal(set) var parameters: [String: String] = [:]
  /// The tags of the group.
  public package(set) var annotations = Annotations()
}

/// A database that is replicated between the clusters of several Regions.
public struct GlobalClusterRecord: Codable, Equatable, Sendable {
  /// The resource ID.
  public let id: String
  /// The name that users have given the global cluster, which is unique in the service.
  public internal(set) var identifier: String
  /// The server that runs the members: `postgresql`, `mysql` or `mariadb`.
  public let engine: String
  /// The engine version as it was requested.
  public internal(set) var engineVersion: String
  /// The name of the database that is created with the first member.
  public internal(set) var databaseName: String?
  /// Whether a deletion is refused.
  public internal(set) var hasDeletionProtection = false
  /// The resource IDs of the clusters, the primary first; `Catalog.clusters` lacks those of other services.
  public internal(set) var members: [String] = []
  /// The Region of the service that owns the settings, initially the creator, or nil for this service.
  var home: String?
  /// Whether `home` has taken over from a service that no longer lists the global cluster; nil for no.
  var isAdopted: Bool?
  /// The tags of the global cluster.
  public package(set) var annotations = Annotations()
}
