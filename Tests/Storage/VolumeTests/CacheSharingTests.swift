import BorealisCore
import Testing

@testable import BorealisVolume

@Suite("A cache that other processes read")
struct CacheSharingTests {
  /// The memory and the directory, which only the test's thread uses.
  private final class Observer: FrameMemory, FrameDirectory, @unchecked Sendable {
    let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 * 512, alignment: 16)
    var published: [Int: PageID] = [:]
    var referenced: Set<Int> = []
    var ignoresWithdrawals = false
    deinit { bytes.deallocate() }

    func release(from offset: Int) { bytes[offset...].initializeMemory(as: UInt8.self, repeating: 0) }
    func publish(
      _ frame: Int, as page: PageID, checksum: UInt32, if contents: UnsafeRawBufferPointer,
      equal expected: UnsafeRawBufferPointer
    ) {
      published[frame] = page
    }
    func withdraw(_ frame: Int) { if !ignoresWithdrawals { published[frame] = nil } }
    func takeReference(_ frame: Int, for purpose: FrameReference) -> Bool { referenced.remove(frame) != nil }
    func close() { published = [:] }
  }

  /// Uses a cache at random, and returns how often a published frame did not have its page's latest contents.
  private func wrongFrames(seed: UInt64, hasPlantedBug: Bool = false) -> Int {
    var random = DeterministicGenerator(seed: seed)
    var cache = PageCache(pageSize: 512, bytes: 16 * 512)
    let observer = Observer()
    observer.ignoresWithdrawals = hasPlantedBug
    var (values, wrong) = ([PageID: UInt8](), 0)
    for step in UInt64(20)..<1500 {
      let (id, vdl) = (PageID(object: ObjectID(1), index: random.below(60)), LSN(step - 20))
      if step == 100 { _ = cache.share(in: observer, observer) }
      switch random.index(16) {
      case 0: cache.resize(bytes: random.index(step < 100 ? 64 : 100) * 512)
      case 1: _ = cache.trim(vdl: vdl, plantedBug: nil)
      case 2: cache.remove(id)
      case 3: _ = cache.beginCompaction(spare: 0)
      case 4...9: cache.publish(id, matching: UnsafeRawBufferPointer(start: nil, count: 0))
      default:
        let value = UInt8(1 + step % 255)
        values[id] = value
        guard let frame = cache.find(id) ?? cache.insert(id, lsn: LSN(step), vdl: vdl, plantedBug: nil) else { break }
        let bytes = cache.bytes(frame)
        if observer.published[frame] != nil { wrong += 1 }
        bytes.initializeMemory(as: UInt8.self, repeating: value)
        cache.noteChanged(frame, at: LSN(step))
      }
      wrong += observer.published.count { observer.bytes[$0.key * 512] != values[$0.value] }
    }
    return wrong + cache.checkInvariants(lastIssued: .max).count
  }

  @Test func aPublishedFrameAlwaysHasItsPage() {
    for seed in UInt64(1)...5 { #expect(wrongFrames(seed: seed) == 0) }
    #expect(wrongFrames(seed: 1, hasPlantedBug: true) > 0)
  }

  @Test func readsOfOtherProcessesCount() {
    var cache = PageCache(pageSize: 512, bytes: 8 * 512)
    let observer = Observer()
    _ = cache.share(in: observer, observer)
    let pages = (UInt64(0)..<10).map { PageID(object: ObjectID(1), index: $0) }
    for id in pages {
      if id.index == 9 { observer.referenced = [1] }
      _ = cache.insert(id, lsn: .zero, vdl: .zero, plantedBug: nil)
    }
    let kept = [cache.contains(pages[1]), cache.contains(pages[2])]
    #expect(kept == [true, false])
    var workingSet = WorkingSet()
    observer.referenced = [3, 4]
    cache.noteSharedReads(in: &workingSet)
    #expect(workingSet.pages(at: .zero) == 2)
  }

  @Test func compactionReleasesFreeFramesAndKeepsAllPages() {
    var cache = PageCache(pageSize: 512, bytes: 64 * 512)
    let observer = Observer()
    _ = cache.share(in: observer, observer)
    for index in 0..<60 {
      guard let frame = cache.insert(page(1, index), lsn: .zero, vdl: .zero, plantedBug: nil) else { continue }
      cache.bytes(frame).initializeMemory(as: UInt8.self, repeating: UInt8(index))
    }
    for index in 0..<40 { cache.remove(page(1, index)) }
    let began = [cache.beginCompaction(spare: 20), cache.beginCompaction(spare: 2)]
    _ = cache.trim(vdl: .zero, plantedBug: nil)
    var values: [UInt8] = []
    for index in 40..<60 { if let frame = cache.find(page(1, index)) { values.append(cache.contents(frame)[0]) } }
    let (sizes, problems) = ([cache.frameCount, cache.capacity], cache.checkInvariants(lastIssued: .max))
    #expect(began == [false, true])
    #expect(sizes == [22, 64] && problems.isEmpty)
    #expect(values == Array(40..<60))
    #expect(observer.bytes[(22 * 512)...].allSatisfy { $0 == 0 })
  }

  @Test(arguments: [false, true]) func aDiscardFreesTheFrameAndThePageReadsAsZeros(isDurable: Bool) throws {
    var options = TestVolume.Options()
    options.writer.cacheBytes = 64 * 512
    let (volume, observer, id) = (TestVolume(options), Observer(), page(1, 0))
    _ = volume.writer.shareCache(in: observer, observer)
    _ = try volume.commit(DurabilityTests.write(id, 7, count: 512))
    #expect(volume.quiesce())
    [UInt8](repeating: 7, count: 512).withUnsafeBytes { volume.writer.publish(from: id, matching: $0) }
    #expect(observer.published.count == 1)
    let before = volume.writer.statistics.cachedPages
    var transaction = MiniTransaction(pageSize: 512)
    transaction.discard(id)
    _ = try volume.commit(transaction)
    let (after, reported) = (volume.writer.statistics.cachedPages, volume.writer.cacheUse(now: volume.now).cachedBytes)
    #expect(after == before - 1 && observer.published.isEmpty)
    #expect(reported == UInt64(before * 512))
    if isDurable { #expect(volume.quiesce()) }
    volume.writer.read(id, at: nil, id: 1, now: volume.now, into: &volume.effects)
    volume.absorb()
    #expect(volume.quiesce())
    volume.settle()
    #expect(try volume.completed[1]?.get().bytes == [UInt8](repeating: 0, count: 512))
  }
}
