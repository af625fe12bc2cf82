import BorealisSystem
import Synchronization

/// Propagates the cancellation of a Swift task to its job, the SQL work that it has queued on a connection's thread.
///
/// If the job is still queued when its task is cancelled, it never starts. A running job is interrupted repeatedly
/// until it ends, because an interrupt between two statements of a transaction has no effect.
package final class Interruption: Sendable {
  private enum Phase: Sendable { case waiting, running, over }
  private struct State: Sendable {
    var phase = Phase.waiting
    var isCancelled = false
    /// Resumes the task of a queued job with a cancellation error.
    var refuse: (@Sendable () -> Void)?
  }
  private let state = Mutex(State())
  private let interrupt: @Sendable () -> Void
  /// Time between two interruptions, in milliseconds.
  private let interval: UInt64

  /// Creates the cancellation state of one job.
  ///
  /// `interrupt` cancels the connection's running statement, and may block briefly. It is repeated every
  /// `intervalMilliseconds`.
  package init(intervalMilliseconds: UInt64, _ interrupt: @escaping @Sendable () -> Void) {
    interval = intervalMilliseconds
    self.interrupt = interrupt
  }

  /// Registers `refuse` to be called if the job is cancelled while queued, or returns false if it is already cancelled.
  func wait(refuse: @escaping @Sendable () -> Void) -> Bool {
    state.withLock { state in
      guard !state.isCancelled else { return false }
      state.refuse = refuse
      return true
    }
  }
  /// Marks the job as running, or returns false if it has been cancelled.
  func begin() -> Bool {
    state.withLock { state in
      guard !state.isCancelled else { return false }
      (state.phase, state.refuse) = (.running, nil)
      return true
    }
  }
  /// Marks the job as finished, so that later jobs on the connection are not interrupted.
  func end() { state.withLock { $0.phase = .over } }

  /// Rejects the job if it is queued, or starts to interrupt it if it is running.
  func cancel() {
    let (phase, refuse) = state.withLock { state in
      defer { (state.isCancelled, state.refuse) = (true, nil) }
      return (state.phase, state.refuse)
    }
    refuse?()
    guard phase == .running else { return }
    // An interrupt may block on a request to the server, so it cannot run on the cancelling thread.
    _ = WorkerThread("cancel") { [self] in
      let pause = ThreadSignal()
      while interruptIfRunning() { pause.wait(milliseconds: interval) }
    }
  }
  /// Interrupts under the lock, so that the job cannot finish first and the interrupt cannot hit the next statement.
  private func interruptIfRunning() -> Bool {
    state.withLock { state in
      guard state.phase == .running else { return false }
      interrupt()
      return true
    }
  }
}
