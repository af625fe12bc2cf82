import BorealisCore
import BorealisReplicationPolicy
import BorealisSystem
import Synchronization

/// Looks after files beside the nodes' own, about once a second, as long as nodes run.
final class FleetKeeper: Sendable {
  typealias Look = @Sendable () -> [StorageFleetEvent]
  private struct State {
    var looks: [Look] = []
    /// Troubles that were told and are not over.
    var told: [String] = []
  }
  /// Held during a look.
  private let state = Guarded(State())

  /// Adds a look; whether it is the first one.
  func add(_ look: @escaping Look) -> Bool {
    state.withLock { state in
      state.looks.append(look)
      return state.looks.count == 1
    }
  }
  /// Looks, where `isWanted` says so, and tells what is new.
  func look(isWanted: () -> Bool, tell: (StorageFleetEvent) -> Void) {
    let events = state.withLock { state -> [StorageFleetEvent] in
      guard isWanted() else { return [] }
      let found = state.looks.flatMap { $0() }
      let sentences = found.map(\.description)
      defer { state.told = sentences }
      return zip(found, sentences).filter { !state.told.contains($0.1) }.map(\.0)
    }
    for event in events { tell(event) }
  }
  /// Waits for a look under way, a few seconds at most: nothing is written after that.
  func settle() { _ = state.withLock(within: 5000) { _ in } }

  /// Has a thread look, until the fleet is gone.
  static func run(for fleet: StorageFleet) {
    _ = WorkerThread("volume files") { [weak fleet] in
      while fleet != nil {
        ThreadSignal().wait(until: SystemClock.now.next(multipleOf: 1_000_000_000))
        guard let fleet else { return }
        fleet.keeper.look(isWanted: { fleet.isRunning }) { fleet.news.tell($0) }
      }
    }
  }
}

extension StorageFleet {
  /// Has `look` called about every second, as long as nodes run, on a thread that may wait: it writes files anew that
  /// the next start needs and somebody has deleted, and says so.
  package func keepFiles(_ look: @escaping @Sendable () -> [StorageFleetEvent]) {
    if keeper.add(look) { FleetKeeper.run(for: self) }
  }
  /// Whether any node runs.
  var isRunning: Bool { remote?.isOpen ?? !running.isEmpty }
}
