import BorealisCore

/// A change of a volume's metadata.
///
/// A store computes the result with `applied(to:in:)`, and stores it atomically.
public enum MetadataChange: Sendable {
  /// Records a new volume.
  ///
  /// It replaces a volume whose creation is unfinished, and then increments the epoch, so that the earlier creator's
  /// `finish` fails.
  case create(VolumeMetadata)
  /// Marks the volume's creation as finished, provided that the volume still has this epoch.
  case finish(VolumeEpoch)
  /// Advances the epoch, provided that it is still `from`, to the next one or to `atLeast` if that is higher.
  case advance(from: VolumeEpoch, atLeast: VolumeEpoch)
  /// Raises the format level, and never lowers it.
  case raise(formatLevel: Int)
  /// Adds nodes to those that have been declared lost.
  case exclude([NodeID])

  /// The largest record that every release reads completely from a file.
  private static let recordBytesMax: Int = 4096

  /// Returns the metadata after this change; `place` is the store's location for error messages.
  public func applied(to current: VolumeMetadata?, in place: String) throws(MetadataStoreError) -> VolumeMetadata {
    switch self {
    case .create(var new):
      guard current?.isBeingCreated ?? true else {
        throw MetadataStoreError(.conflict, "a volume already exists in \(place); open it instead")
      }
      new.epoch = current?.epoch.next ?? new.epoch
      return new
    case .finish(let epoch):
      var new = try Self.metadata(current, at: epoch, in: place)
      guard new.isBeingCreated else { throw MetadataStoreError(.conflict, "the volume has already been created") }
      new.isBeingCreated = false
      return new
    case .advance(let from, let atLeast):
      var new = try Self.metadata(current, at: from, in: place)
      new.epoch = max(from.next, atLeast)
      return new
    case .raise(let level):
      var new = try Self.metadata(current, at: current?.epoch ?? .zero, in: place)
      new.formatLevel = max(new.formatLevel, level)
      return new
    case .exclude(let nodes):
      var new = try Self.metadata(current, at: current?.epoch ?? .zero, in: place)
      new.lostNodes = Set(new.lostNodes + nodes).sorted()
      // The margin leaves space for a longer epoch.
      guard new.record.text.utf8.count + 16 <= Self.recordBytesMax else {
        throw MetadataStoreError(
          .unavailable, "\(place) cannot list \(new.lostNodes.count) lost storage nodes",
          advice: "restore the cluster from its backup")
      }
      return new
    }
  }

  private static func metadata(
    _ current: VolumeMetadata?, at epoch: VolumeEpoch, in place: String
  ) throws(MetadataStoreError) -> VolumeMetadata {
    guard let current else { throw MetadataStoreError(.notFound, "there is no volume in \(place)") }
    guard current.epoch == epoch else {
      throw MetadataStoreError(
        .conflict, "the epoch is \(current.epoch), not \(epoch): another process has opened the volume")
    }
    return current
  }
}
