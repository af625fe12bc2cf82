import Borealis
import Foundation
import Synchronization

/// A disk that does something of the test's before each read, of which it is told file and offset.
///
/// As one on files it is closed when the last read has ended.
final class HookedBackend: WrappingStorageBackend {
  let base: any StorageBackend
  private let onRead: @Sendable (StorageFile, UInt64) -> Void
  private let reading = Atomic(0)

  init(_ base: any StorageBackend, onRead: @escaping @Sendable (StorageFile, UInt64) -> Void) {
    self.base = base
    self.onRead = onRead
  }
  func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) {
    reading.add(1, ordering: .sequentiallyConsistent)
    defer { reading.subtract(1, ordering: .sequentiallyConsistent) }
    onRead(file, offset)
    try base.read(file, at: offset, into: buffer)
  }
  func close() {
    while reading.load(ordering: .sequentiallyConsistent) > 0 { usleep(1000) }
    base.close()
  }
}
