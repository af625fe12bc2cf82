import BorealisClusterModel
import BorealisComputeEngine
import BorealisSystem

/// The user's parameters for the servers of an engine, which can change while the servers run.
package final class LiveParameters: Sendable {
  private struct Entry: Sendable {
    weak var server: PostgreSQLServer?
    /// The user's parameters in the server's configuration file.
    var loaded: [String: String]
    /// The parameters whose new values need a restart.
    var pending: [String] = []
  }
  private let state: Guarded<(parameters: [String: String], entries: [Entry])>
  /// Held during a reload, so that a configuration file has one writer at a time.
  private let reloading = Guarded(())

  init(_ parameters: [String: String]) { state = Guarded((parameters, [])) }

  /// The parameters with which the next server starts.
  package var current: [String: String] { state.withLock { $0.parameters } }
  /// The parameters that wait for a restart, by the name of the instance.
  package var pendingRestart: [String: [String]] {
    var pending: [String: [String]] = [:]
    for (server, entry) in running where !entry.pending.isEmpty {
      pending[server.configuration.instance.name] = entry.pending
    }
    return pending
  }
  /// The servers that are running.
  var servers: [PostgreSQLServer] { running.map(\.server) }
  private var running: [(server: PostgreSQLServer, entry: Entry)] {
    state.withLock { $0.entries }.compactMap { entry in entry.server.flatMap { $0.isRunning ? ($0, entry) : nil } }
  }

  /// Registers a server that has started.
  func add(_ server: PostgreSQLServer) {
    state.withLock { state in
      state.entries.removeAll { $0.server == nil }
      state.entries.append(Entry(server: server, loaded: server.configuration.parameters))
    }
  }

  /// Sets the parameters for future servers, and reloads the running servers that have other ones; blocks.
  ///
  /// Call it repeatedly: a server that was starting during an earlier call is reloaded by a later one.
  ///
  /// - Throws: `.refusedParameter`, in which case nothing has changed; or the error of a server that could not be
  ///   reloaded, after the others have been.
  package func set(_ parameters: [String: String]) throws(PostgreSQLError) {
    for (name, value) in parameters.sorted(by: { $0.key < $1.key }) { try ServerParameter.check(name, value) }
    try reloading.withLock { _ throws(PostgreSQLError) in
      state.withLock { $0.parameters = parameters }
      var failure: PostgreSQLError?
      for (server, entry) in running where entry.loaded != parameters {
        do throws(PostgreSQLError) {
          let pending = try Self.reload(server, with: parameters)
          state.withLock { state in
            guard let i = state.entries.firstIndex(where: { $0.server === server }) else { return }
            (state.entries[i].loaded, state.entries[i].pending) = (parameters, pending)
          }
        } catch { if server.isRunning { failure = error } }
      }
      if let failure { throw failure }
    }
  }

  /// Reloads a server, and returns the names of the parameters that differ from its start and cannot be reloaded.
  private static func reload(_ server: PostgreSQLServer, with parameters: [String: String]) throws(PostgreSQLError)
    -> [String]
  {
    let requirements = server.configuration.requirements
    let old = requirements.raise(try ServerParameter.table(server.settings, user: server.configuration.parameters))
    let new = requirements.raise(try ServerParameter.table(server.settings, user: parameters))
    var fixed = Set((old + new).filter { $0.place == .commandLine }.map(\.name))
    do throws(SQLError) {
      let session = try PQSession(server.ownTarget(for: .role))
      defer { session.close() }
      for row in try session.query("select lower(name) from pg_settings where context = 'postmaster'", parameters: []) {
        fixed.insert(try row.get(0, as: String.self))
      }
    } catch {
      throw PostgreSQLError(
        .program, "server of \(server.configuration.instance)", "could not be asked for its parameters: \(error)")
    }
    try server.reload(new)
    return fixed.sorted().filter { name in
      old.first { $0.name == name }?.value != new.first { $0.name == name }?.value
    }
  }
}
