import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import Synchronization
import BorealisSystem

/// Reads what a node is about to need from its disk while others have the node: it finds the bytes in the system's page
/// cache then.
///
/// The node reads within its lock, which costs next to nothing where memory holds its files, and everybody's time where
/// it does not: one read after the other, and commits behind all of them. So this is done while the disk has lately
/// been waited for.
final class UnlockedReads: Sendable {
  /// A disk that was waited for is taken to be slow for so long.
  private static let slowNanoseconds: UInt64 = 1_000_000_000
  /// More callers than that read within the lock, where a disk that hangs is noticed.
  private static let callersMax = 16

  /// Callers that waited so lately wait still, or soon again.
  private static let waitNanoseconds: UInt64 = 50_000_000
  /// When somebody last waited for a page, of whatever node: those of one process mostly share a disk.
  private static let lastWait = Atomic<UInt64>(0)

  private let backend: any StorageBackend
  /// What takes longer within the lock has waited for the disk.
  private let patienceNanoseconds: UInt64
  /// Whether somebody outside waits for what is read.
  private let isForOthers: Bool
  // Relaxed, as `lastWait`: no other memory depends on it.
  private let slowUntil = Atomic<UInt64>(0)
  // Sequentially consistent, both: whoever closes this and whoever begins to read must not miss each other.
  private let callers = Atomic<Int>(0)
  private let isClosed = Atomic(false)

  init(_ backend: any StorageBackend, isForOthers: Bool, patienceNanoseconds: UInt64) {
    self.backend = backend
    self.isForOthers = isForOthers
    self.patienceNanoseconds = patienceNanoseconds
  }

  /// Whether the disk is slow at the moment.
  func isWanted(_ now: Instant) -> Bool { now.nanoseconds < slowUntil.load(ordering: .relaxed) }
  /// Whether others wait for pages from this process's disks: what can wait should let them go first.
  static func isAnybodyWaiting(_ now: Instant) -> Bool {
    now.nanoseconds < lastWait.load(ordering: .relaxed) + waitNanoseconds
  }
  /// Something that reads has been done within the lock.
  func note(from start: Instant) {
    let now = SystemClock.now
    if now.nanoseconds(since: start) >= patienceNanoseconds { noteSlow(now) }
  }
  private func noteSlow(_ now: Instant) {
    if isForOthers { Self.lastWait.store(now.nanoseconds, ordering: .relaxed) }
    slowUntil.store(now.nanoseconds + Self.slowNanoseconds, ordering: .relaxed)
  }

  /// Reads places, the last first, and takes out those that it has read; stops after the first that has ended behind
  /// `deadline`.
  ///
  /// What cannot be read is the node's to notice.
  func read(_ places: inout [DiskRange], until deadline: Instant = Instant(nanoseconds: .max)) {
    defer { callers.subtract(1, ordering: .sequentiallyConsistent) }
    guard callers.add(1, ordering: .sequentiallyConsistent).newValue <= Self.callersMax,
      !isClosed.load(ordering: .sequentiallyConsistent)
    else { return }
    let start = SystemClock.now
    var now = start
    while !isClosed.load(ordering: .relaxed), let place = places.popLast() {
      withUnsafeTemporaryAllocation(byteCount: place.length, alignment: 8) { buffer in
        try? backend.read(place.file, at: place.offset, into: buffer)
      }
      now = SystemClock.now
      if now >= deadline { break }
    }
    if now.nanoseconds(since: start) >= patienceNanoseconds { noteSlow(now) }
  }
  /// Lets nobody begin another place, and waits for those who read; false where one is not done in time: the disk
  /// hangs.
  func close(within milliseconds: Int) -> Bool {
    isClosed.store(true, ordering: .sequentiallyConsistent)
    for _ in 0..<milliseconds {
      if callers.load(ordering: .sequentiallyConsistent) == 0 { return true }
      usleep(1000)
    }
    return false
  }
}

/// Whether folding lets others read first.
///
/// A recovery, or a cache that fills, is over soon, and the sooner the less it has to share the disk. Under a load that
/// reads from the disk all the time folding must go on, or the log would be half full one day, and commits wait for it.
package struct FoldingCourtesy: Sendable {
  /// Others go first for so long.
  private static let yieldNanoseconds: UInt64 = 20_000_000_000
  /// Who has not waited for so long begins anew.
  private static let pauseNanoseconds: UInt64 = 5_000_000_000
  private var began = Instant.zero
  private var last: Instant?

  package init() {}

  /// Takes in whether others wait now.
  package mutating func yields(othersWait: Bool, now: Instant) -> Bool {
    guard othersWait else { return false }
    if last.map({ now.nanoseconds(since: $0) > Self.pauseNanoseconds }) ?? true { began = now }
    last = now
    return now.nanoseconds(since: began) < Self.yieldNanoseconds
  }
}
