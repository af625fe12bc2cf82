import Borealis
import Foundation
import Synchronization
import Testing

/// Metadata that was put back to an older state, and nodes that come back without their disks: nothing acknowledged is
/// lost.
@Suite("Forgetful places")
struct ForgetfulMetadataTests {
  /// A metadata store as others write it: with the four calls that it must have, and no more.
  final class PlainCoordinator: MetadataStore {
    let metadata = Mutex<VolumeMetadata?>(nil)
    func load() throws(MetadataStoreError) -> VolumeMetadata? { metadata.withLock { $0 } }
    func create(_ new: VolumeMetadata) throws(MetadataStoreError) { metadata.withLock { $0 = new } }
    func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) {
      metadata.withLock { $0?.isBeingCreated = false }
    }
    func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
      let next = metadata.withLock { found -> VolumeEpoch? in
        guard found?.epoch == from else { return nil }
        found?.epoch = from.next
        return from.next
      }
      guard let next else { throw MetadataStoreError(.conflict, "the epoch is no longer \(from)") }
      return next
    }
  }

  /// Disks that outlast the fleets on them; a plain closure opens them, as in the guide to plugins.
  final class Disks: Sendable {
    let backends: Mutex<[NodeID: InMemoryStorageBackend]> = Mutex([:])
    func open(_ node: NodeID) throws(StorageBackendError) -> any StorageBackend {
      let (backend, isNew) = backends.withLock { backends in
        if let found = backends[node] { return (found, false) }
        let new = InMemoryStorageBackend()
        backends[node] = new
        return (new, true)
      }
      if !isNew { try backend.reopen() }
      return backend
    }
    func lose(_ node: NodeID) { backends.withLock { $0[node] = nil } }
    func fleet(_ metadataStore: any MetadataStore) throws(StorageBackendError) -> StorageFleet {
      try StorageFleet(
        volume: VolumeID(7), topology: StorageFleet.topology(for: AuroraPolicy()), metadataStore: metadataStore
      ) { (placement) throws(StorageBackendError) in try self.open(placement.node) }
    }
  }

  private func write(_ volume: Volume, _ pages: Range<UInt64>) throws {
    for i in pages { try volume.waitUntilDurable(try volume.write { $0.write(page(i), at: 0, [UInt8(i + 1)]) }) }
  }
  private func expect(_ volume: Volume, _ pages: Range<UInt64>) throws {
    for i in pages { #expect(try volume.bytes(page(i))[0] == UInt8(i + 1)) }
  }

  @Test("older metadata is put back: the volume opens above every epoch that was used", arguments: [false, true])
  func olderMetadata(whileRunning: Bool) throws {
    let metadataStore = PlainCoordinator()
    let disks = Disks()
    var fleet = try disks.fleet(metadataStore)
    var volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try write(volume, 0..<5)
    let old = try metadataStore.load()
    for round in 1...3 as ClosedRange<UInt64> {
      volume = try Volume.open(on: fleet)
      try write(volume, round * 5..<round * 5 + 5)
    }
    let epoch = volume.epoch
    metadataStore.metadata.withLock { $0 = old }
    if !whileRunning {
      volume.close()
      fleet.stop()
      fleet = try disks.fleet(metadataStore)
    }
    defer { fleet.stop() }
    let again = try Volume.open(on: fleet)
    #expect(again.epoch > epoch)
    try expect(again, 0..<20)
    try write(again, 20..<25)
    // The writer from before is told, however its epoch was forgotten.
    if whileRunning {
      let failure = #expect(throws: VolumeError.self) { try write(volume, 30..<31) }
      #expect(failure?.code == .fenced)
    }
  }

  @Test("metadata from before the end of the creation is put back: the volume is opened, not created anew")
  func metadataOfTheCreation() throws {
    let metadataStore = InMemoryCoordinatorOfThePast()
    let fleet = try Disks().fleet(metadataStore)
    defer { fleet.stop() }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try write(volume, 0..<5)
    volume.close()
    metadataStore.goBack()
    #expect(try metadataStore.load()?.isBeingCreated == true)
    let refusal = #expect(throws: VolumeError.self) { try Volume.create(on: fleet) }
    #expect(refusal?.code == .conflict)
    let again = try Volume.open(on: fleet)
    #expect(again.epoch > volume.epoch)
    try expect(again, 0..<5)
  }
  /// Remembers what it was before the creation ended.
  final class InMemoryCoordinatorOfThePast: MetadataStore {
    let inner = PlainCoordinator()
    let past = Mutex<VolumeMetadata?>(nil)
    func load() throws(MetadataStoreError) -> VolumeMetadata? { try inner.load() }
    func create(_ new: VolumeMetadata) throws(MetadataStoreError) { try inner.create(new) }
    func finishCreation(at epoch: VolumeEpoch) throws(MetadataStoreError) {
      let now = try inner.load()
      past.withLock { $0 = $0 ?? now }
      try inner.finishCreation(at: epoch)
    }
    func advanceEpoch(from: VolumeEpoch) throws(MetadataStoreError) -> VolumeEpoch {
      try inner.advanceEpoch(from: from)
    }
    func goBack() { inner.metadata.withLock { $0 = past.withLock { $0 } } }
  }

  @Test("four disks come back empty: their nodes stay away, and the volume does not open without what they knew")
  func emptiedDisks() throws {
    let metadataStore = PlainCoordinator()
    let disks = Disks()
    var fleet = try disks.fleet(metadataStore)
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try write(volume, 0..<5)
    for node in [0, 1] { fleet.stop(NodeID(UInt32(node))) }
    try write(volume, 5..<10)
    volume.close()
    fleet.stop()
    let kept = disks.backends.withLock { $0 }
    let lost = (2..<6).map { NodeID($0) }
    for node in lost { disks.lose(node) }
    for _ in 0..<2 {
      fleet = try disks.fleet(metadataStore)
      for node in lost {
        #expect(fleet.host(node) == nil && fleet.startFailure(of: node)?.code == .cannotOpen)
        #expect(throws: StorageBackendError.self) { try fleet.start(node) }
      }
      let refusal = #expect(throws: VolumeError.self) { try Volume.open(on: fleet, timeoutMilliseconds: 300) }
      #expect(refusal?.code == .unavailable)
      fleet.stop()
    }
    disks.backends.withLock { $0 = kept }
    fleet = try disks.fleet(metadataStore)
    defer { fleet.stop() }
    try expect(try Volume.open(on: fleet), 0..<10)
  }

  @Test("all disks come back empty: nothing is made anew in their place")
  func allEmptied() throws {
    let metadataStore = PlainCoordinator()
    let disks = Disks()
    let first = try disks.fleet(metadataStore)
    try Volume.create(on: first, options: VolumeOptions(policy: .aurora)).close()
    first.stop()
    for node in first.topology { disks.lose(node.node) }
    let fleet = try disks.fleet(metadataStore)
    defer { fleet.stop() }
    #expect(fleet.topology.allSatisfy { fleet.startFailure(of: $0.node)?.code == .cannotOpen })
    for backend in disks.backends.withLock({ Array($0.values) }) {
      try backend.reopen()
      #expect(try NodeDisk.incarnation(on: backend) == nil)
    }
  }

  @Test("a node with the disk of another volume of the same name is refused, and the others are not")
  func anotherDisk() throws {
    let (mine, theirs) = (Disks(), Disks())
    let metadataStore = PlainCoordinator()
    for (disks, metadataStore) in [(mine, metadataStore), (theirs, PlainCoordinator())] {
      let fleet = try disks.fleet(metadataStore)
      let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
      try write(volume, 0..<3)
      volume.close()
      fleet.stop()
    }
    let foreign = theirs.backends.withLock { $0[NodeID(3)] }
    mine.backends.withLock { $0[NodeID(3)] = foreign }
    let fleet = try mine.fleet(metadataStore)
    defer { fleet.stop() }
    let failures = fleet.topology.filter { fleet.startFailure(of: $0.node) != nil }
    #expect(failures.map(\.node) == [NodeID(3)])
    try expect(try Volume.open(on: fleet), 0..<3)
  }
}
