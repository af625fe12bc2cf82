import BorealisCore

/// The cache usage of a writer or a reader, and the storage I/O that it has performed since it started.
package struct CacheUse: Hashable, Sendable {
  /// Bytes of the pages in the cache, including the free frames of a shared cache.
  package var cachedBytes: UInt64 = 0
  /// The estimated size of the distinct pages that were read in the last five to six minutes.
  package var workingSetBytes: UInt64 = 0
  /// The number of pages that were read from storage.
  package var readIOs: UInt64 = 0
  /// The number of write I/Os, counted as one for every 4 KiB of each batch that was sent, rounded up for each batch.
  package var writeIOs: UInt64 = 0
  package var local: LocalCacheUse = LocalCacheUse()

  package init() {}
}

extension PageReads {
  mutating func use(now: Instant) -> CacheUse {
    cache.noteSharedReads(in: &workingSet)
    local.noteSharedReads(in: &workingSet)
    var use = CacheUse()
    use.local = local.use
    use.cachedBytes = UInt64((cache.memory == nil ? cache.count : cache.frameCount) * cache.pageSize)
    use.workingSetBytes = UInt64(workingSet.pages(at: now)) * UInt64(cache.pageSize)
    use.readIOs = cacheMisses + pagesAhead - joinedReads
    return use
  }
}

extension VolumeWriter {
  /// Changes the cache size.
  ///
  /// After a reduction, the caller must call `trimCache` until it returns `.done`.
  package mutating func resizeCache(bytes: Int) { pages.resizeCache(bytes: bytes) }
  package mutating func trimCache() -> CacheTrim { pages.trimCache(head: vdl) }
  package mutating func cacheUse(now: Instant) -> CacheUse {
    var use = pages.use(now: now)
    use.writeIOs = counters.writeIOs
    return use
  }
}

extension VolumeReader {
  /// Changes the cache size.
  ///
  /// After a reduction, the caller must call `trimCache` until it returns `.done`.
  package mutating func resizeCache(bytes: Int) { pages.resizeCache(bytes: bytes) }
  package mutating func trimCache() -> CacheTrim { pages.trimCache(head: appliedVDL) }
  package mutating func cacheUse(now: Instant) -> CacheUse { pages.use(now: now) }
}
