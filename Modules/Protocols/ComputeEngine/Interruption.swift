import BorealisSystem
import Synchronization

/// Ends what runs on a connection's thread for a task, once that task is cancelled: nobody wants the answer any more.
///
/// What waits for its turn is never begun. What runs is interrupted again and again until it ends: between two
/// statements of a transaction an interruption has no effect.
package final class Interruption: Sendable {
  private enum Phase: Sendable { case waiting, running, over }
  private struct State: Sendable {
    var phase = Phase.waiting
    var isCancelled = false
    /// Gives whoever waits for its turn the answer.
    var refuse: (@Sendable () -> Void)?
  }
  private let state = Mutex(State())
  private let interrupt: @Sendable () -> Void
  /// Time between two interruptions, in milliseconds.
  private let interval: UInt64

  /// - Parameters:
  ///   - intervalMilliseconds: time between two interruptions.
  ///   - interrupt: ends the statement that runs on the connection; may block for a moment.
  package init(intervalMilliseconds: UInt64, _ interrupt: @escaping @Sendable () -> Void) {
    interval = intervalMilliseconds
    self.interrupt = interrupt
  }

  /// Notes what answers the task if it is cancelled before its turn; false where it is already.
  func wait(refuse: @escaping @Sendable () -> Void) -> Bool {
    state.withLock { state in
      guard !state.isCancelled else { return false }
      state.refuse = refuse
      return true
    }
  }
  /// Its turn has come; false where the task was answered already.
  func begin() -> Bool {
    state.withLock { state in
      guard !state.isCancelled else { return false }
      (state.phase, state.refuse) = (.running, nil)
      return true
    }
  }
  /// It has ended: nothing that runs later on the connection is interrupted.
  func end() { state.withLock { $0.phase = .over } }

  /// The task is cancelled.
  func cancel() {
    let (phase, refuse) = state.withLock { state in
      defer { (state.isCancelled, state.refuse) = (true, nil) }
      return (state.phase, state.refuse)
    }
    refuse?()
    guard phase == .running else { return }
    // Not on the thread of whoever cancels: a server has to be asked.
    _ = WorkerThread("cancel") { [self] in
      let pause = ThreadSignal()
      while interruptIfRunning() { pause.wait(milliseconds: interval) }
    }
  }
  /// Within the lock, so that it cannot end meanwhile, and the next statement be hit.
  private func interruptIfRunning() -> Bool {
    state.withLock { state in
      guard state.phase == .running else { return false }
      interrupt()
      return true
    }
  }
}
