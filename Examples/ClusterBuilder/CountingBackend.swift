import Borealis
import Synchronization

/// The number of syncs of all storage nodes.
final class SyncCounter: Sendable {
  let count = Atomic(0)
}

/// The custom backend of this example, which stores files and counts its syncs.
///
/// Examples/StoragePlugin shows a complete plugin with its conformance test.
struct CountingBackend: WrappingStorageBackend {
  let base: any StorageBackend
  let syncs: SyncCounter

  init(directory: String, syncs: SyncCounter) throws {
    base = try FileStorageBackend(directory: directory)
    self.syncs = syncs
  }

  func sync(_ file: StorageFile) throws(StorageBackendError) {
    syncs.count.add(1, ordering: .relaxed)
    try base.sync(file)
  }
}
