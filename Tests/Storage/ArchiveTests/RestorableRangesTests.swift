import BorealisArchive
import BorealisCore
import BorealisWire
import Testing

/// Run 1 has the log (10, 50] and base backups that end at 20 and 40; after a gap, run 2 has only the log (70, 90].
@Suite struct RestorableRangesTests {
  private func positions(_ first: UInt64, _ last: UInt64, runs: [UInt32] = [1, 2], void: [LSNRange] = []) -> [UInt64] {
    let head = ArchivePosition(LSN(90), run: 2)
    let names = [
      LogLayer(after: .init(LSN(10), run: 0), through: .init(LSN(50), run: 1), firstTime: 1, lastTime: 2).name,
      LogLayer(after: .init(LSN(70), run: 0), through: head, firstTime: 3, lastTime: 4).name,
      ArchiveBase(begin: LSN(15), end: LSN(20), run: 1, time: 1).name,
      ArchiveBase(begin: LSN(35), end: LSN(40), run: 1, time: 2).name,
    ]
    let ranges = RestorableRanges(
      ArchiveMap(Dictionary(uniqueKeysWithValues: names.map { ($0, 100) })), upTo: head, runs: runs,
      truncation: TruncationList(epoch: VolumeEpoch(2), ranges: void))
    return ranges.positions(in: LSN(first)...LSN(last)).map(\.lsn.value)
  }

  @Test func everyBaseBackupOffersPositionsWithinTheRange() {
    #expect(positions(5, 90) == [50, 40, 39, 20])
    #expect(positions(45, 45) == [45])
    #expect(positions(5, 20) == [20])
  }
  @Test func versionsOutsideTheRestorableLogHaveNoPosition() {
    #expect(positions(5, 19) == [])
    #expect(positions(51, 90) == [])
  }
  @Test func theLogOfAnotherClusterIsIgnored() {
    #expect(positions(5, 90, runs: [2]) == [])
    #expect(positions(5, 90, void: [LSNRange(after: LSN(45), through: LSN(60))]) == [])
  }
}
