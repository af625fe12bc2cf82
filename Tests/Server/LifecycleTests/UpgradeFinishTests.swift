import Borealis
import BorealisClusterDirectory
import BorealisTestSupport
import Foundation
import Testing

@testable import BorealisLifecycle

@Suite struct UpgradeFinishTests {
  private func obstacles(_ releases: [String?]) -> [String] {
    let machines: [MachineStatus] = zip(["a", "b", "c"], releases).map { name, release in
      MachineStatus(
        record: MachineRecord(name: name, address: name, zone: name, disk: "1", memory: 0), responds: release != nil,
        isLeader: name == "a", release: release, freeBytes: nil, totalBytes: nil, instances: 0, volumes: 0, problems: []
      )
    }
    return ServiceStatus(machines: machines, degraded: []).obstaclesToFinishing("0.6.0")
  }

  @Test func everyMachineMustRespondWithTheSameRelease() {
    #expect(obstacles(["0.6.0", "0.6.0", "0.6.0"]) == [])
    #expect(obstacles(["0.6.0", "0.5.0", "0.6.0"]) == ["machine b runs release 0.5.0 instead of 0.6.0"])
    #expect(obstacles(["0.6.0", "0.6.0", nil]) == ["machine c does not respond, and may return with an older release"])
  }

  @Test func theOrdersRaiseNoVolumeBeforeTheUpgradeIsFinished() throws {
    let path: String = try #require(Bundle.module.resourcePath) + "/Fixtures/machines-1/replica.json"
    let replica: ServiceReplica = try StoredJSON.decode(String(contentsOfFile: path, encoding: .utf8), at: path)
    var catalog: Catalog = try StoredJSON.decode(#require(replica.files["catalog.json"]), at: "catalog.json")
    for level in [nil, 4] as [Int?] {
      catalog.formatLevel = level
      #expect(Set(catalog.orders().values.flatMap(\.volumes).map(\.formatLevel)) == [level])
    }
  }

  @Test(arguments: [nil, 4, 5] as [Int?]) func aNewVolumeGetsTheLevelOfItsService(level: Int?) throws {
    var catalog = Catalog()
    catalog.formatLevel = level
    let target = ClusterTarget(try #require(ModelCluster().record), in: catalog)
    try withTemporaryDirectory { directory in
      let file = target.newFile(replication: "aurora")
      #expect(try file.volume(in: directory).volume.formatLevel == FormatLevel.supported)
      try target.network.save(in: directory)
      #expect(try file.volume(in: directory).volume.formatLevel == level ?? 4)
    }
    #expect(catalog.activeFormatLevel == level ?? 4)
  }

  @Test func aSettingOfTheNextLevelWaitsForTheFinish() throws {
    let setting = ClusterSetting(
      "later", nil, .region, .live, copy: .restore, "An example.", formatLevel: FormatLevel.supported,
      apply: { (_: Int?, _) in })
    var catalog = Catalog()
    catalog.clusters = [try #require(ModelCluster().record)]
    try catalog.checkFormatLevel(of: [setting])
    catalog.clusters[0].taggedSettings = ["later": "1"]
    let error = #expect(throws: LifecycleError.self) { try catalog.checkFormatLevel(of: [setting]) }
    #expect(error?.description.contains("`borealis upgrade finish DIRECTORY`") == true)
    catalog.raiseFormatLevel()
    try catalog.checkFormatLevel(of: [setting])
  }

  /// Release 0.6.0 reads a catalog as `StoredJSON.decode` does without `highestFormat`.
  @Test func thePreviousReleaseRefusesAFinishedCatalog() throws {
    let path: String = try #require(Bundle.module.resourcePath) + "/Fixtures/format-2/catalog.json"
    let text = try String(contentsOfFile: path, encoding: .utf8)
    let stored: Catalog = try StoredJSON.decode(text, at: path, highestFormat: Catalog.highestFormat)
    #expect(stored.activeFormatLevel == 5 && stored.revision == 2)
    var catalog = Catalog()
    _ = try StoredJSON.decode(StoredJSON.encode(catalog), at: path) as Catalog
    catalog.raiseFormatLevel()
    #expect(throws: ControlError.self) { try StoredJSON.decode(StoredJSON.encode(catalog), at: path) as Catalog }
  }
}
