import BorealisCore
import BorealisStorageBackend

extension StorageBackendConformance {
  /// Checks items 13 and 14 of the `StorageBackend` contract: the calls of a scrub.
  ///
  /// The checks cannot damage a device, so they do not show whether `readFromDevice` bypasses every cache.
  static let scrub: [Check] = [
    Check(name: "13 the device has what was synced", needs: [], body: deviceReads),
    Check(name: "14 intact storage needs no repair", needs: [], body: noFalseRepair),
  ]
}

/// Writes and syncs different bytes in each file, and returns the contents of the files with some zeros after the end.
private func fill(_ backend: any StorageBackend) throws -> [(file: StorageFile, bytes: [UInt8])] {
  var generator = DeterministicGenerator(seed: 70)
  return try StorageFile.allCases.map { file in
    var bytes: [UInt8] = generator.bytes(20_000)
    try backend.put(file, at: 0, bytes)
    try backend.release(file, from: 4096, length: ByteCount(4096))
    try backend.sync(file)
    bytes.replaceSubrange(4096..<8192, with: [UInt8](repeating: 0, count: 4096))
    return (file, bytes + [UInt8](repeating: 0, count: 5000))
  }
}

private func deviceReads(_ trial: StorageTrial) throws {
  let backend: any StorageBackend = try trial.place.open()
  let device: any StorageBackend = backend.uncached
  for (file, bytes) in try fill(backend) {
    for range in [bytes.indices, 512..<4608, 4001..<9003, 19_990..<20_100, 21_000..<22_000] {
      try trial.expect(device, file, at: UInt64(range.lowerBound), is: Array(bytes[range]), "a read from the device")
    }
  }
  backend.close()
  try trial.expect(.closed, from: "a read from the device after close") { () throws(StorageBackendError) in
    _ = try device.bytes(.log, at: 0, count: 512)
  }
}

private func noFalseRepair(_ trial: StorageTrial) throws {
  let backend: any StorageBackend = try trial.place.open()
  let files: [(file: StorageFile, bytes: [UInt8])] = try fill(backend)
  let repaired: Int = try backend.repairOwnData()
  try trial.expect(repaired == 0, "\(repaired) blocks of intact storage were repaired")
  for (file, bytes) in files { try trial.expect(backend, file, at: 0, is: bytes, "after repairOwnData") }
}
