import BorealisCore

/// The changes of a volume's metadata, with the rules that all stores share; a store makes each one atomic.
package enum MetadataChange: Sendable {
  case create(VolumeMetadata)
  case finish(VolumeEpoch)
  case advance(from: VolumeEpoch, atLeast: VolumeEpoch)

  /// What the store has afterwards.
  package func applied(to current: VolumeMetadata?) throws(MetadataStoreError) -> VolumeMetadata {
    switch self {
    case .create(var new):
      guard current?.isBeingCreated ?? true else {
        throw MetadataStoreError(.conflict, "the volume exists already; open it instead")
      }
      new.epoch = current?.epoch.next ?? new.epoch
      return new
    case .finish(let epoch):
      guard var new = current, new.epoch == epoch, new.isBeingCreated else {
        throw MetadataStoreError(.conflict, "the epoch is no longer \(epoch): somebody else has the volume")
      }
      new.isBeingCreated = false
      return new
    case .advance(let from, let atLeast):
      guard var new = current else { throw MetadataStoreError(.notFound, "no volume was created here") }
      guard new.epoch == from else {
        throw MetadataStoreError(.conflict, "the epoch is no longer \(from); load it again")
      }
      new.epoch = max(from.next, atLeast)
      return new
    }
  }
}
