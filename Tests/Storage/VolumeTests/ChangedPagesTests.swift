import BorealisCore
import Testing

@testable import BorealisVolume

@Suite("The pages that a reader's stream has changed")
struct ChangedPagesTests {
  private func page(_ index: UInt64) -> PageID { PageID(object: ObjectID(2), index: index) }
  private func indexes(_ changes: ChangedPages, after lsn: UInt64) -> [UInt64]? {
    changes.pages(after: LSN(lsn))?.map(\.index).sorted()
  }
  /// Returns a list that starts at LSN 10, in which page 1 changes at 11 and 14, page 2 at 12, and page 3 at 13.
  private func sample() -> ChangedPages {
    var changes = ChangedPages(since: LSN(10))
    changes.note(page(1), at: LSN(11))
    changes.note(page(2), at: LSN(12))
    changes.note(page(3), at: LSN(13))
    changes.note(page(1), at: LSN(14))
    return changes
  }

  @Test func aPageIsListedOnceUntilItsLastChange() {
    let changes = sample()
    #expect(indexes(changes, after: 10) == [1, 2, 3])
    #expect(indexes(changes, after: 12) == [1, 3])
    #expect(indexes(changes, after: 13) == [1])
    #expect(indexes(changes, after: 14) == [])
  }

  @Test func changesBeforeTheStartAreUnknown() {
    #expect(indexes(sample(), after: 9) == nil)
    #expect(indexes(ChangedPages(since: nil), after: 100) == nil)
  }

  @Test func aGapMakesAllEarlierReadPointsUnknown() {
    var changes = sample()
    changes.restart(at: nil)
    changes.note(page(4), at: LSN(20))
    changes.forget(upTo: LSN(20))
    #expect(indexes(changes, after: 14) == nil)
    #expect(indexes(changes, after: 20) == nil)

    changes.restart(at: LSN(30))
    changes.note(page(5), at: LSN(31))
    // A read point from before the gap is still open.
    changes.forget(upTo: LSN(14))
    #expect(indexes(changes, after: 14) == nil)
    #expect(indexes(changes, after: 29) == nil)
    #expect(indexes(changes, after: 30) == [5])
  }

  @Test func forgettingKeepsLaterChangesAndCannotBeUndone() {
    var changes = sample()
    changes.forget(upTo: LSN(12))
    #expect(indexes(changes, after: 12) == [1, 3])
    #expect(indexes(changes, after: 11) == nil)
    changes.forget(upTo: LSN(10))
    #expect(indexes(changes, after: 10) == nil)
    #expect(indexes(changes, after: 12) == [1, 3])
  }
}
