import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem

/// The user's parameters for the servers of an engine, which can change while the servers run.
package final class LiveParameters: Sendable {
  private struct Entry: Sendable {
    weak var server: (any RunningServer)?
    /// The user's parameters in the server's configuration file.
    var loaded: [String: String]
    /// The parameters whose new values need a restart.
    var pending: [String] = []
  }
  private let state: Guarded<(parameters: [String: String], entries: [Entry])>
  /// Held during a reload, so that only one thread at a time writes a server's configuration file.
  private let reloading = Guarded(())
  private let check: Check

  /// Throws `.refusedParameter` if a user may not set a parameter to a value.
  package typealias Check = @Sendable (_ name: String, _ value: String) throws(ServerError) -> Void

  /// Starts with `parameters`, or throws the errors of `check`.
  package init(_ parameters: [String: String], check: @escaping Check) throws(ServerError) {
    try ServerError.checkEach(parameters, check)
    state = Guarded((parameters, []))
    self.check = check
  }

  /// The parameters with which the next server starts.
  package var current: [String: String] { state.withLock { $0.parameters } }
  /// The parameters that wait for a restart, by the name of the instance.
  package var pendingRestart: [String: [String]] {
    var pending: [String: [String]] = [:]
    for (server, entry) in running where !entry.pending.isEmpty {
      pending[server.instance.name] = entry.pending
    }
    return pending
  }
  /// The servers that are running.
  package var servers: [any RunningServer] { running.map(\.server) }
  private var running: [(server: any RunningServer, entry: Entry)] {
    state.withLock { $0.entries }.compactMap { entry in entry.server.flatMap { $0.isRunning ? ($0, entry) : nil } }
  }

  /// Registers a server that has started.
  package func add(_ server: any RunningServer) {
    state.withLock { state in
      state.entries.removeAll { $0.server == nil }
      state.entries.append(Entry(server: server, loaded: server.startParameters))
    }
  }

  /// Sets the parameters for future servers, and reloads each running server whose parameters differ; blocks.
  ///
  /// A server that is still starting is not registered yet, and misses the change. Call this method periodically, so
  /// that a later call reloads that server.
  ///
  /// - Throws: `.refusedParameter`, in which case nothing has changed; or the error of a server that could not be
  ///   reloaded, after the others have been.
  package func set(_ parameters: [String: String]) throws(ServerError) {
    for (name, value) in parameters.sorted(by: { $0.key < $1.key }) { try check(name, value) }
    try reloading.withLock { _ throws(ServerError) in
      state.withLock { $0.parameters = parameters }
      var failure: ServerError?
      for (server, entry) in running where entry.loaded != parameters {
        do throws(ServerError) {
          let pending = try server.reload(parameters: parameters, after: entry.loaded)
          state.withLock { state in
            guard let i = state.entries.firstIndex(where: { $0.server === server }) else { return }
            state.entries[i].loaded = parameters
            state.entries[i].pending = pending
          }
        } catch { if server.isRunning { failure = error } }
      }
      if let failure { throw failure }
    }
  }
}
