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
  private static let head: ArchivePosition = ArchivePosition(LSN(3), run: 1)

  /// Writes `image` and a copy delta that needs `contents`, and returns the name of the object with the image.
  private func write(_ image: [UInt8], isInLog: Bool, to history: BackupHistory) async throws -> String {
    try await history.writeManifestIfAbsent(HistoryManifest(cluster: "test", engine: "none", pageSize: 4096))
    let base = ArchiveBase(begin: LSN(1), end: LSN(3), run: 1, time: 1)
    var part = LayerWriter(pageSize: 4096)
    part.add(Self.page, image: image)
    let bytes = part.finish(commits: [])
    var list = BaseList()
    list.parts = [BaseList.Part(last: Self.page, size: bytes.count)]
    try await history.write(base.partName(0), bytes)
    try await history.write(base.name, list.encoded)

    var log = LayerWriter(pageSize: 4096)
    if isInLog { log.add(Self.page, image: image, lsn: LSN(2)) }
    let delta = CopyDelta.payload(from: Self.contents, to: [9] + Self.contents.dropLast())
    delta.withUnsafeBytes { log.add(Self.page, lsn: LSN(3), kind: .delta, payload: $0) }
    let layer = LogLayer(after: ArchivePosition(LSN(1), run: 0), through: Self.head, firstTime: 1, lastTime: 1)
    try await history.write(layer.name, log.finish(commits: [ArchivedCommit(lsn: LSN(3), time: 1)]))
    return isInLog ? layer.name : base.partName(0)
  }

  @Test(arguments: [true, false]) func aWrongBaseStaysRecorded(isInLog: Bool) async throws {
    let history = BackupHistory(1, in: DamageableSink().destination)
    let name = try await write([1], isInLog: isInLog, to: history)
    let past = try await PastPages(history, at: Self.head)
    let read: [UInt8]? = await onThread { try? past.page(Self.page) }
    #expect(read == nil)
    try await history.scrub(since: SystemClock.wallClock)
    let isRepaired = try await history.repair(name, from: NoPages(), runs: [1]) { () async throws(BackupError) in
      Self.head
    }
    let recorded = try await history.map().recordedDamage
    #expect(!isRepaired && recorded == [name])
  }

  @Test(arguments: [true, false]) func theRecordOfARightBaseIsRemoved(isInLog: Bool) async throws {
    let history = BackupHistory(1, in: DamageableSink().destination)
    let name = try await write(Self.contents, isInLog: isInLog, to: history)
    await history.recordDamage(of: name)
    try await history.scrub(since: SystemClock.wallClock)
    let recorded = try await history.map().recordedDamage
    #expect(recorded.isEmpty)
  }
}
