import Borealis
import BorealisEncryption
import BorealisService
import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

/// The objects of a program's configuration are the ones that a cluster in a directory uses.
@Suite struct ProgramPartTests {
  private struct Resolver: EndpointResolver {
    var skipped = 0
    func choose(among members: [EndpointMember], from zone: ZoneID?) -> InstanceIdentifier? {
      members.dropFirst(skipped).first?.instance
    }
  }
  private struct Scaler: CapacityScaler {
    var initial: InstanceCapacity { InstanceClass.localSmall.capacity }
    var bounds: ClosedRange<InstanceCapacity> { initial...initial }
    func capacity(for: InstanceLoad, in: ClusterLoad, now: Instant) -> InstanceCapacity { initial }
  }
  private func shop(_ path: String, _ parts: any ClusterPart...) -> ClusterConfiguration {
    var configuration = ClusterConfiguration("shop") { Directory(path) }
    if !parts.contains(where: { $0 is Storage }) {
      configuration.storage = Storage(.files(at: path), replication: .single)
    }
    for part in parts { part.add(to: &configuration) }
    return configuration
  }

  @Test func clustersShareNeitherSinksNorKeyringsThroughNames() async throws {
    try await withTemporaryPath { path in
      try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
      let keys = try ["old", "new"].map { try FileKey.create(at: "\(path)/\($0).key") }
      let (name, sinks) = (path + "/backup", [InMemoryBackupSink(), InMemoryBackupSink()])
      let all = [0, 1].map {
        shop("\(path)/\($0)", Backup(to: BackupDestination(name, sink: sinks[$0])), Encryption(key: keys[0]))
      }
      try await Deployment.with(all[0]) { first in
        try await Deployment.with(all[1]) { second in
          for (deployment, sink) in zip([first, second], sinks) {
            let reopened = try deployment.settings.backup(in: deployment.directory)
            for backup in [try deployment.primary.configuration.backup, reopened] {
              #expect(backup.place?.storedSink as? InMemoryBackupSink === sink)
            }
          }
          _ = try await first.primary.archive()
          try await first.rotateKey(to: keys[1])
          #expect(try second.primary.configuration.encryption?.keyName == keys[0].name)
        }
      }
      let error = await #expect(throws: ControlError.self) {
        try await Directory(path + "/copy").restore(from: name, as: "copy")
      }
      #expect(error?.description.contains("several") == true)
    }
  }

  @Test func aRestoreUsesTheProgramsPartsOrNamesThem() async throws {
    try await withTemporaryPath { path in
      func custom(_ path: String) -> ClusterConfiguration {
        let place = StorageLocation.custom(metadataIn: path) { try FileStorageBackend(directory: "\(path)/\($0.node)") }
        return shop(
          path, Storage(place, replication: .single), Balancing(Resolver()), Writer(Scaler()),
          Backup(to: BackupDestination("store", sink: InMemoryBackupSink())))
      }
      let original = custom(path + "/shop")
      let source = try #require(original.backup.place)
      try await Deployment.with(original) { shop in
        try await shop.writer.execute("CREATE TABLE t AS SELECT 1 AS n")
        _ = try await shop.primary.archive()
        try await waitUntil {
          try await source.sink.list("", after: nil, limit: 1000).contains { $0.name.contains("definitions") }
        }
      }
      let lost = try await Directory(path + "/plain").restore(from: source, as: "plain").joined()
      #expect(lost.contains("endpoint resolver") && lost.contains("capacity scaler"))
      let (copy, differences) = try await Deployment.restore(custom(path + "/copy"), from: source)
      let (rows, used) = (try? await copy.writer.rows("SELECT n FROM t"), try copy.primary.configuration)
      await copy.stop()
      #expect(rows?.count == 1 && differences == [], "\(differences)")
      #expect(used.balancing is Resolver && used.instances[0].capacity is Scaler && !used.storage.place.isInFiles)
    }
  }

  @Test func aScalerSurvivesRestartsUntilItsInstanceIsModified() async throws {
    try await withTemporaryPath { path in
      let configuration = shop(
        path, Writer(Scaler()), Backup(to: .directory(path + "/far").spooled(in: InMemoryBackupSink())))
      for round in 0...2 {
        try await Deployment.with(configuration) { shop in
          let cluster = try shop.primary
          #expect(cluster.configuration.backup.place?.storedSink is SpoolingBackupSink)
          #expect((cluster.configuration.instances[0].capacity is Scaler) == (round < 2))
          #expect(cluster.recentEvents.contains { $0.name == "configurationWarning" } == (round == 2))
          if round == 1 { try await cluster.modify("shop-1", capacity: .provisioned(.localLarge)) }
        }
      }
    }
  }

  @Test func defaultAndBuiltInPartsLeaveTheDirectoryToTheCommand() async throws {
    try await withTemporaryPath { path in
      let configuration = ClusterConfiguration("shop") {
        Directory(path)
        Balancing(.leastConnections)
      }
      var file = try await Deployment.with(configuration) { try $0.settings }
      #expect(file.replication == "full-and-tail")
      #expect(try file.configuration(in: path).balancing is LeastConnectionsResolver)
      let changed = shop(path, Storage(.files(at: path), tier: .ioOptimized))
      try changed.validate()
      // Earlier releases chose `aurora` for this configuration.
      file.replication = "aurora"
      try file.save(in: path)
      try JSONEncoder().encode(file).write(to: URL(fileURLWithPath: path + "/program.json"))
      for var accepted in [configuration, changed] {
        try Directory(path).resolve(&accepted)
        #expect(accepted.storage.replication is AuroraPolicy)
      }
      #expect(throws: ClusterConfigurationError.self) { try shop(path).validate() }
    }
  }

  @Test func onlyAnEqualValueMatchesARegistration() {
    #expect(isSameValue(Resolver(), Resolver()) && isSameValue(Scaler(), Scaler()))
    #expect(!isSameValue(Resolver(), Resolver(skipped: 1)) && !isSameValue(Flag(), Flag()))
    #expect(PluginRegistry.name(of: ZoneAwareResolver()) == "zone-aware")
    #expect(PluginRegistry.name(of: ZoneAwareResolver(Resolver())) == nil)
  }

  @Test func validationCoversSettingsAndWritesNothing() async throws {
    try await withTemporaryPath { path in
      var replaced = shop(path, Balancing(Resolver()), Setting("balancing", "round-robin"))
      try replaced.validate()
      try Directory(path).resolve(&replaced)
      #expect(replaced.warnings.contains { $0.contains("balancing") })
      #expect(replaced.balancing is RoundRobinResolver)
      for invalid in [shop(path, Readers(40)), shop(path, Setting("allow", "10.0.0.0/8"))] {
        #expect(throws: ClusterConfigurationError.self) { try invalid.validate() }
      }
      #expect(!Files.exists(path))
    }
  }
}
