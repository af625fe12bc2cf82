import BorealisCore
import BorealisStorageBackend
import BorealisWire
import Testing

@testable import BorealisStorageNode

@Suite("A large volume: scattered changes are coalesced later, and with fewer reads")
struct LargeVolumeNodeTests {
  /// Creates a node with a log of 64 chunks, whose volume counts as large either at once or never.
  private func cluster(isLarge: Bool, indexMemory: Int = 1 << 20) throws -> TestCluster {
    let c: TestCluster = try TestCluster(1) {
      ($0.chunkSize, $0.logLimit, $0.sustainedBytes, $0.loadPause) = (16 << 10, 1 << 20, 64 << 10, 100_000_000)
      ($0.indexMemory, $0.limits.largeVolumeLogs) = (indexMemory, isLarge ? 0 : 1000)
      ($0.limits.coalescingCreditMax, $0.limits.coalescePages, $0.limits.bytesTogether) = (64, 4, 4096)
    }
    c.checksInvariants = false
    c.nodes[0].machine.handOverSpaceChecks()
    c.nodes[0].machine.updateSpace(freeBytes: nil)
    c.create()
    return c
  }
  /// Changes 20 of 4,000 pages in each of `ticks` ticks, and calls `observe` after each.
  private func change(_ c: TestCluster, _ log: inout TestLog, ticks: Int, observe: () -> Void = {}) {
    var chance: DeterministicGenerator = DeterministicGenerator(seed: log.last.value)
    for _ in 0..<ticks {
      let before: LSN = log.last
      for _ in 0..<20 { log.write(chance.below(4000), at: 0, [UInt8(1 + chance.below(255))]) }
      c.give(.append(vdl: before, minReadPoint: before, log.batch(after: before)), c.header(), to: 0)
      c.pass(milliseconds: 10)
      observe()
    }
  }

  @Test(arguments: [false, true]) func theLogLevelsOffBelowHalfOfItsLimit(isLarge: Bool) throws {
    let c: TestCluster = try cluster(isLarge: isLarge)
    var (log, longest): (TestLog, UInt64) = (TestLog(), 0)
    var firstCoalesced: [UInt64] = []
    change(c, &log, ticks: 500) {
      let statistics: StorageNodeStatistics = c.nodes[0].machine.statistics
      longest = max(longest, statistics.logBytes >> 10)
      if statistics.pagesCoalesced > 0 { firstCoalesced.append(statistics.pagesCoalesced) }
    }
    #expect((isLarge ? 352...448 : 256...304).contains(longest))
    // Coalescing begins at a fraction of the pace of the 400 records of these ticks.
    #expect((firstCoalesced[20] < 200) == isLarge, "\(firstCoalesced[20]) pages")
    var chance: DeterministicGenerator = DeterministicGenerator(seed: 1)
    try c.nodes[0].restart(now: c.now, using: &chance)
    for page in stride(from: UInt64(0), to: 4000, by: 7) {
      let (lsn, bytes) = try log.page(page, at: log.last)
      #expect(c.read(0, testPage(page), at: log.last, requiredSCL: log.last) == .page(lsn, bytes), "page \(page)")
    }
  }

  @Test func theIndexesTakeAtMostHalfMoreMemory() throws {
    let c: TestCluster = try cluster(isLarge: true, indexMemory: 64 << 10)
    var (log, most): (TestLog, Int) = (TestLog(), 0)
    change(c, &log, ticks: 300) {
      most = max(most, c.nodes[0].machine.store.log.chunks.reduce(0) { $0 + ($1.loaded?.memory ?? 0) })
    }
    #expect((64 << 10...96 << 10).contains(most))
  }

  @Test(arguments: [false, true]) func aChunkIsReadOnceAndInOrder(isLarge: Bool) throws {
    let c: TestCluster = try cluster(isLarge: isLarge)
    var (log, prefetch): (TestLog, ChunkPrefetch) = (TestLog(), ChunkPrefetch())
    change(c, &log, ticks: 20)
    c.nodes[0].machine.handOutReads()
    var places: [DiskRange] = []
    for _ in 0..<100 {
      c.pass(milliseconds: 10)
      prefetch.follow(c.nodes[0].machine)
      while let job = prefetch.nextJob() { places += job.places }
    }
    let chunk: LogStore.Chunk = try #require(c.nodes[0].machine.store.log.chunks.first)
    #expect(places.reduce(0) { $0 + $1.length } == (isLarge ? chunk.used : 0))
    let start: UInt64 = c.nodes[0].machine.store.log.position(of: chunk.slot)
    #expect(places.map(\.offset) == places.indices.map { start + UInt64($0) * 4096 })
  }
}
