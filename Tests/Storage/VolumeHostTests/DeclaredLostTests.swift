import Borealis
import BorealisTestSupport
import Foundation
import Testing

@Suite("Nodes that are declared lost")
struct DeclaredLostTests {
  private let policy = FullAndTailPolicy()
  private let lost = [NodeID(0), NodeID(1), NodeID(3)]
  private var options: VolumeOptions {
    var options = VolumeOptions()
    options.policy = policy
    return options
  }

  private func fleetWithCommit(in path: String, spares: Int = 0) throws -> StorageFleet {
    let fleet = try StorageFleet.files(at: path, policy: policy, spares: spares)
    let volume = try Volume.create(on: fleet, options: options)
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [7]) })
    volume.close()
    return fleet
  }

  @Test("the volume opens without them, and they stay stopped although their disks return", arguments: [0, 3])
  func declaration(spares: Int) throws {
    let directory = try TemporaryDirectory()
    var fleet = try fleetWithCommit(in: directory.path, spares: spares)
    for node in lost { fleet.stop(node) }
    for _ in 0..<2 { #expect(try fleet.declareLost(lost, policy: policy) == 3) }
    fleet.stop()

    fleet = try StorageFleet.files(at: directory.path, policy: policy, spares: spares)
    defer { fleet.stop() }
    for node in lost {
      #expect(throws: StorageBackendError.self) { try fleet.start(node) }
      #expect(fleet.host(node) == nil && fleet.startFailure(of: node)?.detail.contains("declared lost") == true)
    }
    #expect(fleet.topology.count == 3 + spares)
    let volume = try Volume.open(on: fleet, options: options)
    defer { volume.close() }
    #expect(try volume.bytes(page(1))[0] == 7)
    try volume.waitUntilDurable(try volume.write { $0.write(page(2), at: 0, [8]) })
  }

  @Test("the nodes alone record the declaration if the metadata store cannot")
  func plainStore() throws {
    let (store, disks) = (ForgetfulMetadataTests.PlainCoordinator(), ForgetfulMetadataTests.Disks())
    let fleet = try StorageFleet(
      volume: VolumeID(7), topology: StorageFleet.topology(for: policy), metadataStore: store
    ) { (placement) throws(StorageBackendError) in try disks.open(placement.node) }
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: options)
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [7]) })
    volume.close()
    for node in lost { fleet.stop(node) }
    #expect(try fleet.declareLost(lost, policy: policy) == 3)
    #expect(try store.load()?.lostNodes == [])
    #expect(fleet.access.lostNodes() == lost)
  }

  @Test("the metadata alone excludes the disks, and gets the declaration back from the nodes after a restore")
  func records() throws {
    let directory = try TemporaryDirectory()
    let (file, survivors) = (URL(filePath: directory.path + "/volume.meta"), [NodeID(2), NodeID(4), NodeID(5)])
    var fleet = try fleetWithCommit(in: directory.path)
    let older = try Data(contentsOf: file)
    for node in lost { fleet.stop(node) }
    _ = try fleet.declareLost(lost, policy: policy)
    fleet.stop()
    try older.write(to: file)
    try StorageFleet.files(at: directory.path, policy: policy).stop()

    for place in fleet.topology where survivors.contains(place.node) {
      try FileManager.default.removeItem(atPath: "\(directory.path)/zone-\(place.zone)/node-\(place.node.value)")
    }
    fleet = try StorageFleet.files(at: directory.path, policy: policy)
    defer { fleet.stop() }
    #expect(lost.allSatisfy { fleet.host($0) == nil })
    let error = #expect(throws: VolumeError.self) { try fleet.declareLost(survivors, policy: policy) }
    #expect(error?.rebuildRefusal == .unknownGroups && error?.hint.contains("n0, n1, n3") == true)
    #expect(try fleet.metadataStore.load()?.lostNodes == lost)
  }

  @Test("after a loss in each zone, spares get copies before the volume opens")
  func newCopies() throws {
    let directory = try TemporaryDirectory()
    let (fleet, lost) = (try fleetWithCommit(in: directory.path, spares: 3), [NodeID(0), NodeID(1), NodeID(5)])
    defer { fleet.stop() }
    for node in lost { fleet.stop(node) }
    #expect(try fleet.declareLost(lost, policy: policy) == 6)
    fleet.stop(NodeID(2))
    let volume = try Volume.open(on: fleet, options: options)
    defer { volume.close() }
    #expect(try volume.bytes(page(1))[0] == 7)
  }

  @Test("a declaration of a running node, an unknown node or too many nodes is refused and excludes none")
  func refusals() throws {
    let directory = try TemporaryDirectory()
    let fleet = try fleetWithCommit(in: directory.path)
    defer { fleet.stop() }
    func refusal(_ nodes: [NodeID]) -> VolumeError.Code? {
      #expect(throws: VolumeError.self) { try fleet.declareLost(nodes, policy: policy, timeoutMilliseconds: 200) }?.code
    }
    for node in lost { fleet.stop(node) }
    #expect(refusal(lost + [NodeID(4)]) == .invalidArgument)
    #expect(refusal(lost + [NodeID(6)]) == .notFound)
    fleet.stop(NodeID(4))
    #expect(refusal(lost + [NodeID(4)]) == .unavailable)
    for node in lost { try fleet.start(node) }
    let volume = try Volume.open(on: fleet, options: options)
    defer { volume.close() }
    #expect(try volume.bytes(page(1))[0] == 7)
  }
}
