import BorealisArchive
import BorealisCore
import BorealisVolume
import Testing

@Suite struct InheritanceTests {
  private let inheritance = Inheritance(generation: 7, origin: [], pageSize: 64)

  /// The bitmap page that marks `pages` as owned.
  private func bitmap(_ pages: [PageID], generation: UInt64) -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: 64)
    bytes.storeInteger(generation, at: 0)
    for (_, byte, mask) in pages.map(inheritance.bit) { bytes[byte] |= mask }
    return bytes
  }

  @Test("a reader learns exactly which pages became owned between two versions of a bitmap", arguments: 0..<3 as Range)
  func pagesOwned(number: Int) {
    // A bitmap page of 64 bytes has 384 bits.
    let all = (0..<384).map { PageID(object: ObjectID(5), index: UInt64(number * 384 + $0)) }
    let map = Inheritance.map(of: ObjectID(5), UInt64(number))
    let (before, after) = (all.filter { $0.index % 3 == 0 }, all.filter { $0.index % 3 != 1 })
    func owned(old: UInt64, new: UInt64) -> [PageID] {
      inheritance.pagesOwned(in: map, old: bitmap(before, generation: old), new: bitmap(after, generation: new))
    }
    #expect(owned(old: 7, new: 7) == all.filter { $0.index % 3 == 2 })
    // The bits of an earlier restore or backtrack do not count.
    #expect(owned(old: 6, new: 7) == after)
    #expect(owned(old: 6, new: 6).isEmpty)
  }

  @Test("only a cursor of the current generation requests the background copy", arguments: [0, 6, 7] as [UInt64])
  func cursor(generation: UInt64) throws {
    let hasCursor = try inheritance.hasCursor { page, buffer in
      buffer.copyBytes(from: bitmap([], generation: page == Inheritance.cursorPage ? generation : 7))
      return LSN(1)
    }
    #expect(hasCursor == (generation == 7))
  }
}
