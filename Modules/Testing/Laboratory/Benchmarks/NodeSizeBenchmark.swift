import Borealis
import BorealisService
import BorealisSystem
import Foundation

/// Measures the memory, startup time and longest lock wait of a storage node with 256 GiB of compressible pages.
///
/// The node is loaded and restarted. Then all its segments are copied to a spare, as in a repair, and the first node
/// drops them. A thread asks both nodes for their status every millisecond. The thread's longest wait includes the
/// delays of the scheduler, so it is an upper bound on how long any step has held a node's lock.
enum NodeSizeBenchmark {
  static let names = ["node-256g-memory", "node-256g-start", "node-256g-lock", "node-256g-lock-repair"]

  /// A backend that does not report its free space, so that the benchmark can run on a disk of less than 256 GiB.
  ///
  /// A node would otherwise reserve the space that compression saves, in case its pages become incompressible.
  private struct UnlimitedBackend: WrappingStorageBackend {
    let base: any StorageBackend
    var freeBytes: ByteCount? { nil }
    var queuesLogJobs: Bool { base.queuesLogJobs }
  }

  static func run(in directory: String, _ effort: Effort) throws -> [Measurement] {
    defer { try? FileManager.default.removeItem(atPath: directory) }
    var options = VolumeOptions()
    (options.policy, options.repair) = (SingleCopyPolicy(), nil)
    let pages = UInt64(effort(effort(256 << 30))) / UInt64(StorageNodeConfiguration().pageSize)
    let fleet = try StorageFleet(
      volume: VolumeID(1), topology: StorageFleet.topology(for: options.policy, spares: 1),
      metadataStore: InMemoryMetadataStore()
    ) { place throws(StorageBackendError) in
      UnlimitedBackend(base: try FileStorageBackend(directory: "\(directory)/\(place.node)"))
    }
    defer { fleet.stop() }
    let (first, spare) = (fleet.topology[0], fleet.topology[1])
    let volume = try Volume.create(on: fleet, options: options)
    defer { volume.close() }

    let loading = try longestWait(of: fleet) { try load(pages, into: volume) }
    fleet.stop(first.node)
    HeapMemory.giveBack()
    let (before, start) = (residentBytes(), ContinuousClock.now)
    try fleet.start(first.node)
    let (seconds, memory) = ((ContinuousClock.now - start).seconds, Double(residentBytes()) - Double(before))
    let index = Double(fleet.host(first.node)?.statistics.indexBytes ?? 0)
    let repairStart = ContinuousClock.now
    let repairing = try longestWait(of: fleet) { try move(volume, on: fleet, from: first, to: spare) }
    let repairSeconds = (ContinuousClock.now - repairStart).seconds
    try verify(pages, of: volume)
    return [
      Measurement(
        name: names[0], value: memory / 1_048_576, unit: "MiB",
        note: note("resident memory after a start; the node reports an index of %.0f MiB", index / 1_048_576)),
      Measurement(name: names[1], value: seconds, unit: "s", note: "from the start until the node answers"),
      Measurement(name: names[2], value: loading, unit: "ms", target: "< 100", note: "longest wait during the load"),
      Measurement(
        name: names[3], value: repairing, unit: "ms", target: "< 100",
        note: note("longest wait while all pages are copied and dropped, which took %.0f s", repairSeconds)),
    ]
  }

  private static func page(_ number: UInt64) -> PageID {
    PageID(object: ObjectID(9 + number >> 17), index: number % (1 << 17))
  }
  private static func contents(_ number: UInt64) -> [UInt8] { withUnsafeBytes(of: ~number) { Array($0) } }

  /// Writes objects of 1 GiB, in which each page holds the bitwise complement of its number, followed by zeros.
  private static func load(_ pages: UInt64, into volume: Volume) throws {
    var (last, image) = (LSN.zero, [UInt8](repeating: 0, count: volume.metadata.pageSize))
    for first in stride(from: 0, to: pages, by: 64) {
      last = try volume.write { transaction in
        for number in first..<min(pages, first + 64) {
          image.replaceSubrange(0..<8, with: contents(number))
          transaction.write(page(number), at: 0, image)
        }
      }
      if first > 0, first % (1 << 21) == 0 { printToStderr("    \(first >> 17) GiB are written") }
    }
    try volume.waitUntilDurable(last)
  }

  /// Moves one group after the other while a client commits, and waits until the first node has dropped its pages.
  private static func move(_ volume: Volume, on fleet: StorageFleet, from old: NodePlacement, to new: NodePlacement)
    throws
  {
    func commit(until isDone: () -> Bool) throws {
      let deadline = ContinuousClock.now + .seconds(1800)
      while !isDone() {
        guard ContinuousClock.now < deadline else { throw BenchError("the repair did not finish") }
        // Both nodes together need about 100 bytes of memory per 8 KiB page, or about 3 GiB, so 6 GiB indicates a
        // fault.
        guard residentBytes() < 6 << 30 else { throw BenchError("the repair has used more than 6 GiB of memory") }
        try volume.waitUntilDurable(
          try volume.write { $0.write(page(0), at: 8, contents(.random(in: 0...UInt64.max))) })
        usleep(10_000)
      }
    }
    let groups = volume.configurations
    for (number, group) in groups.enumerated() where group.index(of: old.node) != nil {
      try volume.change(group.group, to: .replace(old.node, with: SegmentMember(node: new.node, zone: new.zone)))
      try commit { volume.configurations[number].index(of: old.node) == nil }
      printToStderr("    \(number + 1) of \(groups.count) groups are copied")
    }
    try commit { fleet.host(old.node)?.statistics.pageBytes == 0 }
  }

  private static func verify(_ pages: UInt64, of volume: Volume) throws {
    var image = [UInt8](repeating: 0, count: volume.metadata.pageSize)
    for number in stride(from: 0, to: pages, by: 1009) {
      _ = try image.withUnsafeMutableBytes { try volume.read(page(number), into: $0) }
      guard image.starts(with: contents(number)) else { throw BenchError("page \(page(number)) is wrong") }
    }
  }

  /// Returns the longest time in milliseconds for which a node did not answer while `body` ran.
  private static func longestWait(of fleet: StorageFleet, during body: () throws -> Void) rethrows -> Double {
    let state = Guarded((isOver: false, longest: Duration.zero))
    let probe = WorkerThread("lock probe") {
      while !state.withLock({ $0.isOver }) {
        for host in fleet.topology.compactMap({ fleet.host($0.node) }) {
          let start = ContinuousClock.now
          _ = host.status(of: ProtectionGroupID(0))
          let wait = ContinuousClock.now - start
          state.withLock { $0.longest = max($0.longest, wait) }
        }
        usleep(1000)
      }
    }
    defer {
      state.withLock { $0.isOver = true }
      probe.join()
    }
    try body()
    return state.withLock { $0.longest.seconds * 1000 }
  }
}
