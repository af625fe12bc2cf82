import BorealisCore
import BorealisVolume
import BorealisVolumeHost

// Volumes on nodes that run in this process.
extension Volume {
  /// Creates the volume on `fleet` and opens it, as `create(on:options:timeoutMilliseconds:)` does with its access.
  public static func create(
    on fleet: StorageFleet, options: VolumeOptions = VolumeOptions(), timeoutMilliseconds: UInt64 = 30_000
  ) throws(VolumeError) -> Volume {
    try create(on: fleet.access, options: options, timeoutMilliseconds: timeoutMilliseconds)
  }
  /// Opens the volume on `fleet`, as `open(on:options:succeeding:lost:timeoutMilliseconds:)` does with its access.
  public static func open(
    on fleet: StorageFleet, options: VolumeOptions = VolumeOptions(), succeeding former: Volume? = nil,
    lost: [NodeID] = [], timeoutMilliseconds: UInt64 = 30_000
  ) throws(VolumeError) -> Volume {
    try open(
      on: fleet.access, options: options, succeeding: former, lost: lost, timeoutMilliseconds: timeoutMilliseconds)
  }
}
