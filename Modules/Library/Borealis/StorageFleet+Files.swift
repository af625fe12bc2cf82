import BorealisFileMetadataStore
import BorealisMetadataStore
import BorealisCore
import BorealisDirectoryBackupSink
import BorealisFileStorageBackend
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageFleet
import BorealisStorageNode
import BorealisSystem

extension StorageFleet {
  /// Starts storage nodes in files, with one subdirectory for each node and the volume's metadata beside them.
  ///
  /// The first call creates the volume's identity, and later calls open the existing nodes. A node whose directory has
  /// disappeared stays stopped, because it has lost data that it acknowledged; `startFailure(of:)` reports this. If
  /// there is a spare, it replaces the node.
  ///
  /// - Throws: `.locked` if another process is using the directory, `.cannotOpen` or `.noSpace`.
  public static func files(
    at directory: String, policy: any ReplicationPolicy = .standard, spares: Int = 0,
    configuration: StorageNodeConfiguration = StorageNodeConfiguration()
  ) throws(StorageBackendError) -> StorageFleet {
    let path = { @Sendable (place: NodePlacement) in "\(directory)/zone-\(place.zone)/node-\(place.node.value)" }
    let fleet = try withMetadata(
      in: directory, topology: topology(for: policy, spares: spares), configuration: configuration, marksNodes: true
    ) { (placement) throws(StorageBackendError) in
      let isKnown = FleetIdentity.isFormatted(placement.node, in: directory)
      let backend = try FileStorageBackend(
        directory: path(placement),
        options: FileStorageOptions(creation: isKnown ? .mustExist : .createIfMissing))
      if !isKnown { try FleetIdentity.setFormatted(placement.node, in: directory) }
      return backend
    }
    fleet.diskSize.current = { DirectoryBackupSink.bytesOfDisk(at: path($0)) }
    fleet.sectorSize.current = { FileStorageBackend.directAlignment(of: path($0) + "/log") }
    fleet.diskIdentity.current = { Files.device(of: path($0)) }
    return fleet
  }

  /// Starts nodes whose volume keeps its identity and metadata in files in `directory`.
  ///
  /// While the nodes run, the fleet restores those files if they are deleted. With `marksNodes`, it also restores the
  /// marker files that record which nodes have ever had a data directory.
  static func withMetadata(
    in directory: String, topology: [NodePlacement], configuration: StorageNodeConfiguration, marksNodes: Bool,
    openBackend: @escaping OpenBackend
  ) throws(StorageBackendError) -> StorageFleet {
    let metadataStore = FileMetadataStore(directory: directory)
    let identity = try FleetIdentity.loadOrCreate(in: directory) { () throws(StorageBackendError) -> VolumeID? in
      do throws(MetadataStoreError) { return try metadataStore.load()?.volume } catch {
        throw StorageBackendError(
          .cannotOpen, operation: "open", file: nil,
          detail: "\(directory)/volume.id is missing, and the volume's metadata cannot be read: \(error.detail)",
          advice: error.advice ?? "make volume.meta readable, or restore it from a copy")
      }
    }
    let fleet = try StorageFleet(
      volume: identity, topology: topology, metadataStore: metadataStore, configuration: configuration,
      openBackend: openBackend)
    fleet.saveLostCommits(in: directory)
    let place = FleetIdentity.absolutePath(directory)
    fleet.require(FleetIdentity.requiredFiles(identity, metadataStore, in: place))
    // The nodes that have run at any time since this call, including those that are now down.
    let known = Guarded<[NodeID]>([])
    fleet.keepFiles { [weak fleet] in
      guard let fleet else { return [] }
      let nodes = known.withLock { known in
        for node in fleet.topology.map(\.node) where !known.contains(node) && fleet.host(node) != nil {
          known.append(node)
        }
        return known
      }
      return FleetIdentity.keep(identity, marksNodes ? nodes : [], metadataStore, in: place)
    }
    return fleet
  }
}
