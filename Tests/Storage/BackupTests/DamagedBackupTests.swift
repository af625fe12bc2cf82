import Borealis
import BorealisBackup
import BorealisTestSupport
import Testing

/// Backtracks and clones of SQLite clusters whose backups are damaged.
@Suite struct DamagedBackupTests {
  private let sink = DamageableSink()

  private func configuration(_ name: String, _ sink: DamageableSink) -> ClusterConfiguration {
    var backup = Backup(to: BackupDestination(name, sink: sink))
    backup.adjust = { ($0.compresses, $0.collectionInterval) = (false, .milliseconds(100)) }
    return ClusterConfiguration(name) {
      Storage(.inMemory, replication: .single)
      Readers(1)
      backup
    }
  }
  /// Starts a cluster whose table `hot` has changed since the snapshot `before`, which only one base backup restores.
  private func shop() async throws -> Cluster {
    let cluster = try await Cluster.start(configuration("shop", sink))
    for table in ["cold", "hot"] {
      try await cluster.writer.execute("CREATE TABLE \(table) (n, mark, padding)")
      try await cluster.writer.execute("INSERT INTO \(table) VALUES (1, '\(table)-mark', '')")
      // The two tables must not share a page of the volume.
      try await cluster.writer.execute("CREATE TABLE after_\(table) AS SELECT randomblob(50000)")
    }
    try await cluster.archive()
    let (lists, parts) = (sink.names("/base/"), sink.names("/pages/"))
    try await cluster.writeBaseBackup(isFull: true)
    for name in lists + parts { sink[name] = nil }
    try await cluster.snapshot("before")
    try await cluster.writer.execute("UPDATE hot SET n = 2, padding = 'LATER'")
    try await cluster.archive()
    return cluster
  }
  private func flip(_ mark: String, in folder: String, of sink: DamageableSink) {
    var count = 0
    for name in sink.names(folder) {
      for range in sink[name]?.ranges(of: Array(mark.utf8)) ?? [] {
        sink.damage(name, at: range.lowerBound)
        count += 1
      }
    }
    #expect(count > 0)
  }
  private func expect(hot: Int, in cluster: Cluster) async throws {
    let found = try await cluster.writer.number(
      "SELECT hot.n FROM hot, cold WHERE hot.mark = 'hot-mark' AND cold.mark = 'cold-mark'")
    let check = try await cluster.writer.rows("PRAGMA integrity_check")[0].get(0, as: String.self)
    #expect(found == hot && check == "ok")
  }

  @Test func aRefusedBacktrackLeavesTheClusterIntact() async throws {
    let cluster = try await shop()
    flip("hot-mark", in: "/pages/", of: sink)
    let error = await #expect(throws: BackupError.self) { try await cluster.backtrack(to: .snapshot("before")) }
    #expect(error?.code == .damaged && error?.description.contains("nothing was changed") == true)
    try await expect(hot: 2, in: cluster)
    let summary = try await cluster.backups().summary()
    #expect(summary.holds.isEmpty && summary.damage?.snapshots == ["before"])

    for name in sink.names("/damaged/") { sink[name.replacing("/damaged/", with: "/")] = nil }
    try await cluster.failover()
    try await expect(hot: 2, in: cluster)
    let clone = try await cluster.clone("latest")
    try await expect(hot: 2, in: clone)
    for cluster in [clone, cluster] { await cluster.stop() }
  }

  @Test(
    "a backtrack and its undo succeed with damage in unchanged pages, or in the log that is undone",
    arguments: [("cold-mark", "/pages/"), ("LATER", "/log/")])
  func backtrackAndUndo(mark: String, folder: String) async throws {
    let cluster = try await shop()
    flip(mark, in: folder, of: sink)
    let report = try await cluster.backtrack(to: .snapshot("before"))
    try await expect(hot: 1, in: cluster)
    try await waitUntil("the pages are copied") { await cluster.hasTold(.copied) }
    try await cluster.backtrack(to: .lsn(report.from.lsn))
    try await expect(hot: 2, in: cluster)
    await cluster.stop()
  }

  @Test func anUndoDoesNotNeedTheBaseBackupOfTheTarget() async throws {
    let cluster = try await shop()
    let lists = sink.names("/base/")
    let report = try await cluster.backtrack(to: .snapshot("before"))
    for name in lists { sink[name] = nil }
    try await cluster.backtrack(to: .lsn(report.from.lsn))
    try await expect(hot: 2, in: cluster)
    await cluster.stop()
  }

  @Test func damageInAReadOnlyCopyOfAClonesSourceIsReported() async throws {
    var own = DamageableSink()
    let parent = try await shop()
    let clone = try await parent.clone(configuration("clone", own))
    try await waitUntil("the source is copied") { try await clone.backups().summary().source?.isNeeded == false }
    try await clone.snapshot("cloned")
    for cluster in [clone, parent] { await cluster.stop() }
    flip("cold-mark", in: "/source/", of: own)
    own.isReadOnly = true
    let history = try await BackupHistory.find(in: own.destination)
    let problems = try await history.verify()
    #expect(try await history.summary().damage?.snapshots == ["cloned"])
    #expect(problems.contains { $0.contains("the latest commit cannot be restored") })
  }
}
