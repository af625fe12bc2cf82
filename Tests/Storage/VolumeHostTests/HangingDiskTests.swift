import BorealisTestSupport
import Borealis
import BorealisTransport
import BorealisWire
import Foundation
import Synchronization
import Testing

/// Reads that hang for as long as somebody wants.
private final class Hang: Sendable {
  private struct State: Sendable {
    var isHanging = false
    var waiting = 0
  }
  private let state = Mutex(State())

  func setHanging(_ isHanging: Bool) { state.withLock { $0.isHanging = isHanging } }
  var waiting: Int { state.withLock { $0.waiting } }
  func pass() {
    state.withLock { $0.waiting += 1 }
    while state.withLock({ $0.isHanging }) { usleep(1000) }
    state.withLock { $0.waiting -= 1 }
  }
}

/// Keeps what a node was asked for last that it reads from its disk.
private final class Listener: MessageReceiver {
  private let host: StorageNodeHost
  private let heard = Mutex<[UInt8]?>(nil)
  var last: [UInt8]? { heard.withLock { $0 } }
  init(_ host: StorageNodeHost) { self.host = host }
  func receive(_ bytes: [UInt8]) {
    if Message.asksForPages(bytes) { heard.withLock { $0 = bytes } }
    host.receive(bytes)
  }
  func endOfBurst() { host.endOfBurst() }
}

/// A disk whose reads hang, while its bytes can be had without waiting.
private struct CachingDisk: WrappingStorageBackend {
  let base: any StorageBackend = InMemoryStorageBackend()
  let hang: Hang
  func read(
    _ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer
  ) throws(StorageBackendError) {
    hang.pass()
    try base.read(file, at: offset, into: buffer)
  }
  func readIfReady(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    base.readIfReady(file, at: offset, into: buffer)
  }
}

/// A fast disk, which has the bytes ready at the second attempt because the first has fetched them.
private final class FetchingDisk: WrappingStorageBackend {
  let base: any StorageBackend = InMemoryStorageBackend()
  let readyReads: Atomic<Int> = Atomic(0)
  private let fetched: Mutex<Set<UInt64>> = Mutex([])

  func readIfReady(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    guard fetched.withLock({ !$0.insert(offset).inserted }) else { return false }
    readyReads.add(1, ordering: .relaxed)
    return base.readIfReady(file, at: offset, into: buffer)
  }
}

@Suite("A disk that is fast")
struct FastDiskTests {
  @Test func aPageThatHasArrivedByTheEndOfTheBurstNeedsNoOtherThread() throws {
    let disk = FetchingDisk()
    let fleet = try StorageFleet(
      volume: VolumeID(7), topology: StorageFleet.topology(for: SingleCopyPolicy()),
      metadataStore: InMemoryMetadataStore()
    ) { (_) throws(StorageBackendError) -> any StorageBackend in disk }
    var options = VolumeOptions()
    options.policy = SingleCopyPolicy()
    options.cacheBytes = .mebibytes(1)
    let volume = try Volume.create(on: fleet, options: options)
    for i in UInt64(0)..<500 { try volume.waitUntilDurable(try volume.write { $0.write(page(i), at: 0, [1]) }) }
    // Descending reads cause no read-ahead, so each page is requested once and alone.
    for i in (UInt64(0)..<500).reversed() { #expect(try volume.bytes(page(i)).first == 1) }
    let readyReads: Int = disk.readyReads.load(ordering: .relaxed)
    #expect(readyReads > 100)
    volume.close()
    fleet.stop()
  }
}

@Suite("A disk that hangs")
struct HangingDiskTests {
  /// Timers, for instance: without them nothing is asked for again, from nobody.
  @Test("does not hold up the thread that asks its node")
  func sharedThreads() throws {
    let disk = Hang()
    var configuration = StorageNodeConfiguration()
    configuration.scrubInterval = 0
    let fleet = try StorageFleet(
      volume: VolumeID(7), topology: StorageFleet.topology(for: SingleCopyPolicy()),
      metadataStore: InMemoryMetadataStore(),
      configuration: configuration
    ) { (_) throws(StorageBackendError) -> any StorageBackend in
      HookedBackend(InMemoryStorageBackend()) { _, _ in disk.pass() }
    }
    var options = VolumeOptions()
    options.policy = SingleCopyPolicy()
    options.cacheBytes = .mebibytes(1)
    let volume = try Volume.create(on: fleet, options: options)
    let host = try #require(fleet.host(NodeID(0)))
    let listener = Listener(host)
    fleet.transport.register(.node(NodeID(0)), listener)
    // More than the volume's cache holds.
    for i in 0..<500 { try volume.waitUntilDurable(try volume.write { $0.write(page(UInt64(i)), at: 0, [1]) }) }
    for i in 0..<500 { #expect(try volume.bytes(page(UInt64(i))).first == 1) }
    let message = try #require(listener.last)
    disk.setHanging(true)
    let hasReturned = Atomic(false)
    Thread.detachNewThread {
      host.receive(message)
      hasReturned.store(true, ordering: .sequentiallyConsistent)
    }
    #expect(becomesTrue { hasReturned.load(ordering: .sequentiallyConsistent) })
    #expect(becomesTrue { disk.waiting > 0 }, "another thread reads the disk for it")
    disk.setHanging(false)
    #expect(becomesTrue { disk.waiting == 0 })
    volume.close()
    fleet.stop()
  }

  @Test("still gives the pages that are in its cache")
  func cachedPages() throws {
    let disk = Hang()
    let fleet = try StorageFleet(
      volume: VolumeID(7), topology: StorageFleet.topology(for: SingleCopyPolicy()),
      metadataStore: InMemoryMetadataStore()
    ) { (_) throws(StorageBackendError) -> any StorageBackend in CachingDisk(hang: disk) }
    var options = VolumeOptions()
    options.policy = SingleCopyPolicy()
    options.cacheBytes = .mebibytes(1)
    let volume = try Volume.create(on: fleet, options: options)
    // More than the volume's cache holds.
    for i in 0..<500 { try volume.waitUntilDurable(try volume.write { $0.write(page(UInt64(i)), at: 0, [1]) }) }
    disk.setHanging(true)
    let found = Atomic(0)
    Thread.detachNewThread {
      for i in UInt64(0)..<500 where (try? volume.bytes(page(i)).first) == 1 { found.add(1, ordering: .relaxed) }
    }
    #expect(becomesTrue { found.load(ordering: .relaxed) == 500 })
    disk.setHanging(false)
    volume.close()
    fleet.stop()
  }

  @Test("in a read does not keep its node from taking commits, and keeps sixteen threads at most")
  func commitsPassReads() throws {
    let disk = Hang()
    var configuration = StorageNodeConfiguration()
    configuration.scrubInterval = 0
    let fleet = try StorageFleet(
      volume: VolumeID(7), topology: StorageFleet.topology(for: SingleCopyPolicy()),
      metadataStore: InMemoryMetadataStore(), configuration: configuration
    ) { (_) throws(StorageBackendError) -> any StorageBackend in
      HookedBackend(InMemoryStorageBackend()) { _, _ in disk.pass() }
    }
    var options = VolumeOptions()
    options.policy = SingleCopyPolicy()
    options.cacheBytes = .mebibytes(1)
    let volume = try Volume.create(on: fleet, options: options)
    // More than the volume's cache holds.
    for i in 0..<500 { try volume.waitUntilDurable(try volume.write { $0.write(page(UInt64(i)), at: 0, [1]) }) }
    disk.setHanging(true)
    let finished = Atomic(0)
    Thread.detachNewThread {
      if (try? volume.bytes(page(0)).first) == 1 { finished.add(1, ordering: .relaxed) }
    }
    #expect(becomesTrue { disk.waiting > 0 })
    Thread.detachNewThread {
      guard let lsn = try? volume.write({ $0.write(page(499), at: 0, [2]) }) else { return }
      if (try? volume.waitUntilDurable(lsn)) != nil { finished.add(1, ordering: .relaxed) }
    }
    #expect(becomesTrue { finished.load(ordering: .relaxed) == 1 }, "the only copy acknowledges a commit")
    for i in UInt64(1)...24 {
      Thread.detachNewThread {
        if (try? volume.bytes(page(3 * i)).first) == 1 { finished.add(1, ordering: .relaxed) }
      }
    }
    #expect(becomesTrue { disk.waiting >= 16 })
    usleep(100_000)
    #expect(disk.waiting == 16)
    disk.setHanging(false)
    #expect(becomesTrue { finished.load(ordering: .relaxed) == 26 })
    volume.close()
    fleet.stop()
  }

  @Test("holds up nobody but its node: commits go on, and it catches up", arguments: [false, true])
  func othersGoOn(onFiles: Bool) throws {
    let directory = try TemporaryDirectory()
    defer { withExtendedLifetime(directory) {} }
    let path = directory.path
    let disk = Hang()
    var configuration = StorageNodeConfiguration()
    // The node looks over its log all the time.
    configuration.scrubInterval = 1_000_000
    let fleet = try StorageFleet(
      volume: VolumeID(7), topology: StorageFleet.topology(for: AuroraPolicy()), metadataStore: InMemoryMetadataStore(),
      configuration: configuration
    ) { (place) throws(StorageBackendError) -> any StorageBackend in
      let backend: any StorageBackend =
        onFiles ? try FileStorageBackend(directory: path + "/\(place.node)") : InMemoryStorageBackend()
      return place.node == NodeID(0) ? HookedBackend(backend) { _, _ in disk.pass() } : backend
    }
    let volume = try Volume.create(on: fleet, options: VolumeOptions(policy: .aurora))
    try volume.waitUntilDurable(try volume.write { $0.write(page(1), at: 0, [1]) })
    disk.setHanging(true)
    #expect(becomesTrue { disk.waiting > 0 })
    let committed = Atomic<Int>(0)
    // On a thread of its own: where commits hang, this test must not.
    Thread.detachNewThread {
      for i in 0..<200 {
        guard let lsn = try? volume.write({ $0.write(page(UInt64(i)), at: 0, [UInt8(i)]) }),
          (try? volume.waitUntilDurable(lsn)) != nil
        else { return }
        committed.add(1, ordering: .sequentiallyConsistent)
      }
    }
    #expect(becomesTrue { committed.load(ordering: .sequentiallyConsistent) == 200 })
    disk.setHanging(false)
    let group = ProtectionGroupID(0)
    #expect(
      becomesTrue {
        let complete = fleet.host(NodeID(1))?.status(of: group)?.scl
        return complete != nil && fleet.host(NodeID(0))?.status(of: group)?.scl == complete
      })
    volume.close()
    fleet.stop()
  }
}
