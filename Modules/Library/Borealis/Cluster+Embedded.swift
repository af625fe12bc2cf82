import BorealisBackup
import BorealisComputeEngine
import BorealisCluster
import BorealisCore
import BorealisReplicationPolicy
import BorealisSQLite
import BorealisStorageBackend
import BorealisStorageFleet
import BorealisSystem

extension StorageLocation {
  /// Storage in files, with one subdirectory of `directory` for each storage node.
  ///
  /// The first start creates the volume, and later starts open it.
  public static func files(at directory: String) -> StorageLocation {
    var place = StorageLocation(directory) { storage throws(StorageBackendError) in
      try StorageFleet.files(
        at: directory, policy: storage.replication, spares: storage.spares, configuration: storage.nodes)
    }
    place.backupBeside = { .beside(directory) }
    place.isInFiles = true
    return place
  }
}

extension ClusterEndpoint {
  /// The SQLite VFS of an instance of this endpoint, or nil if none is available or the engine is not SQLite.
  ///
  /// Use it with libraries that open databases themselves, such as GRDB. It belongs to the instance in its current
  /// role, so a database that was opened on it fails after a failover and must be reopened.
  public var vfs: SQLiteVFS? { (currentEngine as? SQLiteEngineInstance)?.vfs }
}

extension Cluster {
  /// Starts the cluster that `configuration` describes, with SQLite unless it names another engine.
  ///
  /// The method creates the volume or opens the existing one, and returns when the writer accepts connections and each
  /// reader has been started. It throws the errors of `start(_:defaultEngine:)`.
  public static func start(_ configuration: ClusterConfiguration) async throws(ClusterError) -> Cluster {
    try await start(configuration, defaultEngine: SQLiteEngine())
  }
  /// Starts a cluster and reports its progress to an observer, through which the caller can also cancel the startup.
  public static func start(
    _ configuration: ClusterConfiguration, observedBy start: ClusterStart
  ) async throws(ClusterError) -> Cluster {
    try await self.start(configuration, defaultEngine: SQLiteEngine(), observedBy: start)
  }
  /// Restores a backup into a new cluster, with SQLite if the configuration names no engine.
  ///
  /// The cluster serves queries immediately, and copies the pages in the background.
  ///
  /// - Parameters:
  ///   - configuration: The new cluster, whose storage must not contain a volume.
  ///   - place: The destination that holds the backup.
  ///   - name: The cluster name or identifier of the backup, if the destination holds several.
  ///   - point: The point in time or the snapshot to restore.
  /// - Returns: The running cluster.
  /// - Throws: A `BackupError` if the backup or the point is not found, or the cluster cannot be started.
  public static func restore(
    _ configuration: ClusterConfiguration, from place: BackupDestination, named name: String? = nil,
    to point: PointInTime = .latest
  ) async throws(BackupError) -> Cluster {
    try await restore(
      configuration, from: try await BackupHistory.find(name, in: place), to: point, defaultEngine: SQLiteEngine())
  }
  /// Starts a cluster, runs `body`, and stops the cluster before it returns the result or rethrows the error of `body`.
  public static func with<T: Sendable>(
    _ configuration: ClusterConfiguration, _ body: (Cluster) async throws -> T
  ) async throws -> T {
    let cluster = try await start(configuration)
    let result: Result<T, any Error>
    do { result = .success(try await body(cluster)) } catch { result = .failure(error) }
    await cluster.stop()
    return try result.get()
  }
  /// Starts an in-memory SQLite cluster with six storage nodes in three zones, a writer and 0 to 15 readers.
  ///
  /// Its data is lost when the cluster stops.
  public static func inMemory(_ identifier: String, readers: Int = 1) async throws(ClusterError) -> Cluster {
    try await start(
      ClusterConfiguration(identifier) {
        Storage(.inMemory)
        Writer()
        Readers(readers)
      })
  }
  /// Starts a cluster in files under `directory`, with six storage nodes in three zones, a writer and 0 to 15 readers.
  ///
  /// The replication policy is `standard`: a new volume has three full and three tail segments per group, and an
  /// existing volume with six full segments keeps them.
  public static func files(
    _ identifier: String, at directory: String, readers: Int = 1
  ) async throws(ClusterError) -> Cluster {
    try await start(
      ClusterConfiguration(identifier) {
        Storage(.files(at: directory))
        Writer()
        Readers(readers)
      })
  }
}
