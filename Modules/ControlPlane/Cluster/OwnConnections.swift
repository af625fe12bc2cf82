import BorealisComputeEngine
import BorealisSystem

/// The connections to a writer that `connect()` has returned, whose commits later reads have to see.
///
/// The caller gets the engine's own connection, which does not report its commits. A read therefore assumes that each
/// of these connections has just committed.
final class OwnConnections: Sendable {
  private struct Item: Sendable {
    weak let connection: (any SQLConnection)?
    let engine: any EngineInstance
  }
  private let items = Guarded<[Item]>([])

  func add(_ connection: any SQLConnection, to engine: any EngineInstance) {
    items.withLock { $0.append(Item(connection: connection, engine: engine)) }
  }
  /// Calls `note` for each engine on which a connection may have committed, and then forgets the closed connections.
  ///
  /// `note` runs under the lock, so that a concurrent read cannot miss a connection that is being forgotten.
  func visitEngines(_ note: (any EngineInstance) -> Void) {
    // The last reference to a connection must not be released under the lock.
    var connections: [any SQLConnection] = []
    items.withLock { items in
      var engines: [any EngineInstance] = []
      for item in items where !engines.contains(where: { $0 === item.engine }) { engines.append(item.engine) }
      items.removeAll { item in
        guard let connection = item.connection else { return true }
        connections.append(connection)
        return !connection.isUsable
      }
      for engine in engines { note(engine) }
    }
    withExtendedLifetime(connections) {}
  }
}
