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
}
