import Borealis
import BorealisService
import BorealisTestSupport
import Testing

extension Cluster {
  nonisolated var configurationWarnings: [String] {
    recentEvents.filter { $0.name == "configurationWarning" }.map { "\($0)" }
  }
}

/// Configurations that would lose data or a guarantee, and parts that have no effect.
@Suite struct UnusedPartTests {
  private func files(_ path: String) -> Storage { Storage(.files(at: path), replication: .single) }
  private func problems(@ClusterBuilder _ parts: () -> [any ClusterPart]) -> [String] {
    do { try ClusterConfiguration("c", parts).validate() } catch { return error.problems.map(\.setting) }
    return []
  }
  private func warnings(@ClusterBuilder _ parts: () -> [any ClusterPart]) -> String {
    ClusterConfiguration("c", parts).warnings.joined(separator: "\n")
  }

  @Test func aDurableDatabaseDoesNotDependOnMemoryByDefault() {
    #expect(
      problems {
        Region("eu"); Region("us") { files("/us") }
      } == ["regions[eu].storage"])
    #expect(
      problems {
        Writer(); Region("us") { files("/us") }
      } == ["regions[primary].storage"])
    #expect(
      problems {
        files("/eu"); Region("eu"); Region("us"); RecoveryPoint(.zero)
      } == ["regions[us].storage"])
    #expect(
      problems {
        Region("eu") { Storage(.inMemory) }; Region("us") { files("/us") }
      }.isEmpty)
  }

  @Test func warningsSayWhatIsLost() {
    let backup = Backup(to: BackupDestination("store", sink: InMemoryBackupSink()))
    #expect(
      warnings {
        files("/a"); Storage(.inMemory)
      }.contains("in memory and not in /a"))
    #expect(
      warnings {
        backup; Backup(window: .days(7))
      }.contains("nothing is backed up to store"))
    #expect(
      warnings {
        backup; Region("eu"); Region("us") { Backup() }
      }.contains("not backed up to store"))
    #expect(warnings { Readers(-1) }.contains("Readers(-1)"))
    #expect(
      warnings {
        Readers(4); Readers(scaling: 1...2, targetCPU: 0.5)
      }.contains("never removes the 4"))
    #expect(
      warnings {
        Writer(.provisioned(.r6gLarge)); Region("us")
      }.contains("'us' has the default"))
    #expect(warnings { Region("eu") }.contains("is not the initial primary"))
    #expect(
      warnings {
        files("/a"); backup; Readers(2)
      }.isEmpty)
    #expect(
      warnings {
        files("/eu"); backup; Region("eu"); Region("us") { files("/us") }; RecoveryPoint(.zero)
      }.isEmpty)
  }

  @Test func aRegionThatIsInMemoryByDefaultIsNotPromoted() async throws {
    try await withTemporaryPath { path in
      try await Deployment.with(
        ClusterConfiguration("c") {
          files(path); Region("us")
        }
      ) { deployment in
        let database = try #require(deployment.globalDatabase)
        #expect(try deployment.primary.configurationWarnings.contains { $0.contains("cannot be promoted") })
        let planned = await #expect(throws: ManagementError.self) { try await database.switchover(to: "us") }
        let forced = await #expect(throws: ManagementError.self) {
          try await database.failover(to: "us", allowingLoss: true)
        }
        for error in [planned, forced] { #expect(error.map { "\($0)" }?.contains("in memory") == true) }
        #expect(database.primary == "primary")
      }
    }
  }

  @Test func aSecondaryWhosePrimaryWasInMemoryCanBePromoted() async throws {
    try await withTemporaryPath { path in
      let region = Region("eu") { files(path) }
      let former = ClusterConfiguration("c") {
        Storage(.inMemory, replication: .single); region
      }
      try await Deployment.with(former) { deployment in
        try await deployment.writer.execute("CREATE TABLE t AS SELECT 1")
        _ = try await deployment.globalDatabase?.region("eu").reader.with(consistency: .global).rows("SELECT * FROM t")
      }
      try await Deployment.with(ClusterConfiguration("c") { region }) { deployment in
        let database = try #require(deployment.globalDatabase)
        #expect(try database.region("eu").configurationWarnings.contains { $0.contains("has no writer") })
        try await database.failover(to: "eu", allowingLoss: true)
        #expect(try await database.writer.rows("SELECT * FROM t").count == 1)
      }
    }
  }

  @Test func aPolicyIsComparedByItsQuorums() async throws {
    try await withTemporaryPath { path async throws in
      func start(write: Int, read: Int) async throws -> [String] {
        let policy = QuorumPolicy(
          name: "own", slots: CopySlot.full(copiesPerZone: 1, zones: 3), write: write, read: read)
        let configuration = ClusterConfiguration("c") { Storage(.files(at: path), replication: policy) }
        return try await Deployment.with(configuration) { try $0.primary.configurationWarnings }
      }
      #expect(try await start(write: 2, read: 2).isEmpty)
      let error = await #expect(throws: ClusterError.self) { try await start(write: 3, read: 2) }
      #expect(error.map { "\($0)" }?.contains("fewer copies") == true)
      #expect(try await start(write: 2, read: 3).count == 1)
    }
  }
}
