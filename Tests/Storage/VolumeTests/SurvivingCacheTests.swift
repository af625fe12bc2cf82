import BorealisCore
import Testing

@testable import BorealisVolume

@Suite("The next writer goes on with the cache of the former one")
struct SurvivingCacheTests {
  /// A volume with pages 0..<20 of object 1 that are durable; then `change`, after which only three nodes hear the
  /// writer.
  private func makeVolume(_ undurable: (TestVolume) throws -> Void) throws -> TestVolume {
    let volume = TestVolume()
    for i in 0..<20 { _ = try volume.commit(DurabilityTests.write(page(1, i), UInt8(i + 1))) }
    #expect(volume.quiesce())
    volume.down = [NodeID(4), NodeID(5), NodeID(6)]
    try undurable(volume)
    volume.settle()
    return volume
  }
  private func reopen(_ volume: TestVolume, _ opened: OpenedVolume, pages: Int? = nil) {
    volume.down = []
    var configuration = volume.options.writer
    configuration.pageSize = volume.options.pageSize
    if let pages { configuration.cacheBytes = pages * configuration.pageSize }
    let cache = volume.writer.surrenderCache(to: opened.epoch, into: &volume.effects)
    volume.effects.removeAll()
    volume.writer = VolumeWriter(
      opened: opened, configuration: configuration, instance: TestVolume.writerPeer, now: volume.now, surviving: cache)
    volume.writer.start(now: volume.now, into: &volume.effects)
    volume.absorb()
    volume.settle()
  }
  /// The first byte of each page that memory has.
  private func cached(_ volume: TestVolume) -> [Int: UInt8] {
    var found: [Int: UInt8] = [:]
    var buffer = [UInt8](repeating: 0, count: 512)
    for i in 0..<20 {
      let lsn = buffer.withUnsafeMutableBytes { volume.writer.readCached(page(1, i), into: $0) }
      if lsn != nil { found[i] = buffer[0] }
    }
    return found
  }

  @Test("but for pages whose last change is void")
  func voidChangesAreForgotten() throws {
    let volume = try makeVolume { volume in
      for i in [3, 7] { _ = try volume.commit(DurabilityTests.write(page(1, i), 200)) }
    }
    #expect(cached(volume)[3] == 200)
    reopen(volume, volume.reopened(epoch: 2))
    var expected = Dictionary(uniqueKeysWithValues: (0..<20).map { ($0, UInt8($0 + 1)) })
    (expected[3], expected[7]) = (nil, nil)
    #expect(cached(volume) == expected)
    #expect(volume.writer.checkInvariants() == [])
  }

  @Test("also where it is to have another size")
  func otherSize() throws {
    let volume = try makeVolume { _ in }
    reopen(volume, volume.reopened(epoch: 2), pages: 8)
    for _ in 0..<10 { _ = volume.writer.trimCache() }
    #expect(volume.writer.statistics.cachedPages == 8 && !cached(volume).isEmpty)
    #expect(volume.writer.checkInvariants() == [])
  }

  @Test("but not where somebody else has written since")
  func othersHaveWritten() throws {
    let volume = try makeVolume { _ in }
    var opened = volume.reopened(epoch: 3)
    // What a writer of epoch 2 has issued.
    opened.lastRecord = LSN(opened.nextLSN.value + 5)
    opened.vdl = opened.lastRecord
    opened.nextLSN = LSN(opened.nextLSN.value + 20_000)
    reopen(volume, opened)
    #expect(volume.writer.statistics.cachedPages == 0)
  }

  @Test("and the former one can do nothing any more")
  func formerIsFenced() throws {
    let volume = try makeVolume { _ in }
    _ = volume.writer.surrenderCache(to: VolumeEpoch(2), into: &volume.effects)
    #expect(volume.isFenced)
    #expect(throws: VolumeError.self) { try volume.commit(DurabilityTests.write(page(1, 0), 1)) }
    #expect(cached(volume).isEmpty)
  }
}
