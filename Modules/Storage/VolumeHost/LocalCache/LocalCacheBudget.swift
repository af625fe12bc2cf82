import BorealisSystem

/// The place and the size of the local caches of a process.
package struct LocalCacheSettings: Sendable {
  /// An existing directory on the disk that is to hold the cache.
  package var directory: String
  /// The size that the caches on that disk share, or nil to derive it from the free space and the memory.
  package var bytes: UInt64?
  /// Returns the free space of that disk that is promised to others, such as a storage node; it must not block.
  package var promisedBytes: @Sendable () -> UInt64 = { 0 }

  package init(directory: String, bytes: UInt64? = nil) { (self.directory, self.bytes) = (directory, bytes) }
}

/// Divides the free space of a disk among the local caches on it.
///
/// Without a configured size, the caches hold at most as much as remains free above the reserve. They therefore shrink
/// gradually while other files grow, and the caches of several processes share a disk without knowing of each other.
enum LocalCacheBudget {
  /// The largest size without a configured one, at which the index takes about 4 % of the memory.
  static let defaultBytesMax: UInt64 = 16 * SystemInfo.memoryBytes
  /// The least growth that a cache is allowed between two reviews.
  private static let stepBytes: UInt64 = 32 << 20

  /// Returns the size of all caches together, which now take `used` bytes of a disk with `total` bytes.
  ///
  /// The reserve is a fifth of the disk. That is more than the nodes, the backup and the servers keep free, and more
  /// than the level at which `borealis check` warns.
  static func size(
    used: UInt64, free: UInt64, total: UInt64, promised: UInt64, configured: UInt64?, defaultMax: UInt64
  ) -> UInt64 {
    let usable: UInt64 = used + free - min(used + free, total / 5 + promised)
    return configured.map { min($0, usable) } ?? min(usable / 2, defaultMax)
  }
  /// Returns the limit of each cache, such that a small cache can grow at the expense of the largest ones.
  static func divide(_ size: UInt64, among used: [UInt64]) -> [UInt64] {
    var (limits, left): ([UInt64], UInt64) = (used, size)
    for (rank, i) in used.indices.sorted(by: { used[$0] < used[$1] }).enumerated() {
      limits[i] = min(used[i] + max(stepBytes, used[i] / 2), left / UInt64(used.count - rank))
      left -= limits[i]
    }
    return limits
  }
}
