import BorealisTestSupport
import Borealis
import BorealisSystem
import Foundation
import Testing

/// What people do with time, on SQLite.
@Suite struct TimeTests {
  private func shop(_ parts: any ClusterPart...) async throws -> Cluster {
    var configuration = ClusterConfiguration("shop") { Readers(1) }
    for part in parts { part.add(to: &configuration) }
    let cluster = try await Cluster.start(configuration)
    try await cluster.writer.execute("CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, v BLOB)")
    try await cluster.archive()
    return cluster
  }
  private func fill(_ cluster: Cluster, _ rows: Int, bytes: Int = 1000) async throws {
    try await cluster.writer.execute(
      "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < $1) INSERT INTO t (v) SELECT randomblob($2) FROM n",
      rows, bytes)
  }
  private let count = "SELECT count(*) FROM t"

  @Test func aHundredMomentsAreRightToTheRow() async throws {
    let cluster = try await shop()
    var moments: [UInt64] = []
    for row in 1...100 {
      try await fill(cluster, 1)
      moments.append(SystemClock.wallClock)
      if row % 30 == 0 { try await cluster.failover() }
    }
    for (i, moment) in moments.enumerated() {
      let clone = try await cluster.clone("then", at: .time(moment))
      #expect(try await clone.writer.number(count) == i + 1)
      #expect(try await clone.writer.rows("PRAGMA integrity_check")[0].get(0, as: String.self) == "ok")
      await clone.stop()
    }
    #expect(try await cluster.backups().summary().holds == [], "clones in memory give their holds up")
    await cluster.stop()
  }

  @Test func aDroppedTableComesBackAndGoesAgainBesideAnOpenTransaction() async throws {
    let cluster = try await shop()
    try await fill(cluster, 3000)
    let before = SystemClock.wallClock
    try await cluster.writer.execute("DROP TABLE t; CREATE TABLE later (v)")
    let view = try await cluster.at(.time(before))
    #expect(try await view.endpoint.number(count) == 3000)
    await #expect(throws: SQLError.self) { try await view.endpoint.execute("DELETE FROM t") }
    await view.close()
    let open = try await cluster.writer.connect()
    _ = try await open.execute("BEGIN; INSERT INTO later VALUES (1)", parameters: [])
    let report = try await cluster.backtrack(to: .time(before))
    await #expect(throws: SQLError.self) { try await open.execute("COMMIT", parameters: []) }
    #expect(try await cluster.reader.number(count) == 3000)
    try await fill(cluster, 5)
    try await waitUntil("the pages are copied") { await cluster.hasTold(.copied) }
    #expect(try await cluster.writer.number(count) == 3005)
    try await cluster.backtrack(to: .lsn(report.from.lsn))
    #expect(try await cluster.writer.number("SELECT count(*) FROM later") == 0)
    #expect(try await cluster.writer.number("SELECT count(*) FROM sqlite_master WHERE name = 't'") == 0)
    await cluster.stop()
  }

  @Test func aRestoredClusterOutlivesItsBackup() async throws {
    try await withTemporaryPath { directory in
      let cluster = try await shop(
        Storage(.files(at: directory + "/a")), Backup(to: .directory(directory + "/backups")))
      try await fill(cluster, 5000)
      try await cluster.snapshot("full")
      try await cluster.writer.execute("DELETE FROM t WHERE id > 10")
      await cluster.stop()
      try FileManager.default.removeItem(atPath: directory + "/a")
      let history = try await BackupHistory.find(in: .directory(directory + "/backups"))
      #expect(try await history.verify() == [])
      try await history.copySnapshot("full", to: .directory(directory + "/far"))
      let last = try await Cluster.restore(ClusterConfiguration("last"), from: .directory(directory + "/backups"))
      #expect(try await last.writer.number(count) == 10, "a stop archives all")
      await last.stop()
      try FileManager.default.removeItem(atPath: directory + "/backups")
      let described = ClusterConfiguration("b") { Storage(.files(at: directory + "/b")) }
      let restored = try await Cluster.restore(described, from: .directory(directory + "/far"), to: .snapshot("full"))
      try await fill(restored, 1)
      try await waitUntil("the pages are copied") { await restored.hasTold(.copied) }
      await restored.stop()
      try FileManager.default.removeItem(atPath: directory + "/far")
      let again = try await Cluster.start(described)
      #expect(try await again.writer.number(count) == 5001)
      #expect(try await again.writer.rows("PRAGMA integrity_check")[0].get(0, as: String.self) == "ok")
      await again.stop()
    }
  }

  @Test func aCloneOfACloneOutlivesBothParents() async throws {
    let cluster = try await shop()
    try await fill(cluster, 100)
    let child = try await cluster.clone("child")
    try await fill(child, 10)
    try await fill(cluster, 1000)
    let grandchild = try await child.clone("grandchild")
    await child.stop()
    #expect(
      try await cluster.backups().summary().holds.count == 1, "the grandchild holds what its parent has inherited")
    await cluster.stop()
    #expect(try await grandchild.writer.number("SELECT count(*) FROM t WHERE length(v) = 1000") == 110)
    await grandchild.stop()
  }

  @Test func impossibleMomentsAreRefusedWithThePossibleOnes() async throws {
    let cluster = try await shop()
    for point in [PointInTime.ago(.days(1)), .time(.max), .lsn(0), .lsn(.max)] {
      let error = await #expect(throws: BackupError.self) { try await cluster.backtrack(to: point) }
      #expect(
        error?.code == .notRestorable && error?.description.contains("the restorable window is from 20") == true,
        "\(point)")
    }
    try await cluster.snapshot("one")
    for name in ["one", "../two", ""] { await #expect(throws: BackupError.self) { try await cluster.snapshot(name) } }
    #expect(await #expect(throws: BackupError.self) { try await cluster.at(.snapshot("two")) }?.code == .notFound)
    #expect(throws: ClusterConfigurationError.self) {
      try ClusterConfiguration("a") { Backup(window: .days(36)) }.validate()
    }
    await cluster.stop()
  }

  @Test("I22: commits go on while the sink is away; what the nodes have kept is archived later, and the rest is a gap")
  func sinkAway() async throws {
    let sink = FaultyBackupSink(InMemoryBackupSink())
    var storage = Storage(.inMemory, replication: .single)
    storage.nodes.logLimit = 64 << 20
    var backup = Backup(to: BackupDestination("faulty", sink: sink))
    backup.interval = .milliseconds(10)
    let cluster = try await shop(storage, backup)
    sink.fault = .away
    try await fill(cluster, 10)
    let early = SystemClock.wallClock
    try await cluster.failover()
    try await waitUntil("the trouble is shown") { await cluster.status().backup?.trouble != nil }
    sink.fault = nil
    let then = try await cluster.clone("then", at: .time(early))
    #expect(try await then.writer.number(count) == 10)
    await then.stop()

    sink.fault = .away
    try await fill(cluster, 1)
    try await waitUntil("the trouble is shown") { await cluster.status().backup?.trouble != nil }
    for _ in 0..<40 { try await cluster.writer.execute("REPLACE INTO t VALUES (0, randomblob(4000000))") }
    let lost = SystemClock.wallClock
    try await fill(cluster, 1)
    sink.fault = nil
    try await waitUntil("the gap is told") { cluster.recentEvents.contains { $0.description.contains("has a gap") } }
    let now = try await cluster.clone("now")
    #expect(try await now.writer.number(count) == 13)
    await now.stop()
    #expect(await #expect(throws: BackupError.self) { try await cluster.at(.time(lost)) }?.code == .notRestorable)
    #expect(try await cluster.backups().verify().contains { $0.contains("gap") })
    await cluster.stop()
  }

  @Test func aSmallSinkKeepsLessButItsSnapshotsAndClones() async throws {
    let sink = InMemoryBackupSink(capacity: 16 << 20)
    var backup = Backup(to: BackupDestination("small", sink: sink))
    backup.adjust = { $0.collectionInterval = .milliseconds(20) }
    let cluster = try await shop(Storage(.inMemory, replication: .single), backup)
    try await fill(cluster, 100)
    try await cluster.snapshot("hundred")
    try await fill(cluster, 100)
    let clone = try await cluster.clone("kept")
    try await cluster.writer.execute("DELETE FROM t")
    var moments: [UInt64] = []
    for _ in 0..<60 {
      try await cluster.writer.execute("REPLACE INTO t VALUES (0, randomblob(500000))")
      moments.append(try await cluster.archive().time)
      // Nothing here depends on how fast a full copy is.
      try await waitUntil("room is made") { try await cluster.backups().summary().bytes < 13 << 20 }
    }
    var refused = 0
    for moment in moments {
      do throws(BackupError) { _ = try await cluster.backups().resolve(.time(moment)) } catch {
        #expect(error.code == .notRestorable)
        refused += 1
      }
    }
    #expect((1..<moments.count).contains(refused))
    #expect(try await clone.writer.number("SELECT count(*) FROM t WHERE length(v) = 1000") == 200)
    let view = try await cluster.at(.snapshot("hundred"))
    #expect(try await view.endpoint.number(count) == 100)
    await view.close()
    await clone.stop()
    await cluster.stop()
  }

  @Test func aCopiedDirectoryGetsAHistoryOfItsOwn() async throws {
    try await withTemporaryPath { directory in
      let backup = Backup(to: .directory(directory + "/backups"))
      await (try await shop(Storage(.files(at: directory + "/a"), replication: .single), backup)).stop()
      try FileManager.default.copyItem(atPath: directory + "/a", toPath: directory + "/b")
      var histories: [String] = []
      for (name, rows) in [("a", 1), ("b", 2)] {
        let cluster = try await shop(Storage(.files(at: "\(directory)/\(name)"), replication: .single), backup)
        try await fill(cluster, rows)
        histories.append(try await cluster.backups().identifier)
        await cluster.stop()
      }
      for (history, rows) in zip(histories, [1, 2]) {
        let restored = try await Cluster.restore(
          ClusterConfiguration("c"), from: .directory(directory + "/backups"), named: history)
        #expect(try await restored.writer.number(count) == rows)
        await restored.stop()
      }
    }
  }

  @Test func damageIsFoundAndNeverRestored() async throws {
    let sink = InMemoryBackupSink()
    let cluster = try await shop(Backup(to: BackupDestination("memory", sink: sink)))
    try await fill(cluster, 500)
    let history = try await cluster.backups()
    await cluster.stop()
    let largest = try #require(try await sink.list("", after: nil, limit: 1000).max { $0.size < $1.size })
    var bytes = try await sink.read(largest.name, nil)
    bytes[bytes.count / 2] ^= 1
    try await sink.delete(largest.name)
    try await sink.write(largest.name, bytes)
    let restored = try await Cluster.restore(ClusterConfiguration("c"), from: history.place)
    await #expect(throws: SQLError.self) { try await restored.writer.rows("SELECT sum(length(hex(v))) FROM t") }
    await restored.stop()
    #expect(try await history.verify().contains { $0.contains(largest.name) })
    let error = await #expect(throws: BackupError.self) {
      try await Cluster.restore(ClusterConfiguration("c"), from: BackupDestination("memory", sink: sink))
    }
    #expect(error?.code == .damaged)
  }
}
