import Borealis
import BorealisCore
import Synchronization
import Testing

@Suite struct VolumeFailureTests {
  /// A space whose reads fail after a given number of them.
  private final class ExpiringSpace: PageSpace {
    let pages: InMemoryPageSpace
    let readsLeft = Atomic<Int>(.max)
    var pageSize: Int { pages.pageSize }
    var isStill: Bool { false }
    init(_ pages: InMemoryPageSpace) { self.pages = pages }

    func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
      guard readsLeft.subtract(1, ordering: .relaxed).oldValue > 0 else {
        throw VolumeError(.closed, operation: "read")
      }
      return try pages.read(page, into: buffer)
    }
    func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
      try pages.pagesInUse(of: object, from: index)
    }
  }

  @Test func aPathLookupKeepsTheVolumeError() throws {
    let (files, pages) = try makeFiles()
    try files.makeDirectories(at: "a/b")
    var failures: [FileSystemError] = []
    for reads in 0..<30 {
      let space = ExpiringSpace(pages)
      let reader = try VolumeFileSystem.readOnly(on: space)
      space.readsLeft.store(reads, ordering: .relaxed)
      do throws(FileSystemError) { _ = try reader.attributes(at: "a/b") } catch { failures.append(error) }
    }
    #expect(failures.contains { $0.path == "a/b" })
    #expect(failures.allSatisfy { $0.volumeError?.code == .closed })
  }

  @Test(arguments: [5, Int64.max / 2])
  func aFailedChangeKeepsTheModificationTime(time: Int64) throws {
    let (files, space) = try makeFiles()
    let file = try files.open(try files.create("f", in: .root))
    let before = try files.attributes(of: file).modified
    var change = AttributeChange()
    change.modified = time
    space.failCommits(VolumeError(.unavailable, operation: "commit"))
    #expect(throws: FileSystemError.self) { try files.setAttributes(of: file.inode, change) }
    #expect(try files.attributes(of: file).modified == before)

    space.failCommits(nil)
    try files.setAttributes(of: file.inode, change)
    let after = try files.attributes(of: file)
    #expect(after.modified == time && after.changed != time)
  }
}
