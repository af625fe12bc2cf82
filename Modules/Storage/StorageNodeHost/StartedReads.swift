import BorealisStorageNode
import BorealisSystem
import Synchronization

/// Holds the page reads that have missed the kernel's cache until the end of their burst of messages.
///
/// A read that must not block still makes the kernel fetch the missing data. A fast disk has often delivered it by the
/// time that the other requests of the burst are handled, and the read then needs no other thread.
final class StartedReads: Sendable {
  private let jobs: Guarded<[ReadJob]> = Guarded([])
  /// Whether `jobs` has any, which spares most bursts the lock; it is changed only under the lock.
  private let hasJobs: Atomic<Bool> = Atomic(false)

  func add(_ job: ReadJob) {
    jobs.withLock { jobs in
      jobs.append(job)
      hasJobs.store(true, ordering: .relaxed)
    }
  }
  /// Removes and returns the jobs, including all that the calling thread has added and no other thread has taken.
  func take() -> [ReadJob] {
    guard hasJobs.load(ordering: .relaxed) else { return [] }
    return jobs.withLock { jobs in
      hasJobs.store(false, ordering: .relaxed)
      return exchange(&jobs, with: [])
    }
  }
}
