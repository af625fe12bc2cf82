import BorealisTestSupport
import Borealis
import BorealisSystem
import Testing

/// Places that are too small, and spools in front of places that are away.
@Suite struct RoomTests {
  /// A cluster whose database has so many megabytes, all of them in a base.
  private func shop(megabytes: Int, in place: BackupDestination) async throws -> Cluster {
    var backup = Backup(to: place)
    backup.interval = .milliseconds(20)
    backup.adjust = { $0.collectionInterval = .milliseconds(20) }
    let cluster = try await Cluster.start(
      ClusterConfiguration("shop") {
        Storage(.inMemory, replication: .single)
        Readers(1)
        backup
      })
    try await cluster.writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)")
    try await cluster.snapshot("empty")
    // Layers of two writers are never joined, so the snapshot does not come to keep megabytes of later log.
    try await cluster.failover()
    try await cluster.archive()
    for id in 0..<(4 * megabytes) { try await rewrite(id, of: cluster) }
    return cluster
  }
  private func rewrite(_ id: Int, of cluster: Cluster) async throws {
    try await cluster.writer.execute("REPLACE INTO t VALUES ($1, randomblob(250000))", id)
    // The log is not to be lost for being written faster than it is archived.
    try await waitUntil("the backup has taken it, or is full") {
      await cluster.status().backup.map { $0.trouble != nil || $0.backlogBytes < 500_000 } ?? false
    }
  }
  private func expectRestorable(_ cluster: Cluster) async throws {
    try await waitUntil("the backup goes on") { (try? await cluster.archive()) != nil }
    let last = "SELECT sum(unicode(hex(v)) * id) + count(*) FROM t"
    let clone = try await cluster.clone("last")
    #expect(try await clone.writer.number(last) == cluster.writer.number(last))
    await clone.stop()
  }

  @Test("a destination without space for two base backups keeps the one that it has")
  func theLastBaseBackupStays() async throws {
    let place = BackupDestination("small", sink: InMemoryBackupSink(capacity: 8 << 20))
    let cluster = try await shop(megabytes: 2, in: place)
    try await cluster.writeBaseBackup()
    let history = try await cluster.backups()
    // A base backup of the grown database would fit only in place of the last one.
    try await cluster.writer.execute("UPDATE t SET v = randomblob(800000)")
    await #expect(throws: BackupError.self) { try await cluster.archive() }
    #expect(await !cluster.hasTold(.startedOver))
    let last = try #require(try await history.summary().windows.last).to
    let old = try await Cluster.restore(ClusterConfiguration("old") { Backup.off }, from: place, to: .lsn(last.lsn))
    #expect(try await old.writer.number("SELECT count(*) FROM t") == 8)
    await old.stop()
    await cluster.stop()
  }

  @Test("a small destination gives up its oldest backups, and keeps its snapshots")
  func givingUpTheWindow() async throws {
    let sink = InMemoryBackupSink(capacity: 8 << 20)
    let cluster = try await shop(megabytes: 1, in: BackupDestination("small", sink: sink))
    for round in 0..<40 {
      try await rewrite(round % 4, of: cluster)
      // A base backup needs the log that is written meanwhile, so a slow one could take the whole destination.
      guard round % 8 == 7 else { continue }
      try await waitUntil("a base backup is complete") { (try? await cluster.writeBaseBackup()) != nil }
    }
    try await expectRestorable(cluster)
    #expect(await cluster.status().backup?.givenUpBefore != nil)
    let view = try await cluster.at(.snapshot("empty"))
    #expect(try await view.endpoint.number("SELECT count(*) FROM t") == 0)
    await view.close()
    await cluster.stop()
  }

  @Test func anOldBackupStaysUntilANewOneWouldFit() async throws {
    let place = BackupDestination("small", sink: InMemoryBackupSink(capacity: 4 << 20))
    let cluster = try await shop(megabytes: 1, in: place)
    try await cluster.archive()
    try await cluster.writer.execute("INSERT INTO t VALUES (100, randomblob(6000000))")
    await #expect(throws: BackupError.self) { try await cluster.archive() }
    #expect(await !cluster.hasTold(.startedOver))
    let old = try await Cluster.restore(ClusterConfiguration("old") { Backup.off }, from: place)
    #expect(try await old.writer.number("SELECT count(*) FROM t") == 4)
    await old.stop()
    try await cluster.writer.execute("DELETE FROM t WHERE id > 0; VACUUM")
    try await expectRestorable(cluster)
    await cluster.stop()
  }

  @Test func whatIsArchivedThroughASpoolIsInThePlaceBehindIt() async throws {
    let far = FaultyBackupSink(InMemoryBackupSink())
    let place = BackupDestination("far", sink: far)
    let cluster = try await shop(megabytes: 1, in: place.spooled(in: InMemoryBackupSink()))
    far.fault = .away
    try await cluster.writer.execute("INSERT INTO t VALUES (100, 1)")
    await #expect(throws: BackupError.self) { try await cluster.archive() }
    let status = await cluster.status().backup
    #expect(status?.trouble != nil && status?.backlogBytes ?? 0 > 0)
    far.fault = nil
    try await cluster.archive()
    let restored = try await Cluster.restore(ClusterConfiguration("b") { Backup.off }, from: place)
    #expect(try await restored.writer.number("SELECT count(*) FROM t") == 5)
    await restored.stop()
    await cluster.stop()
  }
}
