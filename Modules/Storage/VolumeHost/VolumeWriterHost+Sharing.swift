import BorealisCore
import BorealisVolume

// Sharing the page cache with a database server. The members of `VolumeWriter` with the same names document these.
extension VolumeWriterHost {
  package var frameMemory: (any FrameMemory)? { driver.withWriter { $0.frameMemory } }
  package var allocatedCacheBytes: Int { driver.withWriter { $0.allocatedCacheBytes } }
  package var freeCacheBytes: Int { driver.withWriter { $0.freeCacheBytes } }

  package func shareCache(in memory: any FrameMemory, _ directory: any FrameDirectory) -> Bool {
    driver.withWriter { $0.shareCache(in: memory, directory) }
  }
  package func publish(from first: PageID, matching bytes: UnsafeRawBufferPointer) {
    driver.withWriter { $0.publish(from: first, matching: bytes) }
  }
}
