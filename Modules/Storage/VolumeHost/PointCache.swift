import BorealisCore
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
  private var images: ClockCache<Key, PageImage>

  /// The number of pages that are fetched together when pages are read sequentially.
  let runLength: Int

  init(capacity: Int) { (images, runLength) = (ClockCache(capacity: max(8, capacity)), min(32, capacity / 4)) }

  mutating func find(_ page: PageID, at point: LSN) -> PageImage? { images.find(Key(page: page, point: point)) }
  mutating func insert(_ page: PageID, at point: LSN, _ image: PageImage) {
    images.insert(image, for: Key(page: page, point: point), isReferenced: false)
  }
}
