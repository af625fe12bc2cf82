import BorealisCore

/// The page cache of a stopped writer, which the next writer in the same process can reuse.
///
/// After a failover within one process, this cache is used instead of the promoted reader's. Unlike the reader's cache,
/// it holds the pages that the write workload uses. It also reflects every record that was issued, whereas a reader may
/// not have received the last ones. A cached page is current unless it was changed above the recovered VDL or another
/// writer has changed the volume since.
package struct SurvivingCache: ~Copyable, Sendable {
  var cache: PageCache
  /// The last LSN that the writer issued; if recovery retains a later record, another writer has changed the volume.
  let lastRecord: LSN
}

extension VolumeWriter {
  /// Fences this writer permanently, and returns its cache for the writer of a later epoch.
  package mutating func surrenderCache(to successor: VolumeEpoch, into e: inout VolumeEffects) -> SurvivingCache {
    becomeFenced(by: successor, into: &e)
    return SurvivingCache(cache: pages.takeCache(), lastRecord: lastRecord)
  }

  /// Returns the cache for a new writer, which contains the valid pages of `surviving`.
  ///
  /// If the surviving cache is larger than the configured size, the caller must trim it.
  static func cache(
    _ surviving: consuming SurvivingCache?, _ configuration: VolumeWriterConfiguration, _ opened: OpenedVolume
  ) -> PageCache {
    let (bytes, pageSize) = (configuration.cacheBytes, configuration.pageSize)
    guard let surviving, surviving.cache.pageSize == pageSize,
      surviving.lastRecord >= opened.lastRecord || configuration.plantedBug == .keepCacheOfOlderWriter
    else { return PageCache(pageSize: pageSize, bytes: bytes, limits: configuration.limits) }
    var cache = surviving.cache
    cache.removeAll(after: configuration.plantedBug == .keepCacheAboveVDL ? .max : opened.vdl)
    cache.resize(bytes: bytes)
    return cache
  }
}
