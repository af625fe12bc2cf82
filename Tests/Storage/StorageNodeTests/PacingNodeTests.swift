import BorealisCore
import BorealisWire
import Testing

@testable import BorealisStorageNode

@Suite("Pacing: background work leaves most of the time to clients that read")
struct PacingNodeTests {
  enum Clients: CaseIterable { case idle, readFromNode, readFromCaches }
  private let c: TestCluster
  private var log: TestLog = TestLog()

  init() throws {
    c = try TestCluster(1) { ($0.chunkSize, $0.logLimit) = (16 << 10, 1 << 20) }
    c.checksInvariants = false
    c.nodes[0].machine.handOverSpaceChecks()
    c.create()
  }
  private var isDeferred: Bool { c.nodes[0].machine.coalescer.pace.defersCoalescing(c.nodes[0].machine.store) }

  /// Appends records that cannot be coalesced until `release` is called.
  private mutating func append(chunks: Int) {
    for page in 0..<UInt64(chunks * 28) { log.write(page, at: 0, [UInt8](repeating: 7, count: 400)) }
    c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch()), c.header(), to: 0)
    c.pass(milliseconds: 500)
  }
  private func release() { c.give(.advance(vdl: log.last, minReadPoint: log.last), c.header(), to: 0) }
  /// Lets ten seconds pass, and returns the percentage of them in which the node may coalesce and clean.
  private func share(_ clients: Clients) -> Int {
    var allowed: Int = 0
    for tick in 0..<1000 {
      if clients == .readFromCaches, tick % 100 == 0 {
        c.give(.statusRequest, c.header(group: .activityNotice), to: 0)
      }
      for _ in 0..<(clients == .readFromNode ? 2 : 0) {
        _ = c.read(0, testPage(0), at: log.last, requiredSCL: log.last)
      }
      c.pass(milliseconds: 10)
      if !isDeferred { allowed += 1 }
    }
    return allowed / 10
  }

  @Test(arguments: Clients.allCases) mutating func activeClientsLeaveATenth(clients: Clients) {
    append(chunks: 3)
    #expect((clients == .idle ? 100...100 : 8...14).contains(share(clients)))
    #expect(c.rejects(0) == [])
    release()
    _ = share(clients)
    #expect(c.nodes[0].machine.statistics.logBytes == 16 << 10)
  }

  @Test(arguments: [(4096, 8...14), (2304, 45...65), (500, 100...100)])
  mutating func theShareRisesAsSpaceRunsOut(freeKibibytes: Int, expected: ClosedRange<Int>) {
    append(chunks: 3)
    c.nodes[0].machine.updateSpace(freeBytes: ByteCount(UInt64(freeKibibytes) << 10))
    #expect(expected.contains(share(.readFromCaches)))
  }

  @Test mutating func aLogBeyondItsTargetIsExempt() {
    append(chunks: 22)
    #expect(share(.readFromCaches) == 100)
  }

  @Test mutating func workForAPeerIsExempt() {
    append(chunks: 3)
    c.nodes[0].machine.state.segments[0].wantedGCPoint = log.last
    #expect(share(.readFromCaches) == 100)
  }

  @Test mutating func anIdleNodeAsksForATickAtTheEndOfItsRest() throws {
    append(chunks: 3)
    c.give(.statusRequest, c.header(group: .activityNotice), to: 0)
    c.pass(milliseconds: 200)
    let end: Instant = try #require(c.nodes[0].machine.coalescer.pace.share.restEnd)
    #expect(c.nodes[0].machine.restsUntil ?? c.now <= end)
  }
}
