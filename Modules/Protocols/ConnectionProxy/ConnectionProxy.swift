public import BorealisComputeEngine

/// A connection pooler that a cluster starts and supervises.
///
/// A *pool* is a running pooler for one endpoint. It connects to one fixed address, behind which the cluster routes
/// each new connection to the right instance and makes it wait while there is none. A pooler therefore need not know
/// which instance is the writer, or handle failovers and pauses. In this file, *role* on its own means a database role.
///
/// ## Contract
///
/// 1. `start` returns when clients can connect, and leaves nothing running if it throws.
/// 2. A client waits, without an error, for at least two minutes while a new server connection gets no response.
/// 3. A statement that has been sent to a server is never sent again.
/// 4. A server connection is closed after a few seconds without use, so that an idle cluster can pause.
/// 5. No method blocks its thread, and `stop` makes all calls in progress return.
public protocol ConnectionProxy: Sendable {
  /// The query that returns the number of connections that a server offers to clients.
  var connectionLimitQuery: String { get }
  /// Starts a pool.
  func start(_ start: ProxyStart) async throws(ProxyError) -> any ConnectionPool
  /// Parses a server log line which reports that a client has lost session state, or returns nil for other lines.
  ///
  /// A client loses state if a pooler resets a server connection in order to give it to another client.
  func discardedState(in line: String) -> (role: String, state: String)?
}

extension ConnectionProxy {
  /// Returns nil, as suits a pooler that discards no state.
  public func discardedState(in line: String) -> (role: String, state: String)? { nil }
}

/// Permits a pooler that runs in the cluster's process to open one direct connection to an instance.
package struct ServerLease: Sendable {
  package let address: EngineAddress
  /// Returns whether statements must wait, because the instance may no longer be the writer.
  package let isHeld: @Sendable () -> Bool
  /// Reports that the connection has been closed.
  package let release: @Sendable () -> Void

  package init(
    _ address: EngineAddress, isHeld: @escaping @Sendable () -> Bool, release: @escaping @Sendable () -> Void
  ) {
    (self.address, self.isHeld, self.release) = (address, isHeld, release)
  }
}

/// An engine that has a pooler.
package protocol PoolingEngine: ComputeEngine {
  var connectionProxy: any ConnectionProxy { get }
}

/// The addresses and the settings of a new pool.
public struct ProxyStart: Sendable {
  /// The cluster's identifier.
  public let cluster: String
  /// The endpoint that the pool serves: `cluster` for the writer, or `reader`.
  public let endpoint: String
  /// The settings.
  public let settings: ProxySettings
  /// The address on which the pool listens, or nil for the one on which the engine's servers listen.
  public let host: String?
  /// The port on which the pool listens, or 0 for any free port.
  public let port: UInt16
  /// The address to which the pool connects.
  public let server: EngineAddress
  /// Chooses an instance for a direct connection that bypasses `server`, or returns nil if the pooler must retry later.
  ///
  /// `revoke` is called when the connection must be closed, because its instance has failed or has changed between
  /// writer and reader.
  package var lease: @Sendable (_ revoke: @escaping @Sendable () -> Void) -> ServerLease? = { _ in nil }
  /// Returns whether the cluster would still have enough free file descriptors after the pool accepts another client.
  package var hasFreeFiles: @Sendable () -> Bool = { true }
  /// Passes a cancel request to the pools of the other hosts, and returns when they have handled it.
  package var forwardCancel: @Sendable (_ key: UInt64) async -> Void = { _ in }

  package init(
    cluster: String, endpoint: String, settings: ProxySettings, host: String?, port: UInt16, server: EngineAddress
  ) {
    (self.cluster, self.endpoint, self.settings) = (cluster, endpoint, settings)
    (self.host, self.port, self.server) = (host, port, server)
  }
}

/// A running pooler.
public protocol ConnectionPool: Sendable {
  /// The name and the version of the program.
  var name: String { get }
  /// The address to which clients connect.
  var address: EngineAddress { get }
  /// Applies new settings, together with the engine's current certificates and access rules.
  ///
  /// The settings have the same addresses and pooling mode as those with which the pool was started. The cluster calls
  /// this method every second. Clients stay connected.
  func configure(_ settings: ProxySettings) async throws(ProxyError)
  /// Sets the number of server connections for each pair of a database and a role.
  ///
  /// Unless `reusing`, each server connection is closed as soon as no client uses it. The cluster repeats this call
  /// every second.
  func limit(serverConnections: Int, reusing: Bool) async throws(ProxyError)
  /// Returns the current statistics of the pool.
  func statistics() async throws(ProxyError) -> ProxyStatistics
  /// Closes all connections, and returns when the port is free.
  func stop() async
}

/// One pool's part of what the pools of all hosts and endpoints divide among themselves.
package struct PoolShare: Sendable {
  /// The position of the pool among `count` pools, with which it chooses process IDs that the others do not use.
  package var index = 0
  package var count = 1
  /// The number of server connections that may stay open without use.
  package var idleConnections = 0

  package init() {}
}

/// A pool that works together with those of the cluster's other hosts.
package protocol CooperatingPool: ConnectionPool {
  func assign(_ share: PoolShare)
  /// Cancels the request of the client that has `key`, if there is one, and never calls `ProxyStart.forwardCancel`.
  func cancel(_ key: UInt64) async
}

/// The current client and connection counts of a pool.
public struct ProxyStatistics: Hashable, Sendable {
  /// The number of clients that are connected.
  public var clients = 0
  /// The number of those that are waiting for a server connection.
  public var waitingClients = 0
  /// The number of clients that keep a server connection because of session state or `ProxySettings.sessionRoles`.
  public var pinnedClients = 0
  /// The number of pinned clients for each reason.
  package var pinReasons: [String: Int] = [:]
  /// The number of pairs of a database and a role that have a server connection or are waiting for one.
  public var activePools = 0
  /// The roles for which a server connection is being opened.
  public var connectingRoles: [String] = []
  /// Creates the statistics of a pool without clients.
  public init() {}
}

/// The reason why a proxy cannot start or does not work.
public struct ProxyError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: Hashable, Sendable {
    /// A setting is invalid.
    case invalidSettings
    /// There is no pooler for the engine, or the installed one lacks a feature.
    case notInstalled
    /// The pooler could not be started, or did not respond.
    case failed
    /// The pooler has exited.
    case exited
  }
  /// The kind of failure.
  public let code: Code
  /// What happened and what to do.
  public let description: String

  /// Creates an error.
  public init(_ code: Code, _ description: String) { (self.code, self.description) = (code, description) }
}
