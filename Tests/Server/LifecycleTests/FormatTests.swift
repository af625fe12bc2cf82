import BorealisClusterDirectory
import BorealisService
import Foundation
import Testing

@testable import BorealisLifecycle

/// The files in `Fixtures` were written by a real service, and must never be edited.
struct FormatTests {
  private func fixture() throws -> String { try #require(Bundle.module.resourcePath) + "/Fixtures/format-1" }

  @Test func theCatalogKeepsEveryValue() throws {
    let text = try String(contentsOfFile: fixture() + "/catalog.json", encoding: .utf8)
    let catalog: Catalog = try StoredJSON.decode(text, at: "catalog.json")
    #expect(StoredJSON.encode(catalog) + "\n" == text)
    #expect(catalog.clusters.map(\.identifier) == ["shop", "clone", "home", "away"])
    #expect(catalog.parameters(of: try catalog.cluster("shop", in: "eu-west-1")) == ["work_mem": "8192"])
    #expect(catalog.snapshots.map(\.status) == [.available])
    #expect(catalog.globalClusters.first?.members.count == 2)
    #expect(catalog.retainedBackups.count == 1)
  }

  @Test func anImportKeepsEveryValue() throws {
    let path: String = try #require(Bundle.module.resourcePath) + "/Fixtures/import-1/catalog.json"
    let text: String = try String(contentsOfFile: path, encoding: .utf8)
    let catalog: Catalog = try StoredJSON.decode(text, at: "catalog.json")
    #expect(StoredJSON.encode(catalog) + "\n" == text)
    #expect(catalog.importHolds?.map(\.source) == [try #require(catalog.clusters.first?.pendingImport).source])
  }

  @Test func theBackupOfTheCatalogKeepsEveryValue() throws {
    let folder = try #require(Bundle.module.resourcePath) + "/Fixtures/catalog-backup-1"
    let text = try String(contentsOfFile: folder + "/catalog-copy.json", encoding: .utf8)
    let copy: CatalogCopy = try StoredJSON.decode(text, at: "catalog-copy.json")
    #expect(StoredJSON.encode(copy) == text)
    #expect(try ServiceIdentity.load(from: folder) == copy.service)
    #expect(try copy.contents(nil).catalog.clusters.map(\.identifier) == ["shop"])
  }

  /// The secrets were removed from the replica when the fixture was made.
  @Test func theFilesOfAMachineKeepEveryValue() throws {
    let folder = try #require(Bundle.module.resourcePath) + "/Fixtures/machines-1"
    func text(_ name: String) throws -> String { try String(contentsOfFile: "\(folder)/\(name)", encoding: .utf8) }
    #expect(StoredJSON.encode(try MachineIdentity(in: folder)) + "\n" == (try text("machine.json")))
    #expect(try MachineDisk.load(from: folder)?.machine == "a of rds")
    let ports: HostPorts = try StoredJSON.decode(text("ports.json"), at: "ports.json")
    #expect(ports.writer == 10 && ports.ports[10] == 40_455)
    #expect(try ManagedNetwork.load(from: folder)?.storageLimit == 1 << 30)

    let replica: ServiceReplica = try StoredJSON.decode(text("replica.json"), at: "replica.json")
    let stored = try #require(replica.files["catalog.json"])
    let catalog: Catalog = try StoredJSON.decode(stored, at: "catalog.json")
    #expect(StoredJSON.encode(catalog) + "\n" == stored)
    #expect(catalog.clusters.first?.placement?.hosts.map(\.machine) == ["a", "b"])
  }

  @Test func theNetworkHasItsAddresses() throws {
    let network = try #require(try ManagedNetwork.load(from: fixture()))
    #expect(network.hosts.values.sorted() == [3, 10])
    #expect(network.port == 25_432)
  }

  @Test func everyEventIsRead() throws {
    let lines = try String(contentsOfFile: fixture() + "/events.jsonl", encoding: .utf8).split(separator: "\n")
    let events = try lines.map { try JSONDecoder().decode(LifecycleEvent.self, from: Data($0.utf8)) }
    #expect(events.contains { $0.source == "shop-1" && $0.category == "creation" })
  }
}
