import Borealis
import BorealisArchive
import BorealisBackup
import BorealisSystem
import BorealisTestSupport
import Testing

/// Backtracks and clones of SQLite clusters whose backups are damaged.
@Suite struct DamagedBackupTests {
  private let sink = DamageableSink()

  private func configuration(_ name: String, _ sink: DamageableSink, at path: String? = nil) -> ClusterConfiguration {
    var backup = Backup(to: BackupDestination(name, sink: sink))
    backup.adjust = { ($0.compresses, $0.collectionInterval) = (false, .milliseconds(100)) }
    return ClusterConfiguration(name) {
      Storage(path.map { .files(at: $0) } ?? .inMemory, replication: .single)
      Readers(1)
      backup
    }
  }
  /// Starts a cluster whose table `hot` has changed since the snapshot `before`, which only one base backup restores.
  private func shop(at path: String? = nil) async throws -> Cluster {
    let cluster = try await Cluster.start(configuration("shop", sink, at: path))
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

  /// Leaves a stopped cluster whose backtrack has copied nothing, and returns the objects of its target's base backup.
  private func interruptBacktrack(at path: String) async throws -> (origin: VolumeOrigin, objects: [String]) {
    let cluster = try await shop(at: path)
    let (history, objects) = (try await cluster.backups(), sink.names("/base/") + sink.names("/pages/"))
    try await cluster.writeBaseBackup(isFull: true)
    var origin = try await history.backtrackOrigin(
      at: history.resolve(.snapshot("before")), of: "shop", KnownPlaces([history.place]))
    origin.left = try await cluster.archive().head
    // Only a writer that opens the volume starts the copy.
    let (volume, bytes) = (try #require(cluster.openedVolume), origin.encoded)
    try await onThread(throwing: { try volume.inherit(bytes) })
    await cluster.stop()
    return (origin, objects)
  }

  @Test func aBacktrackThatKeepsTheVolumeClosedIsReplaced() async throws {
    try await withTemporaryPath { path in
      let (origin, objects) = try await interruptBacktrack(at: path)
      let (during, left) = (SystemClock.wallClock, try #require(origin.left).lsn.value)
      for name in objects { sink[name] = nil }
      let described = configuration("shop", sink, at: path)
      let error = await #expect(throws: ClusterError.self) { try await Cluster.start(described) }
      #expect(error?.description.contains("--to lsn:\(left) --replacing \(origin.hold)") == true)

      let history = try await BackupHistory.find(in: sink.destination)
      let (point, places) = (try await history.resolve(.lsn(left)), KnownPlaces([history.place]))
      await #expect(throws: BackupError.self) { try await history.requestReplacement(of: "other", with: point, places) }
      try await history.requestReplacement(of: origin.hold, with: point, places)
      let cluster = try await Cluster.start(described)
      try await expect(hot: 2, in: cluster)
      try await cluster.writer.execute("UPDATE hot SET n = 3")
      try await cluster.failover()
      try await expect(hot: 3, in: cluster)

      let summary = try await cluster.backups().summary()
      #expect(!summary.windows.contains { $0.from.time <= during && during <= $0.to.time })
      let status = try #require(await cluster.status().backup)
      let earliest = try #require(status.earliest)
      #expect(status.gaps > 0 || earliest > during)
      for damage in [summary.damage, status.damage] {
        #expect(damage?.times.contains { $0.from <= during && during <= $0.to } == true)
      }
      await cluster.stop()
    }
  }

  @Test func aCopyIsReportedBeforeItsFirstPortionAndCanBeUndone() async throws {
    try await withTemporaryPath { path in
      let (origin, objects) = try await interruptBacktrack(at: path)
      for name in objects {
        for range in sink[name]?.ranges(of: Array("hot-mark".utf8)) ?? [] { sink.damage(name, at: range.lowerBound) }
      }
      let cluster = try await Cluster.start(configuration("shop", sink, at: path))
      #expect(await cluster.status().backup?.copiedBytes == 0)
      try await cluster.backtrack(to: .lsn(try #require(origin.left).lsn.value))
      try await expect(hot: 2, in: cluster)
      await cluster.stop()
    }
  }

  @Test func theNamesOfHoldsGiveTheTimesOfCopies() {
    let pins = ["1-a.7", "1-a-2.7", "1-b.7", "2-c.7"].map { "holds/backtrack-0000000" + $0 } + ["holds/0badf00d-2.7"]
    #expect(BacktrackHold.times(of: pins, in: 1) == [10...2_999_999, 11...UInt64.max])
    #expect(BacktrackHold.name(in: 1, at: 10) == "backtrack-00000001-000000000000000a")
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
