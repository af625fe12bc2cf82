// The optional fast path of `StorageBackend`. A backend with only the mandatory calls needs nothing from this file: the
// defaults below decline every shortcut, and the storage node then makes the mandatory calls on its own threads.
//
// The fast path saves thread switches, and nothing else:
//
// - `readIfReady` lets the requesting thread read cached data itself (contract 12).
// - `queuesLogJobs` and `begin` submit log writes to an asynchronous queue such as io_uring (contract 10).
// - `leadership` lets a committing thread drive that queue itself.
//
// The contract numbers refer to the documentation of `StorageBackend`. Each of the three can be implemented without
// those listed after it. `FileStorageBackend` implements all three.

/// The receiver of the outcome of a job that `StorageBackend.begin` has accepted.
public protocol LogLane: AnyObject, Sendable {
  /// Reports that the job is complete and durable, or reports its first failure.
  ///
  /// Call either this method or `returned` exactly once for each job. This method does not block for long, so it may be
  /// called on a thread that serves other nodes too.
  func ended(_ job: StorageJob, error: StorageBackendError?)
  /// Reports, instead of `ended`, that the queue cannot run the job after all.
  ///
  /// The node then performs the whole job again on a thread that may block.
  func returned(_ job: StorageJob)
  /// Reports that the backend no longer holds the job, so that the next one can start and reuse its memory.
  ///
  /// Call it after `ended` or `returned`.
  func goOn()
}

/// Lets a thread that waits for a flush perform it, as the leader of a group commit.
///
/// Without this protocol, even a lone committing thread has to wake the backend's writing thread, and be woken by that
/// thread in turn.
public protocol FlushLeadership: AnyObject, Sendable {
  /// Makes the calling thread the leader, so that the jobs that it passes to `begin` wait until it calls `lead`.
  ///
  /// The result is false if there is a leader already or jobs are in progress; the caller's jobs are then queued as
  /// usual, and it must not call `lead`.
  func take() -> Bool
  /// Performs the leader's jobs, blocks until they are complete, and ends the leadership.
  func lead()
}

extension StorageBackend {
  /// Declines, so that every read runs on a thread that may block.
  public func readIfReady(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    false
  }
  /// Reports that there is no queue to drive.
  public var leadership: (any FlushLeadership)? { nil }
  /// Reports that the backend has no asynchronous queue for log jobs.
  public var queuesLogJobs: Bool { false }
  /// Declines every job.
  public func begin(_ job: StorageJob, for lane: any LogLane) -> Bool { false }
}
