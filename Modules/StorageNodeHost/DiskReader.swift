import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisSystem
import Synchronization

/// Performs a node's read jobs on the calling thread, and keeps count of the threads that are at the disk.
///
/// A thread that has asked for a page reads it itself, since a read from memory is quicker than waking another thread.
/// It is lost for as long as the disk hangs. So such guests are turned away where many are reading or none comes back.
final class DiskReader: Sendable {
  /// A guest is turned away where so many threads are reading.
  private static let readersMax = 16
  /// A guest is turned away where threads have been reading for so long, and none of them has ended.
  private static let stallNanoseconds: UInt64 = 100_000_000
  /// A page whose job takes longer has waited for the disk: from memory it takes some 10 us.
  private static let slowNanoseconds: UInt64 = 200_000
  /// Callers that waited so lately wait still, or soon again.
  private static let waitNanoseconds: UInt64 = 50_000_000
  /// When somebody last waited for a page, of whatever node: those of one process mostly share a disk.
  ///
  /// No other memory depends on it, so it is relaxed.
  private static let lastWait = Atomic<UInt64>(0)

  private struct State: Sendable {
    var readers = 0
    /// When a reader last ended, or began alone.
    var lastProgress = Instant.zero
  }
  private let state = Guarded(State())
  private let isClosed = Atomic(false)
  private let backend: any StorageBackend

  init(_ backend: any StorageBackend) { self.backend = backend }

  /// Whether others wait for pages from this process's disks: what can wait should let them go first.
  static func isAnybodyWaiting(_ now: Instant) -> Bool {
    now.nanoseconds < lastWait.load(ordering: .relaxed) + waitNanoseconds
  }

  /// Reads a job's places, and stops after the first that has ended behind `deadline`.
  ///
  /// The job is not done afterwards where the deadline has passed, a guest was turned away, or the node is stopping.
  func read(_ job: inout ReadJob, asGuest isGuest: Bool, until deadline: Instant = Instant(nanoseconds: .max)) {
    let start = SystemClock.now
    let isAdmitted = state.withLock { state in
      if state.readers == 0 { state.lastProgress = start }
      let isStalled = start > state.lastProgress.advanced(byNanoseconds: Self.stallNanoseconds)
      if isGuest, isStalled || state.readers >= Self.readersMax { return false }
      state.readers += 1
      return true
    }
    guard isAdmitted else { return }
    var now = start
    while !job.isDone, !isClosed.load(ordering: .sequentiallyConsistent) {
      job.readNext(from: backend)
      now = SystemClock.now
      if now >= deadline { break }
    }
    state.withLock { state in
      state.readers -= 1
      state.lastProgress = max(state.lastProgress, now)
    }
    if now.nanoseconds(since: start) >= Self.slowNanoseconds, ReadQuestion(job) != nil {
      Self.lastWait.store(now.nanoseconds, ordering: .relaxed)
    }
  }

  /// Lets nobody begin another place, and waits for those who read; false where one is not done in time: the disk
  /// hangs.
  func close(within milliseconds: Int) -> Bool {
    isClosed.store(true, ordering: .sequentiallyConsistent)
    for _ in 0..<milliseconds {
      if state.withLock({ $0.readers == 0 }) { return true }
      usleep(1000)
    }
    return false
  }
}
