import BorealisClusterDirectory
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
}
