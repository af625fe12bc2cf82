import BorealisFileMetadataStore
import BorealisMetadataStore
import BorealisCore
import BorealisFileStorageBackend
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageFleet
import BorealisStorageNode
import BorealisSystem

extension StorageFleet {
  /// Nodes on files: one directory for each node under `directory`, with the volume's metadata beside them.
  ///
  /// The same call opens what is there already. The volume's identity is made at the first call and kept. A node whose
  /// directory has vanished since has lost its disk: it stays stopped (`startFailure(of:)` says so), because under its
  /// old number it would be believed to remember what it had acknowledged; a spare takes its place.
  ///
  /// - Throws: `.locked` where another process has the directory, `.cannotOpen`, `.noSpace`.
  public static func files(
    at directory: String, policy: any ReplicationPolicy = AuroraPolicy(), spares: Int = 0,
    configuration: StorageNodeConfiguration = StorageNodeConfiguration()
  ) throws(StorageBackendError) -> StorageFleet {
    let metadataStore = FileMetadataStore(directory: directory)
    let identity = try FleetIdentity.loadOrCreate(in: directory) { (try? metadataStore.load())?.volume }
    let fleet = try StorageFleet(
      volume: identity, topology: topology(for: policy, spares: spares),
      metadataStore: metadataStore, configuration: configuration
    ) { (placement) throws(StorageBackendError) in
      let isKnown = FleetIdentity.isFormatted(placement.node, in: directory)
      let backend = try FileStorageBackend(
        directory: "\(directory)/zone-\(placement.zone)/node-\(placement.node.value)",
        options: FileStorageOptions(creation: isKnown ? .mustExist : .createIfMissing))
      if !isKnown { try FleetIdentity.setFormatted(placement.node, in: directory) }
      return backend
    }
    let place = FleetIdentity.whole(directory)
    // Those that have run, also where they are down by now.
    let known = Guarded<[NodeID]>([])
    fleet.keepFiles { [weak fleet] in
      guard let fleet else { return [] }
      let nodes = known.withLock { known in
        for node in fleet.topology.map(\.node) where !known.contains(node) && fleet.host(node) != nil {
          known.append(node)
        }
        return known
      }
      return FleetIdentity.keep(identity, nodes, metadataStore, in: place)
    }
    return fleet
  }
}
