import BorealisCore
import BorealisVolume

/// Keeps a bounded number of pages as they were at read points, of those that have changed since.
///
/// A page at a read point never changes, so nothing here is ever wrong. Nobody asks any more for the pages of a read
/// point that was given back, and so they leave by themselves.
struct PointCache: Sendable {
  private struct Key: Hashable, Sendable {
    var page: PageID
    var point: LSN
  }
  private var images: ClockCache<Key, PageImage>

  /// The number of pages that are fetched together for a sequential reader.
  let runLength: Int

  init(capacity: Int) { (images, runLength) = (ClockCache(capacity: max(8, capacity)), min(32, capacity / 4)) }

  mutating func find(_ page: PageID, at point: LSN) -> PageImage? { images.find(Key(page: page, point: point)) }
  mutating func insert(_ page: PageID, at point: LSN, _ image: PageImage) {
    images.insert(image, for: Key(page: page, point: point), isReferenced: false)
  }
}
