import BorealisCore

/// The metadata service: hands out volume epochs by compare-and-swap, may be away, and may answer from an older state.
struct MetadataService {
  private(set) var epoch = VolumeEpoch.zero
  /// The highest epoch that was ever given out.
  private(set) var highest = VolumeEpoch.zero
  /// Whether it answers.
  var isAvailable = true
  /// Whether the volume has been created (some opening of it was completed).
  var isCreated = false

  /// Step 1 of recovery: `from` becomes the next epoch, not below `atLeast`; nil when somebody else was first, or when
  /// it is away.
  mutating func advance(from: VolumeEpoch, atLeast: VolumeEpoch) -> VolumeEpoch? {
    guard isAvailable, epoch == from else { return nil }
    epoch = max(from.next, atLeast)
    highest = max(highest, epoch)
    return epoch
  }

  /// Its state becomes that of `count` epochs ago.
  mutating func forget(_ count: UInt32) { epoch = VolumeEpoch(epoch.value - min(epoch.value, count)) }
}
