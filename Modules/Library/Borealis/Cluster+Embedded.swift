import BorealisBackup
import BorealisComputeEngine
import BorealisCluster
import BorealisCore
import BorealisSQLite
import BorealisStorageBackend
import BorealisStorageFleet

extension StorageLocation {
  /// On files, a directory for each storage node; the same call opens what is there.
  public static func files(at directory: String) -> StorageLocation {
    var place = StorageLocation(directory) { storage throws(StorageBackendError) in
      try StorageFleet.files(
        at: directory, policy: storage.replication, spares: storage.spares, configuration: storage.nodes)
    }
    place.backupBeside = { .beside(directory) }
    return place
  }
}

extension ClusterEndpoint {
  /// SQLite's files as an instance of this endpoint has them now; nil while there is none, or with another engine.
  ///
  /// For what opens databases by itself, such as GRDB. It belongs to the instance and the role that it has now: what
  /// was opened on it fails after a failover, and is to be opened anew.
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
  /// Starts the cluster, and tells `start` how that goes, which can give it up.
  public static func start(
    _ configuration: ClusterConfiguration, observedBy start: ClusterStart
  ) async throws(ClusterError) -> Cluster {
    try await self.start(configuration, defaultEngine: SQLiteEngine(), observedBy: start)
  }
  /// Starts a new cluster as a backup has one at `point`, with SQLite where `configuration` names no engine.
  ///
  /// It answers at once, and copies the pages in the background.
  /// - Parameters:
  ///   - configuration: the new cluster, on storage that has no volume yet.
  ///   - place: where the backup is.
  ///   - name: which one, by its cluster's name or its identifier, where the place has several.
  ///   - point: the moment or the snapshot.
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
  /// A cluster on files under `directory`: six storage nodes in three zones, a writer, and `readers` readers.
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
