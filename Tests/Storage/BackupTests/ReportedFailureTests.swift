import Borealis
import BorealisArchive
import BorealisSystem
import BorealisTestSupport
import Testing

@testable import BorealisBackup

/// Failures in a backup's metadata, which must be reported or retried.
@Suite struct ReportedFailureTests {
  private let notices: Guarded<[String]> = Guarded([])

  /// Runs `body` with a new volume and its archiver, which has not been started.
  private func withArchiver(in place: BackupDestination, _ body: (Volume, LogArchiverHost) async throws -> Void)
    async throws
  {
    let (fleet, volume) = try await onThread(throwing: { () throws -> (StorageFleet, Volume) in
      var options = VolumeOptions()
      options.policy = SingleCopyPolicy()
      let fleet = try StorageFleet.inMemory(policy: options.policy)
      return (fleet, try Volume.create(on: fleet, options: options))
    })
    let settings = ArchiverSettings(
      place: place, places: KnownPlaces([place]), cluster: "test", engine: "none", window: .days(1),
      interval: .milliseconds(10))
    let archiver = LogArchiverHost(
      volume, settings, onEvent: { _ in }, onNotice: { [notices] new in notices.withLock { $0.append(new.message) } })
    do { try await body(volume, archiver) } catch { Issue.record(error) }
    await archiver.stop(isOrderly: false)
    volume.close()
    await onThread { fleet.stop() }
  }

  @Test(arguments: [true, false]) func unreadableLineageIsReported(isDamaged: Bool) async throws {
    try await withArchiver(in: .inMemory()) { volume, archiver in
      try await onThread(throwing: { () throws in
        if isDamaged { try volume.writeOwn([1, 2, 3], to: VolumeLineage.page) }
      })
      await archiver.start()
      _ = try await archiver.flush()
      let messages = notices.withLock { $0 }
      #expect(messages.contains { $0.contains("a new backup begins") } == isDamaged)
    }
  }

  private static let point: ArchivedPoint = ArchivedPoint(commit: ArchivedCommit(lsn: LSN(2), time: 1), run: 1)
  /// Writes a history that restores only `point`, at which the volume inherits from `origin` if that is given.
  private func history(_ number: UInt64, in place: BackupDestination, origin: VolumeOrigin? = nil) async throws
    -> BackupHistory
  {
    let history = BackupHistory(number, in: place)
    var writer = LayerWriter(pageSize: 4096)
    if let origin {
      let header = Inheritance(generation: 1, origin: origin.encoded, pageSize: 4096).header
      header.withUnsafeBytes { writer.add(Inheritance.headerPage, lsn: LSN(2), kind: .image, payload: $0) }
    }
    let layer = LogLayer(after: .init(LSN(1), run: 0), through: Self.point.position, firstTime: 1, lastTime: 1)
    try await history.write(layer.name, writer.finish(commits: [Self.point.commit]))
    try await history.write(ArchiveBase(begin: LSN(1), end: LSN(2), run: 1, time: 1).name, BaseList().encoded)
    try await history.writeManifestIfAbsent(HistoryManifest(cluster: "test", engine: "none", pageSize: 4096))
    return history
  }

  @Test func failedExpiryOfAHoldIsReportedAndRetried() async throws {
    let sink = FaultyBackupSink(InMemoryBackupSink())
    let place = BackupDestination("source", sink: sink)
    let source = try await history(1, in: place)
    let origin = try await source.origin(at: Self.point, for: "test", isCopied: true, KnownPlaces([place]))
    try await withArchiver(in: place) { _, archiver in
      sink.fault = .away
      await archiver.retire(origin)
      let messages = notices.withLock { $0 }
      #expect(messages.count == 1 && messages[0].contains(origin.hold))
      sink.fault = nil
      await archiver.startCopying()
      try await eventually("only a hold that expires is left") {
        try await source.pins(in: ArchiveName.holds).map { $0.pin.expires < UInt64.max } == [true]
      }
    }
  }

  @Test func snapshotIsNotListedWithoutItsHoldInTheSource() async throws {
    let (place, sink) = (BackupDestination.inMemory(), FaultyBackupSink(InMemoryBackupSink()))
    let source = try await history(1, in: place)
    let origin = try await source.origin(at: Self.point, for: "clone", isCopied: false, KnownPlaces([place]))
    let clone = try await history(2, in: BackupDestination("clone", sink: sink), origin: origin)
    for fault in [FaultyBackupSink.Fault.failsBeforeStoring, .failsAfterStoring] {
      sink.fault = fault
      await #expect(throws: BackupError.self) {
        try await clone.makeSnapshot("first", at: Self.point, KnownPlaces([place]))
      }
    }
    #expect(try await clone.pins(in: ArchiveName.snapshots).count == 1)
    #expect(try await source.pins(in: ArchiveName.holds).count == 2)
  }

  @Test func holdOfAFormerCloneFollowsALongerRetentionPeriod() async throws {
    let place = BackupDestination.inMemory()
    let (source, places) = (try await history(1, in: place), KnownPlaces([place]))
    let origin = try await source.origin(at: Self.point, for: "clone", isCopied: false, places)
    let start = SystemClock.wallClock - 1_000_000
    try await source.retire(origin, after: .days(1), for: "clone", places)
    for days in [1, 7, 7, 3] { try await source.extendRetiredHold(of: origin, to: .days(days), places) }
    let holds = try await source.pins(in: ArchiveName.holds)
    #expect(holds.map { ($0.pin.expires - start) / Duration.days(1).nanoseconds }.sorted() == [1, 7])
  }

  @Test func failingRepairsStarveNoOther() {
    let now = ContinuousClock.now
    let retries = ["a": now - .seconds(1), "b": now - .seconds(2), "c": now + .seconds(1)]
    #expect(BackupRepairer.due(["a", "b", "c", "d"], retries: retries, at: now) == ["d", "b", "a"])
  }

  @Test func snapshotIsKeptUntilItsHoldInTheSourceIsReleased() async throws {
    let sink = FaultyBackupSink(InMemoryBackupSink())
    let place = BackupDestination("source", sink: sink)
    let source = try await history(1, in: place)
    let origin = try await source.origin(at: Self.point, for: "clone", isCopied: false, KnownPlaces([place]))
    let clone = try await history(2, in: .inMemory(), origin: origin)
    try await clone.makeSnapshot("first", at: Self.point, KnownPlaces([place]))
    sink.fault = .failsBeforeStoring
    await #expect(throws: BackupError.self) { try await clone.deleteSnapshot("first", sources: [place]) }
    sink.fault = nil
    try await clone.deleteSnapshot("first", sources: [place])
    #expect(try await source.holders() == ["clone"])

    try await clone.makeSnapshot("second", at: Self.point, KnownPlaces([place]))
    sink.fault = .away
    try await clone.deleteSnapshot("second", sources: [place])
  }

  @Test func conflictInTheSpoolBecomesAWarning() async throws {
    let far = InMemoryBackupSink()
    try await far.write("a", [2])
    let spool = SpoolingBackupSink(near: InMemoryBackupSink(), far: far)
    try await spool.write("a", [1])
    try await spool.forward()
    #expect(spool.warnings.count == 1 && spool.warnings[0].contains("'a'"))
  }

  /// Keys that only show whether a history is treated as encrypted.
  private final class StubKeys: DataEncryption, KeyedBackupSink {
    let keyName: String?
    let keyNames: [String] = []
    init(_ keyName: String?) { self.keyName = keyName }
    func wrap(_ sink: any BackupSink) -> any KeyedBackupSink { self }
    func wrap(_ backend: any StorageBackend) -> any StorageBackend { backend }
    func adoptKeys(of other: any DataEncryption) {}
    func prepare() {}
    func protect(_ folder: SecretFolder) {}
    func newCipher() -> (envelope: [UInt8], cipher: any MessageCipher) { fatalError("not used") }
    func cipher(of envelope: [UInt8]) -> any MessageCipher { fatalError("not used") }
    func maintainKey() async throws(BackupSinkError) -> Bool { true }
    func rewrapKeys() async throws(BackupSinkError) {}
    func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {}
    func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] { [] }
    func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] { [] }
    func delete(_ name: String) async throws(BackupSinkError) {}
  }

  @Test func damagedManifestDoesNotDecideEncryption() async throws {
    let sink = InMemoryBackupSink()
    for name in ["histories/a", "a/zz.keys/key-1", "histories/b"] { try await sink.write(name, [0]) }
    let encrypted = try await HistoryEncryption(StubKeys(nil)).sink(of: "a", in: sink)
    #expect(encrypted != nil)

    let encryption = HistoryEncryption(StubKeys("key"))
    _ = try await encryption.sink(of: "b", in: sink)
    try await sink.delete("histories/b")
    try await sink.write("histories/b", HistoryManifest(cluster: "test", engine: "none", pageSize: 4096).encoded)
    let repaired = try await encryption.sink(of: "b", in: sink)
    #expect(repaired == nil)
  }
}
