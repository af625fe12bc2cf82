import BorealisCore

/// The page cache of a writer that has ended, for the next one of the same process.
///
/// A promoted reader could keep its own pages. The last writer's are worth more: they are those that its successor's
/// engine asks for first, and no record can be missing in them (protocol §10). Each page is as of its own last
/// change; so it is the newest version unless it was changed after the VDL at which the volume is opened again, or by
/// somebody else.
public struct SurvivingCache: ~Copyable, Sendable {
  var cache: PageCache
  /// The last record that the writer issued: a volume that keeps later ones was changed by others since.
  let lastRecord: LSN
}

extension VolumeWriter {
  /// Gives the cache up to the writer of a later epoch; this one is fenced, and can do nothing any more.
  public mutating func surrenderCache(to successor: VolumeEpoch, into e: inout VolumeEffects) -> SurvivingCache {
    becomeFenced(by: successor, into: &e)
    return SurvivingCache(cache: pages.takeCache(), lastRecord: lastRecord)
  }

  /// The cache of a writer that begins.
  ///
  /// One that was larger is still to be trimmed.
  static func cache(
    _ surviving: consuming SurvivingCache?, _ configuration: VolumeWriterConfiguration, _ opened: OpenedVolume
  ) -> PageCache {
    let (bytes, pageSize) = (configuration.cacheBytes, configuration.pageSize)
    guard let surviving, surviving.cache.pageSize == pageSize,
      surviving.lastRecord >= opened.lastRecord || configuration.plantedBug == .keepCacheOfOlderWriter
    else { return PageCache(pageSize: pageSize, bytes: bytes) }
    var cache = surviving.cache
    cache.removeAll(after: configuration.plantedBug == .keepCacheAboveVDL ? .max : opened.vdl)
    cache.resize(bytes: bytes)
    return cache
  }
}
