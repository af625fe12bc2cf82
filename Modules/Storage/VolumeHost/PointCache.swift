import BorealisCore
import BorealisSystem
import BorealisVolume

/// A bounded cache of old page versions, keyed by page and read point.
///
/// A page at a read point is immutable, so entries need no invalidation. Those of a closed read point are no longer
/// accessed and are eventually evicted.
struct PointCache: Sendable {
  private struct Key: Hashable, Sendable {
    var page: PageID
    var point: LSN
  }
  /// An aligned range of pages that a scan fetches together.
  struct Block: Sendable {
    let indexes: Range<UInt64>
    /// The lock is held during the fetch, so that concurrent reads wait for it instead of repeating it.
    let isFetched = Guarded(false)
  }
  /// The number of misses in a block from which it and the next block count as being scanned.
  private static let scanMisses = 4
  private static let recentMax = 8

  private var images: ClockCache<Key, PageImage>
  /// The blocks in which misses have begun most recently, each with the key of its first page.
  private var recent: [(key: Key, misses: Int, block: Block)] = []
  /// The number of pages in a block.
  private let runLength: Int

  init(capacity: Int) { (images, runLength) = (ClockCache(capacity: max(8, capacity)), min(32, capacity / 4)) }

  mutating func find(_ page: PageID, at point: LSN) -> PageImage? { images.find(Key(page: page, point: point)) }
  /// Counts a miss, and returns the page's block if a scan is in progress.
  ///
  /// The order of the misses is irrelevant, because a server that prefetches makes many reads concurrently.
  mutating func noteMiss(_ page: PageID, at point: LSN) -> Block? {
    guard runLength > 1, page.index < .max / 2 else { return nil }
    let length = UInt64(runLength)
    let start = page.index - page.index % length
    let key = Key(page: PageID(object: page.object, index: start), point: point)
    if let i = recent.firstIndex(where: { $0.key == key }) {
      recent[i].misses += 1
      return recent[i].misses >= Self.scanMisses ? recent[i].block : nil
    }
    let previous = Key(page: PageID(object: page.object, index: start &- length), point: point)
    let isScan = recent.contains { $0.key == previous && $0.misses >= Self.scanMisses }
    let block = Block(indexes: start..<start + length)
    if recent.count == Self.recentMax { recent.removeFirst() }
    recent.append((key, isScan ? Self.scanMisses : 1, block))
    return isScan ? block : nil
  }
  mutating func insert(_ page: PageID, at point: LSN, _ image: PageImage) {
    images.insert(image, for: Key(page: page, point: point), isReferenced: false)
  }
}
