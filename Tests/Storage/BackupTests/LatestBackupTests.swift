import Borealis
import BorealisArchive
import Testing

/// The verification before an operation after which a snapshot has the only copy of the data.
@Suite struct LatestBackupTests {
  private let sink = DamageableSink()

  private func startWithUndetectedDamage() async throws -> Cluster {
    let cluster = try await Cluster.start(
      ClusterConfiguration("latest") {
        Storage(.inMemory, replication: .single)
        Backup(to: BackupDestination("memory", sink: sink))
      })
    try await cluster.writer.execute("CREATE TABLE t AS SELECT randomblob(500000) AS b")
    try await cluster.writeBaseBackup(isFull: true)
    // Both the log and the base backup have the row.
    for object in try await sink.list("", after: nil, limit: 1000) where object.size > 100_000 {
      sink.damage(object.name)
    }
    return cluster
  }

  @Test func aCommitWithUndetectedDamageIsRefused() async throws {
    await (try startWithUndetectedDamage()).stop()
    let history = try await BackupHistory.find(in: BackupDestination("memory", sink: sink))
    let point = try await history.resolve(.latest)
    let error = await #expect(throws: BackupError.self) {
      try await history.verifyObjects(of: point, KnownPlaces([history.place]))
    }
    #expect(error?.code == .damaged)
  }

  @Test func aRunningClusterRepairsItBeforeTheDataAreOverwritten() async throws {
    let cluster = try await startWithUndetectedDamage()
    try await cluster.verifyLatestBackup()
    try await cluster.snapshot("last")
    try await cluster.writer.execute("UPDATE t SET b = zeroblob(600000)")
    let view = try await cluster.at(.snapshot("last"))
    #expect(try await view.endpoint.number("SELECT length(hex(b)) FROM t") == 1_000_000)
    await view.close()
    await cluster.stop()
  }
}
