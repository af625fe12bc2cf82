import Borealis
import BorealisMount
import BorealisPostgreSQL
import Foundation
import Synchronization
import Testing

@Suite struct VolumeCheckTests {
  private final class FailingSpace: PageSpace {
    let pages: InMemoryPageSpace = InMemoryPageSpace()
    let isFailing: Atomic<Bool> = Atomic(false)
    var pageSize: Int { pages.pageSize }
    var isStill: Bool { false }

    func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
      if isFailing.load(ordering: .relaxed) { throw VolumeError(.closed, operation: "read") }
      return try pages.read(page, into: buffer)
    }
    func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
      try pages.pagesInUse(of: object, from: index)
    }
  }

  @Test func anUnreadableVolumeDoesNotCountAsEmpty() throws {
    let directory = NSTemporaryDirectory() + "volume-check-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let engine = try PostgreSQLEngine(at: directory, mounter: FUSEMounter())
    let space = FailingSpace()
    _ = try VolumeFileSystem.format(on: space.pages)
    let files = try VolumeFileSystem.readOnly(on: space)
    try engine.checkVolume(files, of: "orders", isFreeFor: "pgdata")
    space.isFailing.store(true, ordering: .relaxed)
    #expect(throws: FileSystemError.self) { try engine.checkVolume(files, of: "orders", isFreeFor: "pgdata") }
  }
}
