import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode

// The tests of the stores have no node that makes read jobs: the stores read their disk at once.

extension PageStore {
  func read(
    _ group: ProtectionGroupID, _ page: PageID, atOrBelow bound: LSN, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StoreReadError) -> StoredPage? {
    var none = FetchedBytes(budget: 0)
    return try read(group, page, atOrBelow: bound, into: buffer, from: &none)
  }
  func scrub(_ cursor: inout Int) throws(StorageBackendError) -> ScrubResult {
    var none = FetchedBytes(budget: 0)
    return try scrub(&cursor, from: &none)
  }
}

extension LogStore {
  mutating func read(_ entry: RecordEntry, into buffer: inout [UInt8]) throws(StoreReadError) {
    var none = FetchedBytes(budget: 0)
    try read(entry, into: &buffer, from: &none)
  }
  mutating func contains(_ group: ProtectionGroupID, _ lsn: LSN) throws(StorageBackendError) -> Bool {
    var none = FetchedBytes(budget: 0)
    return try contains(group, lsn, from: &none)
  }
  mutating func records(
    of group: ProtectionGroupID, after: LSN, through: LSN, limit: Int, into entries: inout [RecordEntry]
  ) throws(StorageBackendError) {
    var none = FetchedBytes(budget: 0)
    try records(of: group, after: after, through: through, limit: limit, into: &entries, from: &none)
  }
  mutating func records(
    of group: ProtectionGroupID, page: PageID, after: LSN, through: LSN, into entries: inout [RecordEntry]
  ) throws(StorageBackendError) {
    var none = FetchedBytes(budget: 0)
    try records(of: group, page: page, after: after, through: through, into: &entries, from: &none)
  }
  mutating func last(of group: ProtectionGroupID, atOrBelow lsn: LSN) throws(StorageBackendError) -> RecordEntry? {
    var none = FetchedBytes(budget: 0)
    return try last(of: group, atOrBelow: lsn, from: &none)
  }
  mutating func nextPage(
    ofChunk sequence: UInt64, cursor: inout Int, into entries: inout [RecordEntry]
  ) throws(StorageBackendError) -> Bool {
    var none = FetchedBytes(budget: 0)
    return try nextPage(ofChunk: sequence, cursor: &cursor, into: &entries, from: &none)
  }
}
