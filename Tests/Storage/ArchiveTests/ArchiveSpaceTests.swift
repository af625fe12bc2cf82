import BorealisArchive
import BorealisCore
import Testing

/// What a backup gives up for lack of space, and how it records that and its snapshots.
@Suite struct ArchiveSpaceTests {
  private static func at(_ lsn: UInt64) -> ArchivePosition { ArchivePosition(LSN(lsn), run: lsn == 0 ? 0 : 1) }
  private static func base(_ lsn: UInt64) -> ArchiveBase {
    ArchiveBase(begin: LSN(lsn), end: LSN(lsn), run: 1, time: lsn)
  }
  /// Log files of ten commits up to LSN 40 and a base backup within each; the time of a commit is its LSN.
  private let map: ArchiveMap = ArchiveMap(
    Dictionary(
      uniqueKeysWithValues: stride(from: UInt64(0), to: 40, by: 10).flatMap { (lsn: UInt64) -> [(String, Int)] in
        let layer: LogLayer = LogLayer(after: at(lsn), through: at(lsn + 10), firstTime: lsn + 1, lastTime: lsn + 10)
        return [(layer.name, 500), (base(lsn + 5).name, 100), (base(lsn + 5).partName(0), 400)]
      }))

  private func collection(_ kept: ArchiveCollection.Kept, pinning lsns: [UInt64] = []) -> ArchiveCollection {
    var collection: ArchiveCollection = ArchiveCollection(
      of: map, upTo: Self.at(40), keeping: kept, runs: [1], inProgress: [], number: 1)
    collection.spare(lsns.map { ("snapshots/s\($0)", ArchivePin(Self.at($0), time: $0, owner: "test")) }, now: 0)
    return collection
  }
  private func freeing(_ shortage: UInt64, since start: UInt64 = 0, pinning lsns: [UInt64] = []) -> ArchiveCollection {
    let budget: UInt64 = map.budget(freeing: shortage) {
      collection(.window(since: start, budget: $0), pinning: lsns).freedBytes
    }
    return collection(.window(since: start, budget: budget), pinning: lsns)
  }

  @Test func theOldestBackupsGiveWayAndOnlyAsManyAsNeeded() {
    #expect([0, 1, 1000, 1001, 2500].map { freeing($0).freedBytes } == [0, 1000, 1000, 2000, 3000])
    #expect([0, 1, 1001, 2500].map { freeing($0).givesUpBefore } == [nil, 15, 25, 35])
  }
  @Test func whatASnapshotKeepsDoesNotCountAsFreed() {
    let collection: ArchiveCollection = freeing(1, pinning: [7])
    #expect(collection.freedBytes == 1000 && collection.left.plan(to: Self.at(7)) != nil)
  }
  @Test func expiredBackupsGoFirstAndShortenNothing() {
    let collection: ArchiveCollection = freeing(1000, since: 16)
    #expect(collection.freedBytes == 1000 && collection.givesUpBefore == nil)
  }
  @Test func theNewestBaseBackupStaysWhateverTheShortage() {
    #expect(freeing(.max).left.plan(to: Self.at(40))?.base == Self.base(35))
    #expect(collection(.newestBase).left.plan(to: Self.at(35))?.base == Self.base(35))
    #expect(collection(.newestBase).givesUpBefore == 40)
  }

  @Test func theRecordOfAShortenedWindowKeepsItsNameAndLastsForTheRetentionPeriod() {
    let name: String = "shortened/0000000000000019"
    #expect(ArchiveName.shortening(before: 25) == name)
    let map: ArchiveMap = ArchiveMap([name: 1, ArchiveName.shortening(before: 15): 1])
    #expect([0, 24, 25].map { map.givenUpBefore(since: $0, now: 40) } == [25, 25, nil])
    #expect(map.givenUpBefore(since: 0, now: 20) == 15)
  }
  @Test func aReceiptKeepsItsNameAndStandsInForAMissingEntry() {
    let name: String = "receipts/end-of-may.0000000000000028-0000000000000001-000000000000003c"
    let receipt: SnapshotReceipt = SnapshotReceipt(of: "end-of-may", ArchivePin(Self.at(40), time: 60, owner: "test"))
    let earlier: SnapshotReceipt = SnapshotReceipt(of: "end-of-may", ArchivePin(Self.at(9), time: 9, owner: "test"))
    #expect(receipt.name == name && SnapshotReceipt.contents == [1])
    #expect(ArchiveMap([name: 1, earlier.name: 1, "snapshots/end": 1]).receiptsWithoutEntry == [receipt])
    #expect(ArchiveMap([name: 1, "snapshots/end-of-may": 1]).receiptsWithoutEntry == [])
  }
}
