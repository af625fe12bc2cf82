import Borealis
import BorealisSystem

/// The local connection that serves a connection of another host.
///
/// Between the calls of that host's pool, the connection has no state except its setup. It then counts as idle, so it
/// is closed if another caller needs its place, and opened again for the next call.
final class ServedConnection: Sendable {
  typealias Opener = @Sendable () async throws(SQLError) -> any SQLConnection
  private struct State: Sendable {
    var connection: any SQLConnection
    /// The setup, if the connection has adopted that of a pool.
    var setup: SessionSetup?
    var isSuspended: Bool = false
    var isClosed: Bool = false
  }
  /// The time that a call waits for a place while all connections of the instance are in use.
  private static let waitMilliseconds: UInt64 = 10_000

  private let idle: IdleConnections
  private let open: Opener
  private let state: Guarded<State>

  init(_ idle: IdleConnections, open: @escaping Opener) async throws(SQLError) {
    let connection: any SQLConnection = try await open()
    (self.idle, self.open, state) = (idle, open, Guarded(State(connection: connection)))
  }

  var connection: any SQLConnection { state.withLock { $0.connection } }

  /// Applies a setup, and returns whether the connection maintains it.
  func adopt(_ setup: SessionSetup) async throws(SQLError) -> Bool {
    guard try await (connection as? any PreparableConnection)?.adopt(setup) == true else { return false }
    if setup.isPooled { state.withLock { $0.setup = setup } }
    return true
  }
  /// Marks a pooled connection as idle until `resume`.
  func suspend() {
    state.withLock { state in
      guard state.setup != nil, !state.isSuspended, !state.isClosed, state.connection.isUsable else { return }
      state.isSuspended = true
      idle.deposit(state.connection)
    }
  }
  /// Returns the connection to use, and replaces it if it was closed while it was idle.
  func resume() async throws(SQLError) {
    let missing: SessionSetup? = state.withLock { state in
      if state.isSuspended, idle.reclaim(state.connection) { state.isSuspended = false }
      return state.isSuspended ? state.setup : nil
    }
    guard let missing else { return }
    let new: any SQLConnection = try await reopen()
    do throws(SQLError) {
      guard try await (new as? any PreparableConnection)?.adopt(missing) == true else { throw Self.closed }
      try state.withLock { state throws(SQLError) in
        guard !state.isClosed else { throw Self.closed }
        (state.connection, state.isSuspended) = (new, false)
      }
    } catch {
      new.close()
      throw error
    }
  }
  private func reopen() async throws(SQLError) -> any SQLConnection {
    let deadline: Instant = SystemClock.now.advanced(byMilliseconds: Self.waitMilliseconds)
    while true {
      do throws(SQLError) { return try await open() } catch {
        guard error.code == .tooManyConnections, SystemClock.now < deadline, !state.withLock({ $0.isClosed }),
          (try? await Task.sleep(for: .milliseconds(10))) != nil
        else { throw error }
      }
    }
  }
  private static let closed = SQLError(.connectionLost, "the connection was closed")

  func close() {
    let last: any SQLConnection = state.withLock { state in
      state.isClosed = true
      return state.connection
    }
    idle.reclaim(last)
    last.close()
  }
}
