#if API
  import Borealis
  import BorealisMetrics

  extension MetricsPage.Family {
    static let localCacheBytes = Self(
      name: "borealis_local_cache_bytes", help: "The size of the pages in the instance's local cache.")
    static let localCacheDisk = Self(
      name: "borealis_local_cache_disk_bytes", help: "The disk space that the instance's local cache takes.")
    static let localCacheHits = Self(
      name: "borealis_local_cache_hits_total", kind: .counter, help: "The page reads that the local cache has served.")
    static let localCacheErrors = Self(
      name: "borealis_local_cache_errors_total", kind: .counter,
      help: "The pages that the local cache could not write or read, or found damaged.")
    static let localCacheBypassed = Self(
      name: "borealis_local_cache_bypassed_ratio",
      help: "The part of the pages that the storage nodes serve, because they are faster than the local cache.")
  }

  extension MetricsPage {
    mutating func add(_ cache: ClusterStatus.LocalCacheStatus, _ labels: Labels) {
      add(.localCacheBytes, cache.bytes, labels)
      add(.localCacheDisk, cache.diskBytes, labels)
      add(.localCacheHits, cache.hits, labels)
      add(.localCacheErrors, cache.errors, labels)
      add(.localCacheBypassed, Double(cache.bypassedPercent) / 100, labels)
    }
  }
#endif
