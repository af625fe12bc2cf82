import BorealisCore
import BorealisWire
import Testing

@testable import BorealisStorageNode

@Suite("A sustained load: pages are not rewritten in its pauses")
struct SustainedLoadNodeTests {
  private static let (table, wal) = (UInt64(0)..<150, UInt64(1000)..<1150)
  private let c: TestCluster
  private var log = TestLog()
  private var sent = LSN.zero

  /// Creates a node with a log of 64 chunks, on which a load may pause for 100 ms.
  init() throws {
    c = try TestCluster(1) {
      ($0.chunkSize, $0.logLimit, $0.sustainedBytes, $0.loadPause) = (16 << 10, 1 << 20, 64 << 10, 100_000_000)
    }
    c.checksInvariants = false
    c.nodes[0].machine.handOverSpaceChecks()
    c.create()
  }
  private var statistics: StorageNodeStatistics { c.nodes[0].machine.statistics }
  private var rewrites: UInt64 { statistics.pagesCoalesced - statistics.pagesKept }

  /// Appends the new records, and then pauses.
  private mutating func send() {
    c.give(.append(vdl: sent, minReadPoint: sent, log.batch(after: sent)), c.header(), to: 0)
    c.settle()
    c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: 0)
    sent = log.last
    c.pass(milliseconds: 90)
  }
  /// Writes the pages of a table and of its WAL alternately.
  private mutating func load() {
    for pages in zip(Self.table, Self.wal) {
      for page in [pages.0, pages.1] { log.append(page, .image, [UInt8](repeating: 9, count: 500)) }
    }
    send()
  }
  private mutating func changeTable(at offset: Int) {
    for page in Self.table { log.write(page, at: offset, [1]) }
    send()
  }
  private func expectPagesAfterPowerLoss() throws {
    var chance = DeterministicGenerator(seed: 1)
    try c.nodes[0].restart(now: c.now, using: &chance)
    for page in [Self.table, Self.wal].joined() {
      let (lsn, bytes) = try log.page(page, at: log.last)
      #expect(c.read(0, testPage(page), at: log.last, requiredSCL: log.last) == .page(lsn, bytes), "page \(page)")
    }
    let violations = c.nodes[0].machine.checkInvariants()
    #expect(violations == [])
  }

  @Test(arguments: [true, false])
  mutating func consecutiveStatementsRewriteAPageOnce(hasAmpleSpace: Bool) throws {
    c.nodes[0].machine.updateSpace(freeBytes: .mebibytes(hasAmpleSpace ? 4 : 3))
    load()
    for offset in 0..<3 { changeTable(at: offset) }
    c.pass(milliseconds: 100)
    #expect(statistics.logBytes == 16 << 10)
    // The pages of the first chunk are copied too, because the bulk load is detected only at its end.
    #expect((rewrites <= 180) == hasAmpleSpace, "\(rewrites) pages were rewritten")
    let versions = Self.table.map { c.nodes[0].machine.store.pages.version(pg0, testPage($0)) }
    #expect(try versions == Self.table.map { try log.page($0, at: log.last).0 } || !hasAmpleSpace)
    try expectPagesAfterPowerLoss()
  }

  @Test mutating func theLogLevelsOffAtAQuarterOfItsLimit() {
    load()
    var longest: UInt64 = 0
    for offset in 0..<12 {
      changeTable(at: offset)
      longest = max(longest, statistics.logBytes)
    }
    #expect((224 << 10...288 << 10).contains(longest))
  }

  @Test func smallCommitsDoNotProlongALoad() {
    var (load, now) = (SustainedLoad(), Instant.zero)
    func append(_ bytes: Int, forSeconds seconds: Int) {
      for _ in 0..<seconds {
        now = now.advanced(byMilliseconds: 1000)
        load.tick(now: now, appended: bytes, StorageNodeConfiguration())
      }
    }
    append(1 << 20, forSeconds: 63)
    #expect(!load.isRecent)
    append(1 << 20, forSeconds: 1)
    append(0, forSeconds: 2)
    #expect(load.isActive)
    append(50_000, forSeconds: 2)
    #expect(!load.isActive && load.isRecent)
    append(50_000, forSeconds: 2000)
    #expect(!load.isRecent)
  }
}
