import BorealisCore
import BorealisVolume

/// Holds the threads, tasks and callbacks that wait until a commit may be acknowledged.
///
/// A commit must first be *stored*, which means durable on write quorums in this Region. In a global database, it must
/// then pass the `CommitGate`, which delays it while all secondary Regions lag by more than the RPO.
///
/// Each `begin` argument registers a waiter ID with the writer, or returns true if the commit is already stored.
final class DurabilityWaits: Sendable {
  private let waiters: CommitWaiters = CommitWaiters()
  private let gate: CommitGate?

  init(gate: CommitGate?) { self.gate = gate }

  func waitUntilStored(_ begin: (WaiterID) throws(VolumeError) -> Bool) throws(VolumeError) { try waiters.wait(begin) }
  /// Blocks until a stored commit has passed the gate.
  func waitForGate(_ lsn: LSN) throws(VolumeError) {
    if gate != nil { try waiters.wait { passGate(lsn, $0) } }
  }
  /// Suspends until a commit is stored and has passed the gate.
  func suspend(for lsn: LSN, _ begin: @Sendable (WaiterID) throws(VolumeError) -> Bool) async throws(VolumeError) {
    try await waiters.value { id in
      do throws(VolumeError) { return .success(try begin(id)) } catch { return .failure(error) }
    }
    if gate != nil { try await waiters.value { .success(self.passGate(lsn, $0)) } }
  }
  /// Calls `body` once: with nil when a commit is stored and has passed the gate, or with the error that ends the wait.
  ///
  /// Deallocating `volume` closes it and fails the wait, so the caller must keep it alive until `body` is called.
  func call(
    _ body: @escaping @Sendable (VolumeError?) -> Void, for lsn: LSN, retaining volume: Volume,
    _ begin: (WaiterID) throws(VolumeError) -> Bool
  ) {
    var end: @Sendable (CommitWaiters.Outcome) -> Void = { outcome in
      if case .failed(let error) = outcome { body(error) } else { body(nil) }
    }
    if gate != nil {
      end = { [self, end] outcome in
        defer { withExtendedLifetime(volume) {} }
        guard case .durable = outcome else { return end(outcome) }
        waiters.call(end) { .success(passGate(lsn, $0)) }
      }
    }
    waiters.call(end) { id in
      do throws(VolumeError) { return .success(try begin(id)) } catch { return .failure(error) }
    }
  }
  /// Returns true if a durable commit need not wait for another Region, and otherwise registers the waiter.
  private func passGate(_ lsn: LSN, _ id: WaiterID) -> Bool {
    gate?.admit(lsn) { [waiters] in waiters.finish(id, .durable) } ?? true
  }

  func finish(stored ids: [WaiterID]) { waiters.finish(ids, .durable) }
  func fail(fenced ids: [WaiterID]) {
    let error = VolumeError(.fenced, operation: "commit", outcome: .unknown)
    for id in ids { waiters.finish(id, .failed(error)) }
  }
  /// Fails all current and future waits.
  func close() { waiters.close(VolumeError(.closed, operation: "commit", outcome: .unknown)) }
}
