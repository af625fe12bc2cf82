import Testing

@testable import BorealisLifecycle

@Suite struct UpgradeSnapshotTests {
  private static let commit: UInt64 = 1_800_000_000_000_000_123
  private let cluster: ClusterRecord = ClusterRecord(
    id: "shop-1a2b3c4d", region: "eu-west-1", identifier: "shop", created: 0, engine: "postgresql",
    engineVersion: "15.18", network: "127.1.1", port: 5432, backupLocation: "/backup", masterUsername: "master")

  @Test(arguments: ["a", "shop", "a-b-c-d", "abcd-e", "warehouse"])
  func theSnapshotsOfAllReleasesAreRecognized(identifier: String) {
    #expect(UpgradeArtifacts.isOfUpgrade(Catalog.newID(for: "preupgrade-\(identifier)")))
    #expect(UpgradeArtifacts.isOfUpgrade(Catalog.newID(for: "preupgrade-\(identifier)-to-17-1800000000")))
    #expect(!UpgradeArtifacts.isOfUpgrade(Catalog.newID(for: identifier)))
    #expect(!UpgradeArtifacts.isOfUpgrade("preupgrade-\(identifier)"))
  }

  @Test func eachAttemptIsListedOnce() throws {
    var catalog: Catalog = Catalog()
    catalog.clusters = [cluster]
    for id in ["first", "second", "first"] {
      _ = try catalog.addUpgradeSnapshot(id, at: Self.commit, in: "history", ofCluster: cluster.id)
    }
    #expect(catalog.snapshots.map(\.identifier) == ["preupgrade-shop-1800000000", "preupgrade-shop-1800000001"])
    #expect(catalog.snapshots.allSatisfy { $0.status == .available && $0.created >= Self.commit })
  }

  @Test func theSnapshotOfADeletedClusterIsListed() throws {
    var catalog: Catalog = Catalog()
    #expect(try catalog.addUpgradeSnapshot("first", at: Self.commit, in: "history", ofCluster: cluster.id) == nil)
    catalog.retainedBackups = [RetainedBackup(cluster: cluster.id, location: "/backup", expires: 0, source: cluster)]
    _ = try catalog.addUpgradeSnapshot("first", at: Self.commit, in: "history", ofCluster: cluster.id)
    #expect(catalog.snapshots.map(\.backup.cluster) == [cluster.id])
  }
}
