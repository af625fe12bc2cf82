import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisSystem
import Synchronization

/// Performs a node's read jobs on the calling thread, and keeps count of the threads that are at the disk.
final class DiskReader: Sendable {
  /// A page whose job takes longer has waited for the disk: from memory it takes some 10 us.
  private static let slowNanoseconds: UInt64 = 200_000
  /// Callers that waited so lately wait still, or soon again.
  private static let waitNanoseconds: UInt64 = 50_000_000
  /// When somebody last waited for a page, of whatever node: those of one process mostly share a disk.
  ///
  /// No other memory depends on it, so it is relaxed.
  private static let lastWait = Atomic<UInt64>(0)

  private let readers = Atomic(0)
  private let isClosed = Atomic(false)
  private let backend: any StorageBackend

  init(_ backend: any StorageBackend) { self.backend = backend }

  /// Whether others wait for pages from this process's disks: what can wait should let them go first.
  static func isAnybodyWaiting(_ now: Instant) -> Bool {
    now.nanoseconds < lastWait.load(ordering: .relaxed) + waitNanoseconds
  }

  /// Reads a job's places, and stops after the first that has ended behind `deadline`.
  ///
  /// The job is not done afterwards where the deadline has passed, or the node is stopping.
  func read(_ job: inout ReadJob, until deadline: Instant = Instant(nanoseconds: .max)) {
    let start = SystemClock.now
    // In one order with `close`: it sees this reader, or this reader sees that it is closed.
    readers.add(1, ordering: .sequentiallyConsistent)
    var now = start
    while !job.isDone, !isClosed.load(ordering: .sequentiallyConsistent) {
      job.readNext(from: backend)
      now = SystemClock.now
      if now >= deadline { break }
    }
    readers.subtract(1, ordering: .sequentiallyConsistent)
    if now.nanoseconds(since: start) >= Self.slowNanoseconds, ReadQuestion(job) != nil {
      Self.lastWait.store(now.nanoseconds, ordering: .relaxed)
    }
  }

  /// Lets nobody begin another place, and waits for those who read; false where one is not done in time: the disk
  /// hangs.
  func close(within milliseconds: Int) -> Bool {
    isClosed.store(true, ordering: .sequentiallyConsistent)
    for _ in 0..<milliseconds {
      if readers.load(ordering: .sequentiallyConsistent) == 0 { return true }
      usleep(1000)
    }
    return false
  }
}
