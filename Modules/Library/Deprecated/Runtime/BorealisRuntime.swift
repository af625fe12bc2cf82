// This module re-exports the modules into which it was split, and keeps former names, so that existing programs
// compile.
import BorealisCore
import BorealisMetadataStore
import BorealisReplicationPolicy
import BorealisStorageBackend
@_exported public import BorealisStorageFleet
import BorealisStorageNode
@_exported public import BorealisStorageNodeHost
@_exported public import BorealisVolumeHost

/// The former name of `VolumeReaderHost`.
@available(*, deprecated, renamed: "VolumeReaderHost")
public typealias VolumeReaderInstance = VolumeReaderHost

extension StorageFleet {
  /// The former name of `metadataStore`.
  @available(*, deprecated, renamed: "metadataStore")
  public var coordinator: any MetadataStore { metadataStore }

  /// The former spelling of `init(volume:topology:metadataStore:configuration:openBackend:)`.
  @available(*, deprecated, renamed: "init(volume:topology:metadataStore:configuration:openBackend:)")
  public convenience init(
    volume: VolumeID, topology: [NodePlacement], coordinator: any MetadataStore,
    configuration: StorageNodeConfiguration = StorageNodeConfiguration(), openBackend: @escaping OpenBackend
  ) throws(StorageBackendError) {
    try self.init(
      volume: volume, topology: topology, metadataStore: coordinator, configuration: configuration,
      openBackend: openBackend)
  }
}
