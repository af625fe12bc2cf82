import Borealis
import BorealisService
import BorealisSystem
import BorealisTestSupport
import Testing

/// A start ends with its task, and a cluster that is never stopped says so.
@Suite struct CancelledStartTests {
  private struct EndlessEngine: ComputeEngine {
    let name = "sqlite"
    let hasBegun = Flag()
    func start(_ start: InstanceStart) async throws(EngineError) -> any EngineInstance {
      hasBegun.isOn = true
      await Task { _ = try? await waitUntil { start.storage.hasEnded } }.value
      throw EngineError(.terminated, start.instance, "its storage was closed")
    }
  }
  private let small = ClusterConfiguration("shop") { Storage(.inMemory, replication: .single) }

  @Test(arguments: ["cluster", "directory", "regions"])
  func aStartWithoutAQuorumIsCancelled(kind: String) async throws {
    try await withTemporaryPath { path in
      let (fleet, isStalled) = (try StorageFleet.inMemory(policy: .aurora), Flag(true))
      for node in fleet.topology.dropFirst() { fleet.stop(node.node) }
      var configuration = ClusterConfiguration("shop") {
        Storage(StorageLocation("stalled") { _ in fleet }, replication: .aurora)
      }
      if kind == "directory" { Directory(path).add(to: &configuration) }
      if kind == "regions" {
        configuration.regions = [Region("eu"), Region("ap") { Storage(.inMemory, replication: .single) }]
      }
      let described = configuration
      let task = Task {
        defer { isStalled.isOn = false }
        return try await Deployment.start(described)
      }
      try await waitUntil { try fleet.metadataStore.load() != nil || !isStalled.isOn }
      task.cancel()
      let error = await #expect(throws: ClusterError.self) { try await task.value }
      #expect(error?.description == ClusterError.stopped.description)
      #expect(fleet.topology.allSatisfy { fleet.host($0.node) == nil })
    }
  }

  @Test func aCancelledCloneKeepsItsHoldOnlyIfItsVolumeRemains() async throws {
    try await withTemporaryPath { path in
      try await Cluster.with(small) { source in
        try await source.writer.execute("CREATE TABLE t (n)")
        for place in [StorageLocation.inMemory, .files(at: path)] {
          let engine = EndlessEngine()
          let clone = ClusterConfiguration("clone") {
            Storage(place, replication: .single)
            Engine(engine)
          }
          let task = Task { try await source.clone(clone) }
          try await waitUntil { engine.hasBegun.isOn }
          task.cancel()
          await #expect(throws: BackupError.self) { try await task.value }
          let holders = try await BackupHistory.find(nil, in: #require(source.backupDestination)).holders()
          #expect(holders.isEmpty == place.isEphemeral)
        }
      }
    }
  }

  @Test func aClusterThatIsReleasedWithoutAStopWarns() async throws {
    let start = ClusterStart()
    let fleet = try await Cluster.start(small, observedBy: start).fleet
    try await waitUntil { start.recentEvents.contains { $0.name == "clusterNotStopped" } }
    await onThread { fleet.stop() }
  }
}
