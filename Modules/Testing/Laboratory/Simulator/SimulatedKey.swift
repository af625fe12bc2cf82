import Borealis
import BorealisEncryption
import BorealisSimulation

/// The key of simulated disks, which exist only in memory, so that their data keys need no protection.
struct SimulatedKey: KeyProvider {
  let name: String = "simulator"
  func wrap(_ dataKey: [UInt8]) -> [UInt8] { dataKey.map { ~$0 } }
  func unwrap(_ wrappedKey: [UInt8]) -> [UInt8] { wrappedKey.map { ~$0 } }

  /// Encrypts a simulated disk with the production code, on which the simulator's own module does not depend.
  static let encryption: DiskEncryption = { disk throws(StorageBackendError) in
    try EncryptedStorageBackend(disk, key: SimulatedKey())
  }
}
