import BorealisComputeEngine
import BorealisCore
import BorealisReplicationPolicy
import BorealisStorageFleet
import BorealisSystem

extension ClusterConfiguration {
  /// Returns `features` with a measurement of the space on the storage nodes' disks, if their location is known.
  func features(on fleet: StorageFleet) -> EngineFeatures {
    var features: EngineFeatures = self.features
    let unknown: (total: ByteCount, free: ByteCount) = (.tebibytes(1), .tebibytes(1))
    if let remote = fleet.remote {
      features.storageSpace = { remote.diskSpace ?? unknown }
    } else if storage.place.isInFiles {
      features.storageSpace = { [path = storage.place.name, copies = UInt64(storage.replication.copies)] in
        var disk: statvfs = statvfs()
        guard statvfs(path, &disk) == 0, disk.f_blocks > 0 else { return unknown }
        let unit: UInt64 = UInt64(disk.f_frsize)
        return (ByteCount(UInt64(disk.f_blocks) * unit / copies), ByteCount(UInt64(disk.f_bavail) * unit / copies))
      }
    }
    return features
  }
}
