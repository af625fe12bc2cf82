import BorealisCore
import Synchronization

/// A metadata store in memory, for tests and for volumes that do not outlive their process.
public final class InMemoryMetadataStore: MetadataStore {
  private let metadata = Mutex<VolumeMetadata?>(nil)

  /// Creates an empty metadata store.
  public init() {}

  /// The metadata of the volume, or nil if there is none.
  public func load() throws(MetadataStoreError) -> VolumeMetadata? { metadata.withLock { $0 } }

  /// Records a new volume.
  public func create(_ new: VolumeMetadata) throws(MetadataStoreError) { _ = try change(.create(new)) }

  /// Marks the creation of the volume as finished.
  public func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) { _ = try change(.finish(epoch)) }

  /// Increments the epoch with a compare-and-swap.
  public func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try advanceEpoch(from: from, atLeast: .zero)
  }

  /// Advances the epoch to at least `atLeast` with one compare-and-swap.
  public func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try change(.advance(from: from, atLeast: atLeast)).epoch
  }

  /// Applies a change atomically, and returns the new metadata.
  public func change(_ change: MetadataChange) throws(MetadataStoreError) -> VolumeMetadata {
    try metadata.withLock { current throws(MetadataStoreError) in
      let new = try change.applied(to: current, in: "memory")
      current = new
      return new
    }
  }
}
