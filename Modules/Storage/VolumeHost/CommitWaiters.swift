import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// The threads and callbacks that wait for commits, keyed by waiter ID.
///
/// A waiter is registered here *before* its ID is passed to `VolumeWriter`, so that no wake-up is lost.
final class CommitWaiters: Sendable {
  /// How a wait ended.
  enum Outcome: Sendable {
    case durable
    case failed(VolumeError)
  }
  final class Blocked: Sendable {
    let signal = ThreadSignal()
    let outcome = Guarded<Outcome?>(nil)
  }
  private enum Caller: Sendable {
    case thread(Blocked)
    case call(@Sendable (Outcome) -> Void)
  }
  private struct State: Sendable {
    var callers: [WaiterID: Caller] = [:]
    var idle: [Blocked] = []
    var next: WaiterID = 1
    var closed: VolumeError?
  }
  private let state = Guarded(State())

  /// Passes a new waiter ID to `begin`, and blocks until that waiter is finished.
  ///
  /// `begin` returns true if the commit is already durable. Otherwise, it must arrange for `finish` to be called with
  /// the ID.
  func wait(_ begin: (WaiterID) throws(VolumeError) -> Bool) throws(VolumeError) {
    let (blocked, id, closed) = state.withLock { state in
      let blocked = state.idle.popLast() ?? Blocked()
      let id = state.next
      state.next += 1
      if state.closed == nil { state.callers[id] = .thread(blocked) }
      return (blocked, id, state.closed)
    }
    if let closed { throw closed }
    do throws(VolumeError) {
      if try begin(id) {
        // There is no need to wait, so `begin` has not kept the ID, and the waiter has to be removed here.
        state.withLock { state in
          state.callers[id] = nil
          state.idle.append(blocked)
        }
        return
      }
    } catch {
      state.withLock { $0.callers[id] = nil }
      throw error
    }
    blocked.signal.wait()
    let outcome = blocked.outcome.withLock { $0.take() }
    state.withLock { $0.idle.append(blocked) }
    if case .failed(let error) = outcome { throw error }
  }

  /// Waits like `wait`, but suspends the calling task instead of blocking.
  func value(_ begin: @Sendable (WaiterID) -> Result<Bool, VolumeError>) async throws(VolumeError) {
    let outcome: Outcome = await withCheckedContinuation { continuation in
      call({ continuation.resume(returning: $0) }, begin)
    }
    if case .failed(let error) = outcome { throw error }
  }
  /// Calls `body` exactly once with the outcome, on the thread that finishes the wait or immediately on this one.
  func call(_ body: @escaping @Sendable (Outcome) -> Void, _ begin: (WaiterID) -> Result<Bool, VolumeError>) {
    let (id, closed) = state.withLock { state in
      let id = state.next
      state.next += 1
      if state.closed == nil { state.callers[id] = .call(body) }
      return (id, state.closed)
    }
    if let closed { return body(.failed(closed)) }
    switch begin(id) {
    case .success(false): break
    case .success(true): finish(id, .durable)
    case .failure(let error): finish(id, .failed(error))
    }
  }

  /// Finishes a wait, and ignores an unknown ID.
  func finish(_ id: WaiterID, _ outcome: Outcome) {
    guard let caller = state.withLock({ $0.callers.removeValue(forKey: id) }) else { return }
    finish(caller, outcome)
  }

  func finish(_ ids: [WaiterID], _ outcome: Outcome) {
    let callers = state.withLock { state in ids.compactMap { state.callers.removeValue(forKey: $0) } }
    for caller in callers { finish(caller, outcome) }
  }

  /// Fails all current and future waits.
  func close(_ error: VolumeError) {
    let callers = state.withLock { state in
      state.closed = error
      defer { state.callers = [:] }
      return Array(state.callers.values)
    }
    for caller in callers { finish(caller, .failed(error)) }
  }

  private func finish(_ caller: Caller, _ outcome: Outcome) {
    switch caller {
    case .thread(let blocked):
      blocked.outcome.withLock { $0 = outcome }
      blocked.signal.raise()
    case .call(let body): body(outcome)
    }
  }
}
