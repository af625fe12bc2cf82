import Borealis
import BorealisArchive
import BorealisSystem
import BorealisTestSupport
import Testing

/// Backups whose disk fills, whose snapshots vanish, or whose source is deleted.
@Suite struct KeptPromiseTests {
  /// A destination whose free space the test decides.
  private final class SharedSink: BackupSink {
    let stored: InMemoryBackupSink = InMemoryBackupSink()
    /// The size beyond which the objects take space that others need.
    let share: Guarded<Int> = Guarded(1 << 30)

    func size() async -> Int {
      ((try? await stored.list("", after: nil, limit: 1000)) ?? []).reduce(0) { $0 + $1.size }
    }
    func freeBytes() async -> Int64? { Int64(share.withLock { $0 } - (await size())) }
    func write(_ name: String, _ bytes: [UInt8]) async throws(BackupSinkError) { try await stored.write(name, bytes) }
    func read(_ name: String, _ range: Range<Int>?) async throws(BackupSinkError) -> [UInt8] {
      try await stored.read(name, range)
    }
    func list(_ prefix: String, after: String?, limit: Int) async throws(BackupSinkError) -> [BackupObject] {
      try await stored.list(prefix, after: after, limit: limit)
    }
    func delete(_ name: String) async throws(BackupSinkError) { try await stored.delete(name) }
  }
  private let total: String = "SELECT sum(length(v)) FROM t"

  private func configuration(_ name: String, to place: BackupDestination? = nil, in directory: String? = nil)
    -> ClusterConfiguration
  {
    var configuration: ClusterConfiguration = ClusterConfiguration(name) {
      Storage(directory.map { .files(at: $0) } ?? .inMemory, replication: .single)
    }
    configuration.backup = Backup(to: place)
    configuration.backup.adjust = { $0.collectionInterval = .milliseconds(50) }
    return configuration
  }
  private func shop(to place: BackupDestination? = nil, in directory: String? = nil) async throws -> Cluster {
    let cluster: Cluster = try await Cluster.start(configuration("shop", to: place, in: directory))
    try await cluster.writer.execute("CREATE TABLE t (v); INSERT INTO t VALUES (randomblob(200000))")
    try await cluster.archive()
    return cluster
  }
  /// Replaces the row with a longer one, and returns the LSN of a commit after the base backup that follows.
  @discardableResult private func rewrite(_ cluster: Cluster) async throws -> UInt64 {
    try await cluster.writer.execute("UPDATE t SET v = randomblob(length(v) + 1)")
    try await cluster.writeBaseBackup(isFull: true)
    return try await cluster.backups().resolve(.latest).described.lsn
  }
  private func total(of cluster: Cluster, at point: PointInTime) async throws -> Int {
    let view: PastView = try await cluster.at(point)
    let found: Int = try await view.endpoint.number(total)
    await view.close()
    return found
  }

  @Test func theDefaultDestinationHasNoLimitOfItsOwn() async throws {
    try await withTemporaryPath { directory in
      #expect(BackupDestination.beside(directory).sink.capacity == nil)
      #expect(await BackupDestination.beside(directory).sink.freeBytes() != nil)
    }
  }

  @Test func theOldestBackupGivesWayAndThatIsReportedAfterARestartToo() async throws {
    let sink: SharedSink = SharedSink()
    let cluster: Cluster = try await shop(to: BackupDestination("shared", sink: sink))
    var lsns: [UInt64] = []
    for _ in 0..<4 { lsns.append(try await rewrite(cluster)) }
    #expect(await cluster.status().backup?.givenUpBefore == nil)
    let size: Int = await sink.size()
    sink.share.withLock { $0 = size - 700_000 }
    try await waitUntil("the loss is shown") { await cluster.status().backup?.givenUpBefore != nil }
    try await waitUntil("the space is released") { await sink.size() <= size - 700_000 }
    await #expect(throws: BackupError.self) { try await total(of: cluster, at: .lsn(lsns[0])) }
    #expect(try await total(of: cluster, at: .lsn(lsns[2])) == 200_003)
    #expect(cluster.recentEvents.contains { "\($0)".contains("shorter than the retention period") })
    let history: BackupHistory = try await cluster.backups()
    await cluster.stop()
    #expect(try await history.summary().givenUpBefore != nil)
  }

  @Test func aVanishedSnapshotIsReportedKeptAndRepaired() async throws {
    let sink: SharedSink = SharedSink()
    let cluster: Cluster = try await shop(to: BackupDestination("shared", sink: sink))
    for name in ["monthly", "deleted"] { try await cluster.snapshot(name) }
    let history: BackupHistory = try await cluster.backups()
    try await history.deleteSnapshot("deleted")
    try await sink.delete("\(history.identifier)/snapshots/monthly")
    #expect(try await history.verify().map { $0.contains("snapshot 'monthly' has vanished") } == [true])
    for _ in 0..<2 { try await rewrite(cluster) }
    sink.share.withLock { $0 = 0 }
    try await waitUntil("the old backups are gone") { await cluster.status().backup?.givenUpBefore != nil }
    #expect(await cluster.status().backup?.problems?.map { $0.contains("'monthly'") } == [true])
    #expect(try await total(of: cluster, at: .snapshot("monthly")) == 200_000)
    await #expect(throws: BackupError.self) { try await cluster.snapshot("monthly") }
    #expect(try await cluster.repairBackup() == nil)
    #expect(try await sink.list("\(history.identifier)/snapshots/", after: nil, limit: 9).count == 1)
    await cluster.stop()
  }

  @Test func snapshotsThatThePreviousReleaseHasMadeOrDeletedAreSettled() async throws {
    let sink: SharedSink = SharedSink()
    let cluster: Cluster = try await shop(to: BackupDestination("shared", sink: sink))
    try await cluster.snapshot("old")
    let history: BackupHistory = try await cluster.backups()
    func receipts() async throws -> [BackupObject] {
      try await sink.list("\(history.identifier)/receipts/", after: nil, limit: 9)
    }
    for receipt in try await receipts() { try await sink.delete(receipt.name) }
    try await waitUntil("the snapshot has a receipt") { try await receipts().count == 1 }
    await cluster.stop()
    try await sink.delete("\(history.identifier)/snapshots/old")
    #expect(try await history.summary().damage?.missingSnapshots == ["old"])
    try await history.deleteSnapshot("old")
    #expect(try await history.summary().snapshots == [])
    #expect(try await history.verify() == [])
  }

  @Test func clonesAndTheirSnapshotsSurviveTheDirectoriesOfTheirSources() async throws {
    try await withTemporaryPath { root in
      let parent: Cluster = try await shop(in: root + "/a")
      let child: Cluster = try await parent.clone(configuration("child", in: root + "/b"))
      try await child.writer.execute("CREATE TABLE u (v); INSERT INTO u VALUES (7)")
      let described: ClusterConfiguration = configuration("grandchild", in: root + "/c")
      var clone: Cluster = try await child.clone(described)
      try await clone.snapshot("first")
      for cluster in [parent, child] { await cluster.stop() }
      for name in ["/a", "/b"] { Files.removeAll(root + name) }
      #expect(try await clone.writer.number("SELECT length(hex(v)) FROM t") == 400_000)
      await clone.stop()
      clone = try await Cluster.start(described)
      #expect(try await clone.writer.number("SELECT v FROM u") == 7)
      try await clone.snapshot("second")
      try await waitUntil("no dependency is shown") { await clone.status().backup?.dependsOn == nil }
      #expect(try await total(of: clone, at: .snapshot("first")) == 200_000)
      #expect(try await clone.backups().verify() == [])
      await clone.stop()
      #expect(Files.names(in: root) == ["c"])
    }
  }

  @Test func aCloneOfThePreviousReleaseKeepsItsSourceOnceItRuns() async throws {
    try await withTemporaryPath { root in
      let parent: Cluster = try await shop(in: root + "/a")
      let described: ClusterConfiguration = configuration("clone", in: root + "/b")
      await (try await parent.clone(described)).stop()
      await parent.stop()
      Files.removeAll(root + "/b/backup/sources")
      var clone: Cluster = try await Cluster.start(described)
      try await waitUntil("the source is kept") { try await clone.backups().summary().source?.isNeeded == false }
      await clone.stop()
      Files.removeAll(root + "/a")
      clone = try await Cluster.start(described)
      #expect(try await clone.writer.number("SELECT length(hex(v)) FROM t") == 400_000)
      await clone.stop()
    }
  }
}
