import BorealisSystem
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisMachines

@Suite("Storage machines with a registered backend") struct NamedBackendTests {
  private func start(on machines: TestMachines, backend: String?) async throws -> Cluster {
    var configuration = ClusterConfiguration("orders") {
      Storage(.nodes(machines.addresses))
      Writer()
    }
    configuration.storage.remoteBackend = backend
    let cluster = try await Cluster.start(configuration)
    machines.atEnd { await cluster.stop() }
    return cluster
  }

  @Test func theVolumeKeepsItsBackend() async throws {
    NamedBackend.registered.withLock {
      $0["elsewhere"] = { place, path, _ in try FileStorageBackend(directory: "\(path)/\(place.node.value)") }
    }
    try await TestMachines.with { machines in
      let unknown = await refusal { _ = try await start(on: machines, backend: "absent") }
      #expect(unknown.contains("unknown storage backend 'absent'"))
      let path = machines.directory + "/elsewhere"
      let first = try await start(on: machines, backend: "elsewhere:" + path)
      _ = try await first.writer.rows("CREATE TABLE t AS SELECT 7 AS n")
      await first.stop()
      #expect(Files.names(in: path).count == 6)
      let other = await refusal { _ = try await start(on: machines, backend: "elsewhere:\(path)-2") }
      #expect(other.contains("not created with this storage backend"))

      for machine in 0..<3 { await machines.stopNode(machine) }
      try await onThread(throwing: { try NamedBackend.eraseNodes(in: machines.directory + "/0-first") })
      #expect(Files.names(in: path).count { Files.bytes(of: "\(path)/\($0)/log").isEmpty } == 2)
      for machine in 0..<3 { try await machines.startNode(machine) }
      // An emptied backend has lost acknowledged records, so it must not count as a new node.
      #expect(machines.events.withLock { $0 }.count { $0.contains("to rebuild this machine's nodes") } == 2)
      let second = try await start(on: machines, backend: nil)
      #expect(try await second.writer.rows("SELECT n FROM t WHERE n = 7").count == 1)
    }
  }

  @Test func nodeFileWithABackend() throws {
    let path = try #require(Bundle.module.url(forResource: "Fixtures/node-backend-4.json", withExtension: nil))
    let bytes = Array(try Data(contentsOf: path).dropLast())
    let file = try #require(Membership(json: bytes))
    #expect(file.isValid && file.json == bytes && file.roster.backend == "absent:disks")
  }
}
