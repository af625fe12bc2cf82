import BorealisCore
import BorealisWire

/// A mini-transaction from the primary Region's log, whose records keep their LSNs in a secondary Region.
package struct MirroredTransaction: Sendable {
  package struct Record: Hashable, Sendable {
    package let lsn: LSN
    package let page: PageID
    /// The kind of change, or nil if the record frees the page's extent after earlier records have discarded its pages.
    package let kind: RecordKind?
    /// The range of the payload in `contents`.
    ///
    /// The code that creates the record must ensure that the payload is well formed, because the volume's writer does
    /// not check it.
    package let payload: Range<Int>

    package init(lsn: LSN, page: PageID, kind: RecordKind?, payload: Range<Int>) {
      (self.lsn, self.page, self.kind, self.payload) = (lsn, page, kind, payload)
    }
  }
  /// The records in LSN order, of which the last is the consistency point.
  package var records: [Record] = []
  package var contents: [UInt8]
  /// The commit time in nanoseconds since 1970, or 0 if a backup must not offer this commit as a restore point.
  package var timestamp: UInt64 = 0

  package init(contents: [UInt8] = []) { self.contents = contents }
}
