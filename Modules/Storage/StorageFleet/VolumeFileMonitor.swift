import BorealisCore
import BorealisReplicationPolicy
import BorealisSystem
import Synchronization

/// Checks the volume's files outside the node directories about once a second, for as long as any node is running.
final class VolumeFileMonitor: Sendable {
  typealias Check = @Sendable () -> [StorageFleetEvent]
  private struct State {
    var checks: [Check] = []
    /// The descriptions of the problems that have been reported and still persist.
    var reported: [String] = []
  }
  /// The state, whose lock is held while the checks run, so that `waitForCheck` can wait for them.
  private let state = Guarded(State())

  /// Adds a check, and returns whether it is the first one.
  func add(_ check: @escaping Check) -> Bool {
    state.withLock { state in
      state.checks.append(check)
      return state.checks.count == 1
    }
  }
  /// Runs the checks if `isWanted` returns true, and reports the events that the previous run did not find.
  func check(isWanted: () -> Bool, emit: (StorageFleetEvent) -> Void) {
    let events = state.withLock { state -> [StorageFleetEvent] in
      guard isWanted() else { return [] }
      let found = state.checks.flatMap { $0() }
      let sentences = found.map(\.description)
      defer { state.reported = sentences }
      return zip(found, sentences).filter { !state.reported.contains($0.1) }.map(\.0)
    }
    for event in events { emit(event) }
  }
  /// Waits up to five seconds for a check in progress.
  ///
  /// A check may recreate deleted files, which should not happen after the storage nodes have stopped.
  func waitForCheck() { _ = state.withLock(within: 5000) { _ in } }

  /// Starts a thread that runs the checks until the fleet is deallocated.
  static func run(for fleet: StorageFleet) {
    _ = WorkerThread("volume files") { [weak fleet] in
      while fleet != nil {
        ThreadSignal().wait(until: SystemClock.now.next(multipleOf: 1_000_000_000))
        guard let fleet else { return }
        fleet.fileMonitor.check(isWanted: { fleet.isRunning }) { fleet.eventQueue.emit($0) }
      }
    }
  }
}

extension StorageFleet {
  /// Calls `check` about once a second while any node is running, on a thread that may block.
  ///
  /// `check` should recreate any deleted files that the next start needs, and return events that describe those files.
  package func keepFiles(_ check: @escaping @Sendable () -> [StorageFleetEvent]) {
    if fileMonitor.add(check) { VolumeFileMonitor.run(for: self) }
  }
  /// Whether any node runs.
  var isRunning: Bool { remote?.isOpen ?? !running.isEmpty }
}
