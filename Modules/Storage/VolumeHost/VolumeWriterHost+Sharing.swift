import BorealisCore
import BorealisVolume

// Sharing the page cache with a database server. The members of `VolumeWriter` with the same names document these.
extension VolumeWriterHost {
  package var frameMemory: (any FrameMemory)? { driver.withWriter { $0.frameMemory } }
  package var allocatedCacheBytes: Int { driver.withWriter { $0.allocatedCacheBytes } }
  package var sharedCacheBytes: Int { driver.withWriter { $0.sharedCacheBytes } }
  package var freeCacheBytes: Int { driver.withWriter { $0.freeCacheBytes } }

  /// Shares the cache unless the volume inherits pages.
  ///
  /// Inherited pages never enter the cache, and a write to one can need a new extent for its ownership bit. An
  /// inheritance begins only on a newly opened volume, before it is mounted.
  package func shareCache(in memory: any FrameMemory, _ directory: any FrameDirectory) -> Bool {
    inheritedReader == nil && driver.withWriter { $0.shareCache(in: memory, directory) }
  }
  package func compactCache() { if driver.withWriter({ $0.compactCache() }) { driver.trimCache() } }
  package func publish(from first: PageID, matching bytes: UnsafeRawBufferPointer) {
    driver.withWriter { $0.publish(from: first, matching: bytes) }
  }
  package func publishUntouched(from first: PageID, count: Int) {
    driver.withWriter { $0.publishUntouched(from: first, count: count) }
  }
}
