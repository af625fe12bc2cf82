import BorealisLifecycle
import BorealisSystem
import Foundation
import Testing

/// The service as a Swift program uses it, with the `borealis` program of the same build and a real PostgreSQL server.
struct LifecycleServiceTests {
  private static let region = "eu-west-1"

  private func withService(keys: [String] = [], _ body: (LifecycleService) async throws -> Void) async throws {
    let directory = "/tmp/lifecycle-\(UInt32.random(in: 0...UInt32.max))"
    let keyFiles = keys.map { "\(directory).\($0)" }
    defer { for path in [directory] + keyFiles { try? FileManager.default.removeItem(atPath: path) } }
    var options = LifecycleService.Options()
    for (name, path) in zip(keys, keyFiles) {
      try Files.write(
        Data((0..<32).map { _ in UInt8.random(in: 0...255) }).base64EncodedString(), to: path, mode: 0o600)
      options.keys[name] = "file:" + path
    }
    options.replication = "single"
    let service = try await LifecycleService(directory: directory, options: options)
    do { try await body(service) } catch { Issue.record(error) }
    await service.stopClusters()
  }
  private func createCluster(_ name: String, _ service: LifecycleService, _ settings: ClusterSettings = .init())
    async throws -> ClusterRecord
  {
    var settings = settings
    settings.port = 27_432
    return try await service.createCluster(
      name, in: Self.region, engine: "aurora-postgresql", masterUsername: "master", password: "a-password",
      settings: settings)
  }

  @Test(.timeLimit(.minutes(10))) func runsAClusterFromItsCreationToItsDeletion() async throws {
    try await withService(keys: ["default", "archive"]) { service in
      let family = try InstalledEngine.find(rdsEngine: "aurora-postgresql", version: nil).family
      try await service.createParameterGroup("tuned", kind: .cluster, family: family, description: "", in: Self.region)
      try await service.modifyParameterGroup("tuned", kind: .cluster, in: Self.region, values: ["work_mem": "8192"])
      var settings = ClusterSettings(parameterGroup: "tuned")
      settings.keyName = "default"
      let cluster = try await createCluster("shop", service, settings)
      let instance = try await service.createInstance("shop-1", in: cluster, instanceClass: "db.t4g.medium")
      try await service.setReaderScaling("0-2 cpu 0.9", ofCluster: "shop", in: Self.region)
      #expect(try await service.waitUntilSettled(cluster)?.instances.map(\.status) == [.available])
      let file = try String(contentsOfFile: service.directory(of: cluster) + "/cluster.json", encoding: .utf8)
      #expect(file.contains("work_mem") && file.contains("0-2 cpu 0.9"))

      try await service.deleteInstance(instance, of: cluster)
      try await service.deleteCluster(cluster, finalSnapshot: "last")
      #expect(try await service.waitUntilSettled(cluster) == nil)
      #expect(try service.catalog.snapshot("last", in: Self.region).status == .available)
      try await SnapshotCopyChecks(service: service, original: service.catalog.snapshot("last", in: Self.region)).run()
    }
  }

  @Test func refusesASecondaryThatItsPrimaryCannotServe() async throws {
    try await withService { service in
      let primary = try await createCluster("home", service)
      try await service.createGlobalCluster("world", from: "home", in: Self.region)
      try await service.modifyCluster(primary, settings: ClusterSettings(backtrackWindowSeconds: 60))
      let before = service.catalog
      let error = await #expect(throws: LifecycleError.self) {
        try await service.createCluster(
          "away", in: "eu-north-1", engine: "aurora-postgresql", masterUsername: nil, password: nil,
          globalCluster: "world", settings: ClusterSettings(port: 27_432))
      }
      #expect(error?.code == .invalidCombination)
      #expect(service.catalog == before)
    }
  }

  @Test func refusesASecondServiceInItsDirectory() async throws {
    try await withService { service in
      let error = await #expect(throws: LifecycleError.self) {
        try await LifecycleService(directory: service.directory)
      }
      #expect(error?.description.contains("another process serves") == true)
    }
  }
}
