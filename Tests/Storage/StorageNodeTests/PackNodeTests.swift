import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Testing

@testable import BorealisStorageNode

@Suite("Packs: coalesced pages are written sequentially, and their space is returned")
struct PackNodeTests {
  private static let pages = UInt64(0)..<200
  private let c: TestCluster
  private var log = TestLog()
  private var chance = DeterministicGenerator(seed: 59)

  /// Creates a node whose writer has shown that it may compress.
  init() throws {
    c = try TestCluster(1) { ($0.chunkSize, $0.logLimit) = (16 << 10, 512 << 10) }
    c.create()
    var images = CompressedImage(pageSize: 512)
    let isCompressed = [UInt8](repeating: 1, count: 512).withUnsafeBytes { images.compress($0) }
    log.append(999, .delta, Array(images.payload), isCompressed: isCompressed)
    send(after: .zero)
  }
  private func send(after: LSN) {
    c.give(.append(vdl: after, minReadPoint: after, log.batch(after: after)), c.header(), to: 0)
    c.settle()
    c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: 0)
  }
  /// Changes the last byte of `count` random pages, in small commits that are 10 ms apart.
  private mutating func change(_ count: Int) {
    for _ in 0..<count / 20 {
      let before = log.last
      for _ in 0..<20 { log.write(chance.below(Self.pages.upperBound), at: 511, [UInt8(1 + chance.below(255))]) }
      send(after: before)
      c.pass(milliseconds: 10)
    }
  }
  private func expectPages() throws {
    for page in Self.pages {
      let (lsn, bytes) = try log.page(page, at: log.last)
      #expect(c.read(0, testPage(page), at: log.last, requiredSCL: log.last) == .page(lsn, bytes), "page \(page)")
    }
    c.check()
  }

  @Test mutating func pagesAreCompressedAndSurviveAPowerLoss() throws {
    change(2000)
    c.pass(milliseconds: 1500)
    let kept = c.nodes[0].machine.store.pages.kept
    #expect(kept.pages >= Self.pages.count && kept.bytes < kept.pages * 512 / 3)
    #expect(try c.nodes[0].backend.size(of: .pages).value == 0)
    try c.nodes[0].restart(now: c.now, using: &chance)
    try expectPages()
  }

  @Test mutating func theLogAndTheDiskUseLevelOffUnderLoad() throws {
    var (backlog, slots) = (UInt64(0), 0)
    for _ in 0..<30 {
      change(500)
      backlog = max(backlog, try #require(c.nodes[0].machine.statistics.uncoalescedBytes))
      slots = max(slots, c.nodes[0].machine.store.log.slotCount)
    }
    #expect(backlog <= 256 << 10 && slots <= 48)
    try expectPages()
  }

  @Test mutating func anIdleNodeReturnsItsFreeSlotsAndUsesThemAgain() throws {
    func slotsWithData() throws -> Int {
      var file: [UInt8] = []
      try c.nodes[0].backend.append(.log, at: 0, count: c.nodes[0].machine.store.log.slotCount << 14, to: &file)
      return stride(from: 0, to: file.count, by: 1 << 14).count { file[$0...].prefix(1 << 14).max() != 0 }
    }
    change(4000)
    let (busy, slots) = (try slotsWithData(), c.nodes[0].machine.store.log.slotCount)
    c.pass(milliseconds: 12_000)
    let idle = try slotsWithData()
    #expect(idle < busy && idle <= 6)
    change(1000)
    #expect(c.nodes[0].machine.store.log.slotCount <= slots + 1)
    try c.nodes[0].restart(now: c.now, using: &chance)
    try expectPages()
  }

  @Test func coalescingContinuesWhenAPackFillsUpWhileItsJobIsStillSmall() throws {
    let c = try TestCluster(1) { ($0.chunkSize, $0.logLimit) = (1 << 20, 16 << 20) }
    c.nodes[0].machine.handOutReads()
    c.checksInvariants = false
    c.create()
    var log = TestLog()
    for page in UInt64(0)..<12_000 { log.write(page, at: 511, [1]) }
    c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch()), c.header(), to: 0)
    c.settle()
    c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: 0)
    for _ in 0..<2000 where c.nodes[0].machine.statistics.chunksRetired == 0 {
      c.pass(milliseconds: 10)
      guard var job = c.nodes[0].machine.nextRead() else { continue }
      job.read(from: c.nodes[0].backend)
      c.nodes[0].machine.complete(job, now: c.now, into: &c.wire)
    }
    #expect(c.nodes[0].machine.statistics.chunksRetired > 0)
  }

  @Test(arguments: [StorageFile.log, .journalA], [StorageOperationKind.write, .sync])
  mutating func aFailedJobLosesNothing(file: StorageFile, operation: StorageOperationKind) throws {
    change(300)
    let before = log.last
    for page in Self.pages { log.write(page, at: 511, [7]) }
    c.give(.append(vdl: before, minReadPoint: before, log.batch(after: before)), c.header(), to: 0)
    c.pass(milliseconds: 500)
    c.nodes[0].backend.inject(StorageFault("pack", file: file, operation: operation, effect: .fail(.noSpace)))
    c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: 0)
    c.pass(milliseconds: 4000)
    #expect(c.nodes[0].backend.firings(of: "pack") == 1)
    #expect(try #require(c.status(0)).gcPoint > before)
    try expectPages()
    try c.nodes[0].restart(now: c.now, using: &chance)
    try expectPages()
  }
}
