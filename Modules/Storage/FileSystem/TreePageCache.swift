import BorealisCore

/// A bounded cache of the committed pages of the metadata tree.
///
/// An operation writes whole pages that it has copied from here, so each page has a checksum.
struct TreePageCache: Sendable {
  private var pages: ClockCache<UInt64, (page: TreePage, lsn: LSN, checksum: UInt32)>

  init(capacity: Int) { pages = ClockCache(capacity: max(16, capacity)) }

  var count: Int { pages.count }

  /// Returns a cached page, or calls `onDamage` and returns nil if the page has changed in memory.
  mutating func find(_ index: UInt64, onDamage: () -> Void) -> (page: TreePage, lsn: LSN)? {
    guard let (page, lsn, checksum) = pages.find(index) else { return nil }
    if CRC32C.checksum(page.bytes) == checksum { return (page, lsn) }
    onDamage()
    return nil
  }
  mutating func insert(_ index: UInt64, _ page: TreePage, lsn: LSN) {
    pages.insert((page, lsn, CRC32C.checksum(page.bytes)), for: index, isReferenced: true)
  }
}
