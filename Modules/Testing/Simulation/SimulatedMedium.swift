import BorealisCore
import BorealisStorageBackend

/// A function that returns an encrypting backend for an empty one.
package typealias DiskEncryption = @Sendable (any StorageBackend) throws(StorageBackendError) -> any StorageBackend

/// The memory that holds the files of a simulated disk, which may be encrypted.
///
/// Faults are injected above the cipher, so its random keys cannot change the course of a run.
final class SimulatedMedium: StorageBackend {
  private let files: any StorageBackend

  init() { files = InMemoryStorageBackend() }
  init(_ encryption: DiskEncryption) throws(StorageBackendError) { files = try encryption(InMemoryStorageBackend()) }

  var freeBytes: ByteCount? { files.freeBytes }
  func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount { try files.size(of: file) }
  func read(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer)
    throws(StorageBackendError)
  {
    try files.read(file, at: offset, into: buffer)
  }
  func write(_ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(StorageBackendError) {
    try files.write(file, at: offset, bytes)
  }
  func sync(_ file: StorageFile) throws(StorageBackendError) { try files.sync(file) }
  func reserve(_ file: StorageFile, upTo size: ByteCount) throws(StorageBackendError) {
    try files.reserve(file, upTo: size)
  }
  func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) throws(StorageBackendError) {
    try files.release(file, from: offset, length: length)
  }
  func truncate(_ file: StorageFile, to size: ByteCount) throws(StorageBackendError) {
    try files.truncate(file, to: size)
  }
  func close() { files.close() }
}

extension Simulation {
  /// Returns the memory for a new disk.
  func makeMedium() -> SimulatedMedium {
    guard let world = options.world, world.isEncrypted, let encryption = world.encryption else {
      return SimulatedMedium()
    }
    do throws(StorageBackendError) { return try SimulatedMedium(encryption) } catch {
      verdicts.report(.machine, "a disk cannot be encrypted: \(error)")
      return SimulatedMedium()
    }
  }
}
