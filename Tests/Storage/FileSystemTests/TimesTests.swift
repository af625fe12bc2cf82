import Borealis
import BorealisCore
import Synchronization
import Testing

@testable import BorealisFileSystem

/// Pages in memory that count what is sent at once, before anybody waits for it, and may refuse every other commit for
/// want of room.
private final class CountingSpace: WritablePageSpace {
  let pages = InMemoryPageSpace()
  let sentAtOnce = Atomic<Int>(0)
  let isCramped = Atomic<Bool>(false)
  private let tries = Atomic<Int>(0)
  var pageSize: Int { pages.pageSize }

  func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    try pages.read(page, into: buffer)
  }
  func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
    try pages.pagesInUse(of: object, from: index)
  }
  func commit(_ transaction: borrowing MiniTransaction) throws(VolumeError) -> LSN {
    sentAtOnce.wrappingAdd(1, ordering: .relaxed)
    return try pages.commit(transaction)
  }
  func commitLater(_ transaction: borrowing MiniTransaction) throws(VolumeError) -> LSN {
    try pages.commit(transaction)
  }
  func tryCommit(_ transaction: borrowing MiniTransaction, isAwaited: Bool) throws(VolumeError) -> LSN {
    if isCramped.load(ordering: .relaxed), tries.wrappingAdd(1, ordering: .relaxed).newValue % 2 == 1 {
      throw VolumeError(.wouldBlock, operation: "commit")
    }
    return isAwaited ? try commit(transaction) : try commitLater(transaction)
  }
  func discard(_ object: ObjectID) throws(VolumeError) -> LSN? { try pages.discard(object) }
  func waitUntilDurable(_ lsn: LSN) throws(VolumeError) {}
}

@Suite("Times of files")
struct TimesTests {
  /// Files that were written in place, so that their times are in memory only.
  private func makeChanged(_ count: Int, _ files: VolumeFileSystem) throws -> [OpenFile] {
    let all = try (0..<count).map { try files.open(try files.create(FileName("f\($0)"), in: .root)) }
    for file in all { try files.write(file, at: 0, [1]) }
    for file in all { try files.write(file, at: 0, [2]) }
    return all
  }

  @Test("many files synced one after the other: one mini-transaction has the times of many")
  func together() throws {
    let clock = Counter()
    let (files, space) = try makeFiles { $0.clock = { clock.next() } }
    let all = try makeChanged(500, files)
    let before = space.lastLSN.value
    // In another order than that of the changes.
    for i in all.indices { try files.sync(all[i * 7 % all.count]) }
    #expect((1...16).contains(space.lastLSN.value - before))
    let stored = try VolumeFileSystem.readOnly(on: space)
    for file in all {
      #expect(try stored.attributes(of: file.inode).modified == files.attributes(of: file).modified)
    }
    // Nothing is left to be written.
    let end = space.lastLSN
    for file in all { try files.close(file) }
    #expect(space.lastLSN == end)
  }
  @Test("files closed one after the other: their times are written together, and each is there after its close")
  func closing() throws {
    let clock = Counter()
    let (files, space) = try makeFiles { $0.clock = { clock.next() } }
    let all = try makeChanged(200, files)
    let before = space.lastLSN.value
    for file in all {
      let modified = try files.attributes(of: file).modified
      try files.close(file)
      #expect(try VolumeFileSystem.readOnly(on: space).attributes(of: file.inode).modified == modified)
    }
    #expect(space.lastLSN.value - before <= 8)
  }
  @Test("nothing is sent before a sync waits, so that data and times need one flush")
  func oneFlush() throws {
    let space = CountingSpace()
    let files = try VolumeFileSystem.format(on: space)
    let before = space.sentAtOnce.load(ordering: .relaxed)
    let file = try files.open(try files.create("f", in: .root))
    for _ in 0..<3 {
      try files.write(file, at: 0, [1])
      try files.sync(file)
    }
    #expect(space.sentAtOnce.load(ordering: .relaxed) == before)
    try files.unmount()
  }
  @Test("times that the volume had no room for are written together all the same")
  func cramped() throws {
    let space = CountingSpace()
    let files = try VolumeFileSystem.format(on: space)
    let all = try makeChanged(500, files)
    let before = space.pages.lastLSN.value
    space.isCramped.store(true, ordering: .relaxed)
    for file in all { try files.sync(file) }
    #expect((1...16).contains(space.pages.lastLSN.value - before))
  }
  @Test("the list of inodes with times to write does not grow with the number of files that were ever changed")
  func boundedList() throws {
    let (files, _) = try makeFiles()
    let kept = try makeChanged(3, files)
    for i in 0..<2000 {
      let file = try files.open(try files.create(FileName("g\(i)"), in: .root))
      try files.write(file, at: 0, [1])
      try files.write(file, at: 0, [2])
      // Writes the times, too, but takes no other's along.
      try files.write(file, at: 1, [3])
      try files.close(file)
      try files.unlink(FileName("g\(i)"), in: .root)
    }
    let (listed, places) = try files.change("test") { core throws(FileSystemError) in
      (core.waiting.count, core.waiting.places)
    }
    #expect(listed <= kept.count + 1)
    #expect(places <= 300)
  }
}
