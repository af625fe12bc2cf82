import BorealisCore
import Synchronization

/// Metadata in memory: for tests and for volumes that end with the process.
public final class InMemoryMetadataStore: MetadataStore {
  private let metadata = Mutex<VolumeMetadata?>(nil)

  /// Makes an empty metadata store.
  public init() {}

  /// The metadata of the volume; nil where there is none.
  public func load() throws(MetadataStoreError) -> VolumeMetadata? { metadata.withLock { $0 } }

  /// Records a new volume.
  public func create(_ new: VolumeMetadata) throws(MetadataStoreError) { _ = try change(.create(new)) }

  /// Ends the creation.
  public func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) { _ = try change(.finish(epoch)) }

  /// Compare-and-swap of the epoch.
  public func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try advanceEpoch(from: from, atLeast: .zero)
  }

  /// The same in one step, to an epoch that is not below `atLeast`.
  public func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try change(.advance(from: from, atLeast: atLeast)).epoch
  }

  private func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata {
    try metadata.withLock { current throws(MetadataStoreError) in
      let new = try change.applied(to: current, in: "memory")
      current = new
      return new
    }
  }
}
