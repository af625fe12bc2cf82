import BorealisCore
import BorealisWire

/// A mini-transaction whose records have their LSNs already: they are those of another volume's log.
package struct MirroredTransaction: Sendable {
  package struct Record: Hashable, Sendable {
    package let lsn: LSN
    package let page: PageID
    /// Nil where the record gives back the extent of the page, which holds only zeros by then.
    package let kind: RecordKind?
    /// Its place in `contents`; it has been validated.
    package let payload: Range<Int>

    package init(lsn: LSN, page: PageID, kind: RecordKind?, payload: Range<Int>) {
      (self.lsn, self.page, self.kind, self.payload) = (lsn, page, kind, payload)
    }
  }
  /// In ascending order; the last one is the consistency point.
  package var records: [Record] = []
  package var contents: [UInt8]
  /// When it was committed, in nanoseconds since 1970; 0 where a backup is not to name it.
  package var timestamp: UInt64 = 0

  package init(contents: [UInt8] = []) { self.contents = contents }
}
