import BorealisCore

/// Memory for the frames of a page cache, which other processes can read but not change.
package protocol FrameMemory: AnyObject, Sendable {
  /// The address range of all frames, which takes memory only where it has been written.
  var bytes: UnsafeMutableRawBufferPointer { get }
  /// Returns the memory from `offset` on to the system.
  func release(from offset: Int)
}

/// The index in which other processes find the *published* frames of a page cache.
///
/// The cache withdraws a frame before it changes or reuses it. All calls are made under the writer's lock.
package protocol FrameDirectory: AnyObject, Sendable {
  /// Publishes a frame if its `contents` equal `expected`; a process that copies it must verify the CRC32C `checksum`.
  func publish(
    _ frame: Int, as page: PageID, checksum: UInt32, if contents: UnsafeRawBufferPointer,
    equal expected: UnsafeRawBufferPointer)
  /// Invalidates the copies of a frame that are in progress, and prevents further ones.
  func withdraw(_ frame: Int)
  /// Returns whether another process has read a frame since the last call for the same purpose, which is only a hint.
  func takeReference(_ frame: Int, for purpose: FrameReference) -> Bool
  /// Withdraws all frames permanently.
  func close()
}

/// A purpose for which the reads of other processes are tracked.
package enum FrameReference: UInt8, Sendable {
  case eviction = 1
  case workingSet = 2
}

extension VolumeWriter {
  /// The shared memory that holds the cache, which can stem from an earlier mount or an earlier writer.
  package var frameMemory: (any FrameMemory)? { pages.cache.memory }
  /// The memory of the cache's frames, including those that are free.
  package var allocatedCacheBytes: Int { pages.cache.frameCount * configuration.pageSize }
  /// The size up to which the cache may grow if it is in shared memory, and otherwise 0.
  package var sharedCacheBytes: Int { frameMemory == nil ? 0 : pages.cache.capacity * configuration.pageSize }
  /// The bytes that the cache can take before it evicts pages.
  package var freeCacheBytes: Int { max(0, pages.cache.capacity - pages.cache.count) * configuration.pageSize }

  /// Moves the cache into `memory` and replaces its directory, or returns false if that is not possible.
  package mutating func shareCache(in memory: any FrameMemory, _ directory: any FrameDirectory) -> Bool {
    pages.cache.withdrawsChangedFrames = configuration.plantedBug != .changePublishedFrame
    return isOpen && pages.cache.share(in: memory, directory)
  }
  /// Starts to release the free frames of a shared cache if there are many, and returns whether to call `trimCache`.
  package mutating func compactCache() -> Bool {
    pages.cache.beginCompaction(spare: configuration.limits.compactionSpareBytes / configuration.pageSize)
  }
  /// Publishes the consecutive pages from `first` on that are cached with the contents in `bytes`.
  ///
  /// The comparison excludes a page that has changed since the caller read or wrote it. A published page has a mapped
  /// extent, and its volume inherits no pages, so a write to it cannot fail because the volume is full.
  package mutating func publish(from first: PageID, matching bytes: UnsafeRawBufferPointer) {
    let size = configuration.pageSize
    for number in 0..<bytes.count / size {
      let page = PageID(object: first.object, index: first.index + UInt64(number))
      guard let entry = catalog.entry(of: page), catalog.entries[entry].state == .live else { continue }
      pages.cache.publish(page, matching: UnsafeRawBufferPointer(rebasing: bytes[(number * size)...].prefix(size)))
    }
  }
  /// Caches and publishes up to `count` pages from `first` on, for as long as they have never been written.
  package mutating func publishUntouched(from first: PageID, count: Int) {
    guard isOpen, !isFenced else { return }
    for number in 0..<count {
      let page = PageID(object: first.object, index: first.index + UInt64(number))
      guard let entry = catalog.entry(of: page), catalog.entries[entry].state == .live,
        catalog.isUntouched(page, entry: entry) || configuration.plantedBug == .publishEvictedPageAsZeros,
        let frame = pages.cache.find(page) ?? cacheZeros(for: page)
      else { return }
      pages.cache.publish(page, matching: pages.cache.contents(frame))
    }
  }
}
