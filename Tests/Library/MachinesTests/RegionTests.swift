import BorealisTestSupport
import BorealisGlobal
import BorealisSystem
import Foundation
import Testing

@testable import BorealisMachines

@Suite("Regions of a global database") struct RegionTests {
  /// Runs `body` on Regions with one copy each, on files, and the table `t`.
  private func withRegions(
    _ names: [String] = ["eu", "us"], @ClusterBuilder _ parts: () -> [any ClusterPart] = { [] },
    body: (GlobalDatabase, _ configuration: ClusterConfiguration) async throws -> Void
  ) async throws {
    let directory = NSTemporaryDirectory() + "borealis-\(UUID().uuidString)"
    var configuration = ClusterConfiguration("orders", parts)
    configuration.regions = names.map { name in
      Region(name) {
        Storage(.files(at: "\(directory)/\(name)"), replication: .single)
        Writer()
        Reader()
      }
    }
    let database = try await GlobalDatabase.start(configuration)
    var failure: (any Error)?
    do {
      try await database.region(names[0]).makeTable()
      try await body(database, configuration)
    } catch { failure = error }
    await database.stop()
    await onThread { Files.removeAll(directory) }
    if let failure { throw failure }
  }
  /// Waits until a Region's own readers show these rows.
  private func expect(_ ids: [Int], in region: String, of database: GlobalDatabase) async throws {
    try await eventually("\(region) shows \(ids)") {
      let reader = try database.region(region).reader
      guard reader.members.allSatisfy({ $0.role == .reader }) else { return false }
      return try await self.ids(on: reader) == ids
    }
  }
  private func ids(on endpoint: ClusterEndpoint) async throws -> [Int] {
    try await endpoint.with(connectTimeout: .seconds(120)).rows("SELECT id FROM t ORDER BY id").map { try $0.get(0) }
  }
  private func follows(_ region: String, _ database: GlobalDatabase) async throws {
    try await eventually("\(region) follows") {
      try database.status().regions.contains { $0.name == region && $0.state == .following && $0.lagMilliseconds == 0 }
    }
  }

  @Test func aSecondaryForwardsWritesWithEachConsistency() async throws {
    try await withRegions {
      Link(delay: .milliseconds(20), loss: 0.01)
    } body: { database, _ in
      let (eu, us) = (try database.region("eu"), try database.region("us"))
      for id in stride(from: 1, to: 9, by: 2) {
        try await us.insert(id)
        #expect(try await ids(on: us.reader).last == id)
        try await eu.insert(id + 1)
        #expect(try await ids(on: us.reader.with(consistency: .global)).last == id + 1)
      }
      try database.setIsolated("eu", true)
      try await eu.insert(9)
      #expect(try await ids(on: us.reader.with(consistency: .eventual)) == Array(1...8))
      let latest = us.reader.with(connectTimeoutMilliseconds: 100).with(consistency: .global)
      await #expect(throws: SQLError.self) { try await latest.rows("SELECT 1") }
      try await eventually("no writer is known") { us.writer.members.isEmpty }
      let hasty = us.reader.with(consistency: .global).with(connectTimeout: .milliseconds(30))
      let error = await #expect(throws: SQLError.self) { try await hasty.rows("SELECT 1") }
      #expect(error?.message.contains("within 30 ms") == true)
      try database.setIsolated("eu", false)
      try await expect(Array(1...9), in: "us", of: database)
    }
  }

  @Test func switchoversLoseNothingAndOutlastARestart() async throws {
    try await withRegions(["eu", "us", "ap"]) {
      RecoveryPoint(.seconds(1))
    } body: { database, configuration in
      for (id, region) in ["us", "ap", "eu", "ap"].enumerated() {
        try await database.writer.execute("INSERT INTO t (id) VALUES (?)", id)
        try await follows(region, database)
        let change = try await database.switchover(to: region)
        #expect(change.to == region && change.loss == nil && database.primary == region)
        #expect(try await ids(on: database.writer) == Array(0...id))
      }
      #expect(await refusal { try await database.switchover(to: "ap") }.contains("already the primary"))
      #expect(await refusal { try await database.switchover(to: "moon") }.contains("there is no Region 'moon'"))
      await database.stop()
      let again = try await GlobalDatabase.start(configuration)
      #expect(again.primary == "ap")
      try await again.region("eu").insert(4)
      for region in again.regions { try await expect(Array(0...4), in: region, of: again) }
      await again.stop()
    }
  }

  @Test func theOldPrimaryFollowsAfterAFailoverAndKeepsWhatWasLost() async throws {
    try await withRegions { database, _ in
      let eu = try database.region("eu")
      let rows = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 4000)"
      try await eu.writer.execute("CREATE TABLE bulk AS \(rows) SELECT randomblob(1000) AS v FROM n")
      try await eu.insert(1)
      try await expect([1], in: "us", of: database)
      try database.setIsolated("eu", true)
      try await eu.insert(2)
      #expect(
        await refusal { try await database.failover(allowingLoss: false) }.contains("loses what eu committed"))
      #expect(try await database.failover(allowingLoss: true).to == "us")
      try await database.writer.execute("INSERT INTO t (id) VALUES (3)")
      try database.setIsolated("eu", false)
      try await expect([1, 3], in: "eu", of: database)
      #expect(try database.status().regions[1].bytesSent < 400_000)

      let told = try #require(eu.recentEvents.map { "\($0)" }.first { $0.contains("diverged-2-") })
      let past = try await eu.at(.snapshot(String(try #require(told.firstMatch(of: /diverged-2-[0-9]+/)).output)))
      #expect(try await ids(on: past.endpoint) == [1, 2])
      await past.close()
    }
  }

  @Test func commitsWaitForTheRecoveryPoint() async throws {
    try await withRegions {
      RecoveryPoint(.zero)
    } body: { database, _ in
      let (eu, host) = (try database.region("eu"), try database.host("eu"))
      try await eventually("us counts") { host.replicator.view.state?.record.members.last?.isCounted == true }
      for id in 1...2 {
        try database.setIsolated("us", true)
        let done = Guarded(false)
        let waiting = Task {
          try await eu.insert(id)
          done.withLock { $0 = true }
        }
        try await eventually("the commit waits") { host.status.areCommitsWaiting }
        #expect(!done.withLock { $0 })
        if id == 1 { try database.setIsolated("us", false) } else { try await host.setRecoveryPoint(nil) }
        try await waiting.value
      }
      #expect(try await eu.ids() == [1, 2])
    }
  }

  @Test func aCommitThatWaitsIsNotAcknowledgedAfterAFailover() async throws {
    try await withRegions {
      RecoveryPoint(.zero)
    } body: { database, _ in
      let (eu, host) = (try database.region("eu"), try database.host("eu"))
      try await eventually("us counts") { host.replicator.view.state?.record.members.last?.isCounted == true }
      try await expect([], in: "us", of: database)
      try database.setIsolated("eu", true)
      let waiting = Task { try await eu.writer.execute("INSERT INTO t (id) VALUES (1)") }
      try await eventually("the commit waits") { host.status.areCommitsWaiting }
      try await database.failover(to: "us", allowingLoss: true)
      try database.setIsolated("eu", false)
      await #expect(throws: SQLError.self) { try await waiting.value }
      try await eu.insert(2)
      try await expect([2], in: "eu", of: database)
    }
  }

  @Test func aSecondaryFollowsThroughFailoversWithinThePrimaryAndItsOwnRestart() async throws {
    try await withRegions { database, _ in
      let eu = try database.region("eu")
      try await eu.insert(1)
      try await eventually("eu has a reader") { (try? await eu.failover()) != nil }
      try await database.region("us").insert(2)
      try await database.lose("us")
      try await eu.insert(3)
      try await database.restore("us")
      try await expect([1, 2, 3], in: "us", of: database)
      #expect(await refusal { try await eu.backtrack(to: .latest) }.contains("cannot be backtracked"))
    }
  }

  /// The LSN of the last change of each page of the database, as a Region's storage has it.
  private func changes(in cluster: Cluster) async throws -> [PageID: LSN] {
    let volume = try #require(cluster.openedVolume)
    var found: [PageID: LSN] = [:]
    for object in volume.objects where object.isShared {
      var index: UInt64 = 0
      while let range = try volume.pagesInUse(of: object, from: index) {
        for page in range.map({ PageID(object: object, index: $0) }) {
          let image = try await volume.read(page)
          if image.bytes.contains(where: { $0 != 0 }) { found[page] = image.lsn }
          // A cached page is read without suspending, and the clusters of other tests need this thread.
          await Task.yield()
        }
        index = range.upperBound
      }
    }
    return found
  }

  @Test func allRegionsHaveTheSameLogAtTheSameLSNs() async throws {
    try await withRegions(["eu", "us", "ap"]) { database, _ in
      func rest() async throws {
        try await eventually("all volumes end at one LSN") {
          Set(try database.regions.map { try database.region($0).openedVolume?.vdl }).count == 1
        }
      }
      var commits: [UInt64] = []
      func insert() async throws {
        let primary = try database.region(try #require(database.primary))
        try await primary.writer.execute("CREATE TABLE bulk\(commits.count) AS SELECT randomblob(300000)")
        try await primary.insert(commits.count)
        commits.append(try #require(primary.openedVolume).vdl.value)
      }
      try await rest()
      for region in database.regions { _ = try await database.region(region).snapshot("first") }
      let start = try #require(try database.region("eu").openedVolume).vdl
      try await insert()
      try await database.lose("us")
      try await insert()
      try await eventually("eu has a reader") { (try? await database.region("eu").failover()) != nil }
      try await insert()
      try await database.restore("us")
      try await database.writer.execute("DROP TABLE bulk0")
      try await insert()
      try await rest()
      try await database.switchover(to: "ap")
      // A switchover waits only briefly for the third Region, which compares pages where it is late.
      try await rest()
      try await insert()
      try await rest()
      let wanted = try await changes(in: database.region("ap")).filter { $0.value > start }
      #expect(wanted.count > 100)
      for region in database.regions {
        #expect(try await changes(in: database.region(region)).filter { $0.value > start } == wanted, "\(region)")
        for (id, lsn) in commits.enumerated() {
          let past = try await database.region(region).at(.lsn(lsn))
          #expect(try await ids(on: past.endpoint) == Array(0...id), "\(region) at \(lsn)")
          await past.close()
        }
      }
    }
  }

  @Test func aSecondaryThatStartsAloneSaysWhyItHasNoBackupYet() async throws {
    try await withRegions { database, _ in
      try await database.region("eu").insert(1)
      try await expect([1], in: "us", of: database)
      try await follows("us", database)
      for region in ["eu", "us"] { try await database.lose(region) }
      try await database.restore("us")
      #expect(
        await refusal { _ = try await database.region("us").snapshot("alone") }.contains("caught up with the primary"))
      try await database.failover(allowingLoss: true)
      try await database.region("us").insert(2)
      _ = try await database.region("us").snapshot("alone")
      #expect(try await database.region("us").ids() == [1, 2])
    }
  }

  @Test func aPrimaryThatStartsAloneWarnsOrWaits() async throws {
    try await withRegions { database, configuration in
      try await follows("us", database)
      await database.stop()
      let clusters = configuration.regionalClusters.map(\.cluster)
      var options = RegionHost.Options("eu", listening: "127.0.0.1:0")
      options.waitsForSecondary = false
      let warning = try await RegionHost.start(clusters[0], options)
      try await warning.cluster.insert(1)
      try await eventually("the status warns") { warning.status.regions[0].trouble?.contains("not reached us") == true }
      try await eventually { warning.cluster.recentEvents.contains { $0.name == "primaryUnconfirmed" } }
      #expect(!warning.cluster.recentEvents.contains { "\($0)".contains("another writer has opened") })
      await warning.stop()

      let waiting = try await RegionHost.start(clusters[0], .init("eu", listening: "127.0.0.1:0"))
      #expect(waiting.cluster.writer.members.isEmpty && waiting.status.regions[0].state == .waiting)
      var following = RegionHost.Options("us", listening: "127.0.0.1:0")
      following.following = [waiting.report.address]
      let secondary = try await RegionHost.start(clusters[1], following)
      try await waiting.cluster.insert(2)
      try await eventually("the warning ends") { waiting.status.regions[0].trouble == nil }
      for region in [waiting, secondary] { await region.stop() }
    }
  }

  @Test func aDatabaseWhosePrimaryHasOlderDataStartsWithoutAWriter() async throws {
    try await withRegions { database, configuration in
      try await expect([], in: "us", of: database)
      try await database.lose("eu")
      let folder: String = configuration.regionalClusters[0].cluster.storage.place.name
      try FileManager.default.copyItem(atPath: folder, toPath: folder + ".old")
      try await database.restore("eu")
      try await database.region("eu").insert(1)
      try await expect([1], in: "us", of: database)
      await database.stop()
      try FileManager.default.removeItem(atPath: folder)
      try FileManager.default.moveItem(atPath: folder + ".old", toPath: folder)

      let again = try await GlobalDatabase.start(configuration)
      try await eventually("the status names the cause") {
        (try? again.status())?.regions[0].trouble?.contains("us has commits") == true
      }
      #expect(try await again.failover(allowingLoss: true).to == "us")
      try await expect([1], in: "eu", of: again)
      await again.stop()
    }
  }

  @Test func aDetachedRegionIsADatabaseOfItsOwn() async throws {
    try await withRegions { database, _ in
      try await database.region("eu").insert(1)
      try await expect([1], in: "us", of: database)
      #expect(await refusal { try await database.detach("eu") }.contains("is the primary"))
      // The LSNs that forwarded commits have had are not those of the volume that is written from now on.
      try await database.region("us").writer.execute("CREATE TABLE forwarded AS SELECT zeroblob(4000000)")
      try await database.detach("us")
      try await database.region("us").insert(2)
      #expect(try await ids(on: database.region("us").reader) == [1, 2])
      try await database.writer.execute("INSERT INTO t (id) VALUES (3)")
      #expect(try await database.region("us").ids() == [1, 2])
      #expect(try await database.region("eu").ids() == [1, 3])
      try await eventually("eu is alone") { try database.status().regions.map(\.name) == ["eu"] }
    }
  }

  @Test func dataIsNotOverwrittenAndASecondaryIsNotWrittenTo() async throws {
    try await withRegions { database, configuration in
      try await follows("us", database)
      await database.stop()
      let clusters = configuration.regionalClusters.map(\.cluster)
      #expect(await refusal { _ = try await Cluster.start(clusters[1]) }.contains("a secondary Region"))
      #expect(await refusal { _ = try await Cluster.start(configuration) }.contains("Deployment.start"))
      #expect(
        await refusal { _ = try await RegionHost.start(clusters[0], .init("ap", listening: "127.0.0.1:0")) }.contains(
          "Region 'eu'"))

      var own = ClusterConfiguration("orders")
      own.storage = Storage(.files(at: clusters[0].storage.place.name + "-other"), replication: .single)
      let other = try await Cluster.start(own)
      try await other.makeTable()
      await other.stop()
      let primary = try await RegionHost.start(clusters[0], .init("eu", listening: "127.0.0.1:0"))
      var options = RegionHost.Options("ap", listening: "127.0.0.1:0")
      options.following = [primary.report.address]
      let refused = await refusal { _ = try await RegionHost.start(own, options) }
      #expect(refused.contains("has data"))
      await primary.stop()
    }
  }

  @Test func oneMoreRegionMakesTheRestThePrimary() {
    let configuration = ClusterConfiguration("orders") {
      Readers(2)
      Region("us") { Reader() }
    }
    #expect(configuration.regionalClusters.map { "\($0.name) \($0.cluster.instances.count)" } == ["primary 2", "us 1"])
  }
}
