import BorealisArchive
import BorealisCore

/// Enumerates pages in ascending order, excluding the objects with internal state, which are never inherited.
///
/// Its methods block.
struct PageSpans: Sendable {
  let find: @Sendable (PageID) throws(BackupError) -> PageSpan?

  func next(_ page: PageID) throws(BackupError) -> PageSpan? {
    try find(page).flatMap { $0.first.object < Inheritance.firstReserved ? $0 : nil }
  }
  func count(from first: PageID) throws(BackupError) -> UInt64 {
    var (count, page) = (UInt64(0), first)
    while let span = try next(page) { (count, page) = (count + UInt64(span.count), span.end) }
    return count
  }
}
