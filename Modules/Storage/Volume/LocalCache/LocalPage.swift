import BorealisCore

/// A page as it was when the buffer pool evicted it.
struct EvictedPage: Sendable {
  let page: PageID
  let lsn: LSN
  /// The checksum of the page's last change, so that damage in memory is also detected in the local cache.
  let checksum: UInt32
  /// Whether the page came from storage or from the local cache, as opposed to a write.
  let wasRead: Bool
}

/// A version of a page, and its location in the file of the local cache.
package struct LocalPage: Sendable, Equatable {
  package let page: PageID
  package let lsn: LSN
  package let checksum: UInt32
  /// The offset in the file, in pages.
  package let slot: Int
}

/// A page that is to be written to the file of the local cache.
package struct LocalFill: Sendable {
  package let entry: LocalPage
  let generation: UInt64
  package let bytes: [UInt8]
}

/// The verified result of reading a page from the file of the local cache.
package struct LocalRead: Sendable {
  let entry: LocalPage
  let isIntact: Bool
  /// The duration of a read that served a client, or nil if the read only supplies the old version for a write.
  let nanoseconds: UInt64?

  /// Verifies what was read; `contents` is nil if the read has failed.
  package init(of entry: LocalPage, contents: UnsafeRawBufferPointer?, nanoseconds: UInt64?) {
    (self.entry, self.nanoseconds) = (entry, nanoseconds)
    isIntact = contents.map { CRC32C.checksum($0) == entry.checksum } ?? false
  }
}

/// The size and the counters of an instance's local cache.
package struct LocalCacheUse: Hashable, Sendable {
  /// The size of the pages that the cache holds.
  package var cachedBytes: UInt64 = 0
  /// The disk space of the cache's chunks, including their empty slots.
  package var diskBytes: UInt64 = 0
  /// The number of page reads that the cache has served, including those that the server made directly.
  package var hits: UInt64 = 0
  /// The number of pages that could not be written, could not be read, or did not match their checksums.
  package var errors: UInt64 = 0
  /// The percentage of the pages whose reads go to the storage nodes, because those are faster than the local disk.
  package var bypassedPercent: Int = 0

  package init() {}
}
