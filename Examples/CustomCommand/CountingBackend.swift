import Borealis
import Foundation
import Synchronization

/// Stores a node's data in files, and records in the file `syncs` how often it has synced them before it was closed.
final class CountingBackend: WrappingStorageBackend {
  let base: any StorageBackend
  private let directory: String
  private let syncs: Atomic<Int> = Atomic(0)

  init(directory: String) throws {
    self.directory = directory
    base = try FileStorageBackend(directory: directory)
  }

  func sync(_ file: StorageFile) throws(StorageBackendError) {
    syncs.add(1, ordering: .relaxed)
    try base.sync(file)
  }
  func close() {
    // The count is only informational, so an error is ignored.
    try? "\(syncs.load(ordering: .relaxed))\n".write(toFile: directory + "/syncs", atomically: true, encoding: .utf8)
    base.close()
  }
}
