import BorealisSystem

/// An engine's own connection, with the thread on which it runs.
package protocol ConnectionThread: Sendable {
  var interrupter: Interrupter { get }
}

/// Interrupts the jobs of one connection's thread, each of which has an `Interruption`.
package final class Interrupter: Sendable {
  /// The `InstanceConnection` that uses the thread; without one, no job is abandoned.
  struct Owner: Sendable {
    let instance: String
    let pending: PendingCommits
    let close: @Sendable () -> Void
  }
  private struct State: Sendable {
    var owner: Owner?
    var running: Interruption?
  }
  private let state = Guarded(State())
  let interrupt: @Sendable () -> Void
  /// The time between two interrupts, in milliseconds.
  let interval: UInt64

  /// Creates an interrupter; `interrupt` cancels the connection's running statement, and may block briefly.
  package init(intervalMilliseconds: UInt64, _ interrupt: @escaping @Sendable () -> Void) {
    interval = intervalMilliseconds
    self.interrupt = interrupt
  }

  var owner: Owner? {
    get { state.withLock { $0.owner } }
    set { state.withLock { $0.owner = newValue } }
  }
  var running: Interruption? { state.withLock { $0.running } }
  /// Notes the start of a job; a closed queue rejects a job on the caller's thread, where it does not replace another.
  func begin(_ job: Interruption) { state.withLock { $0.running = $0.running ?? job } }
  func end(_ job: Interruption) { state.withLock { if $0.running === job { $0.running = nil } } }
  /// Whether later calls wait for the running job, which must therefore keep its connection until it has ended.
  package var hasPendingCommit: Bool { running?.hasPendingCommit ?? false }
}
