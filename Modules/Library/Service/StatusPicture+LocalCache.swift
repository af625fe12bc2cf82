import Borealis

extension ClusterStatus {
  /// The table of the local caches in `borealis status` and `borealis top`, which is empty if there are none.
  package func localCacheLines(of name: String? = nil) -> [String] {
    let rows: [[String]] = instances.compactMap { instance -> [String]? in
      guard name ?? instance.identifier == instance.identifier, let cache = instance.load?.localCache else {
        return nil
      }
      return [
        instance.identifier, "\(ByteCount(cache.bytes))", "\(ByteCount(cache.diskBytes))", "\(cache.hits)",
        fixed(cache.hitsPerSecond, 0), fixed(cache.missesPerSecond, 0), "\(cache.bypassedPercent) %", "\(cache.errors)",
      ]
    }
    let header: [String] = ["instance", "local cache", "on disk", "hits", "hits/s", "misses/s", "bypassed", "errors"]
    return rows.isEmpty ? [] : [""] + table(header, rows)
  }
}
