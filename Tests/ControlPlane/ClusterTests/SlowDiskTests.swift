import Borealis
import Foundation
import Synchronization
import Testing

/// A disk in memory whose flushes wait until a moment.
private final class SlowDisk: StorageBackend {
  private let base = InMemoryStorageBackend()
  let readyAt = Mutex(Date.distantPast)

  func sync(_ file: StorageFile) throws(StorageBackendError) {
    Thread.sleep(until: readyAt.withLock { $0 })
    try base.sync(file)
  }
  func size(of file: StorageFile) throws(StorageBackendError) -> ByteCount { try base.size(of: file) }
  func read(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer)
    throws(StorageBackendError)
  {
    try base.read(file, at: offset, into: buffer)
  }
  func write(_ file: StorageFile, at offset: UInt64, _ bytes: UnsafeRawBufferPointer) throws(StorageBackendError) {
    try base.write(file, at: offset, bytes)
  }
  func reserve(_ file: StorageFile, upTo size: ByteCount) throws(StorageBackendError) {
    try base.reserve(file, upTo: size)
  }
  func release(_ file: StorageFile, from offset: UInt64, length: ByteCount) throws(StorageBackendError) {
    try base.release(file, from: offset, length: length)
  }
  func truncate(_ file: StorageFile, to size: ByteCount) throws(StorageBackendError) {
    try base.truncate(file, to: size)
  }
  func close() {}
}

@Suite struct SlowDiskTests {
  @Test("A cluster starts although its disks take longer than one opening may, as after gigabytes of writes")
  func start() async throws {
    let (disks, metadataStore) = ((0..<6).map { _ in SlowDisk() }, InMemoryMetadataStore())
    func configuration(slowFor seconds: Double) -> ClusterConfiguration {
      let place = StorageLocation("slow") { storage throws(StorageBackendError) in
        let fleet = try StorageFleet(
          volume: VolumeID(1), topology: StorageFleet.topology(for: storage.replication), metadataStore: metadataStore
        ) { disks[Int($0.node.value)] }
        for disk in disks { disk.readyAt.withLock { $0 = Date() + seconds } }
        return fleet
      }
      return ClusterConfiguration("orders") { Storage(place) }
    }
    let first = try await Cluster.start(configuration(slowFor: 0))
    try await first.writer.execute("CREATE TABLE t (id INTEGER); INSERT INTO t VALUES (7)")
    await first.stop()
    let second = try await Cluster.start(configuration(slowFor: 32))
    #expect(try await second.writer.rows("SELECT id FROM t").map { $0[0] } == [.integer(7)])
    await second.stop()
  }
}
