import BorealisTestSupport
import Borealis
import BorealisCore
import Foundation
import Synchronization
import Testing

/// Reads that take their time, or hang, unless a small page cache has the place; and how many were under way at once.
private final class SlowReads: Sendable {
  private struct Place: Hashable, Sendable {
    var file: StorageFile
    var offset: UInt64
  }
  private struct State: Sendable {
    /// The places that were read last.
    var cached: [Place] = []
    var count = 0
    var most = 0
    var willHang = false
    var isHanging = false
  }
  private let state = Mutex(State())
  var most: Int { state.withLock { $0.most } }
  var isHanging: Bool { state.withLock { $0.isHanging } }
  /// Hangs from the moment on that four are under way.
  func hang() { state.withLock { $0.willHang = true } }
  func goOn() { state.withLock { ($0.willHang, $0.isHanging) = (false, false) } }
  func pass(_ file: StorageFile, _ offset: UInt64) {
    let place = Place(file: file, offset: offset)
    let isQuick = state.withLock { state in
      if state.cached.contains(place) { return true }
      state.count += 1
      state.most = max(state.most, state.count)
      if state.willHang, state.count >= 4 { state.isHanging = true }
      return false
    }
    if isQuick { return }
    repeat { usleep(1000) } while state.withLock { $0.isHanging }
    state.withLock { state in
      state.count -= 1
      state.cached.append(place)
      if state.cached.count > 256 { state.cached.removeFirst() }
    }
  }
}

/// Eight threads that read a volume, of one node, whose pages its cache does not hold.
private final class Readers: Sendable {
  let reads = SlowReads()
  let fleet: StorageFleet
  let volume: Volume
  let wrong = Atomic(0)
  let running = Atomic(8)
  private let isDone = Atomic(false)
  private static let pages: UInt64 = 500

  init() throws {
    let reads = reads
    var configuration = StorageNodeConfiguration()
    // Only the readers shall be counted.
    configuration.scrubInterval = 0
    fleet = try StorageFleet(
      volume: VolumeID(7), topology: StorageFleet.topology(for: SingleCopyPolicy()),
      metadataStore: InMemoryMetadataStore(),
      configuration: configuration
    ) { (_) throws(StorageBackendError) -> any StorageBackend in
      HookedBackend(InMemoryStorageBackend()) { reads.pass($0, $1) }
    }
    var options = VolumeOptions()
    options.policy = SingleCopyPolicy()
    options.cacheBytes = .mebibytes(1)
    volume = try Volume.create(on: fleet, options: options)
    for i in 0..<Self.pages { _ = try volume.write { $0.write(page(i), at: 0, [UInt8(i % 251)]) } }
    try volume.waitUntilDurable(try volume.write { $0.write(page(0), at: 0, [0]) })
  }
  func start() {
    for reader in 0..<8 {
      Thread.detachNewThread { [self] in
        // In no order: those who read the same pages one after the other end up waiting for the same one.
        var order = DeterministicGenerator(seed: UInt64(reader))
        while !isDone.load(ordering: .relaxed) {
          let i = order.below(Self.pages)
          let first = try? volume.bytes(page(i)).first
          if let first, first != UInt8(i % 251) { wrong.add(1, ordering: .relaxed) }
        }
        running.subtract(1, ordering: .relaxed)
      }
    }
  }
  func end() { isDone.store(true, ordering: .relaxed) }
}

@Suite("A disk that is slow")
struct SlowDiskTests {
  /// A server that recovers asks for hundreds of pages ahead: read one by one, behind the node's lock, they took it
  /// half a minute.
  @Test("reads as many pages at once as are asked for")
  func readsSideBySide() throws {
    let readers = try Readers()
    readers.start()
    #expect(becomesTrue { readers.reads.most >= 4 }, "\(readers.reads.most) at once")
    readers.end()
    #expect(becomesTrue { readers.running.load(ordering: .relaxed) == 0 })
    #expect(readers.wrong.load(ordering: .relaxed) == 0)
    readers.volume.close()
    readers.fleet.stop()
  }

  @Test("and then hangs does not keep its node from being stopped")
  func hangingReadsDoNotHoldUpTheEnd() throws {
    let readers = try Readers()
    readers.start()
    #expect(becomesTrue { readers.reads.most >= 4 })
    readers.reads.hang()
    #expect(becomesTrue { readers.reads.isHanging })
    readers.end()
    let isStopped = Flag()
    Thread.detachNewThread {
      readers.volume.close()
      readers.fleet.stop()
      isStopped.isOn = true
    }
    #expect(becomesTrue { isStopped.isOn })
    readers.reads.goOn()
    #expect(becomesTrue { readers.running.load(ordering: .relaxed) == 0 && isStopped.isOn })
  }
}

@Suite("Folding beside those who read")
struct FoldingCourtesyTests {
  private func at(_ seconds: UInt64) -> Instant { Instant(nanoseconds: seconds * 1_000_000_000) }

  @Test("waits for a recovery, and not for a load that never ends")
  func yieldsForAWhile() {
    var courtesy = CoalescingThrottle()
    func yields(_ second: UInt64, _ othersWait: Bool = true) -> Bool {
      courtesy.yields(othersWait: othersWait, now: at(second))
    }
    let alone = yields(99, false)
    #expect(!alone)
    let first = (UInt64(100)..<120).map { yields($0) }
    #expect(first.allSatisfy { $0 })
    let later = (UInt64(120)..<200).map { yields($0) }
    #expect(later.allSatisfy { !$0 })
    let afterShortPause = yields(204)
    #expect(!afterShortPause)
    let (inPause, others) = (yields(210, false), yields(211))
    #expect(!inPause && others, "others begin anew")
  }
}
