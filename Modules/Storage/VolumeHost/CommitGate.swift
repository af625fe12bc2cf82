import BorealisCore
import BorealisGlobal
import BorealisSystem
import Synchronization

/// Applies the rules of a global database to a volume's commits, such as delaying acknowledgements to enforce the RPO.
///
/// A Region uses the same gate each time it opens its volume.
package final class CommitGate: Sendable {
  private struct State: Sendable {
    var gate = RecoveryGate()
    /// The commits that are durable but may not be acknowledged yet, in LSN order.
    var waiting: [(lsn: LSN, body: @Sendable () -> Void)] = []
  }
  private let state = Guarded(State())
  private let isInconsistent = Atomic(false)
  private let isOrdinary = Atomic(false)

  package init() {}

  /// Whether a secondary Region has applied only part of a change from the primary.
  ///
  /// Its commits then get no timestamp, so that the backup does not offer them as restore points.
  package var hidesCommits: Bool {
    get { isInconsistent.load(ordering: .acquiring) }
    set { isInconsistent.store(newValue, ordering: .releasing) }
  }
  /// Whether the next recovery voids all LSNs up to VDL + LAL unconditionally, as it does outside a global database.
  ///
  /// Otherwise it first checks whether the volume *mirrors* the primary's log, which means that it stores the primary's
  /// records with their original LSNs. The recovery of such a volume must not void the LSNs of the records that it has
  /// yet to receive from the primary.
  var voidsAll: Bool {
    get { isOrdinary.load(ordering: .acquiring) }
    set { isOrdinary.store(newValue, ordering: .releasing) }
  }
  /// Whether commits wait for a secondary.
  package var isHolding: Bool { state.withLock { !$0.waiting.isEmpty } }

  /// Returns true if a durable commit may be acknowledged now, and otherwise calls `body` as soon as it may.
  func admit(_ lsn: LSN, orCall body: @escaping @Sendable () -> Void) -> Bool {
    state.withLock { state in
      if state.gate.admit(lsn, now: SystemClock.now) { return true }
      state.waiting.insert((lsn, body), at: state.waiting.lastIndex { $0.lsn <= lsn }.map { $0 + 1 } ?? 0)
      return false
    }
  }
  /// Modifies the `RecoveryGate`, which decides what the RPO allows, and releases the waiting commits that it then
  /// admits.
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
  /// Drops the waiting commits after the volume was closed, without calling their callbacks.
  ///
  /// Closing the volume has already failed those commits with an unknown outcome.
  ///
  /// The method also clears `voidsAll`, because another host may start mirroring on the volume before it is opened here
  /// again.
  package func reset() {
    state.withLock { $0.waiting = [] }
    voidsAll = false
  }
}
