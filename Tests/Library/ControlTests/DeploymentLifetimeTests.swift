import Borealis
import BorealisService
import BorealisServiceLifecycle
import BorealisTestSupport
import Testing

@Suite struct DeploymentLifetimeTests {
  private func directory(_ path: String) -> ClusterConfiguration {
    ClusterConfiguration("shop") {
      Directory(path)
      Storage(.files(at: path), replication: .single)
    }
  }
  private let regions = ClusterConfiguration("shop") {
    Region("eu")
    Region("us")
  }
  private func warnings(of cluster: Cluster) -> Int { cluster.recentEvents.count { $0.name == "clusterNotStopped" } }

  #if ServiceLifecycle
    private func runAndCancel(_ service: ClusterService) async throws {
      let task = Task { try await service.run() }
      task.cancel()
      try await task.value
    }

    @Test(arguments: [false, true]) func aServiceUnlocksTheDirectory(isGivenTheCluster: Bool) async throws {
      try await withTemporaryPath { path in
        for number in 1...2 {
          let shop = try await Deployment.start(directory(path))
          try await shop.writer.execute("CREATE TABLE t\(number) (n)")
          try await runAndCancel(isGivenTheCluster ? ClusterService(try shop.primary) : ClusterService(shop))
          #expect(try warnings(of: shop.primary) == 0)
        }
      }
    }

    @Test func aServiceStopsAllRegions() async throws {
      let shop = try await Deployment.start(regions)
      let clusters = try ["eu", "us"].map(try #require(shop.globalDatabase).region)
      try await runAndCancel(ClusterService(shop))
      #expect(clusters.allSatisfy { $0.instances.isEmpty })
    }
  #endif

  @Test func aDirectoryThatIsReleasedWithoutAStopWarns() async throws {
    try await withTemporaryPath { path in
      let cluster = try await Deployment.start(directory(path)).primary
      try await waitUntil("the warning") { warnings(of: cluster) == 1 }
      await cluster.stopWithOwner()
      let stopped = try await Deployment.with(directory(path)) { try $0.primary }
      #expect(warnings(of: stopped) == 0)
    }
  }

  @Test func aGlobalDatabaseCanOutliveItsDeployment() async throws {
    let database = try #require(try await Deployment.start(regions).globalDatabase)
    #expect(try warnings(of: database.region("eu")) == 0)
    await database.stop()
  }
}
