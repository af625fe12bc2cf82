import BorealisTestSupport
import Borealis
import BorealisMetadataStore
import Foundation
import Testing

@Suite("Disks that are full")
struct FullDiskTests {
  typealias Disk = FaultyStorageBackend<InMemoryStorageBackend>

  @Test("an opening that waits for full disks says so soon, and succeeds once there is room")
  func namedAtTheStart() throws {
    let topology = StorageFleet.topology(for: AuroraPolicy())
    let disks = topology.map { Disk(InMemoryStorageBackend(), seed: UInt64($0.node.value)) }
    for disk in disks { disk.close() }
    let fleet = try StorageFleet(volume: VolumeID(7), topology: topology, metadataStore: InMemoryMetadataStore()) {
      (place) throws(StorageBackendError) -> any StorageBackend in
      let disk = disks[Int(place.node.value)]
      try disk.reopen()
      return disk
    }
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [3]) })
    volume.close()
    for i in [0, 2, 3] { disks[i].setFull(true) }
    let error = #expect(throws: VolumeError.self) { try Volume.open(on: fleet, timeoutMilliseconds: 600_000) }
    #expect(error?.isFull == true)
    #expect(
      error?.description.contains("no space left on the disk of n0, n2, n3") == true, "\(String(describing: error))")
    #expect(error?.description.contains("reachable") == false)
    for i in [0, 2, 3] { disks[i].setFull(false) }
    let again = try Volume.open(on: fleet)
    #expect(try again.bytes(page(1))[0] == 3)
    again.close()
  }

  @Test("where the metadata cannot be written the advice is that of the cause")
  func advice() throws {
    let error = VolumeError(
      MetadataStoreError(.unavailable, "open volume.lock", advice: "make room there"), operation: "open")
    #expect(error.description.hasSuffix("make room there"))
    let directory = try TemporaryDirectory()
    let missing = #expect(throws: MetadataStoreError.self) {
      try FileMetadataStore(directory: directory.path + "/none").create(
        VolumeMetadata(
          volume: VolumeID(7), epoch: .zero, pageSize: 8192, extentPages: 16, groupPages: 64, policy: "aurora",
          allocationLimit: 1000))
    }
    #expect(missing?.advice == "check that the directory exists")
  }
}
