import BorealisCore

/// A simulated metadata store that issues volume epochs by compare-and-swap.
///
/// The simulator injects two faults: it makes the store unavailable, and it reverts the store to an older epoch.
struct MetadataService {
  private(set) var epoch = VolumeEpoch.zero
  /// The highest epoch that was ever given out.
  private(set) var highest = VolumeEpoch.zero
  var isAvailable = true
  /// Whether any writer has finished opening the volume.
  var isCreated = false
  /// The nodes that an operator has declared lost.
  var declared: [NodeID] = []

  /// Advances the epoch past `from` and to at least `atLeast`, as the first step of a recovery.
  ///
  /// Returns nil if the store is unavailable or its epoch is no longer `from`.
  mutating func advance(from: VolumeEpoch, atLeast: VolumeEpoch) -> VolumeEpoch? {
    guard isAvailable, epoch == from else { return nil }
    epoch = max(from.next, atLeast)
    highest = max(highest, epoch)
    return epoch
  }

  /// Reverts the epoch by `count`.
  mutating func forget(_ count: UInt32) { epoch = VolumeEpoch(epoch.value - min(epoch.value, count)) }
}
