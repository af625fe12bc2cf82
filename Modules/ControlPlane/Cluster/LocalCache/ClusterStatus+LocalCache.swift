import BorealisInstanceHost
import BorealisVolume

extension ClusterStatus {
  /// The cache that an instance keeps on a local disk; the counters start again when it attaches to a new writer.
  public struct LocalCacheStatus: Sendable, Codable, Hashable {
    /// The size of the pages that it holds.
    public var bytes: UInt64
    /// The disk space that it takes.
    public var diskBytes: UInt64
    /// The number of page reads that it has served.
    public var hits: UInt64
    /// The page reads that it has served during the last second.
    public var hitsPerSecond: Double
    /// The pages that the instance has read from the storage nodes during the last second.
    public var missesPerSecond: Double
    /// The number of pages that could not be written or read, or that were damaged; the storage nodes served them.
    public var errors: UInt64
    /// The part of the pages, from 0 to 100, that the storage nodes serve because they are faster than the disk.
    public var bypassedPercent: Int
  }
}

extension LoadMeter {
  /// The state of the local cache at the last reading, or nil if the instance has none.
  var localCache: ClusterStatus.LocalCacheStatus? {
    guard let last, last.hasLocalCache else { return nil }
    let use: LocalCacheUse = last.cache.local
    return ClusterStatus.LocalCacheStatus(
      bytes: use.cachedBytes, diskBytes: use.diskBytes, hits: use.hits, hitsPerSecond: rate(\.cache.local.hits),
      missesPerSecond: rate(\.cache.readIOs), errors: use.errors, bypassedPercent: use.bypassedPercent)
  }
}
