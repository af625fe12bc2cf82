import BorealisBackup
import BorealisCluster
import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageFleet

extension StorageLocation {
  /// Storage nodes that keep their data in your own `StorageBackend`.
  ///
  ///     Storage(.custom(metadataIn: "/var/lib/orders") { node in try MyBackend(node) })
  ///
  /// The first start creates the volume, and every later start with the same directory and backends opens it. The
  /// backends hold all data. The directory holds the volume's identity (`volume.id`), its metadata (`volume.meta`) and,
  /// unless the configuration names another destination, the backup.
  ///
  /// A volume is never silently created again. The start fails if the backends hold data but the metadata is missing or
  /// belongs to another volume, and also if the metadata exists but all backends are empty. A single node whose backend
  /// comes back empty or cannot be opened stays stopped, and the volume continues on the other nodes.
  ///
  /// - Parameters:
  ///   - directory: The directory for the metadata, which is created if necessary. Each volume needs its own.
  ///   - open: Opens the backend of a node, and creates it empty the first time. It is called at each node start, on
  ///     a thread that may block, and must return the same storage for the same `NodePlacement.node`. An error that is
  ///     not a `StorageBackendError` is reported as `.cannotOpen`.
  /// - Returns: A location to pass to `Storage`.
  public static func custom(
    metadataIn directory: String, open: @escaping @Sendable (NodePlacement) throws -> any StorageBackend
  ) -> StorageLocation {
    var location = StorageLocation(directory) { storage throws(StorageBackendError) in
      let fleet = try StorageFleet.withMetadata(
        in: directory, topology: StorageFleet.topology(for: storage.replication, spares: storage.spares),
        configuration: storage.nodes, marksNodes: false
      ) { placement throws(StorageBackendError) in
        do { return try open(placement) } catch { throw .custom(error, of: placement) }
      }
      // If no node has started, throw the first node's error now. Recovery would otherwise wait until its timeout.
      let failures = fleet.topology.compactMap { fleet.startFailure(of: $0.node) }
      guard failures.count == fleet.topology.count, let first = failures.first else { return fleet }
      fleet.stop()
      throw first
    }
    location.backupBeside = { .beside(directory) }
    return location
  }
}

extension StorageBackendError {
  /// Converts the error with which a custom backend has failed to open.
  package static func custom(_ error: any Error, of placement: NodePlacement) -> StorageBackendError {
    error as? StorageBackendError
      ?? StorageBackendError(
        .cannotOpen, operation: "open", file: nil, detail: "\(placement.node): \(error)",
        advice: "check the storage that the custom backend uses")
  }
}
