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
  public func create(_ new: VolumeMetadata) throws(MetadataStoreError) {
    let done = metadata.withLock { current in
      if let current, !current.isBeingCreated { return false }
      let epoch = current?.epoch.next ?? new.epoch
      current = new
      current?.epoch = epoch
      return true
    }
    if !done { throw MetadataStoreError(.conflict, "the volume exists already; open it instead") }
  }

  /// Ends the creation.
  public func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) {
    let done = metadata.withLock { current in
      guard current?.epoch == epoch, current?.isBeingCreated == true else { return false }
      current?.isBeingCreated = false
      return true
    }
    if !done { throw MetadataStoreError(.conflict, "the epoch is no longer \(epoch): somebody else has the volume") }
  }

  /// Compare-and-swap of the epoch.
  public func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    try advanceEpoch(from: from, atLeast: .zero)
  }

  /// The same in one step, to an epoch that is not below `atLeast`.
  public func advanceEpoch(from: VolumeEpoch, atLeast: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
    let result: Result<VolumeEpoch, MetadataStoreError> = metadata.withLock { current in
      guard current != nil else { return .failure(MetadataStoreError(.notFound, "no volume was created here")) }
      guard current?.epoch == from else {
        return .failure(MetadataStoreError(.conflict, "the epoch is no longer \(from); load it again"))
      }
      let epoch = max(from.next, atLeast)
      current?.epoch = epoch
      return .success(epoch)
    }
    return try result.get()
  }
}
