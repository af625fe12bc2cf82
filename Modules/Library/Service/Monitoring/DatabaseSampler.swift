import Borealis
import BorealisDatabaseServer
import BorealisSQLShell
import BorealisSystem

/// Samples the `DatabaseCondition` of this process's servers in the background, and adds it to the status.
///
/// Each query has a thread of its own, so a server that does not answer delays neither another one nor the status.
final class DatabaseSampler: ClusterFeature {
  private struct State: Sendable {
    var task: Task<Void, Never>?
    /// The watches by the process ID of their server, so that a restarted instance inherits no sample.
    var watches: [Int32: DatabaseConditionWatch] = [:]
  }
  private let definition: DefinitionService
  private let engine: ServerEngine
  private let state: Guarded<State> = Guarded(State())
  private var servers: [any InspectableServer] {
    engine.engine.parameters.servers.compactMap { $0 as? any InspectableServer }
  }

  /// Returns nil for an embedded engine.
  init?(_ definition: DefinitionService) {
    guard let engine = definition.engine else { return nil }
    self.definition = definition
    self.engine = engine
  }

  func start(with hooks: inout ManagementService.Hooks) async {
    let task: Task<Void, Never> = definition.reviewing { [self] in beginSamples() }
    state.withLock { $0.task = task }
  }
  func stop() async { state.withLock { $0.task }?.cancel() }

  func described(_ status: ClusterStatus) async -> ClusterStatus {
    var status: ClusterStatus = status
    let watches: [Int32: DatabaseConditionWatch] = state.withLock { $0.watches }
    for server in servers {
      guard let index = status.instances.firstIndex(where: { $0.identifier == server.instance.name }) else { continue }
      status.instances[index].database = watches[server.pid]?.condition(at: .now)
    }
    return status
  }

  private func beginSamples() {
    let running: [any InspectableServer] = servers
    let due: [any InspectableServer] = state.withLock { state in
      state.watches = state.watches.filter { pid, _ in running.contains { $0.pid == pid } }
      return running.filter { state.watches[$0.pid, default: DatabaseConditionWatch(at: .now)].begin(at: .now) }
    }
    for server in due {
      _ = WorkerThread("database sample") { [self] in
        let result: Result<DatabaseCondition, any Error> = Result {
          try engine.kind.dialect == .postgresql
            ? DatabaseCondition(ofPostgreSQL: server) : DatabaseCondition(ofMySQL: server)
        }
        state.withLock { $0.watches[server.pid]?.finish(with: result) }
      }
    }
  }
}
