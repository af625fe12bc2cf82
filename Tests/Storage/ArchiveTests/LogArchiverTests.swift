import BorealisArchive
import BorealisCore
import BorealisWire
import Testing

@Suite struct LogArchiverTests {
  private let envelope = MessageHeader(volume: VolumeID(1), sender: .instance(9), volumeEpoch: VolumeEpoch(2))
  private func archiver(void: [LSNRange] = []) -> LogArchiver {
    LogArchiver(
      after: ArchivePosition(LSN(10), run: 1), time: 0, run: 2, truncation: TruncationList(ranges: void),
      envelope: envelope)
  }
  private func batch(_ records: [(lsn: UInt64, previous: UInt64)], seconds: [UInt64]? = nil) -> RecordBatch {
    var bytes: [UInt8] = []
    for (i, record) in records.enumerated() {
      let header = RecordHeader(
        lsn: LSN(record.lsn), previousInVolume: LSN(record.previous), previousInGroup: .zero, previousOfPage: .zero,
        page: page(1, record.lsn), group: ProtectionGroupID(0), epoch: VolumeEpoch(1), kind: .image,
        isConsistencyPoint: true, timestamp: (seconds?[i] ?? record.lsn) * 1_000_000_000, payloadSize: 1)
      [UInt8(1)].withUnsafeBytes { header.encode(payload: $0, into: &bytes) }
    }
    return RecordBatch(bytes)
  }
  private func commits(_ archiver: inout LogArchiver) throws -> [UInt64] {
    try archiver.take(isDue: true).map { try WholeLayer($0.encoded(pageSize: 512)).commits.map(\.lsn.value) } ?? []
  }

  @Test func nothingBehindAHoleIsCut() throws {
    var archiver = archiver()
    archiver.add(batch([(11, 10), (13, 12)]))
    #expect(try commits(&archiver) == [11])
    #expect(try commits(&archiver) == [])
    archiver.add(batch([(12, 11), (13, 12)]))
    #expect(try commits(&archiver) == [12, 13])
  }

  @Test func aBatchThatWasDamagedInMemoryIsPulledAgain() throws {
    var archiver = archiver()
    let intact = batch([(11, 10)])
    archiver.add(RecordBatch(intact.bytes.dropLast() + [3]))
    #expect(try commits(&archiver) == [])
    archiver.receive(Message.records(vdl: .zero, intact).encoded(envelope), vdl: LSN(11))
    #expect(try commits(&archiver) == [11])
  }

  @Test("I23: a node's void records, and those above VDL, are left out")
  func voidRecords() throws {
    var archiver = archiver(void: [LSNRange(after: LSN(11), through: LSN(99))])
    for records in [[(11, 10), (12, 11)], [(100, 11), (101, 100)]] as [[(UInt64, UInt64)]] {
      archiver.receive(Message.records(vdl: .zero, batch(records)).encoded(envelope), vdl: LSN(100))
    }
    #expect(try commits(&archiver) == [11, 100])
  }

  @Test func recordsThatNodesNoLongerHaveAreAGap() {
    var (archiver, out) = (archiver(), [Outgoing]())
    let refusal = Message.reject(request: 0, reason: .belowGCPoint, configuration: nil).encoded(envelope)
    for tick in 0..<100 as Range<UInt64> {
      archiver.pull(upTo: LSN(20), from: [], now: Instant(nanoseconds: tick * 50_000_000), into: &out)
    }
    #expect(!archiver.isLost, "nodes that are silent are waited for longer")
    archiver.receive(refusal, vdl: LSN(20))
    #expect(archiver.isLost)
  }

  @Test func aClockThatIsSetBackEndsTheLayer() throws {
    var archiver = archiver()
    archiver.add(batch([(11, 10), (12, 11), (13, 12), (14, 13)], seconds: [100, 101, 50, 51]))
    #expect(try commits(&archiver) == [11, 12])
    #expect(try commits(&archiver) == [13, 14])
  }
}
