import BorealisCore
import BorealisStorageBackend
import BorealisStorageNode
import BorealisSystem
import Synchronization

/// Performs a node's read jobs on the calling thread, and counts the active reads so that shutdown can wait for them.
final class DiskReader: Sendable {
  /// The duration above which a page read is assumed to have waited for the disk.
  ///
  /// A read from the kernel's page cache takes about 10 µs.
  private static let slowNanoseconds: UInt64 = 200_000
  /// The time for which `hasWaitingReads` stays true after a slow read.
  private static let waitNanoseconds: UInt64 = 50_000_000
  /// The time of the last slow page read, which is common to all nodes of the process because they usually share a
  /// disk.
  ///
  /// Relaxed ordering suffices, because no other memory depends on the value.
  private static let lastWait = Atomic<UInt64>(0)

  private let readers = Atomic(0)
  private let isClosed = Atomic(false)
  private let backend: any StorageBackend

  init(_ backend: any StorageBackend) { self.backend = backend }

  /// Returns whether page reads in this process have recently waited for a disk, so that background work should yield.
  static func hasWaitingReads(_ now: Instant) -> Bool {
    now.nanoseconds < lastWait.load(ordering: .relaxed) + waitNanoseconds
  }

  /// Performs the reads of a job, and stops after the first one that ends past `deadline`.
  ///
  /// The job can remain unfinished if the deadline has passed or the node is stopping.
  func read(_ job: inout ReadJob, until deadline: Instant = Instant(nanoseconds: .max)) {
    let start = SystemClock.now
    // Sequential consistency ensures that either `close` sees this reader, or this reader sees `isClosed`.
    readers.add(1, ordering: .sequentiallyConsistent)
    var now = start
    while !job.isDone, !isClosed.load(ordering: .sequentiallyConsistent) {
      job.readNext(from: backend)
      now = SystemClock.now
      if now >= deadline { break }
    }
    readers.subtract(1, ordering: .sequentiallyConsistent)
    // Only jobs that serve a page read request have a `ReadRequestID`, so slow reads of background work are not
    // counted.
    if now.nanoseconds(since: start) >= Self.slowNanoseconds, ReadRequestID(job) != nil {
      Self.lastWait.store(now.nanoseconds, ordering: .relaxed)
    }
  }

  /// Prevents new reads and waits for the active ones; returns false on a timeout, which means that the disk hangs.
  func close(within milliseconds: Int) -> Bool {
    isClosed.store(true, ordering: .sequentiallyConsistent)
    for _ in 0..<milliseconds {
      if readers.load(ordering: .sequentiallyConsistent) == 0 { return true }
      usleep(1000)
    }
    return false
  }
}
