import BorealisCore

/// What a writer or a reader has in memory, and what it has asked of storage since it began.
package struct CacheUse: Hashable, Sendable {
  /// Bytes of the pages in the cache.
  package var cachedBytes: UInt64 = 0
  /// Bytes of the distinct pages that were read in the last minutes.
  package var workingSetBytes: UInt64 = 0
  /// Pages that were read from storage.
  package var readIOs: UInt64 = 0
  /// Batches that were sent, once for each 4 KiB that they begin.
  package var writeIOs: UInt64 = 0

  package init() {}
}

extension PageReads {
  mutating func use(now: Instant) -> CacheUse {
    var use = CacheUse()
    use.cachedBytes = UInt64(cache.count * cache.pageSize)
    use.workingSetBytes = UInt64(workingSet.pages(at: now)) * UInt64(cache.pageSize)
    use.readIOs = cacheMisses + pagesAhead
    return use
  }
}

extension VolumeWriter {
  /// Gives the cache another size; where that is less, `trimCache` has to follow until it is done.
  package mutating func resizeCache(bytes: Int) { pages.resizeCache(bytes: bytes) }
  package mutating func trimCache() -> CacheTrim { pages.trimCache(head: vdl) }
  package mutating func cacheUse(now: Instant) -> CacheUse {
    var use = pages.use(now: now)
    use.writeIOs = counters.writeIOs
    return use
  }
}

extension VolumeReader {
  /// Gives the cache another size; where that is less, `trimCache` has to follow until it is done.
  package mutating func resizeCache(bytes: Int) { pages.resizeCache(bytes: bytes) }
  package mutating func trimCache() -> CacheTrim { pages.trimCache(head: appliedVDL) }
  package mutating func cacheUse(now: Instant) -> CacheUse { pages.use(now: now) }
}
