import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode

// The tests of the stores have no node that makes read jobs: the stores read their disk at once.

extension PageStore {
  func read(
    _ group: ProtectionGroupID, _ page: PageID, atOrBelow bound: LSN, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StoreReadError) -> StoredPage? {
    var none = FetchedBytes(room: 0)
    return try read(group, page, atOrBelow: bound, into: buffer, from: &none)
  }
  func scrub(_ cursor: inout Int) throws(StorageBackendError) -> ScrubResult {
    var none = FetchedBytes(room: 0)
    return try scrub(&cursor, from: &none)
  }
}

extension LogStore {
  mutating func read(_ entry: RecordEntry, into buffer: inout [UInt8]) throws(StoreReadError) {
    var none = FetchedBytes(room: 0)
    try read(entry, into: &buffer, from: &none)
  }
}
