public import BorealisCore

/// Whom a backend tells how a queued job of the log lane went: a storage node's shell.
public protocol LogLane: AnyObject, Sendable {
  /// The job has ended, as `perform` would have: everything done and durable, or the first failure.
  ///
  /// Called once, on a thread of the backend's that serves other nodes, too: it must not block for long.
  func ended(_ job: StorageJob, error: StorageBackendError?)
  /// The job could not be done in this way after all: it is to be performed on a thread that may block, from its
  /// beginning.
  ///
  /// Called instead of `ended`.
  func returned(_ job: StorageJob)
  /// What was said of a job is said, and nothing of it is held any more: the time to begin the next one, which can use
  /// its memory again.
  func goOn()
}

/// Has a thread that waits for a flush do its work: the leader of a group commit.
///
/// A client alone on a cluster otherwise wakes a thread that writes, and is woken by it again.
public protocol FlushLeadership: AnyObject, Sendable {
  /// Makes the calling thread the leader: the jobs that it has backends `begin` are left to it, until it has called
  /// `lead`.
  ///
  /// False where there is a leader, or jobs are under way: the flush that follows those serves everybody.
  func take() -> Bool
  /// Blocks until the leader's jobs have ended, which it does itself, and ends its leadership.
  func lead()
}

extension StorageBackend {
  /// It is not known.
  public var freeBytes: ByteCount? { nil }
  /// Nothing is ready: every read is left to a thread that may wait.
  public func readIfReady(_ file: StorageFile, at offset: UInt64, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    false
  }
  /// Nothing is lost.
  public func findLoss() -> StorageBackendError? { nil }
  /// Nobody can.
  public var leadership: (any FlushLeadership)? { nil }
  /// No jobs are queued: each is performed.
  public var queuesLogJobs: Bool { false }
  /// Takes no job.
  public func begin(_ job: StorageJob, for lane: any LogLane) -> Bool { false }
}
