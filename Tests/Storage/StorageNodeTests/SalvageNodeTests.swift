import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Testing

@testable import BorealisStorageNode

/// A removed page leaves no version, so a commit before its discard record would show it as zeros.
@Suite("Salvaging a node that has removed a page") struct SalvageNodeTests {
  private static let (beforeDiscard, last): (LSN, LSN) = (LSN(140), LSN(260))
  private let c: TestCluster
  private var log: TestLog = TestLog()

  /// Leaves node 0 with page 0 in its page store, and with the discard record of that page in a sealed chunk.
  init() throws {
    c = try TestCluster(3)
    c.create()
    for node in 1...2 { c.nodes[node].isDown = true }
    log.append(0, .image, [7])
    while log.last < Self.last {
      if log.last == LSN(150) { log.append(0, .discard, []) }
      log.write(1, at: 0, [UInt8](repeating: UInt8(truncatingIfNeeded: log.last.value), count: 400))
    }
    send(after: .zero, through: Self.last, to: 0)
    c.give(.advance(vdl: Self.last, minReadPoint: LSN(130)), c.header(), to: 0)
    c.pass(milliseconds: 1500)
    var generator: DeterministicGenerator = DeterministicGenerator(seed: 1)
    c.nodes[0].configuration.isCoalescing = false
    try c.nodes[0].restart(now: c.now, using: &generator)
    let gcPoint: LSN = try #require(c.status(0)?.gcPoint)
    try #require(gcPoint > .zero && gcPoint < Self.beforeDiscard)
  }

  private func send(after: LSN, through: LSN, to node: Int) {
    c.give(.append(vdl: .zero, minReadPoint: .zero, log.batch(after: after, through: through)), c.header(), to: node)
    c.settle(drops: { _ in true })
  }
  /// Performs the step of coalescing that removes page 0, without the later steps.
  private func removePage() {
    c.give(.advance(vdl: Self.last, minReadPoint: Self.last), c.header(), to: 0)
    let node: TestNode = c.nodes[0]
    let state: ProtocolState = node.machine.state
    state.recordFacts(0, &node.machine.store)
    let isStaged: Bool = node.machine.store.stageDrop(pg0, testPage(0))
    #expect(isStaged)
    c.settle()
  }
  private func salvage(_ node: Int) throws -> SalvagedState? {
    let disk: SurvivingDisk = try #require(try SurvivingDisk(c.nodes[node].backend))
    return try? Salvage([disk]) { _, _ in ([pg0], { _ in pg0 }) }.newestState()
  }

  @Test func aDamagedRecordLeadsToAnEarlierCommitOnlyWhileThePageExists() throws {
    var (disk, generator) = (FetchedBytes(budget: 0), DeterministicGenerator(seed: 1))
    let found = try c.nodes[0].machine.store.log.last(
      of: pg0, atOrBelow: Self.beforeDiscard.advanced(by: 1), from: &disk)
    let position: UInt64 = try #require(found).position
    c.nodes[0].backend.flipBits(.log, in: position + 100..<position + 200, count: 1, using: &generator)
    let state: SalvagedState = try #require(try salvage(0))
    #expect(state.commit == Self.beforeDiscard && state.obstacle?.page == testPage(1))
    #expect(try state.page(testPage(0))?.first == 7)
    removePage()
    #expect(try salvage(0)?.commit == nil)
  }

  @Test func aPageCopyIsUnusableUntilItsLogHasPassedTheRemovalsOfItsSource() throws {
    removePage()
    c.nodes[1].isDown = false
    c.pass(milliseconds: 1500) { if case .records = try? Message.decode($0.bytes).1 { true } else { false } }
    let baseline: LSN = try #require(c.status(1)?.gcPoint)
    try #require(baseline > .zero)
    send(after: baseline, through: Self.beforeDiscard, to: 1)
    #expect(c.status(1)?.scl == Self.beforeDiscard)
    #expect(try salvage(1)?.commit == nil)
    send(after: Self.beforeDiscard, through: Self.last, to: 1)
    #expect(try salvage(1)?.commit == Self.last)
  }
}
