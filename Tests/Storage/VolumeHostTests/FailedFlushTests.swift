import BorealisTestSupport
import Borealis
import Foundation
import Synchronization
import Testing

/// A disk that takes no more changes once a flush has failed, until it is opened again: as `FileStorageBackend` on
/// Linux.
private final class FailingDisk: WrappingStorageBackend {
  let base: any StorageBackend
  private let willFail = Atomic(false)
  private let hasFailed = Atomic(false)
  let queuesLogJobs = false

  init(_ base: any StorageBackend) { self.base = base }
  func fail() { willFail.store(true, ordering: .relaxed) }
  private func check(_ file: StorageFile) throws(StorageBackendError) {
    if hasFailed.load(ordering: .relaxed) { throw StorageBackendError(.inputOutput, operation: "write", file: file) }
  }
  func write(
    _ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer
  ) throws(StorageBackendError) {
    try check(file)
    try base.write(file, at: offset, bytes)
  }
  func sync(_ file: StorageFile) throws(StorageBackendError) {
    if willFail.load(ordering: .relaxed) { hasFailed.store(true, ordering: .relaxed) }
    try check(file)
    try base.sync(file)
  }
}

@Suite("A flush that fails")
struct FailedFlushTests {
  /// Nodes that share a disk hear of it all at once.
  @Test("ends no node for good: it opens its disk again, and commits go on")
  func disksAreOpenedAgain() throws {
    let topology = StorageFleet.topology(for: AuroraPolicy())
    let bases = topology.map { _ in InMemoryStorageBackend() }
    for base in bases { base.close() }
    let disks = Mutex<[FailingDisk]>([])
    let fleet = try StorageFleet(volume: VolumeID(7), topology: topology, metadataStore: InMemoryMetadataStore()) {
      (place) throws(StorageBackendError) -> any StorageBackend in
      let base = bases[Int(place.node.value)]
      try base.reopen()
      let disk = FailingDisk(base)
      disks.withLock { $0.append(disk) }
      return disk
    }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [1]) })
    for disk in disks.withLock({ $0 }) { disk.fail() }
    let isDurable = Atomic(false)
    Thread.detachNewThread {
      guard let lsn = try? volume.write({ $0.write(page(1), at: 0, [2]) }), (try? volume.waitUntilDurable(lsn)) != nil
      else { return }
      isDurable.store(true, ordering: .sequentiallyConsistent)
    }
    #expect(becomesTrue { isDurable.load(ordering: .sequentiallyConsistent) })
    #expect(disks.withLock { $0.count } > 6)
    #expect(try volume.bytes(page(1)).first == 2)
    volume.close()
    fleet.stop()
  }
}
