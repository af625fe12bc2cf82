import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisWire
import Testing

@Suite struct LostCommitsNodeTests {
  private static let list = TruncationList(epoch: VolumeEpoch(2), ranges: [LSNRange(after: LSN(5), through: LSN(1000))])

  /// A node that has `count` commits, has been told of `vdl`, and has then lost power.
  private func node(count: UInt64, vdl: UInt64) throws -> (TestCluster, TestLog) {
    let c = try TestCluster(1) { $0.chunkSize = 16 << 10 }
    c.nodes[0].machine.keepsLostCommits = true
    c.create()
    var log = TestLog()
    for k in 0..<count {
      let lsn = log.write(k % 3, at: 0, [UInt8](repeating: UInt8(k + 1), count: 400))
      c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch(only: lsn)), c.header(), to: 0)
      c.settle()
    }
    c.give(.advance(vdl: LSN(vdl), minReadPoint: LSN(vdl)), c.header(), to: 0)
    c.pass(milliseconds: 300)
    var generator = DeterministicGenerator(seed: 1)
    try c.nodes[0].restart(now: c.now, using: &generator)
    c.nodes[0].machine.keepsLostCommits = true
    return (c, log)
  }
  private func truncate(_ c: TestCluster, _ list: TruncationList = Self.list) {
    let vdl = list.ranges[0].after
    c.give(.truncate(list, vdl: vdl, tail: vdl), c.header(epoch: list.epoch.value), to: 0)
    c.settle()
  }
  private func unsaved(_ c: TestCluster) -> LostCommits? { c.nodes[0].machine.unsavedLostCommits }
  private func export(_ c: TestCluster) throws -> [RecordHeader] {
    var bytes: [UInt8] = []
    while let next = try c.nodes[0].machine.nextLostRecords() { bytes += next }
    return try RecordBatch(bytes).headers()
  }

  @Test func acknowledgedCommitsAreSavedBeforeTheyBecomeVoid() throws {
    let (c, log) = try node(count: 8, vdl: 6)
    truncate(c)
    let lost = try #require(unsaved(c))
    #expect(lost.after == LSN(5) && lost.acknowledged == LSN(6) && lost.groups == [pg0])
    #expect(c.scl(0) == 8 && c.statuses(0).isEmpty)
    #expect(try export(c) == log.batch(after: LSN(5)).headers())
    let continues = c.nodes[0].machine.lostCommitsWereSaved()
    #expect(continues)
    truncate(c)
    let expected = try log.page(2, at: LSN(5))
    #expect(c.statuses(0) == [5])
    #expect(c.read(0, testPage(2), at: LSN(5), requiredSCL: LSN(5), epoch: 2) == .page(expected.0, expected.1))
  }

  @Test func commitsAboveADamagedRecordAreSavedToo() throws {
    let (c, log) = try node(count: 8, vdl: 8)
    try c.nodes[0].backend.perform(.write(.log, at: 200, [0xFF]))
    try c.nodes[0].backend.perform(.sync(.log))
    var generator = DeterministicGenerator(seed: 1)
    try c.nodes[0].restart(now: c.now, using: &generator)
    c.nodes[0].machine.keepsLostCommits = true
    #expect(c.scl(0) == 0)
    truncate(c)
    try #require(unsaved(c) != nil)
    #expect(try export(c) == log.batch(after: LSN(5)).headers())
  }

  @Test func anUnacknowledgedTailIsDiscardedWithoutAReport() throws {
    let (c, _) = try node(count: 8, vdl: 5)
    truncate(c)
    #expect(c.nodes[0].machine.unsavedLostCommits == nil && c.scl(0) == 5)
  }

  @Test func theVDLOfASupersededRecoveryIsNoEvidence() throws {
    let (c, _) = try node(count: 8, vdl: 5)
    truncate(c, TruncationList(epoch: VolumeEpoch(2), ranges: [LSNRange(after: LSN(8), through: LSN(1000))]))
    truncate(c, TruncationList(epoch: VolumeEpoch(3), ranges: Self.list.ranges))
    #expect(c.nodes[0].machine.unsavedLostCommits == nil && c.scl(0) == 5)
  }

  @Test func aNodeThatHasCoalescedLostCommitsExportsItsPagesAndDoesNotContinue() throws {
    let (c, log) = try node(count: 100, vdl: 100)
    truncate(c)
    let lost = try #require(unsaved(c))
    let records = try export(c)
    #expect(lost.coalescedThrough > LSN(5))
    #expect(records.filter { $0.epoch == .zero }.map(\.page) == (0..<3).map(testPage))
    #expect(try records.filter { $0.epoch > .zero } == log.batch(after: lost.coalescedThrough).headers())
    let continues = c.nodes[0].machine.lostCommitsWereSaved()
    #expect(!continues && c.nodes[0].machine.unsavedLostCommits != nil)
  }

  @Test func theHeaderOfTheFileKeepsItsFormat() throws {
    let (c, _) = try node(count: 8, vdl: 6)
    truncate(c)
    let lost = try #require(unsaved(c))
    var expected = Array("BLC1".utf8)
    expected.appendInteger(UInt32(0))
    for value: UInt64 in [0xB0EA, 5, 6, 0] { expected.appendInteger(value) }
    for value: UInt32 in [1, 1, 0] { expected.appendInteger(value) }
    expected.appendInteger(expected.withUnsafeBytes { CRC32C.checksum($0) })
    #expect(lost.encoded == expected)
    let decoded = try expected.withUnsafeBytes { raw in
      var reader = ByteReader(raw, structure: "test")
      return try LostCommits(from: &reader)
    }
    #expect(decoded == lost)
  }
}
