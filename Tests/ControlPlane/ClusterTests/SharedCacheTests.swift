import Borealis
import BorealisSystem
import Testing

@testable import BorealisInstanceHost

@Suite struct SharedCacheTests {
  /// Memory that no other process reads, and that only the writer accesses, under its lock.
  private final class Memory: FrameMemory, FrameDirectory, @unchecked Sendable {
    let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: 512 << 20, alignment: 4096)
    deinit { bytes.deallocate() }

    func release(from offset: Int) {}
    func publish(
      _ frame: Int, as page: PageID, checksum: UInt32, if: UnsafeRawBufferPointer, equal: UnsafeRawBufferPointer
    ) {}
    func withdraw(_ frame: Int) {}
    func takeReference(_ frame: Int, for purpose: FrameReference) -> Bool { false }
    func close() {}
  }
  private struct EmptyBackup: InheritedPages {
    func page(_ page: PageID) -> [UInt8]? { nil }
    func pagesInUse(of object: ObjectID, from index: UInt64) -> Range<UInt64>? { nil }
  }

  @Test func aVolumeDoesNotShareItsCacheWhileItInheritsPages() async throws {
    let results = try await onThread(throwing: {
      let (fleet, memory) = (try StorageFleet.inMemory(), Memory())
      defer { fleet.stop() }
      var access = fleet.access
      access.openInherited = { _ in EmptyBackup() }
      let volume = try Volume.create(on: access)
      defer { volume.close() }
      try volume.inherit([1])
      let whileInheriting = volume.shareCache(in: memory, memory)
      if let reader = volume.inheritedReader { try volume.endInheriting(reader) }
      return [whileInheriting, volume.shareCache(in: memory, memory)]
    })
    #expect(results == [false, true])
  }

  @Test func aSharedCacheKeepsItsSizeUntilAPause() async throws {
    let (fleet, memory) = (try await onThread(throwing: { try StorageFleet.inMemory() }), Memory())
    let storage = InstanceStorage(access: fleet.access, options: VolumeOptions())
    let small = InstanceCapacity(memory: .mebibytes(256), processors: 1)
    let first = try await storage.openWriter(small, .openOrCreate, succeeding: nil)
    #expect(first.shareCache(in: memory, memory))
    first.resizeCache(to: ByteCount(512 << 20))
    first.close()
    let second = try await storage.openWriter(small, .open, succeeding: first)
    #expect(second.sharedCacheBytes == 512 << 20)
    let paused = try await storage.openWriter(InstanceCapacity(acu: 0), .open, succeeding: second)
    #expect(paused.sharedCacheBytes == Int(CacheBudget.pagesMin))
    for volume in [second, paused] { volume.close() }
    await onThread { fleet.stop() }
  }
}
