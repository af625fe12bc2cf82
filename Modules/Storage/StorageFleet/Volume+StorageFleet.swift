import BorealisCore
import BorealisVolume
import BorealisVolumeHost

// Volumes on nodes that run in this process.
extension Volume {
  /// Creates a volume on `fleet` and opens it, like `create(on:options:timeoutMilliseconds:)` with `fleet.access`.
  public static func create(
    on fleet: StorageFleet, options: VolumeOptions = VolumeOptions(), timeoutMilliseconds: UInt64 = 30_000
  ) throws(VolumeError) -> Volume {
    try create(on: fleet.access, options: options, timeoutMilliseconds: timeoutMilliseconds)
  }
  /// Opens the volume on `fleet`, like `open(on:options:succeeding:lost:timeoutMilliseconds:)` with `fleet.access`.
  public static func open(
    on fleet: StorageFleet, options: VolumeOptions = VolumeOptions(), succeeding former: Volume? = nil,
    lost: [NodeID] = [], timeoutMilliseconds: UInt64 = 30_000
  ) throws(VolumeError) -> Volume {
    try open(
      on: fleet.access, options: options, succeeding: former, lost: lost, timeoutMilliseconds: timeoutMilliseconds)
  }
}
