import BorealisArchive
import BorealisCore
import BorealisWire
import Testing

@Suite("Copy deltas in backups") struct CopyDeltaLayerTests {
  private let id = PageID(object: ObjectID(1), index: 0)

  private func contents(at lsn: UInt64) -> [UInt8] { (1...64).map { UInt8($0 + lsn) } }
  private func logFile(_ lsn: UInt64) -> [UInt8] {
    var writer = LayerWriter(pageSize: 64)
    CopyDelta.payload(from: contents(at: lsn - 1), to: contents(at: lsn)).withUnsafeBytes {
      writer.add(id, lsn: LSN(lsn), kind: .delta, payload: $0)
    }
    return writer.finish(commits: [])
  }

  @Test(arguments: [true, false]) func eachCopyDeltaIsAppliedOnce(compresses: Bool) throws {
    let joined = WholeLayer.join(try (1...4).map { try WholeLayer(logFile($0)) }, compresses: compresses)
    #expect(try LayerFooter(tail: joined, objectSize: joined.count).hasCopyDeltas)
    let logged = Array(try WholeLayer(joined).changes(of: id).reversed())
    func restore(imageAt lsn: UInt64, storedLSN: UInt64) throws -> [UInt8]? {
      var part = LayerWriter(pageSize: 64)
      part.add(id, image: contents(at: lsn), lsn: LSN(storedLSN))
      let image = try WholeLayer(part.finish(commits: [])).changes(of: id).first
      return try PageChange.page(from: PageChange.needed(of: logged, base: image, begin: LSN(2)), size: 64)
    }
    for lsn in UInt64(2)...4 { #expect(try restore(imageAt: lsn, storedLSN: lsn > 2 ? lsn : 0) == contents(at: 4)) }
    #expect(throws: DecodeError.self) { try restore(imageAt: 3, storedLSN: 0) }
  }

  /// This fixture is never edited.
  @Test func version3IsRead() throws {
    let stored: [UInt8] = [
      1, 0, 0, 0, 0, 0, 0, 0, 2, 2, 0, 0, 1, 2, 2, 0, 0, 0, 0, 0, 0, 0, 1, 17, 0, 0, 254, 255, 255, 255, 229, 106, 118,
      47, 6, 108, 113, 33, 0, 1, 9, 2, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 43, 0, 0, 0, 113,
      54, 226, 165, 66, 82, 76, 89, 3, 0, 0, 0, 64, 0, 0, 0, 43, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 28, 0, 0, 0, 188, 196,
      246, 2, 30, 232, 96, 200,
    ]
    #expect(try LayerFooter(tail: stored, objectSize: stored.count).hasCopyDeltas)
    #expect(
      try PageChange.page(from: WholeLayer(stored).changes(of: id).reversed(), size: 64)?.prefix(4) == [9, 1, 2, 0])
  }
}
