import Borealis
import BorealisArchive
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisBackup

/// A sink that counts the range reads of each object; verification and joins read whole objects instead.
private struct CountingSink: BackupSink {
  let base = InMemoryBackupSink()
  /// The counts, by the object's name within its history.
  let rangeReads = Guarded<[String: Int]>([:])

  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    if range != nil { rangeReads.withLock { $0[String(name.dropFirst(17)), default: 0] += 1 } }
    return try await base.read(name, range)
  }
  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) { try await base.write(name, bytes) }
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    try await base.list(prefix, after: after, limit: limit)
  }
  func delete(_ name: String) async throws(BackupSinkError) { try await base.delete(name) }
}

/// Base backups that reuse the parts of their predecessor, on a volume of seven parts.
@Suite(.serialized) struct IncrementalBaseTests {
  private final class Trial: @unchecked Sendable {
    // @unchecked: one task uses it, and waits for each thread that it hands it to.
    static let (pages, pageSize) = (UInt64(7000), 8192)
    let sink = CountingSink()
    let notices = Guarded<[String]>([])
    var settings: ArchiverSettings
    let fleet: StorageFleet
    var volume: Volume
    var archiver: LogArchiverHost
    /// The first byte of each page; zero for a page that is absent.
    var model = [UInt8](repeating: 0, count: Int(pages))

    init() async throws {
      let place = BackupDestination("memory", sink: sink)
      settings = ArchiverSettings(
        place: place, places: KnownPlaces([place]), cluster: "parts", engine: "none", window: .days(1),
        interval: .milliseconds(10))
      (settings.collectionInterval, settings.compresses) = (.milliseconds(100), false)
      (fleet, volume) = try await onThread(throwing: { () throws -> (StorageFleet, Volume) in
        var options = VolumeOptions()
        options.policy = SingleCopyPolicy()
        let fleet = try StorageFleet.inMemory(policy: options.policy)
        return (fleet, try Volume.create(on: fleet, options: options))
      })
      archiver = LogArchiverHost(volume, settings) { _ in }
      try await write(0..<Self.pages, value: 1, bytes: Self.pageSize)
      archiver = LogArchiverHost(volume, settings) { _ in
      } onNotice: { [notices] notice in
        notices.withLock { $0.append(notice.message) }
      }
      await archiver.start()
      _ = try await archiver.flush()
    }
    static func page(_ index: UInt64) -> PageID { PageID(object: ObjectID(1), index: index) }

    /// Changes the first bytes of some pages, or discards them if the value is zero.
    func write(_ range: Range<UInt64>, value: UInt8, bytes: Int = 1) async throws {
      try await onThread(throwing: { [volume] () throws in
        for first in stride(from: range.lowerBound, to: range.upperBound, by: 100) {
          let lsn = try volume.write { transaction in
            for page in (first..<min(first + 100, range.upperBound)).map(Self.page) {
              let data = [UInt8](repeating: value, count: bytes)
              if value == 0 { transaction.discard(page) } else { transaction.write(page, at: 0, data) }
            }
          }
          try volume.waitUntilDurable(lsn)
        }
      })
      for index in range { model[Int(index)] = value }
    }
    /// Changes the first byte of some pages in one commit, and waits for its log file.
    func archive(_ indexes: [UInt64], value: UInt8) async throws {
      try await onThread(throwing: { [volume] () throws in
        let lsn = try volume.write { transaction in
          for index in indexes { transaction.write(Self.page(index), at: 0, [value]) }
        }
        try volume.waitUntilDurable(lsn)
      })
      for index in indexes { model[Int(index)] = value }
      _ = try await archiver.flush()
    }
    /// Lets the current base backup expire, and returns the objects when the next one has replaced it.
    func nextBase() async throws -> ArchiveMap {
      let (history, old) = (try await archiver.flush().history, Set(try await map().allBases))
      try await write(6999..<7000, value: model[6999] + 1)
      settings.changeWindow(to: .milliseconds(1))
      defer { settings.changeWindow(to: .days(1)) }
      try await eventually("the old base backup is deleted", seconds: 120) {
        let all = ArchiveMap(try await history.sizes())
        return all.allBases.count == 1 && old.isDisjoint(with: all.allBases) && all.names(in: "trash/").isEmpty
      }
      return try await map()
    }
    func map() async throws -> ArchiveMap { try await archiver.flush().history.wholeMap() }
    func compareRestore() async throws {
      let (history, head) = try await archiver.flush()
      let past = try await PastPages(history, at: head)
      let restored = try await onThread(throwing: { () throws in
        try (0..<Self.pages).map { try past.page(Self.page($0)).map { [$0[0], $0[Self.pageSize - 1]] } }
      })
      #expect(restored == model.map { $0 == 0 ? nil : [$0, 1] })
      #expect(try await history.verify() == [])
    }
    func end() async {
      await archiver.stop(isOrderly: false)
      volume.close()
      await onThread { [fleet] in fleet.stop() }
    }
  }

  @Test("only the changed parts are written, and the others outlive their base backup")
  func changedParts() async throws {
    let trial = try await Trial()
    let first = try await trial.map().names(in: "pages/")
    try await trial.write(2100..<2170, value: 2)
    try await trial.write(2200..<2210, value: 0)
    let second = try await trial.nextBase().names(in: "pages/")
    // The last part has the backup's own state, which changes with every base backup.
    #expect(first.count >= 7 && Set(first).subtracting(second).count == 3)
    try await trial.compareRestore()
    try await trial.write(0..<1030, value: 0)
    try await trial.write(3000..<4500, value: 3)
    let third = try await trial.nextBase().names(in: "pages/")
    #expect(!Set(first).isDisjoint(with: third) && !third.contains(first[first.startIndex]))
    try await trial.compareRestore()
    #expect(trial.notices.withLock { $0 } == [])
    await trial.end()
  }

  @Test("after scattered updates, a base backup makes one request for each log file, and none for the old parts")
  func scatteredUpdates() async throws {
    let trial = try await Trial()
    let first = try await trial.map()
    // These log files are too few to be joined, and each changes all parts except the first.
    for round in 0..<UInt64(5) {
      try await trial.archive(Array(stride(from: 1500 + round, to: 6900, by: 100)), value: 2)
    }
    let log = try await trial.map().names(in: "log/").filter { first.sizes[$0] == nil }
    trial.sink.rangeReads.withLock { $0 = [:] }
    let second = try await trial.nextBase()
    let reads = trial.sink.rangeReads.withLock { $0 }
    #expect(log.count >= 5 && log.allSatisfy { reads[$0] == 1 }, "\(reads)")
    #expect(first.names(in: "pages/").allSatisfy { reads[$0] == nil }, "\(reads)")
    #expect(Set(first.names(in: "pages/")).intersection(second.names).count == 1)
    try await trial.compareRestore()
    await trial.end()
  }

  @Test("a reused part is rebuilt, although the log after a snapshot that shares it is gone", arguments: [true, false])
  func damagedPart(isLost: Bool) async throws {
    let trial = try await Trial()
    let (first, (history, head)) = (try await trial.map(), try await trial.archiver.flush())
    let point = ArchivedPoint(commit: ArchivedCommit(lsn: head.lsn, time: SystemClock.wallClock), run: head.run)
    try await history.makeSnapshot("old", at: point, trial.settings.places)
    try await trial.archive([6000], value: 2)
    let expired = try await trial.map().names(in: "log/").filter { first.sizes[$0] == nil }
    try await trial.archiver.writeBase(isFull: false)
    for name in expired { try await history.delete(name) }

    let name = Array(first.names(in: "pages/"))[2]
    let original = try await history.read(name)
    var bytes = original
    bytes[1000] ^= 1
    try await history.delete(name)
    // This write fails if the archiver has already rebuilt the missing part.
    if !isLost { try? await history.write(name, bytes) }
    try await history.scrub(since: SystemClock.wallClock)
    try await trial.archiver.repair()
    let isRebuilt = try await history.read(name) == original
    #expect(isRebuilt && trial.archiver.status.damage == nil)
    try await trial.compareRestore()
    await trial.end()
  }

  @Test func aRequestedFullBaseBackupSharesNoPart() async throws {
    let trial = try await Trial()
    for isFull in [false, true] {
      let before = Set(try await trial.map().names)
      try await trial.archiver.writeBase(isFull: isFull)
      let map = try await trial.map()
      let base = try #require(map.allBases.last)
      #expect(!before.contains(base.name) && before.isDisjoint(with: map.names(of: base)) == isFull)
    }
    try await trial.compareRestore()
    await trial.end()
  }
}
