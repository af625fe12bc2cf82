import BorealisCore

/// A state machine that has a local cache, which is a writer or a reader.
///
/// After a miss of `readCached`, the driver calls `findLocal`, reads the file without holding its lock, and passes the
/// result to `finishLocalRead`. If either of those calls fails, it continues with `read`.
package protocol LocallyCaching: ~Copyable {
  /// Returns the location of a page's latest version in the local cache.
  func findLocal(_ page: PageID) -> LocalPage?
  /// Returns whether `contents` is still the page's latest version, and if so puts it into the buffer pool.
  mutating func finishLocalRead(_ read: LocalRead, _ contents: UnsafeRawBufferPointer) -> Bool
  /// Reviews how the reads are divided between the disk and the nodes; call it about four times a second.
  mutating func reviewLocalCache()
  /// Calls `body` with the index of the local cache.
  mutating func withLocalCache<T>(_ body: (inout LocalCache) -> T) -> T
}

extension VolumeWriter: LocallyCaching {
  package func findLocal(_ page: PageID) -> LocalPage? { isOpen ? pages.local.find(page) : nil }
  package mutating func finishLocalRead(_ read: LocalRead, _ contents: UnsafeRawBufferPointer) -> Bool {
    isOpen && pages.finish(read, contents, head: vdl)
  }
  package mutating func reviewLocalCache() { pages.reviewLocalCache() }
  package mutating func withLocalCache<T>(_ body: (inout LocalCache) -> T) -> T { body(&pages.local) }

  /// Returns some of the pages that a mini-transaction writes, and whose old versions only the local cache has.
  ///
  /// If the driver reads them before the commit, the changes are logged as deltas instead of images.
  package func localBases(of mtr: borrowing MiniTransaction) -> [LocalPage] {
    var bases: [LocalPage] = []
    for i in 0..<min(mtr.count, configuration.limits.runPages) where !mtr.entries[i].isDiscard {
      let page: PageID = mtr.entries[i].page
      if !pages.cache.contains(page), let base = findLocal(page), base != bases.last { bases.append(base) }
    }
    return bases
  }
}

extension VolumeReader: LocallyCaching {
  package func findLocal(_ page: PageID) -> LocalPage? { isAttached ? pages.local.find(page) : nil }
  package mutating func finishLocalRead(_ read: LocalRead, _ contents: UnsafeRawBufferPointer) -> Bool {
    isAttached && pages.finish(read, contents, head: appliedVDL)
  }
  package mutating func reviewLocalCache() { pages.reviewLocalCache() }
  package mutating func withLocalCache<T>(_ body: (inout LocalCache) -> T) -> T { body(&pages.local) }
}

extension PageReads {
  fileprivate mutating func finish(_ read: LocalRead, _ contents: UnsafeRawBufferPointer, head: LSN) -> Bool {
    guard local.confirm(read) else { return false }
    if let nanoseconds = read.nanoseconds {
      local.balance.local.add(LocalBalance.Samples(count: 1, nanoseconds: nanoseconds))
      local.hits &+= 1
      cacheHits &+= 1
    }
    let entry: LocalPage = read.entry
    // Another thread may have cached the page in the meantime, or may be fetching it.
    guard !cache.contains(entry.page), !pending.contains(entry.page),
      let frame = insert(entry.page, lsn: entry.lsn, head: head)
    else { return true }
    cache.bytes(frame).copyMemory(from: contents)
    cache.noteRead(frame, checksum: entry.checksum)
    return true
  }
  fileprivate mutating func reviewLocalCache() { cacheHits &+= local.review(fetchTime: segments.fetchTimes.take()) }
}

extension LocalCache {
  /// The maximum number of ranges in `upcoming`, which a driver without a file never takes.
  private static let upcomingMax: Int = 64

  /// Notes that a scan is about to read some pages, so that the driver can prefetch those that the file has.
  mutating func expect(_ pages: Range<PageID>) {
    guard storedPages > 0, upcoming.count < Self.upcomingMax else { return }
    for index in pages.lowerBound.index..<pages.upperBound.index {
      guard let slot = find(PageID(object: pages.lowerBound.object, index: index))?.slot else { continue }
      if let last = upcoming.last, last.upperBound == slot {
        upcoming[upcoming.count - 1] = last.lowerBound..<slot + 1
      } else {
        upcoming.append(slot..<slot + 1)
      }
    }
  }
  /// Removes and returns the ranges of slots that scans are about to read.
  package mutating func takeUpcoming() -> [Range<Int>] { exchange(&upcoming, with: []) }

  /// The size of a chunk in bytes.
  package var chunkBytes: Int { chunkPages * pageSize }
  package var use: LocalCacheUse {
    var use: LocalCacheUse = LocalCacheUse()
    (use.cachedBytes, use.diskBytes) = (UInt64(storedPages * pageSize), UInt64(chunks.count * chunkBytes))
    (use.hits, use.errors) = (hits, errors)
    use.bypassedPercent = 100 - 100 * balance.share / LocalBalance.parts
    return use
  }
}
