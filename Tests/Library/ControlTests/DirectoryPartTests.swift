import Borealis
import BorealisControl
import BorealisEncryption
import BorealisService
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

/// A Swift program that runs a SQLite cluster in a directory.
@Suite struct DirectoryPartTests {
  private struct FirstInstance: EndpointResolver {
    func choose(among members: [EndpointMember], from zone: ZoneID?) -> InstanceIdentifier? { members.first?.instance }
  }
  private func refusal(_ configuration: ClusterConfiguration) async -> String {
    do { await (try await Deployment.start(configuration)).stop() } catch { return "\(error)" }
    return "it has started"
  }

  @Test func settingsChangeLiveSurviveRestartsAndReachARestore() async throws {
    try await withTemporaryPath { path in
      try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
      let keys = try ["old", "new"].map { try FileKey.create(at: "\(path)/\($0).key") }
      func configuration(days: Int) -> ClusterConfiguration {
        ClusterConfiguration("shop") {
          Directory(path + "/shop")
          Storage(.files(at: path + "/shop"), replication: .single)
          Readers(1)
          Encryption(key: keys[0])
          Backup(to: .directory(path + "/backup"), window: .days(days))
          Setting(\.auditSQL, true)
        }
      }
      try await Deployment.with(configuration(days: 2)) { shop in
        try await shop.writer.execute("CREATE TABLE t (n)")
        let change = try await shop.set(["storageTier": "io-optimized", "balancing": "zone-aware", "backupDays": "5"])
        #expect(change.applied == ["backupDays", "storageTier"] && change.pendingRestart == ["balancing"])
        await #expect(throws: ManagementError.self) {
          try await shop.set(["backupDays": "9", "replication": "aurora"])
        }
        let status = try await shop.status()
        #expect(status.storageTier == .ioOptimized && status.backup?.windowSeconds == 5 * 86_400)
        #expect(status.definitionProblems == ["this process waits for a restart to apply balancing"])
        for instance in ["shop-2", "shop-1"] { try await shop.reboot(InstanceIdentifier(instance)) }
        try await shop.writer.execute("INSERT INTO t VALUES (1)")
        _ = try await shop.management.handle(.addReader(name: "extra", size: nil, tier: nil, zone: nil))
        try await shop.rotateKey(to: keys[1])
        let texts = try await shop.auditRecords().map(\.text).joined(separator: "\n")
        #expect(
          texts.contains("CREATE TABLE t") && texts.contains("backupDays=5") && texts.contains("reboot"), "\(texts)")
        await #expect(throws: ControlError.self) { try await shop.patch() }
      }
      // The program's unchanged values do not undo the changes, and its new values replace them.
      for (days, expected) in [(2, 5), (3, 3)] {
        try await Deployment.with(configuration(days: days)) { shop in
          let settings = try shop.settings
          #expect(settings.backupDays == expected && settings.instances.count == 3 && settings.key == keys[1].name)
          #expect(try shop.primary.configuration.balancing is ZoneAwareResolver)
        }
      }
      let differences = try await Directory(path + "/copy").restore(from: path + "/backup", as: "copy", keys: [keys[1]])
      #expect(differences.count == 2, "\(differences)")
      try await Deployment.with(ClusterConfiguration("copy") { Directory(path + "/copy") }) { copy in
        let (rows, settings) = try await (copy.writer.rows("SELECT n FROM t"), copy.settings)
        #expect(rows.count == 1 && settings.storageTier == "io-optimized" && settings.auditSQL == true)
      }
    }
  }

  @Test func theCommandCannotStartAClusterWhoseStorageComesFromAProgram() async throws {
    try await withTemporaryPath { path in
      let configuration = ClusterConfiguration("shop") {
        Directory(path + "/shop")
        Storage(.custom(metadataIn: path + "/shop") { try FileStorageBackend(directory: "\(path)/\($0.node)") })
        Balancing(FirstInstance())
        Backup(to: BackupDestination("mine", sink: InMemoryBackupSink()))
      }
      for rows in 0...1 {
        try await Deployment.with(configuration) { shop in
          try await shop.writer.execute("CREATE TABLE IF NOT EXISTS t (n)")
          #expect(try await shop.writer.rows("SELECT n FROM t").count == rows)
          try await shop.writer.execute("INSERT INTO t VALUES (1)")
          #expect(try shop.primary.configuration.balancing is FirstInstance)
          await #expect(throws: ManagementError.self) { try await shop.set(["balancing": "zone-aware"]) }
          #expect(ControlClient.isRunning(path + "/shop"))
        }
      }
      let error = #expect(throws: ControlError.self) {
        try ClusterFile.load(from: path + "/shop")?.configuration(in: path + "/shop")
      }
      #expect(error?.description.contains("storage, backupTo, balancing") == true)
      #expect(await refusal(ClusterConfiguration("shop") { Directory(path + "/shop") }).contains("are fixed"))
    }
  }

  @Test func aSettingIsNeverIgnored() async throws {
    try await withTemporaryPath { path in
      let allow = Setting(\.allow, ["10.0.0.0/8"])
      #expect(await refusal(ClusterConfiguration("shop") { allow }).contains("Directory"))
      await #expect(throws: ClusterError.self) {
        try await Cluster.start(ClusterConfiguration("a") { Directory(path) })
      }
      let configuration = ClusterConfiguration("shop") {
        Directory(path)
        allow
      }
      #expect(await refusal(configuration).contains("sqlite does not support allow-lists"))
      #expect(!Files.exists(ClusterFile.path(in: path)))
    }
  }

  @Test func aDeploymentRunsOneRegion() async throws {
    let configuration = ClusterConfiguration("shop") { RegionHost.Options("eu", listening: "127.0.0.1:0") }
    try await Deployment.with(configuration) { shop in
      try await shop.writer.execute("CREATE TABLE t (n)")
      #expect(shop.region?.name == "eu" && shop.host == nil)
    }
  }
}
