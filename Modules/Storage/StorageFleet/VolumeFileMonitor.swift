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
    var files: [RequiredFile] = []
    /// What the last scrub of `files` could not repair.
    var damage: [StorageFleetEvent] = []
    var nextScrub: Instant = SystemClock.now.advanced(byMilliseconds: VolumeFileMonitor.scrubMilliseconds)
  }
  /// The time between two scrubs of the required files.
  private static let scrubMilliseconds: UInt64 = 600_000
  /// The state, whose lock is held while the checks run, so that `waitForCheck` can wait for them.
  private let state = Guarded(State())

  /// Adds a check, and returns whether it is the first one.
  func add(_ check: @escaping Check) -> Bool {
    state.withLock { state in
      state.checks.append(check)
      return state.checks.count == 1
    }
  }
  func add(_ files: [RequiredFile]) { state.withLock { $0.files += files } }
  /// Runs the checks if `isWanted` returns true, and reports the events that the previous run did not find.
  ///
  /// The required files are scrubbed if that is due or `scrubs` is set. The result is their unrepaired damage.
  @discardableResult
  func check(scrubs: Bool = false, isWanted: () -> Bool, emit: (StorageFleetEvent) -> Void) -> [StorageFleetEvent] {
    let (events, damage) = state.withLock { state -> ([StorageFleetEvent], [StorageFleetEvent]) in
      guard isWanted() else { return ([], []) }
      var found: [StorageFleetEvent] = state.checks.flatMap { $0() }
      if scrubs || SystemClock.now >= state.nextScrub {
        state.nextScrub = SystemClock.now.advanced(byMilliseconds: Self.scrubMilliseconds)
        state.damage = []
        for event in state.files.compactMap({ $0.scrub() }) {
          if case .fileLost = event { state.damage.append(event) } else { found.append(event) }
        }
      }
      found += state.damage
      let sentences = found.map(\.description)
      defer { state.reported = sentences }
      return (zip(found, sentences).filter { !state.reported.contains($0.1) }.map(\.0), state.damage)
    }
    for event in events { emit(event) }
    return damage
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
        fleet?.checkFiles()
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
  /// Verifies and repairs `files` every ten minutes while any node is running, and in each requested scrub.
  ///
  /// Unless `keepFiles` has been called, which starts a thread, the caller must call `checkFiles` regularly.
  package func require(_ files: [RequiredFile]) { fileMonitor.add(files) }
  /// Runs the checks of `keepFiles`, and scrubs the required files if that is due; blocks.
  package func checkFiles() { fileMonitor.check(isWanted: { isRunning }) { eventQueue.emit($0) } }
  /// Whether any node runs.
  var isRunning: Bool { remote?.isOpen ?? !running.isEmpty }
}
