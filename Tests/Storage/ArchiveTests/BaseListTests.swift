import BorealisArchive
import BorealisCore
import Testing

@Suite struct BaseListTests {
  /// The fixture of version 2, which is never edited.
  private static let stored = """
    4252444302000200020000000100000000000000ff03000000000000401f000007000000000000000500000000000000\
    840300000300000009000000280000000000000006000000000000000000000000000000000000009ac3bd5e
    """

  @Test func versionTwoNamesThePartsOfEarlierBases() throws {
    let digits = Array(Self.stored)
    let bytes = stride(from: 0, to: digits.count, by: 2).compactMap { UInt8(String(digits[$0...$0 + 1]), radix: 16) }
    let list = try BaseList(decoding: bytes)
    let (old, new) = (
      ArchiveBase(begin: LSN(40), end: LSN(41), run: 9, time: 1),
      ArchiveBase(begin: LSN(80), end: LSN(80), run: 4, time: 2)
    )
    #expect(list.generation == 3 && list.parts.map(\.size) == [8000, 900])
    #expect(list.first(ofPart: 1) == PageID(object: ObjectID(1), index: 1024))
    #expect(list.parts.indices.map { list.name(ofPart: $0, of: new) } == [old.partName(6), new.partName(1)])
    #expect(list.encoded == bytes)
  }
}
