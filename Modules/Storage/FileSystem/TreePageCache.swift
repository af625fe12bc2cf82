import BorealisCore

/// A bounded cache of the committed pages of the metadata tree.
struct TreePageCache: Sendable {
  private var pages: ClockCache<UInt64, (page: TreePage, lsn: LSN)>

  init(capacity: Int) { pages = ClockCache(capacity: max(16, capacity)) }

  var count: Int { pages.count }

  mutating func find(_ index: UInt64) -> (page: TreePage, lsn: LSN)? { pages.find(index) }
  mutating func insert(_ index: UInt64, _ page: TreePage, lsn: LSN) {
    pages.insert((page, lsn), for: index, isReferenced: true)
  }
}
