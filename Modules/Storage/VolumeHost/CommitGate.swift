import BorealisCore
import BorealisGlobal
import BorealisSystem
import Synchronization

/// What a Region of a global database asks of its volume's commits; one gate serves all openings of the volume.
package final class CommitGate: Sendable {
  private struct State: Sendable {
    var gate = RecoveryGate()
    /// Those whose commits are durable and may not be acknowledged yet, the lowest LSN first.
    var waiting: [(lsn: LSN, body: @Sendable () -> Void)] = []
  }
  private let state = Guarded(State())
  private let isBetweenStates = Atomic(false)
  private let isOrdinary = Atomic(false)

  package init() {}

  /// Whether the pages are no state of the database at the moment: commits then get no time, and no backup names them.
  package var hidesCommits: Bool {
    get { isBetweenStates.load(ordering: .acquiring) }
    set { isBetweenStates.store(newValue, ordering: .releasing) }
  }
  /// Whether the next opening voids all that may be in flight, without a look at whether the volume mirrors a log.
  var voidsAll: Bool {
    get { isOrdinary.load(ordering: .acquiring) }
    set { isOrdinary.store(newValue, ordering: .releasing) }
  }
  /// Whether commits wait for a secondary.
  package var isHolding: Bool { state.withLock { !$0.waiting.isEmpty } }

  /// Whether a durable commit may be acknowledged now; where it may not, `body` is called once it may.
  func admit(_ lsn: LSN, orCall body: @escaping @Sendable () -> Void) -> Bool {
    state.withLock { state in
      if state.gate.admit(lsn, now: SystemClock.now) { return true }
      state.waiting.insert((lsn, body), at: state.waiting.lastIndex { $0.lsn <= lsn }.map { $0 + 1 } ?? 0)
      return false
    }
  }
  /// Changes the rule, and lets those go whom it admits then.
  package func update(_ change: (inout RecoveryGate) -> Void) {
    let admitted = state.withLock { state in
      change(&state.gate)
      let now = SystemClock.now
      var count = 0
      while count < state.waiting.count, state.gate.admit(state.waiting[count].lsn, now: now) { count += 1 }
      defer { state.waiting.removeFirst(count) }
      return Array(state.waiting[..<count])
    }
    for waiter in admitted { waiter.body() }
  }
  /// Prepares for the next opening after the volume was closed, which has told all waiters that the outcome is unknown.
  ///
  /// Another host may use the volume in the meantime, and may start to mirror a log.
  package func reset() {
    state.withLock { $0.waiting = [] }
    voidsAll = false
  }
}
