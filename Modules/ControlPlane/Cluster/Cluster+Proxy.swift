import BorealisCapacityScaler
import BorealisClusterModel
public import BorealisComputeEngine
import BorealisCore
import BorealisSystem

/// The connection proxy of a running cluster.
package protocol ProxyFrontend: AnyObject, Sendable {
  /// Makes new transactions wait, and returns when the pools have closed their server connections or a timeout expires.
  ///
  /// With `readersOnly`, this affects only the clients of the address that routes to the readers.
  ///
  /// - Returns: The identifier to pass to `release`, which lets the waiting transactions continue.
  func hold(readersOnly: Bool) async -> String
  func release(_ hold: String) async
  func stop() async
  var status: ClusterStatus.Proxy? { get }
}

/// Starts the proxy of a configuration once its cluster runs.
package struct ProxyStarter: Sendable {
  /// Starts the proxy.
  ///
  /// `hasWriter` is false for a host or a Region, which starts without a writer and may not have the secrets yet.
  package typealias Start = @Sendable (Cluster, _ hasWriter: Bool) async throws(ClusterError) -> Void
  let start: Start
  /// The part of the `ClusterConfiguration` that describes the proxy.
  package let part: any ClusterPart

  package init(_ part: any ClusterPart, _ start: @escaping Start) {
    self.part = part
    self.start = start
  }
}

extension ClusterStatus {
  /// The connection proxy of one host.
  public struct Proxy: Sendable, Codable, Hashable {
    /// The name and the version of the pooler; nil if it has not started.
    public var pooler: String?
    /// The pooling mode, which decides when a client gives up its server connection.
    ///
    /// With `session`, it does so when it disconnects, and with `transaction`, after each transaction unless it is
    /// pinned. `shared` is like `transaction`, but allows a pooler plugin not to pin clients.
    public var mode: String
    /// The database roles whose clients keep one server connection for their whole session.
    public var sessionRoles: [String] = []
    /// The `host:port` address that routes to the writer; nil if the pooler has not started.
    public var address: String?
    /// The `host:port` address that routes to the readers; nil if there is none.
    public var readerAddress: String?
    /// The number of connected clients.
    public var clients = 0
    /// The number of clients that are waiting for a server connection.
    public var waitingClients = 0
    /// The number of clients that keep a server connection because of their session state or their role.
    public var pinnedClients: Int?
    /// The number of pinned clients for each reason, of which a client can have several; nil if none is known.
    public var pinReasons: [String: Int]?
    /// The number of open server connections.
    public var serverConnections = 0
    /// The maximum number of server connections.
    public var serverConnectionsMax = 0
    /// Descriptions of the session state, such as settings, that was lost in the last hour, by database role.
    ///
    /// Only a pooler plugin that does not pin clients loses such state.
    public var discardedState: [String: String] = [:]
    /// Why the proxy does not work; nil if it has responded recently.
    public var problem: String?

    package init(mode: String) { self.mode = mode }
  }
}

extension Cluster {
  /// The address of the connection proxy that routes to the writer, or nil if the cluster has no running proxy.
  public nonisolated var proxyAddress: EngineAddress? { directory.address(of: Self.proxyName(for: "cluster")) }
  /// The address of the connection proxy that routes to the readers, or nil if there is none.
  public nonisolated var readerProxyAddress: EngineAddress? { directory.address(of: Self.proxyName(for: "reader")) }
  /// Returns the name under which the address of an endpoint's proxy is stored among the addresses of endpoints.
  ///
  /// The name contains spaces, so no endpoint can have it.
  package static func proxyName(for endpoint: String) -> String { "proxy of " + endpoint }
  /// Whether no instance of this process rules out a pause, which idle server connections would delay.
  package var mayPause: Bool { members.allSatisfy { $0.scaler.bounds.lowerBound.memory.value == 0 } }
  package nonisolated var computeEngine: any ComputeEngine { engine }
  package nonisolated func setProxy(_ new: (any ProxyFrontend)?) { proxy.withLock { $0 = new } }

  /// Makes the proxy's clients wait between transactions while `body` runs, because `body` closes server connections.
  package nonisolated func holdingClients<T, Failure>(
    readersOnly: Bool = false, _ body: () async throws(Failure) -> T
  ) async throws(Failure) -> T {
    guard let proxy = proxy.withLock({ $0 }) else { return try await body() }
    let hold = await proxy.hold(readersOnly: readersOnly)
    let result: Result<T, Failure>
    do { result = .success(try await body()) } catch { result = .failure(error) }
    await proxy.release(hold)
    return try result.get()
  }
}
