import Borealis
import BorealisArchive
import BorealisSystem
import Testing

@testable import BorealisBackup

private struct NoPages: CurrentPages {
  var pageSize: Int { 4096 }
  func span(from page: PageID) -> PageSpan? { nil }
  func read(_ page: PageID) throws(BackupError) -> [UInt8]? { nil }
  func version(of page: PageID) throws(BackupError) -> (bytes: [UInt8], lsn: LSN)? { nil }
}

/// Backups whose checksums are correct, but in which a copy delta may not find its base.
@Suite struct WrongBaseTests {
  private static let page: PageID = PageID(object: ObjectID(1), index: 0)
  private static let contents: [UInt8] = (0..<4096).map { UInt8($0 % 251) }
  private static let moved: [UInt8] = [9] + contents.dropLast()
  private let history: BackupHistory = BackupHistory(1, in: DamageableSink().destination)

  init() async throws {
    try await history.writeManifestIfAbsent(HistoryManifest(cluster: "test", engine: "none", pageSize: 4096))
  }
  private static func position(_ lsn: UInt64) -> ArchivePosition { ArchivePosition(LSN(lsn), run: 1) }
  /// Writes a base backup in which `count` pages have the contents `image`, and returns the name of its part.
  @discardableResult private func writeBase(_ image: [UInt8], at lsn: UInt64, count: UInt64 = 1) async throws -> String
  {
    let base = ArchiveBase(begin: LSN(lsn), end: LSN(lsn), run: 1, time: lsn)
    var part = LayerWriter(pageSize: 4096, compresses: true)
    for index in 0..<count { part.add(PageID(object: ObjectID(1), index: index), image: image) }
    let bytes = part.finish(commits: [])
    var list = BaseList()
    list.parts = [BaseList.Part(last: PageID(object: ObjectID(1), index: count - 1), size: bytes.count)]
    try await history.write(base.partName(0), bytes)
    try await history.write(base.name, list.encoded)
    return base.partName(0)
  }
  /// Writes a log file with one commit, and returns its name.
  @discardableResult private func writeLog(_ lsn: UInt64, _ fill: (inout LayerWriter) -> Void) async throws -> String {
    var log = LayerWriter(pageSize: 4096, compresses: lsn.isMultiple(of: 2))
    fill(&log)
    let after = ArchivePosition(LSN(lsn - 1), run: lsn == 2 ? 0 : 1)
    let layer = LogLayer(after: after, through: Self.position(lsn), firstTime: lsn, lastTime: lsn)
    try await history.write(layer.name, log.finish(commits: [ArchivedCommit(lsn: LSN(lsn), time: lsn)]))
    return layer.name
  }
  /// Writes a log file with a copy delta that needs `contents`.
  @discardableResult private func writeDelta(_ lsn: UInt64) async throws -> String {
    try await writeLog(lsn) { log in
      CopyDelta.payload(from: Self.contents, to: Self.moved).withUnsafeBytes {
        log.add(Self.page, lsn: LSN(lsn), kind: .delta, payload: $0)
      }
    }
  }
  private func read(at lsn: UInt64) async throws -> [UInt8]? {
    let past = try await PastPages(history, at: Self.position(lsn))
    return await onThread { try? past.page(Self.page) }
  }
  private func recorded() async throws -> [String] { try await history.map().recordedDamage }

  @Test(arguments: [true, false], [true, false])
  func aWrongDeltaCostsOnlyTheLaterCommits(startsInLog: Bool, isFoundByARead: Bool) async throws {
    try await writeLog(2) { _ in }
    try await writeBase(startsInLog ? Self.contents : [1], at: 2)
    try await writeLog(3) { if startsInLog { $0.add(Self.page, image: [1], lsn: LSN(3)) } }
    let name = try await writeDelta(4)
    // This image hides the delta from a restore of the latest commit.
    try await writeLog(5) { $0.add(Self.page, image: Self.moved, lsn: LSN(5)) }
    if isFoundByARead { #expect(try await read(at: 4) == nil) } else { #expect(try await !history.verify().isEmpty) }
    #expect(try await recorded() == [name])

    try await history.scrub(since: SystemClock.wallClock)
    let isRepaired = try await history.repair(name, from: NoPages(), runs: [1]) { () async throws(BackupError) in
      Self.position(5)
    }
    #expect(try await recorded() == [name] && !isRepaired)
    #expect(try await history.wholePlan(to: Self.position(3)) != nil)
  }

  @Test(arguments: [true, false]) func aPartIsToBlameIfAnEarlierBaseBackupWorks(isFoundByARead: Bool) async throws {
    for lsn: UInt64 in [2, 3] { try await writeLog(lsn) { _ in } }
    try await writeBase(Self.contents, at: 2)
    let name = try await writeBase([1], at: 3)
    try await writeDelta(4)
    if !isFoundByARead { try await history.scrub(since: SystemClock.wallClock) }
    #expect(try await recorded() == (isFoundByARead ? [] : [name]))
    #expect(try await read(at: 4) == Self.moved)
    try await history.scrub(since: SystemClock.wallClock)
    #expect(try await recorded() == [name])
  }

  @Test func theRecordsOfRightObjectsAreRemoved() async throws {
    try await writeLog(2) { _ in }
    for name in [try await writeBase(Self.contents, at: 2), try await writeDelta(3)] {
      await history.recordDamage(of: name)
    }
    try await history.scrub(since: SystemClock.wallClock)
    #expect(try await recorded().isEmpty)
  }

  @Test func aScrubThatStopsAfterEachStepStillFindsTheDelta() async throws {
    try await writeLog(2) { _ in }
    try await writeBase(Self.contents, at: 2)
    try await writeDelta(3)
    try await writeBase(Self.moved, at: 3)
    try await writeLog(4) { _ in }
    let name = try await writeDelta(5)
    let start: UInt64 = SystemClock.wallClock
    var calls: Int = 0
    var isComplete: Bool = false
    while !isComplete, calls < 20 {
      var allowed: Int = 1
      isComplete = try await history.scrub(since: start) { _, _ in exchange(&allowed, with: 0) > 0 }
      calls += 1
    }
    #expect(try await recorded() == [name] && isComplete)
  }

  @Test(arguments: [1, 1000, 1 << 20]) func theRangesCoverEveryPageOnce(bytes: Int) async throws {
    try await writeLog(2) { _ in }
    try await writeBase(Self.contents, at: 2, count: 100)
    let right = CopyDelta.payload(from: Self.contents, to: Self.moved)
    let wrong = CopyDelta.payload(from: Self.moved, to: Self.contents)
    try await writeLog(3) { log in
      for index: UInt64 in 0..<100 {
        (index % 33 == 0 ? wrong : right).withUnsafeBytes {
          log.add(PageID(object: ObjectID(1), index: index), lsn: LSN(3), kind: .delta, payload: $0)
        }
      }
    }
    let replay = try await LogReplay(history, try #require(LogSpan.all(in: try await history.inventory()).first))
    var failed: [UInt64] = []
    for pages in replay.ranges(bytes: bytes) { failed += try await replay.failures(in: pages).found.map(\.page.index) }
    #expect(failed == [0, 33, 66, 99])
  }
}
