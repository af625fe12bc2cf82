import BorealisArchive
import BorealisCore

/// Eight bytes for each page of a range, by which a primary finds the pages that differ without their being sent.
package struct DigestList: Hashable, Sendable {
  /// Pages that lie side by side.
  package struct Span: Hashable, Sendable {
    var first: PageID
    var digests: [UInt64]

    package init(first: PageID, digests: [UInt64] = []) { (self.first, self.digests) = (first, digests) }
    var end: PageID { PageID(object: first.object, index: first.index + UInt64(digests.count)) }
  }
  /// The first page that Regions share, and the page after the last one.
  static let (firstPage, endOfPages) = (
    PageID(object: ObjectID(1), index: 0), PageID(object: Inheritance.firstReserved, index: 0)
  )

  /// The page after its range.
  var end: PageID
  /// In ascending order; pages that are in none of them are zeros.
  package var spans: [Span] = []

  package init(end: PageID) { self.end = end }

  /// The digest of a page under a key: 0 for zeros, and otherwise the same for two pages about once in 2^64 times.
  ///
  /// It is no cryptographic one. The key is drawn for each comparison, after the pages were written.
  package static func digest(_ page: UnsafeRawBufferPointer, key: UInt64) -> UInt64 {
    func fold(_ a: UInt64, _ b: UInt64) -> UInt64 {
      let (high, low) = a.multipliedFullWidth(by: b)
      return high ^ low
    }
    let (left, right) = (fold(key ^ 0x9E37_79B9_7F4A_7C15, 0xD6E8_FEB8_6659_FD93), fold(~key, 0xC2B2_AE3D_27D4_EB4F))
    var (state, any) = (right, UInt64(0))
    for at in stride(from: 0, to: page.count, by: 16) {
      let a = UInt64(littleEndian: page.loadUnaligned(fromByteOffset: at, as: UInt64.self))
      let b = UInt64(littleEndian: page.loadUnaligned(fromByteOffset: at + 8, as: UInt64.self))
      any |= a | b
      // The state is added, too: a product that happens to be zero must not make it forget what came before.
      state = fold(a ^ left, b ^ state) &+ state &+ right
    }
    return any == 0 ? 0 : max(1, state)
  }
}
