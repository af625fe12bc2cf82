#if Router
  public import BorealisCluster
  public import BorealisComputeEngine

  /// An endpoint and the address on which the router exposes it.
  public struct Route: Sendable {
    /// The endpoint that connections are routed to.
    public let endpoint: ClusterEndpoint
    /// The address to listen on.
    public let host: String
    /// The port to listen on, or 0 for any free port.
    public let port: UInt16
    /// The time in milliseconds that a client waits for an instance before it is refused.
    ///
    /// The time that a paused cluster takes to resume does not count.
    public let waitMilliseconds: UInt64
    /// How a client is told that it is refused, or nil to close its connection without a message.
    package var refusal: Refusal?
    /// Returns nil if a client's IP address is allowed, and otherwise the way in which the client is refused.
    package var admission: (@Sendable (_ address: String) -> Refusal?)?

    /// Creates a route, which by default listens on a free port of the loopback address.
    public init(
      _ endpoint: ClusterEndpoint, host: String = "127.0.0.1", port: UInt16 = 0, waitMilliseconds: UInt64 = 10_000
    ) {
      self.endpoint = endpoint
      self.host = host
      self.port = port
      self.waitMilliseconds = waitMilliseconds
    }
    /// The address that clients connect to.
    public var address: EngineAddress { EngineAddress(host: host, port: port) }
    var isOnLoopback: Bool { host.hasPrefix("127.") || host == "::1" || host == "localhost" }
    func opened(at port: Int) -> Route { copy(endpoint, port: UInt16(clamping: port)) }
    func routed(to endpoint: ClusterEndpoint) -> Route { copy(endpoint, port: port) }
    private func copy(_ endpoint: ClusterEndpoint, port: UInt16) -> Route {
      var route = Route(endpoint, host: host, port: port, waitMilliseconds: waitMilliseconds)
      (route.refusal, route.admission) = (refusal, admission)
      return route
    }
  }

  /// The method by which connections are forwarded to instances.
  public enum Forwarding: String, Hashable, Sendable, CaseIterable {
    /// This process relays the data, which works on every platform.
    case relay
    /// The kernel hands each new connection directly to the instance, with no further overhead.
    ///
    /// This requires Linux 5.12 or later, root privileges, and servers on this machine.
    case kernel
    /// The kernel forwards connections if it can, and the relay does otherwise.
    case automatic
  }

  /// The relay's counters for one route.
  public struct RouteStatistics: Hashable, Sendable {
    /// The number of connections accepted.
    public var accepted: UInt64 = 0
    /// The number of connections that are currently open.
    public var open = 0
    /// The number of clients that are currently waiting for an instance.
    public var waiting = 0
    /// The number of clients that were refused, because no instance was available or their address is not allowed.
    public var refused: UInt64 = 0
    /// The number of connections closed because their instance failed or changed its role.
    public var cut: UInt64 = 0
    /// The number of times that accepting or forwarding failed for lack of a local resource, such as file descriptors.
    public var failed: UInt64 = 0
    /// The number of bytes relayed from clients to servers.
    public var bytesToServers: UInt64 = 0
    /// The number of bytes relayed from servers to clients.
    public var bytesToClients: UInt64 = 0
    /// Creates statistics with all counters at zero.
    public init() {}
  }

  /// An error from exposing an endpoint or serving a client.
  public struct RouterError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kinds of failure.
    public enum Code: String, Hashable, Sendable {
      /// The address is in use or is not local.
      case cannotListen
      /// A connection cannot be accepted, so clients wait.
      case cannotAccept
      /// A connection to a server failed for lack of a local resource.
      case cannotConnect
      /// Kernel forwarding is not available.
      case cannotForward
      /// The address is on a network, and the servers would accept its clients without TLS.
      case unencrypted
      /// The router was stopped.
      case stopped
    }
    /// The kind of failure.
    public let code: Code
    /// The endpoint's address or, for `cannotConnect`, the server's address.
    public let address: String
    /// The underlying system error.
    public let detail: String
    init(_ code: Code, _ address: String, _ detail: String) {
      self.code = code
      self.address = address
      self.detail = detail
    }
    /// A one-line message with the cause and the recommended action.
    public var description: String {
      switch code {
      case .cannotListen: "router: cannot listen on \(address): \(detail); choose another port"
      case .cannotAccept:
        "router: cannot accept connections on \(address), so clients must wait: \(detail); each connection "
          + "uses two file descriptors, so raise `ulimit -n`"
      case .cannotConnect:
        "router: cannot connect to \(address): \(detail); each connection uses two file descriptors, so "
          + "raise `ulimit -n`"
      case .cannotForward: "router: kernel forwarding is not available: \(detail); use the relay instead"
      case .unencrypted:
        "router: cannot open \(address), because the servers would take its clients for local ones and accept them "
          + "without TLS; set `encryptsLocally` in the engine's options"
      case .stopped: "router: cannot open \(address) because the router has stopped"
      }
    }
  }
#else
  /// A placeholder for the type that the package trait `Router` enables.
  @available(*, unavailable, message: "add traits: [\"Router\"] to the .package line of borealis")
  public enum Route {}
#endif
