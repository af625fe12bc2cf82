import Borealis
import BorealisArchive
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

/// Restores from backups that are incomplete, read-only or dependent on another backup.
@Suite struct RestoreTests {
  private let count = "SELECT count(*) FROM t"

  private func configuration(_ name: String, _ backup: Backup, in directory: String? = nil) -> ClusterConfiguration {
    var backup = backup
    backup.adjust = { $0.collectionInterval = .milliseconds(100) }
    var configuration = ClusterConfiguration(name) {
      Storage(directory.map { .files(at: $0) } ?? .inMemory, replication: .single)
    }
    configuration.backup = backup
    return configuration
  }
  private func shop(_ place: BackupDestination) async throws -> Cluster {
    let cluster = try await Cluster.start(configuration("shop", Backup(to: place)))
    try await cluster.writer.execute("CREATE TABLE t (v); INSERT INTO t VALUES (randomblob(100000))")
    try await cluster.archive()
    return cluster
  }
  private func addRow(_ cluster: Cluster) async throws {
    try await cluster.writer.execute("INSERT INTO t VALUES (1)")
    try await cluster.archive()
  }
  private func rows(in place: BackupDestination, at point: PointInTime = .latest) async throws -> Int {
    let restored = try await Cluster.restore(configuration("restored", .off), from: place, to: point)
    let rows = try await restored.writer.number(count)
    await restored.stop()
    return rows
  }
  private func delete(from sink: some BackupSink, where isDeleted: (String) -> Bool) async throws {
    for object in try await sink.list("", after: nil, limit: 1000) where isDeleted(object.name) {
      try await sink.delete(object.name)
    }
  }

  @Test func latestIsRefusedBeyondAGap() async throws {
    let place = BackupDestination.inMemory()
    let cluster = try await shop(place)
    let before = try await cluster.snapshot("Before")
    for _ in 0..<2 { try await addRow(cluster) }
    let (history, end) = (try await cluster.backups(), try await cluster.archive())
    await cluster.stop()
    let hole = try #require(try await history.map().steps(backFrom: end.head, to: LSN(before.lsn))?.last).layer.name
    try await delete(from: place.sink) { $0.hasSuffix(hole) }
    for head in [nil, end.head] {
      let error = await #expect(throws: BackupError.self) { try await history.resolve(.latest, head: head) }
      #expect(error?.code == .notRestorable && error?.description.contains("lsn:\(before.lsn) ") == true)
    }
    #expect(try await rows(in: place, at: .lsn(before.lsn)) == 1)
    // The known end does not vouch for the time of an earlier commit.
    try await delete(from: place.sink) { $0.contains("/log/") && $0.dropFirst(17) > hole }
    await #expect(throws: BackupError.self) {
      try await history.resolve(.time(end.time), head: end.head, complete: end.time)
    }
  }

  @Test func pointsBeforeTheRetentionPeriodAreRefused() async throws {
    let cluster = try await shop(.inMemory())
    let expired = try await cluster.snapshot("old")
    try await addRow(cluster)
    let kept = try await cluster.snapshot("kept")
    let start = SystemClock.wallClock
    try await addRow(cluster)
    let (history, end) = (try await cluster.backups(), try await cluster.archive())
    let last = try await history.resolve(.latest, head: end.head).described.time
    let retention = Duration.nanoseconds(max(end.time, last) - start)
    func resolve(_ point: PointInTime) async throws(BackupError) -> UInt64 {
      try await history.resolve(point, head: end.head, complete: end.time, retention: retention)
        .described.lsn
    }
    for point in [PointInTime.time(start - 1), .lsn(expired.lsn)] {
      let error = await #expect(throws: BackupError.self) { try await resolve(point) }
      #expect(error?.description.contains("outside the retention period") == true)
    }
    #expect(try await resolve(.time(start)) == kept.lsn)
    #expect(try await resolve(.lsn(kept.lsn)) == kept.lsn, "it was the latest commit when the period began")
    #expect(try await resolve(.snapshot("old")) == expired.lsn)
    await cluster.stop()
  }

  @Test func aStoredPointIsRestoredWhileTheDestinationIsFull() async throws {
    let sink = FaultyBackupSink(InMemoryBackupSink())
    let cluster = try await shop(BackupDestination("faulty", sink: sink))
    let stored = try await cluster.snapshot("stored")
    sink.fault = .full
    try await cluster.writer.execute("INSERT INTO t VALUES (1)")
    let view = try await cluster.at(.lsn(stored.lsn))
    #expect(try await view.endpoint.number(count) == 1)
    await view.close()
    sink.fault = nil
    await cluster.stop()
  }

  @Test func theBackupOfACloneOutlivesItsSourceAndIsRepaired() async throws {
    let (source, own) = (BackupDestination.inMemory(), BackupDestination.inMemory())
    let parent = try await shop(source)
    let clone = try await parent.clone(configuration("clone", Backup(to: own)))
    try await addRow(clone)
    func isSelfContained() async throws -> Bool { try await clone.backups().summary().source?.isNeeded == false }
    try await waitUntil("the source is copied") { try await isSelfContained() }
    try await delete(from: own.sink) { $0.contains("/source/") && $0.contains("/pages/") }
    try await waitUntil("the copy is repaired") { try await isSelfContained() }
    for cluster in [clone, parent] { await cluster.stop() }
    try await delete(from: source.sink) { _ in true }
    #expect(try await rows(in: own) == 2)
    #expect(try await BackupHistory.find(in: own).verify() == [])
  }

  @Test func aCloneIsDetachedBesideAReaderAndAnOpenTransaction() async throws {
    try await withTemporaryPath { directory in
      let source = BackupDestination.inMemory()
      let parent = try await shop(source)
      var described = configuration("clone", Backup(), in: directory)
      Readers(1).add(to: &described)
      let clone = try await parent.clone(described)
      try await waitUntil("the dependency is shown") { await clone.status().backup?.dependsOn != nil }
      let open = try await clone.writer.connect()
      _ = try await open.execute("BEGIN; INSERT INTO t VALUES (1)", parameters: [])
      #expect(try await clone.detachFromSource())
      #expect(try await clone.reader.number("SELECT length(hex(v)) FROM t") == 200_000)
      try await waitUntil("the pages are copied") { await clone.hasTold(.copied) }
      _ = try await open.execute("COMMIT", parameters: [])
      open.close()
      #expect(try await !clone.detachFromSource())
      for cluster in [clone, parent] { await cluster.stop() }
      let again = try await Cluster.start(described)
      #expect(try await again.writer.number("SELECT sum(length(v)) FROM t") == 100_001)
      await again.stop()
    }
  }

  @Test func aProgramsEnvironmentOverridesTheDefaults() async throws {
    let program = Program(path: "/usr/bin/printenv", arguments: ["TZ"], environment: ["TZ=first", "TZ=last"])
    let lines = Guarded<[String]>([])
    let child = try await onThread(throwing: { () throws(SystemError) in
      try ChildProcess(program, failing: SystemError.self) { line in lines.withLock { $0.append(line) } }
    })
    try await waitUntil("the program has printed") { child.ending != nil && lines.withLock { !$0.isEmpty } }
    #expect(lines.withLock { $0 } == ["last"])
  }
}
