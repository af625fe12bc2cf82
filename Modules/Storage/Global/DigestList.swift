import BorealisArchive
import BorealisCore

/// The 8-byte digests of a secondary Region's pages in one range.
///
/// The primary compares them with the digests of its own pages, and sends only the pages that differ.
package struct DigestList: Hashable, Sendable {
  /// The digests of consecutive pages.
  package struct Span: Hashable, Sendable {
    var first: PageID
    var digests: [UInt64]

    package init(first: PageID, digests: [UInt64] = []) { (self.first, self.digests) = (first, digests) }
    var end: PageID { PageID(object: first.object, index: first.index + UInt64(digests.count)) }
  }
  /// The inclusive start and the exclusive end of the range of pages that are replicated between Regions.
  static let (firstPage, endOfPages) = (
    PageID(object: ObjectID(1), index: 0), PageID(object: Inheritance.firstReserved, index: 0)
  )

  /// The exclusive end of this list's range; the range begins at the `end` of the previously sent list.
  var end: PageID
  /// The spans in ascending order; a page of the range that is in no span contains only zeros.
  package var spans: [Span] = []

  package init(end: PageID) { self.end = end }

  /// Returns the keyed digest of a page, which is 0 exactly if the page contains only zeros.
  ///
  /// Two different pages collide with a probability of about 2^-64. The function is not cryptographic, but the key is
  /// chosen at random for each replication session, after the pages were written, so contents cannot be chosen to
  /// collide.
  package static func digest(_ page: UnsafeRawBufferPointer, key: UInt64) -> UInt64 {
    func mix(_ a: UInt64, _ b: UInt64) -> UInt64 {
      let (high, low) = a.multipliedFullWidth(by: b)
      return high ^ low
    }
    let (left, right) = (mix(key ^ 0x9E37_79B9_7F4A_7C15, 0xD6E8_FEB8_6659_FD93), mix(~key, 0xC2B2_AE3D_27D4_EB4F))
    var (state, any) = (right, UInt64(0))
    for at in stride(from: 0, to: page.count, by: 16) {
      let a = UInt64(littleEndian: page.loadUnaligned(fromByteOffset: at, as: UInt64.self))
      let b = UInt64(littleEndian: page.loadUnaligned(fromByteOffset: at + 8, as: UInt64.self))
      any |= a | b
      // Adding the state ensures that a product of zero does not erase the effect of earlier bytes.
      state = mix(a ^ left, b ^ state) &+ state &+ right
    }
    return any == 0 ? 0 : max(1, state)
  }
}
