import Borealis
import BorealisSystem
import BorealisVolume
import Foundation
import Synchronization
import Testing

/// Pages in memory that have no room for a commit at times, as a volume without a write quorum.
private final class CrampedSpace: WritablePageSpace {
  private let base: InMemoryPageSpace
  private let generator: Mutex<DeterministicGenerator>
  /// Refuses all, and not only some at random.
  let isFull = Atomic<Bool>(false)
  let refusals = Atomic<Int>(0)
  var pageSize: Int { base.pageSize }

  init(seed: UInt64, pageSize: Int = 4096) {
    base = InMemoryPageSpace(pageSize: pageSize)
    generator = Mutex(DeterministicGenerator(seed: seed))
  }
  func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    try base.read(page, into: buffer)
  }
  func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
    try base.pagesInUse(of: object, from: index)
  }
  func commit(_ transaction: borrowing MiniTransaction) throws(VolumeError) -> LSN { try base.commit(transaction) }
  func tryCommit(_ transaction: borrowing MiniTransaction, isAwaited: Bool) throws(VolumeError) -> LSN {
    if isFull.load(ordering: .relaxed) || generator.withLock({ $0.chance(1, in: 3) }) {
      refusals.wrappingAdd(1, ordering: .relaxed)
      throw VolumeError(.wouldBlock, operation: "commit")
    }
    return try base.commit(transaction)
  }
  func waitForRoom(for transaction: borrowing MiniTransaction) throws(VolumeError) {
    while isFull.load(ordering: .relaxed) { usleep(1000) }
  }
  func discard(_ object: ObjectID) throws(VolumeError) -> LSN? { try base.discard(object) }
  func waitUntilDurable(_ lsn: LSN) throws(VolumeError) {}
}

@Suite("File system on a volume that is short of room", .timeLimit(.minutes(20)))
struct RoomTests {
  @Test("what is refused for want of room is done once, when there is some", arguments: 1...UInt64(12))
  func refused(seed: UInt64) throws {
    let space = CrampedSpace(seed: seed)
    var run = try ModelRun(seed: seed, on: space) { space }
    for _ in 0..<400 { try run.step() }
    #expect(try run.files.dump() == run.model.dump())
    #expect(try run.files.check().problems == [])
    #expect(space.refusals.load(ordering: .relaxed) > 50)
  }

  @Test("while changes of every kind wait for room, everything can be looked at, opened and closed")
  func lookingOn() throws {
    let space = CrampedSpace(seed: 1)
    let files = try VolumeFileSystem.format(on: space)
    let names = (0..<12).map { FileName("\($0)") }
    for name in names { try files.write(try files.open(try files.create(name, in: .root)), at: 0, [1, 2, 3]) }
    // Almost as many directories as may have times in memory only.
    for i in 0..<125 { try files.create("f", in: try files.makeDirectory(FileName("d\(i)"), in: .root)) }
    let held = try names.map { try files.file(at: "/\($0)") }
    try files.unlink("11", in: .root)
    // The times of these are in memory only, too, and they are closed below.
    for i in 9...10 { try files.write(held[i], at: 0, [1]) }
    space.isFull.store(true, ordering: .relaxed)
    let mode = {
      var change = AttributeChange()
      change.mode = 0o600
      return change
    }()
    let changes: [@Sendable () throws -> Void] = [
      { try files.write(held[0], at: 0, [9]) }, { try files.write(held[1], at: 3, [9]) },
      { try files.truncate(held[2], to: 0) }, { try files.truncate(held[3], to: 1) },
      { _ = try files.writeAtomically(held[4], [FileWrite(at: 1, [9])], size: 2) },
      { try files.punchHole(held[5], at: 0, count: 2) }, { try files.unlink("6", in: .root) },
      { try files.rename("7", in: .root, to: "seven", in: .root) }, { try files.create("new", in: .root) },
      { try files.setAttributes(of: held[8].inode, mode) }, { try files.close(held[11]) },
    ]
    let before = space.refusals.load(ordering: .relaxed)
    let done = Mutex<[String]>([])
    let threads = changes.map { change in
      WorkerThread {
        let result = Result { try change() }
        done.withLock { if case .failure(let error) = result { $0.append("\(error)") } else { $0.append("done") } }
      }
    }
    while space.refusals.load(ordering: .relaxed) < before + changes.count { usleep(1000) }
    let seen = Mutex<[String]>([])
    let looking = WorkerThread {
      let result = Result {
        for i in 9...10 { try files.close(held[i]) }
        for (i, name) in names.enumerated() where i < 11 {
          let file = try files.file(at: "/\(name)", .openExisting)
          #expect(try files.read(file, at: 0, count: 9) == [1, 2, 3], "\(name)")
          #expect(try files.attributes(of: file).size == 3)
          try files.close(file)
        }
        #expect(try files.list(.root, limit: 1000).count == 136)
      }
      seen.withLock { if case .failure(let error) = result { $0.append("\(error)") } else { $0.append("all") } }
    }
    for _ in 0..<24_000 where seen.withLock({ $0.isEmpty }) { usleep(5000) }
    #expect(seen.withLock { $0 } == ["all"])
    #expect(done.withLock { $0 } == [])
    space.isFull.store(false, ordering: .relaxed)
    for thread in threads + [looking] { thread.join() }
    #expect(done.withLock { $0 } == [String](repeating: "done", count: changes.count))
    #expect(try files.read(held[0], at: 0, count: 9) == [9, 2, 3])
    #expect(try files.read(held[1], at: 0, count: 9) == [1, 2, 3, 9])
    #expect(try files.read(held[4], at: 0, count: 9) == [1, 9])
    #expect(try files.list(.root, limit: 1000).count == 136)
    #expect(try files.check().problems == [])
  }
}
