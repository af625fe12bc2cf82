import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Testing

@testable import BorealisStorageNode

/// Pages that no copy can read.
@Suite struct UnreadablePageNodeTests {
  /// Node 0 has coalesced pages, of which page n has the LSN n + 1; node 1 is lost, and node 2 is empty and down.
  private final class Trial {
    let cluster: TestCluster
    var log = TestLog()
    var chance = DeterministicGenerator(seed: 1)

    init(pages: UInt64 = 20, damaged: Range<UInt64> = 7..<8, scrubs: Bool = false) throws {
      cluster = try TestCluster(3) {
        ($0.chunkSize, $0.baselinePages) = (16 << 10, 5)
        if !scrubs { $0.scrubInterval = 0 }
      }
      cluster.create()
      for k in 1...2 { cluster.nodes[k].isDown = true }
      append { log in for page in 0..<pages { log.write(page, at: 0, [UInt8](repeating: 9, count: 300)) } }
      fillChunks()
      try #require(cluster.status(0)?.gcPoint ?? .zero >= LSN(pages))
      for page in damaged { cluster.nodes[0].damageVersion(of: page, using: &chance) }
    }
    func append(_ body: (inout TestLog) -> Void) {
      let after = log.last
      body(&log)
      RepairNodeTests().appendAll(cluster, log, after: after, to: [0])
    }
    func fillChunks() {
      append { log in for _ in 0..<150 { log.write(1000, at: 0, [UInt8](repeating: 8, count: 300)) } }
      cluster.pass(milliseconds: 2000)
    }
    func read(_ page: UInt64, from node: Int = 0) -> ReadOutcome {
      cluster.read(node, testPage(page), at: log.last, requiredSCL: log.last)
    }
    func current(_ page: UInt64) throws -> ReadOutcome {
      let (lsn, image) = try log.page(page, at: log.last)
      return .page(lsn, image)
    }
    /// Lets time pass, and returns the requests of node 0 for a page from the backup.
    func requests(for page: UInt64) -> [(number: UInt64, range: ClosedRange<LSN>)] {
      cluster.pass(milliseconds: 2500)
      return cluster.take(0) { message in
        guard case .readPage(let number, testPage(page), let end, let version) = message else { return nil }
        return (number, version...end)
      }
    }
    func supply(_ page: UInt64, as number: UInt64, at point: LSN) throws {
      let (lsn, image) = try log.page(page, at: point)
      cluster.give(.pageImage(request: number, lsn: lsn, image: image), cluster.header(), to: 0)
      cluster.pass(milliseconds: 1000)
    }
  }

  @Test func aCopySkipsThePageAndNeverServesItAsAbsent() throws {
    let trial = try Trial()
    trial.cluster.nodes[2].isDown = false
    trial.cluster.pass(milliseconds: 30_000)
    #expect(trial.cluster.scl(2) == trial.log.last.value && trial.cluster.status(2)?.isDamaged == true)
    try trial.cluster.nodes[2].restart(now: trial.cluster.now, using: &trial.chance)
    for page in UInt64(0)..<20 {
      let expected = page == 7 ? .refused(.damaged) : try trial.current(page)
      #expect(trial.read(page, from: 2) == expected)
    }
    try trial.supply(7, as: try #require(trial.requests(for: 7).first).number, at: trial.log.last)
    #expect(try trial.read(7, from: 2) == trial.current(7))
    #expect(trial.cluster.status(0)?.isDamaged == false && trial.cluster.status(2)?.isDamaged == false)
  }

  @Test func requestsNameTheLSNsOfOneVersionAndOlderRepliesAreIgnored() throws {
    let trial = try Trial()
    let change = trial.log.next
    trial.append { log in for page in UInt64(7)...9 { log.write(page, at: 400, [1]) } }
    #expect(trial.read(7) == .refused(.damaged))
    let requests = trial.requests(for: 7)
    try #require(requests.map(\.range) == [change...trial.log.last, LSN(8)...LSN(change.value - 1)])
    try trial.supply(7, as: requests[0].number, at: LSN(7))
    #expect(trial.read(7) == .refused(.damaged))
    try trial.supply(7, as: requests[0].number, at: LSN(8))
    #expect(try trial.read(7) == trial.current(7))
  }

  @Test func overwritingThePageEndsTheDamage() throws {
    let trial = try Trial()
    #expect(trial.read(7) == .refused(.damaged))
    trial.cluster.pass(milliseconds: 1500)
    trial.append { log in
      log.append(7, .image, [1, 2, 3])
      log.write(7, at: 400, [4])
    }
    #expect(try trial.read(7) == trial.current(7))
    trial.fillChunks()
    #expect(trial.cluster.status(0)?.isDamaged == false)
    #expect(try trial.read(7) == trial.current(7))
  }

  @Test(arguments: [false, true]) func aPageThatBlocksCoalescingIsReportedUntilItIsReplaced(overwrites: Bool) throws {
    let trial = try Trial(scrubs: true)
    func reported() -> String? { trial.cluster.nodes[0].machine.statistics.scrub?.blockingPage }
    #expect(trial.read(7) == .refused(.damaged))
    trial.fillChunks()
    #expect(reported() == nil)
    let change = trial.log.next
    trial.append { log in _ = log.write(7, at: 400, [1]) }
    trial.fillChunks()
    #expect(reported() == "\(testPage(7))")
    if overwrites {
      trial.append { log in _ = log.append(7, .image, [1, 2, 3]) }
    } else {
      try trial.supply(7, as: try #require(trial.requests(for: 7).last).number, at: LSN(8))
    }
    trial.cluster.pass(milliseconds: 3000)
    #expect(reported() == nil)
    #expect(try #require(trial.cluster.status(0)).gcPoint >= change)
    #expect(try trial.read(7) == trial.current(7))
  }

  @Test func aListFullOfLostPagesAdmitsAnotherPage() throws {
    let count = UInt64(StorageNodeLimits().damagesMax)
    let trial = try Trial(pages: count + 1, damaged: 0..<count + 1)
    for page in 0..<count { #expect(trial.read(page) == .refused(.damaged)) }
    trial.cluster.pass(milliseconds: 11_000)
    #expect(trial.read(count) == .refused(.damaged))
    try trial.supply(count, as: try #require(trial.requests(for: count).first).number, at: trial.log.last)
    #expect(try trial.read(count) == trial.current(count))
  }

  @Test func aCorruptRecordDoesNotBlockACopyOnceItsPageIsRestored() throws {
    let trial = try Trial(damaged: 0..<0)
    let (node, before) = (trial.cluster.nodes[0], trial.log.last)
    trial.append { log in for page in UInt64(7)...9 { log.write(page, at: 400, [1]) } }
    var (entries, fetched) = ([RecordEntry](), FetchedBytes(budget: 0))
    try node.machine.store.log.records(of: pg0, after: before, through: .max, limit: 1, into: &entries, from: &fetched)
    let start = try #require(entries.first).position
    node.backend.flipBits(.log, in: start..<start + 48, count: 1, using: &trial.chance)
    #expect(trial.read(7) == .refused(.damaged))
    try trial.supply(7, as: try #require(trial.requests(for: 7).first).number, at: trial.log.last)
    trial.cluster.nodes[2].isDown = false
    trial.cluster.pass(milliseconds: 30_000)
    try RepairNodeTests().expectAll(trial.cluster, trial.log, 2, pages: 20)
  }
}
