import BorealisCore
import Testing

@testable import BorealisVolume

@Suite("The index of the local cache")
struct LocalCacheTests {
  private static let contents = [UInt8](repeating: 1, count: 512)

  private func makeCache(chunks: Int) -> LocalCache {
    var cache = LocalCache(pageSize: 512, limits: VolumeLimits(), plantedBug: nil)
    cache.resize(chunks: chunks)
    return cache
  }
  private func evict(_ index: UInt64, lsn: UInt64 = 1, wasRead: Bool = true, to cache: inout LocalCache) {
    Self.contents.withUnsafeBytes {
      cache.offer(EvictedPage(page: page(1, index), lsn: LSN(lsn), checksum: CRC32C.checksum($0), wasRead: wasRead), $0)
    }
  }
  private func writeAll(_ cache: inout LocalCache) {
    for fill in cache.takeFills(atMost: .max) { cache.finish(fill, isWritten: true) }
  }

  @Test func aPageThatWasOnlyWrittenGetsNoChunk() {
    var cache = makeCache(chunks: 4)
    evict(0, wasRead: false, to: &cache)
    evict(200, to: &cache)
    evict(201, wasRead: false, to: &cache)
    writeAll(&cache)
    let found = [0, 200, 201].map { cache.find(page(1, $0))?.slot }
    #expect(found == [nil, 72, 73])
  }

  @Test func aWriteThatWasOvertakenPublishesNothing() throws {
    var cache = makeCache(chunks: 4)
    evict(1, to: &cache)
    evict(0, to: &cache)
    let old = cache.takeFills(atMost: 2)
    cache.remove(page(1, 0))
    evict(0, lsn: 2, to: &cache)
    for fill in old { cache.finish(fill, isWritten: true) }
    let before = cache.find(page(1, 0))
    writeAll(&cache)
    let after = cache.find(page(1, 0))
    #expect(before == nil && after?.lsn == LSN(2))
  }

  /// The share of the hits among random reads of a database that has `chunks` chunks, with a cache of 32.
  private func hitRatio(chunks: UInt64, cache: inout LocalCache, from first: UInt64 = 0) -> Double {
    var (random, hits) = (DeterministicGenerator(seed: chunks), 0)
    for step in 0..<120_000 {
      let index = first + random.below(chunks * 128)
      if let entry = cache.find(page(1, index)) {
        _ = Self.contents.withUnsafeBytes { cache.confirm(LocalRead(of: entry, contents: $0, nanoseconds: 1)) }
        if step >= 100_000 { hits += 1 }
      } else {
        evict(index, to: &cache)
        writeAll(&cache)
      }
    }
    return Double(hits) / 20_000
  }
  @Test(arguments: [(32, 0.99), (40, 0.6), (64, 0.25)])
  func aFullCacheKeepsItsChunksLongEnoughToFillThem(chunks: UInt64, least: Double) {
    var cache = makeCache(chunks: 32)
    let ratio = hitRatio(chunks: chunks, cache: &cache)
    #expect(ratio >= least)
    let problems = cache.checkInvariants(head: LSN(1))
    #expect(problems == [])
  }
  @Test func aFullCacheFollowsAChangedWorkingSet() {
    var cache = makeCache(chunks: 32)
    _ = hitRatio(chunks: 32, cache: &cache)
    let ratio = hitRatio(chunks: 24, cache: &cache, from: 1 << 20)
    #expect(ratio >= 0.99)
  }

  /// Returns the share after two minutes of 16 clients, if the two sources serve so many reads in a second.
  private func share(local: Double, nodes: Double, from balance: inout LocalBalance) -> Int {
    for _ in 0..<480 {
      let part = Double(balance.share) / Double(LocalBalance.parts)
      let rate = min(local / max(part, 1e-9), nodes / max(1 - part, 1e-9), 20_000)
      // The clients wait at whichever source is saturated.
      func samples(_ part: Double, of capacity: Double, least: Double) -> LocalBalance.Samples {
        let seconds = rate * part > 0.99 * capacity ? 16 / capacity : least
        return LocalBalance.Samples(
          count: UInt64(rate * part / 4), nanoseconds: UInt64(rate * part / 4 * seconds * 1e9))
      }
      balance.local.add(samples(part, of: local, least: 0.0002))
      balance.review(fetchTime: samples(1 - part, of: nodes, least: 0.0005).mean)
    }
    return balance.share
  }
  @Test func readsAreDividedByTheSpeedOfTheirSources() {
    var balance = LocalBalance()
    // Neither a missing nor an old estimate of the nodes may keep the reads on a slow disk.
    #expect(share(local: 1000, nodes: 2000, from: &balance) <= 26)
    balance = LocalBalance()
    balance.review(fetchTime: 5_000_000_000)
    #expect(share(local: 1000, nodes: 2000, from: &balance) <= 26)
    #expect(share(local: 100_000, nodes: 5000, from: &balance) >= 62)
    #expect((16...26).contains(share(local: 1000, nodes: 2000, from: &balance)))
    #expect(share(local: 5, nodes: 5000, from: &balance) <= 1)
    #expect(share(local: 100_000, nodes: 5000, from: &balance) >= 62)
  }

  @Test func aNodeOnTheSameSlowDiskDoesNotHideTheOthers() {
    var times = FetchTimes()
    for read in UInt32(0)..<90 { times.note(read % 3 == 0 ? 9000 : 300, from: NodeID(read % 3)) }
    times.note(1, from: NodeID(7))
    let fastest = times.take()
    times.note(9000, from: NodeID(0))
    let unknown = times.take()
    #expect(fastest == 300 && unknown == nil)
  }

  @Test func fillingTakesAnEighthOfASlowDisk() {
    #expect(LocalBalance.pause(afterWriting: 100 << 13, requests: 100, nanoseconds: 100_000_000) == 700_000_000)
    #expect(LocalBalance.pause(afterWriting: 100 << 13, requests: 100, nanoseconds: 4_000_000) == 1_000_000)
  }
}
