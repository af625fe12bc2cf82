/// The additional calls with which a scrub verifies what a restart would find on the device.
package protocol ScrubbableBackend: StorageBackend {
  /// Reads like `read`, but bypasses all caches; a change that has not been synced may be missing.
  func readFromDevice(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) throws(StorageBackendError)
  /// Verifies what the backend stores beside the node's data, and returns the number of blocks that it has rewritten.
  func repairOwnData() throws(StorageBackendError) -> Int
}

extension ScrubbableBackend {
  package func repairOwnData() throws(StorageBackendError) -> Int { 0 }
}

extension StorageBackend {
  /// The same storage with a `read` that bypasses all caches, or the backend itself if it has no such read.
  package var uncached: any StorageBackend {
    guard let device = self as? any ScrubbableBackend else { return self }
    return UncachedBackend(device: device)
  }
}

private struct UncachedBackend: WrappingStorageBackend, ScrubbableBackend {
  let device: any ScrubbableBackend
  var base: any StorageBackend { device }

  func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) { try device.readFromDevice(file, at: offset, into: buffer) }
  func readFromDevice(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) { try device.readFromDevice(file, at: offset, into: buffer) }
  func repairOwnData() throws(StorageBackendError) -> Int { try device.repairOwnData() }
}
