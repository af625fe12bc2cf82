import Borealis
import BorealisArchive
import BorealisSystem
import BorealisTestSupport
import Synchronization
import Testing

/// A sink whose objects can be archived, and whose writes and deletions can be delayed or denied.
private final class ManagedSink: BackupSink {
  let base = InMemoryBackupSink()
  let archived = Mutex<Set<String>>([])
  let deniesDeletes = Atomic(false)
  let listings = Atomic(0)
  /// While this is set, writes of the log wait.
  let delaysLog = Atomic(false)
  let deniesWrites = Atomic(false)
  let deniesPages = Atomic(false)
  let deniedPages = Atomic(0)
  let delaysListings = Atomic(false)

  func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) {
    while name.contains("/log/"), delaysLog.load(ordering: .relaxed), !Task.isCancelled {
      try? await Task.sleep(for: .milliseconds(10))
    }
    guard !deniesWrites.load(ordering: .relaxed) else { throw BackupSinkError(.denied, name) }
    if name.contains("/pages/"), deniesPages.load(ordering: .relaxed) {
      deniedPages.add(1, ordering: .relaxed)
      throw BackupSinkError(.denied, name)
    }
    try await base.write(name, bytes)
  }
  func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
    guard !archived.withLock({ $0.contains(name) }) else { throw BackupSinkError(.damaged, name, "it is archived") }
    return try await base.read(name, range)
  }
  func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
    listings.add(1, ordering: .relaxed)
    if delaysListings.load(ordering: .relaxed) { try? await Task.sleep(for: .milliseconds(300)) }
    return try await base.list(prefix, after: after, limit: limit).map { object in
      var object = object
      object.isArchived = archived.withLock { $0.contains(object.name) }
      return object
    }
  }
  func delete(_ name: String) async throws(BackupSinkError) {
    guard !deniesDeletes.load(ordering: .relaxed) else { throw BackupSinkError(.denied, name) }
    try await base.delete(name)
  }
  func names(_ folder: String) async throws -> [String] {
    try await base.list("", after: nil, limit: 1000).map(\.name).filter { folder.isEmpty || $0.contains(folder) }
  }
  func waitForListings(_ count: Int) async throws {
    let goal = listings.load(ordering: .relaxed) + count
    try await waitUntil("the destination is listed again") { listings.load(ordering: .relaxed) >= goal }
  }
}

/// What a running cluster makes of changes to its backup destination.
@Suite struct VerificationTests {
  private func shop(
    _ sink: any BackupSink, storage: Storage = Storage(.inMemory, replication: .single),
    adjust: @escaping @Sendable (inout ArchiverSettings) -> Void = { $0.collectionInterval = .milliseconds(50) }
  ) async throws -> Cluster {
    var backup = Backup(to: BackupDestination("test", sink: sink))
    (backup.interval, backup.adjust) = (.milliseconds(10), adjust)
    let cluster = try await Cluster.start(
      ClusterConfiguration("shop") {
        storage
        Readers(1)
        backup
      })
    try await cluster.writer.execute("CREATE TABLE IF NOT EXISTS t (v)")
    return cluster
  }
  private func insert(into cluster: Cluster) async throws {
    try await cluster.writer.execute("INSERT INTO t VALUES (1)")
    try await cluster.archive()
  }
  private func rows(in sink: any BackupSink, at point: PointInTime = .latest) async throws -> Int {
    let restored = try await Cluster.restore(
      ClusterConfiguration("copy") {
        Storage(.inMemory, replication: .single)
        Backup.off
      }, from: BackupDestination("test", sink: sink), to: point)
    let count = try await restored.writer.number("SELECT count(*) FROM t")
    await restored.stop()
    return count
  }
  private func waitForEvent(_ name: ClusterEvent.Name, of cluster: Cluster) async throws {
    try await waitUntil("the event \(name) is raised") { cluster.recentEvents.contains { $0.name == name } }
  }

  @Test func aClusterThatStopsAtOnceArchivesItsLog() async throws {
    let sink = ManagedSink()
    sink.delaysListings.store(true, ordering: .relaxed)
    try await shop(sink).stop()
    #expect(try await !sink.names("/log/").isEmpty)
  }

  @Test(arguments: ["", "/base/", "/pages/", "/log/", "archived"])
  func anIdleClusterRepairsLostObjects(folder: String) async throws {
    let sink = ManagedSink()
    let cluster = try await shop(sink)
    // The change follows the first base backup, so that its parts cannot be rebuilt from the volume.
    try await cluster.archive()
    try await insert(into: cluster)
    try await cluster.snapshot("old")
    let before = SystemClock.wallClock
    if folder == "archived" {
      let parts = try await sink.names("/pages/")
      sink.archived.withLock { $0 = Set(parts) }
    } else {
      for name in try await sink.names(folder) { try await sink.delete(name) }
    }
    try await waitForEvent("backupDamaged", of: cluster)
    try await waitForEvent("backupRepaired", of: cluster)
    try await cluster.archive()
    #expect(try await rows(in: sink) == 1)
    #expect(await cluster.status().backup?.earliest ?? 0 > before)
    if !folder.isEmpty {
      try await waitUntil("the damaged snapshot is shown") {
        await cluster.status().backup?.problems?.contains { $0.contains("snapshot 'old'") } == true
      }
    }
    if folder == "archived" {
      try await sink.waitForListings(5)
      sink.archived.withLock { $0 = [] }
      #expect(try await rows(in: sink, at: .snapshot("old")) == 1, "what the snapshot needs was not deleted")
    }
    await cluster.stop()
  }

  @Test func aSnapshotOfTheLatestCommitRepairsAHoleFirst() async throws {
    let sink = ManagedSink()
    let cluster = try await shop(sink) { $0.collectionInterval = .seconds(3600) }
    for _ in 0..<2 { try await insert(into: cluster) }
    try await sink.delete(try #require(try await sink.names("/log/").last))
    try await cluster.writer.execute("INSERT INTO t VALUES (1)")
    try await cluster.snapshot("now")
    #expect(try await rows(in: sink, at: .snapshot("now")) == 3)
    await cluster.stop()
  }

  @Test func aHoleThatCannotBeRepairedIsNamed() async throws {
    let sink = FaultyBackupSink(InMemoryBackupSink())
    let cluster = try await shop(sink)
    try await insert(into: cluster)
    try await cluster.snapshot("stored")
    try await insert(into: cluster)
    let objects = try await sink.list("", after: nil, limit: 1000)
    sink.fault = .full
    try await sink.delete(try #require(objects.last { $0.name.contains("/log/") }).name)
    try await waitForEvent("backupDamaged", of: cluster)
    let error = await #expect(throws: BackupError.self) { try await cluster.archive() }
    #expect(error?.description.contains("are missing from the backup") == true, "\(String(describing: error))")
    sink.fault = nil
    try await waitForEvent("backupRepaired", of: cluster)
    await cluster.stop()
  }

  @Test func aCloneShowsNoWindowWhileItsSourceLacksObjects() async throws {
    let sink = ManagedSink()
    let cluster = try await shop(sink) { _ in }
    var backup = Backup()
    backup.adjust = { $0.collectionInterval = .milliseconds(50) }
    let clone = try await cluster.clone(
      ClusterConfiguration("clone") {
        Storage(.inMemory, replication: .single)
        backup
      })
    try await clone.archive()
    await cluster.stop()
    let parts = try await sink.names("/pages/")
    sink.archived.withLock { $0 = Set(parts) }
    try await waitForEvent("backupDamaged", of: clone)
    try await waitUntil("the window is withdrawn") {
      await clone.status().backup.map { $0.latest == nil && $0.problems != nil } ?? false
    }
    sink.archived.withLock { $0 = [] }
    try await waitUntil("the window is back") { await clone.status().backup?.latest != nil }
    await clone.stop()
  }

  @Test func aDetachedCloneReportsThatItsEarlierCommitsHaveLostTheirSource() async throws {
    let sink = ManagedSink()
    let cluster = try await shop(sink) { _ in }
    var backup = Backup()
    backup.adjust = { ($0.collectionInterval, $0.copiesSource) = (.milliseconds(50), false) }
    let clone = try await cluster.clone(
      ClusterConfiguration("clone") {
        Storage(.inMemory, replication: .single)
        backup
      })
    try await clone.archive()
    #expect(try await clone.detachFromSource())
    try await waitUntil("the pages are copied") { await clone.status().backup?.origin == nil }
    try await clone.archive()
    let source = try await cluster.backups().place
    await cluster.stop()
    let parts = try await sink.names("/pages/")
    sink.archived.withLock { $0 = Set(parts) }
    try await waitUntil("the problem is shown") {
      await clone.status().backup?.problems?.contains { $0.contains("before all pages were copied") } == true
    }
    let problems = try await clone.backups().verify(sources: [source])
    #expect(problems.contains { $0.contains("before all pages were copied") }, "\(problems)")
    sink.archived.withLock { $0 = [] }
    try await waitUntil("the problem is gone") { await clone.status().backup?.problems == nil }
    await clone.stop()
  }

  @Test func aDestinationThatHangsIsReportedAndItsWindowWithdrawn() async throws {
    let sink = FaultyBackupSink(InMemoryBackupSink())
    let cluster = try await shop(sink) { ($0.collectionInterval, $0.callTimeout) = (.milliseconds(50), .seconds(1)) }
    try await waitUntil("a window is shown") { await cluster.status().backup?.latest != nil }
    sink.fault = .slow(.seconds(3600))
    try await waitUntil("the hang is shown") {
      let status = await cluster.status().backup
      return status?.trouble?.contains("has not answered") == true && status?.latest == nil && status?.earliest == nil
    }
    sink.fault = nil
    try await waitUntil("the window is back") {
      await cluster.status().backup.map { $0.trouble == nil && $0.latest != nil && $0.verifiedAt != nil } ?? false
    }
    await cluster.stop()
  }

  @Test func aStopBeforeTheFirstBaseBackupWarns() async throws {
    let sink = ManagedSink()
    sink.deniesPages.store(true, ordering: .relaxed)
    let cluster = try await shop(sink)
    try await waitUntil("a base backup has failed") { sink.deniedPages.load(ordering: .relaxed) > 0 }
    await cluster.stop()
    #expect(cluster.recentEvents.contains { $0.description.contains("before its base backup was complete") })
  }

  @Test func theCopyOfARestoreWaitsForASlowBackupButNotForAFailingOne() async throws {
    let (source, own) = (ManagedSink(), ManagedSink())
    let original = try await shop(source)
    try await original.archive()
    for _ in 0..<48 { try await original.writer.execute("INSERT INTO t VALUES (randomblob(1 << 20))") }
    await original.stop()
    own.delaysLog.store(true, ordering: .relaxed)
    var backup = Backup(to: BackupDestination("own", sink: own))
    backup.adjust = { $0.callTimeout = .seconds(3600) }
    let restored = try await Cluster.restore(
      ClusterConfiguration("copy") {
        Storage(.inMemory, replication: .single)
        backup
      }, from: BackupDestination("test", sink: source), to: .latest)
    try await waitUntil("the copy is ahead of the backup, or has ended") {
      await restored.status().backup?.copiedBytes ?? 0 >= 32 << 20
        || restored.recentEvents.contains { "\($0)".contains("all pages have been copied") }
    }
    try await Task.sleep(for: .seconds(1))
    #expect(await restored.status().backup?.copiedBytes ?? .max < 40 << 20)
    own.deniesWrites.store(true, ordering: .relaxed)
    own.delaysLog.store(false, ordering: .relaxed)
    try await waitUntil("the copy has ended") { await restored.status().backup?.origin == nil }
    #expect(try await restored.writer.number("SELECT count(*) FROM t") == 48)
    await restored.stop()
  }

  @Test func dataFromBeforeTheRetentionPeriodIsDeleted() async throws {
    let sink = ManagedSink()
    let cluster = try await shop(sink) { ($0.collectionInterval, $0.window) = (.milliseconds(50), .seconds(1)) }
    try await insert(into: cluster)
    let old = Set(try await sink.names("/log/") + sink.names("/pages/"))
    try await insert(into: cluster)
    try await waitUntil("the old objects are deleted") { old.isDisjoint(with: try await sink.names("")) }
    let now = SystemClock.wallClock
    #expect(await cluster.status().backup?.earliest ?? now >= now - 1_000_000_000)
    #expect(!cluster.recentEvents.contains { $0.name == "backupDamaged" })
    await cluster.stop()
    #expect(try await rows(in: sink) == 2)
  }

  @Test func deniedDeletionsLeaveOneAnnouncement() async throws {
    let sink = ManagedSink()
    sink.deniesDeletes.store(true, ordering: .relaxed)
    let cluster = try await shop(sink) { ($0.collectionInterval, $0.window) = (.milliseconds(20), .milliseconds(200)) }
    for _ in 0..<2 { try await insert(into: cluster) }
    try await waitUntil("a deletion is announced") { try await !sink.names("/trash/").isEmpty }
    try await sink.waitForListings(20)
    #expect(try await sink.names("/trash/").count == 1)
    sink.deniesDeletes.store(false, ordering: .relaxed)
    try await waitUntil("the collection is completed") { try await sink.names("/trash/").isEmpty }
    await cluster.stop()
  }

  @Test func aTimeAfterTheLastCommitOfAStoppedClusterIsRestored() async throws {
    let sink = ManagedSink()
    let cluster = try await shop(sink) { _ in }
    try await insert(into: cluster)
    let time = SystemClock.wallClock
    await cluster.stop()
    #expect(try await rows(in: sink, at: .time(time)) == 1)
    #expect(try await sink.names("/checkpoints/").count >= 1)
    await #expect(throws: BackupError.self) { try await rows(in: sink, at: .time(SystemClock.wallClock)) }
  }

  @Test func anOutageAndTwoRecoveriesLeaveNoGap() async throws {
    let sink = FaultyBackupSink(InMemoryBackupSink())
    var storage = Storage(.inMemory, replication: .single)
    storage.nodes.chunkSize = 1 << 20
    let cluster = try await shop(sink, storage: storage)
    try await cluster.archive()
    sink.fault = .away
    var times: [UInt64] = []
    for _ in 0..<2 {
      for _ in 0..<8 { try await cluster.writer.execute("INSERT INTO t VALUES (randomblob(400000))") }
      times.append(SystemClock.wallClock)
      try await cluster.failover()
      let failures = sink.failures
      try await waitUntil("the nodes have had time to coalesce") { sink.failures > failures + 3 }
    }
    sink.fault = nil
    try await eventually("the backup catches up") { (try? await cluster.archive()) != nil }
    #expect(!cluster.recentEvents.contains { $0.description.contains("has a gap") })
    #expect(try await rows(in: sink, at: .time(times[0])) == 8)
    await cluster.stop()
  }
}
