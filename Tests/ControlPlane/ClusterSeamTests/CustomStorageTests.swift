import Borealis
import BorealisTestSupport
import Foundation
import Testing

/// `StorageLocation.custom` opens what it has stored, and never creates a volume over the remains of another one.
@Suite final class CustomStorageTests: Sendable {
  private let directory = FileManager.default.temporaryDirectory.appending(path: "borealis-\(UUID().uuidString)").path
  deinit { try? FileManager.default.removeItem(atPath: directory) }

  private var configuration: ClusterConfiguration {
    ClusterConfiguration("orders") { [directory] in
      Storage(
        .custom(metadataIn: directory + "/metadata") {
          try FileStorageBackend(directory: "\(directory)/data/\($0.node)", options: .init(flush: .unsafeNever))
        })
    }
  }
  private func create() async throws {
    _ = try await Cluster.with(configuration) {
      try await $0.writer.execute("CREATE TABLE t (id INTEGER); INSERT INTO t VALUES (7)")
    }
  }
  private func read() async throws -> Int {
    try await Cluster.with(configuration) { try await $0.writer.rows("SELECT id FROM t")[0].get(0) }
  }

  @Test func aBackendWithoutFreeBytesPassesTheCheckOfItsDisk() async throws {
    let storage = Storage(.custom(metadataIn: directory) { _ in InMemoryStorageBackend() })
    #expect(InMemoryStorageBackend().freeBytes == nil)
    try await Cluster.with(ClusterConfiguration("orders") { storage }) { cluster in
      try await waitUntil("a measurement") { await cluster.status().nodes.allSatisfy { $0.reportsFreeSpace == false } }
      let findings = HealthCheck().findings(in: HealthCheck.Observation(await cluster.status(), now: 0))
      #expect(!findings.contains { $0.reason.hasPrefix("disk-") })
    }
  }
  @Test func aRestartOpensTheVolume() async throws {
    try await create()
    #expect(try await read() == 7)
  }
  @Test(arguments: ["metadata/volume.id", "data/n0"])
  func aRestartSurvivesTheLossOf(path: String) async throws {
    try await create()
    try FileManager.default.removeItem(atPath: "\(directory)/\(path)")
    #expect(try await read() == 7)
  }
  @Test(arguments: ["metadata", "metadata/volume.meta", "data"])
  func aStartFailsAndDestroysNothingWithout(path: String) async throws {
    try await create()
    let (original, aside) = ("\(directory)/\(path)", directory + "/aside")
    try FileManager.default.moveItem(atPath: original, toPath: aside)
    for _ in 0..<2 {
      await #expect(throws: ClusterError.self) { try await Cluster.start(configuration).stop() }
    }
    try? FileManager.default.removeItem(atPath: original)
    try FileManager.default.moveItem(atPath: aside, toPath: original)
    #expect(try await read() == 7)
  }
  @Test func anErrorOfTheBackendIsReportedWithItsNode() async {
    struct Unplugged: Error {}
    let broken = ClusterConfiguration("orders") { Storage(.custom(metadataIn: directory) { _ in throw Unplugged() }) }
    let error = await #expect(throws: ClusterError.self) { try await Cluster.start(broken) }
    #expect(error?.description.contains("n0: Unplugged") == true)
  }
}
