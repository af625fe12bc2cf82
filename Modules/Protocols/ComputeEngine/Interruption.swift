import BorealisSystem

/// Propagates the cancellation of a Swift task to its job, the SQL work that it has queued on a connection's thread.
///
/// If the job is still queued when its task is cancelled, it never starts. A running job starts no further statement
/// or commit, and its current statement is interrupted repeatedly until it ends.
///
/// Some waits cannot be interrupted, such as that of a commit for a write quorum. After a second of such a wait, the
/// job of an instance's connection is *abandoned*: the task gets an error, the connection is closed, and the job ends
/// in the background. If the job may commit, the outcome is unknown, and `PendingCommits` counts it until it has ended.
package final class Interruption: Sendable {
  /// Resumes the task before its job has ended; the argument is nil if the job has not started.
  typealias Dismissal = @Sendable (SQLError?) -> Void
  private enum Phase: Sendable { case waiting, running, over }
  private struct State: Sendable {
    var phase = Phase.waiting
    var isCancelled = false
    var isAbandoned = false
    var mayCommit = false
    /// The number of nested calls of `inEngine`, which is zero while the closure of a transaction runs its own code.
    var engineDepth = 0
    /// The counter that includes this job.
    var pending: PendingCommits?
    var dismiss: Dismissal?
  }
  /// The time for which the engine may ignore interrupts before the job is abandoned, in milliseconds.
  private static let graceMilliseconds: UInt64 = 1000
  /// The job that runs on this thread.
  @TaskLocal private static var current: Interruption?

  private let state = Guarded(State())
  /// Held during an interrupt, so that the job cannot finish first and the interrupt cannot hit the next statement.
  private let interrupting = Guarded(())
  private let source: Interrupter

  /// Creates the cancellation state of one job.
  package init(_ source: Interrupter) { self.source = source }

  // MARK: The engine's side

  /// Whether the job on this thread has been cancelled.
  package static var isCancelled: Bool { current?.state.withLock { $0.isCancelled && $0.phase == .running } ?? false }
  /// Notes that the job on this thread starts a statement that may commit, or returns false if it has been cancelled.
  package static func permitCommit() -> Bool {
    guard let current else { return true }
    return current.state.withLock { state in
      guard state.phase == .running else { return true }
      state.mayCommit = state.mayCommit || !state.isCancelled
      return !state.isCancelled
    }
  }
  /// Runs engine code, during which the job on this thread can be abandoned.
  package static func inEngine<T, Failure: Error>(_ body: () throws(Failure) -> T) throws(Failure) -> T {
    let job: Interruption? = current
    job?.state.withLock { $0.engineDepth += 1 }
    defer { job?.state.withLock { $0.engineDepth -= 1 } }
    return try body()
  }

  // MARK: The queue's side

  /// Registers `dismiss` to be called at most once, or returns false if the job is already cancelled.
  func wait(dismiss: @escaping Dismissal) -> Bool {
    state.withLock { state in
      guard !state.isCancelled else { return false }
      state.dismiss = dismiss
      return true
    }
  }
  /// Runs the job unless it has been cancelled, and returns its result unless the task has been dismissed.
  func run<T>(_ job: () -> T) -> T? {
    let isWanted: Bool = state.withLock { state in
      if !state.isCancelled { state.phase = .running }
      return !state.isCancelled
    }
    guard isWanted else { return nil }
    source.begin(self)
    let result: T = Self.$current.withValue(self) { job() }
    let last: State = interrupting.withLock { _ in
      state.withLock { state in
        defer { (state.phase, state.dismiss, state.pending) = (.over, nil, nil) }
        return state
      }
    }
    source.end(self)
    last.pending?.remove()
    return last.isAbandoned ? nil : result
  }
  /// Whether the job has started.
  var hasStarted: Bool { state.withLock { $0.phase != .waiting } }
  var hasPendingCommit: Bool { state.withLock { $0.pending != nil } }

  /// Rejects the job if it is queued, or starts to interrupt it if it is running.
  func cancel() {
    let old: State = state.withLock { state in
      defer {
        state.isCancelled = true
        if state.phase == .waiting { state.dismiss = nil }
      }
      return state
    }
    guard !old.isCancelled else { return }
    if old.phase == .waiting { old.dismiss?(nil) }
    guard old.phase == .running else { return }
    // An interrupt may block on a request to the server, so it cannot run on the cancelling thread.
    _ = WorkerThread("cancel") { [self] in
      let pause = ThreadSignal()
      var ignored: UInt64 = 0
      while interruptIfRunning() {
        pause.wait(milliseconds: source.interval)
        ignored = state.withLock { $0.engineDepth > 0 } ? ignored + source.interval : 0
        if ignored >= Self.graceMilliseconds { abandon() }
      }
    }
  }
  /// Counts the job as a pending commit and cancels it, if it may commit.
  func detachCommit(into pending: PendingCommits) {
    if state.withLock({ Self.count(&$0, in: pending) }) { cancel() }
  }
  /// Adds a running job to `pending` if it may commit, and returns whether it may.
  private static func count(_ state: inout State, in pending: PendingCommits) -> Bool {
    guard state.phase == .running, state.mayCommit else { return false }
    if exchange(&state.pending, with: pending) == nil { pending.add() }
    return true
  }
  private func interruptIfRunning() -> Bool {
    interrupting.withLock { _ in
      guard state.withLock({ $0.phase == .running }) else { return false }
      source.interrupt()
      return true
    }
  }
  private func abandon() {
    guard let owner = source.owner else { return }
    let (dismiss, mayCommit): (Dismissal?, Bool) = state.withLock { state in
      guard state.phase == .running, !state.isAbandoned else { return (nil, false) }
      state.isAbandoned = true
      return (state.dismiss, Self.count(&state, in: owner.pending))
    }
    guard let dismiss else { return }
    owner.close()
    let message: String =
      mayCommit
      ? "the call was ended while its commit was pending, and its connection was closed; "
        + "check on a new connection whether it has taken effect"
      : "the call was ended while the engine could not be interrupted, and its connection was closed; connect again"
    dismiss(SQLError(.engine, message, instance: owner.instance, isOutcomeUnknown: mayCommit))
  }
}
