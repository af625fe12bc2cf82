#if Router
  public import BorealisCluster
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisConnectionProxy
  import BorealisEndpointResolver
  import BorealisKeepalive
  import BorealisSystem
  import NIOCore
  import NIOPosix
  import Synchronization

  /// A TCP router that exposes a cluster's endpoints as addresses for any client.
  ///
  ///     let router = try await EndpointRouter.start(
  ///       cluster, [Route(cluster.writer, port: 5432), Route(cluster.reader, port: 5433)])
  ///     print(router.routes[0].address)    // psql -h 127.0.0.1 -p 5432
  ///
  /// Each connection is routed independently and stays with its instance. While no instance is eligible, as during a
  /// failover, a new connection waits for up to `Route.waitMilliseconds`. When an instance fails or changes its role,
  /// its connections are closed even if it is still running, so that no client keeps using a replaced writer or writes
  /// to a reader. As with any lost connection, the client does not learn the outcome of work in progress. On a host
  /// that is cut off from its cluster, a route without an instance closes its port until the host is connected again.
  public final class EndpointRouter: Sendable {
    private let table: RouteTable
    private let group: MultiThreadedEventLoopGroup
    private let watch: Task<Void, Never>
    private let limits: RouterLimits
    private let onError: @Sendable (RouterError) -> Void
    private let engine: (any KeepaliveSource)?
    private let kernel: KernelForwarding?
    private let routesChanged: AsyncStream<Void>.Continuation

    private init(
      _ cluster: Cluster, threads: Int, limits: RouterLimits, _ kernel: KernelForwarding?,
      onError: @escaping @Sendable (RouterError) -> Void
    ) {
      self.kernel = kernel
      engine = cluster.configuration.engine?.unwrapped(as: (any KeepaliveSource).self)
      let table = RouteTable()
      self.table = table
      self.limits = limits
      self.onError = onError
      let loops = MultiThreadedEventLoopGroup(numberOfThreads: max(1, threads))
      group = loops
      let (changes, changed) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
      routesChanged = changed
      // Subscribing before any client can connect ensures that no event is missed.
      let events = cluster.events
      cluster.whenTargetsAreRemoved { [weak table, weak kernel] in
        for relay in table?.relays ?? [] { relay.follow() }
        changed.yield()
        await table?.updateForwarding(in: kernel, onError)
      }
      watch = Task {
        await withDiscardingTaskGroup { group in
          group.addTask { await Self.monitorKernel(kernel, table, cluster, onError) }
          group.addTask {
            for await _ in changes {
              while await !Self.updateListeners(table, on: loops, limits, onError) {
                guard (try? await Task.sleep(for: .seconds(1))) != nil else { return }
              }
            }
          }
          for await event in events {
            // Volume events and capacity changes do not affect routing.
            if case .volume = event.kind { continue }
            if case .capacityChanged = event.kind { continue }
            // The cluster updates its endpoints before it publishes an event, so the relays see the new instances.
            for relay in table.relays { relay.follow() }
            changed.yield()
            table.forgetClosed()
            await table.updateForwarding(in: kernel, onError)
          }
          group.cancelAll()
        }
        for relay in table.relays { relay.end() }
      }
    }
    deinit { watch.cancel() }
    /// Retries failed terminations of kernel-forwarded connections whose instance has failed or changed its role.
    ///
    /// Cluster events also cause a retry, but the next event may be hours away, so this task checks every second. It
    /// also reports new kernel-forwarded clients to the cluster. Otherwise, a serverless cluster would miss clients
    /// that connect and disconnect between two health checks, and would pause although it is in use.
    private static func monitorKernel(
      _ kernel: KernelForwarding?, _ table: RouteTable, _ cluster: Cluster, _ onError: @Sendable (RouterError) -> Void
    ) async {
      guard let kernel else { return }
      var lastCount: UInt64 = 0
      while (try? await Task.sleep(for: .seconds(1))) != nil {
        let now = await onThread { table.open.reduce(0) { $0 + kernel.count(of: $1.relay.route.address) } }
        if now > lastCount { cluster.noteClient() }
        lastCount = now
        if kernel.hasStale.load(ordering: .relaxed) { await table.updateForwarding(in: kernel, onError) }
      }
    }

    /// The default number of event loops: half of the CPU cores, and at least one.
    ///
    /// More loops take CPU time from clients and servers, and forward fewer messages per wake-up.
    public static var defaultThreads: Int { max(1, System.coreCount / 2) }

    /// Opens the routes and returns when clients can connect.
    ///
    /// - Parameters:
    ///   - cluster: The cluster whose endpoints are exposed.
    ///   - routes: The endpoints and their listening addresses.
    ///   - threads: The number of event loops of the relay.
    ///   - forwarding: How connections are forwarded. With kernel forwarding, the relay still handles clients for which
    ///     no instance is currently available.
    ///   - onTrouble: Called when file descriptors run out (at most once per second for each route), when kernel
    ///     forwarding fails and the relay takes over, and when a closed port cannot be opened again.
    /// - Throws: `.cannotListen` with the address, or `.cannotForward` if kernel forwarding was requested but is
    ///   unavailable. No route remains open after an error.
    public static func start(
      _ cluster: Cluster, _ routes: [Route], threads: Int = defaultThreads, forwarding: Forwarding = .automatic,
      onTrouble: @escaping @Sendable (RouterError) -> Void = { _ in }
    ) async throws(RouterError) -> EndpointRouter {
      try await start(
        cluster, routes, threads: threads, forwarding: forwarding, limits: RouterLimits(), onError: onTrouble)
    }
    static func start(
      _ cluster: Cluster, _ routes: [Route], threads: Int = defaultThreads, forwarding: Forwarding = .automatic,
      limits: RouterLimits, onError: @escaping @Sendable (RouterError) -> Void = { _ in }
    ) async throws(RouterError) -> EndpointRouter {
      var kernel: KernelForwarding?
      if forwarding != .relay {
        let usesRoundRobin = cluster.configuration.balancing is RoundRobinResolver
        let made: Result<KernelForwarding, RouterError> = await onThread {
          do throws(RouterError) {
            return .success(
              try KernelForwarding(
                usesRoundRobin: usesRoundRobin, duplicate: limits.duplicate, terminate: limits.terminate))
          } catch {
            return .failure(error)
          }
        }
        // In automatic mode, the relay handles all clients if kernel forwarding is unavailable.
        kernel = forwarding == .kernel ? try made.get() : try? made.get()
      }
      let router = EndpointRouter(cluster, threads: threads, limits: limits, kernel, onError: onError)
      do throws(RouterError) { for route in routes { try await router.open(route) } } catch {
        await router.stop()
        throw error
      }
      return router
    }

    /// The open routes in the order in which they were opened, with their assigned ports.
    public var routes: [Route] { table.open.map(\.relay.route) }
    /// Returns the number of a route's connections that the kernel forwarded.
    ///
    /// `statistics` counts the others.
    public func forwarded(_ route: Route) async -> UInt64 {
      await onThread { [kernel] in kernel?.count(of: route.address) ?? 0 }
    }
    /// The relay's counters for each route, in the order of `routes`.
    public var statistics: [RouteStatistics] { table.open.map(\.relay.statistics) }
    /// Returns the accepted and currently open connections of each route, for both kinds of forwarding.
    ///
    /// `open` is nil with kernel forwarding, because the kernel does not report it.
    public func connections() async -> [(route: Route, accepted: UInt64, open: Int?)] {
      var all: [(route: Route, accepted: UInt64, open: Int?)] = []
      for relay in table.open.map(\.relay) {
        let (route, relayed) = (relay.route, relay.statistics)
        let accepted = await relayed.accepted + forwarded(route)
        all.append((route, accepted, kernel == nil ? relayed.open : nil))
      }
      return all
    }

    /// Opens an additional route, and returns it with its assigned port when clients can connect.
    ///
    /// - Throws: `.cannotListen` if the address is unavailable, `.unencrypted` if clients on a network would need no
    ///   TLS, or `.stopped` if the router has stopped.
    @discardableResult
    public func open(_ route: Route) async throws(RouterError) -> Route {
      // The routes of a cluster directory have a `refusal`, and it decides itself which clients need TLS.
      if !route.isOnLoopback, route.refusal == nil, (engine as? any EncryptingEngine)?.exemptsLocalClients == true {
        throw RouterError(.unencrypted, "\(route.address)", "")
      }
      let relay = RouteRelay(route, limits, engine, onError: onError)
      // The relay is registered before it listens, so that a role change also closes its earliest connections.
      guard table.add(relay) else { throw RouterError(.stopped, "\(route.host):\(route.port)", "") }
      do {
        let listener = try await Self.listen(for: relay, on: group, limits)
        let opened = route.opened(at: listener.localAddress?.port ?? Int(route.port))
        guard table.setListener(relay, listener, opened) else {
          try? await listener.close()
          throw RouterError(.stopped, "\(route.host):\(route.port)", "")
        }
        await table.updateForwarding(in: kernel, onError)
        if route.endpoint.refusesClients { routesChanged.yield() }
        return opened
      } catch {
        table.remove(relay)
        throw error as? RouterError ?? RouterError(.cannotListen, "\(route.host):\(route.port)", "\(error)")
      }
    }
    private static func listen(for relay: RouteRelay, on group: MultiThreadedEventLoopGroup, _ limits: RouterLimits)
      async throws -> any Channel
    {
      var bootstrap = ServerBootstrap.relaying(on: group)
        .serverChannelInitializer { listener in
          listener.eventLoop.makeCompletedFuture {
            try listener.pipeline.syncOperations.addHandler(AcceptThrottle(relay))
          }
        }
        .childChannelInitializer { client in relay.accept(client) }
      if let bytes = limits.sendBufferBytes {
        bootstrap = bootstrap.childChannelOption(.socketOption(.so_sndbuf), value: bytes)
      }
      return try await bootstrap.bind(host: relay.route.host, port: Int(relay.route.port)).get()
    }
    /// Closes the ports of endpoints that refuse clients, and reopens the other ports.
    ///
    /// An endpoint refuses clients while its host is cut off and has no instance for it. A closed port makes client
    /// libraries and load balancers try their next host. Accepting a connection and then closing it would not have that
    /// effect on libpq. The result is false if a port could not be reopened.
    private static func updateListeners(
      _ table: RouteTable, on group: MultiThreadedEventLoopGroup, _ limits: RouterLimits,
      _ onError: @Sendable (RouterError) -> Void
    ) async -> Bool {
      var isComplete = true
      for entry in table.open {
        let route = entry.relay.route
        if route.endpoint.refusesClients {
          try? await entry.listener?.close()
        } else if entry.listener?.isActive == false {
          do {
            let listener = try await listen(for: entry.relay, on: group, limits)
            if !table.setListener(entry.relay, listener, entry.relay.route) { try? await listener.close() }
          } catch {
            onError(RouterError(.cannotListen, "\(route.address)", "\(error)"))
            isComplete = false
          }
        }
      }
      return isComplete
    }
    /// Replaces the endpoint of every open route whose endpoint has the same name as `endpoint`.
    ///
    /// Open connections are not affected.
    public func change(_ endpoint: ClusterEndpoint) async {
      for entry in table.open where "\(entry.relay.route.endpoint.endpoint)" == "\(endpoint.endpoint)" {
        entry.relay.setEndpoint(endpoint)
      }
      await table.updateForwarding(in: kernel, onError)
    }
    /// Sets the number of open connections per route at which new clients must wait.
    func limit(connections: Int) { for relay in table.relays { relay.limit(connections: connections) } }
    /// Chooses an instance to which a pooler then connects directly instead of through the relay.
    ///
    /// Only the first route is considered, because a pooler has a router of its own with just one route.
    func lease(revoke: @escaping @Sendable () -> Void) -> ServerLease? { table.relays.first?.lease(revoke: revoke) }
    /// Closes the route of the named endpoint.
    ///
    /// Open connections remain until their instance fails or changes its role.
    public func close(_ name: String) async {
      for entry in table.open where "\(entry.relay.route.endpoint.endpoint)" == name {
        table.close(entry.relay)
        try? await entry.listener?.close()
      }
      await table.updateForwarding(in: kernel, onError)
    }

    /// Closes all routes and their connections.
    public func stop() async {
      watch.cancel()
      let (listeners, relays) = table.end()
      // The task `watch` may be opening a port, so it must finish before the event loops shut down.
      await watch.value
      for listener in listeners { try? await listener.close() }
      for relay in relays { relay.end() }
      await onThread { [kernel, onError] in
        do throws(RouterError) { try kernel?.end() } catch { onError(error) }
      }
      try? await group.shutdownGracefully()
    }
  }

  /// Router settings and system operations that tests can override.
  struct RouterLimits: Sendable {
    /// The inactivity timeout of a connection whose server has finished sending, or of which one side is closed.
    var linger = TimeAmount.seconds(60)
    /// The size of each socket's send buffer, or nil for the kernel's default.
    var sendBufferBytes: SocketOptionValue?
    /// Obtains a server's listening socket for kernel forwarding.
    var duplicate: DuplicateSocket = { (socket) throws(RouterError) in try socket.open() }
    /// Terminates kernel-forwarded connections.
    var terminate: TerminateConnections = KernelForwarding.kill
  }

  /// The routes of a router: those that are open, and those whose connections have not all ended.
  private final class RouteTable: Sendable {
    struct Entry: Sendable {
      let relay: RouteRelay
      /// The listening channel, or nil until the route has been bound.
      var listener: (any Channel)?
      var isClosed = false
    }
    private struct State: Sendable {
      var entries: [Entry] = []
      var isStopped = false
    }
    private let state = Mutex(State())

    var relays: [RouteRelay] { state.withLock { $0.entries.map(\.relay) } }
    var open: [Entry] { state.withLock { $0.entries.filter { $0.listener != nil && !$0.isClosed } } }

    /// Updates kernel forwarding to the current instances of the open routes.
    func updateForwarding(in kernel: KernelForwarding?, _ onError: @Sendable (RouterError) -> Void) async {
      guard let kernel else { return }
      let lastError: RouterError? = await onThread { [self] in
        do throws(RouterError) { try kernel.follow { open.map(\.relay.route) } } catch { return error }
        return nil
      }
      if let lastError { onError(lastError) }
    }
    func add(_ relay: RouteRelay) -> Bool {
      state.withLock { state in
        if !state.isStopped { state.entries.append(Entry(relay: relay)) }
        return !state.isStopped
      }
    }
    func setListener(_ relay: RouteRelay, _ listener: any Channel, _ route: Route) -> Bool {
      relay.didOpen(as: route)
      return state.withLock { state in
        guard !state.isStopped, let i = state.entries.firstIndex(where: { $0.relay === relay && !$0.isClosed }) else {
          return false
        }
        state.entries[i].listener = listener
        return true
      }
    }
    func remove(_ relay: RouteRelay) { state.withLock { $0.entries.removeAll { $0.relay === relay } } }
    func close(_ relay: RouteRelay) {
      state.withLock { state in
        for i in state.entries.indices where state.entries[i].relay === relay { state.entries[i].isClosed = true }
      }
    }
    func forgetClosed() {
      state.withLock { $0.entries.removeAll { $0.isClosed && $0.relay.isIdle } }
    }
    func end() -> ([any Channel], [RouteRelay]) {
      state.withLock { state in
        defer { (state.entries, state.isStopped) = ([], true) }
        return (state.entries.compactMap(\.listener), state.entries.map(\.relay))
      }
    }
  }

  /// Reports why clients cannot be accepted, and pauses the listener for a second at a time until it can accept them.
  ///
  /// NIO's `AcceptBackoffHandler` cannot be used, because it only suppresses new read requests. The listener already
  /// has a pending read request, so it would call accept(2) in a busy loop.
  private final class AcceptThrottle: ChannelInboundHandler {
    typealias InboundIn = any Channel
    private static let pause = TimeAmount.seconds(1)
    private let relay: RouteRelay
    init(_ relay: RouteRelay) { self.relay = relay }
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      context.fireChannelRead(data)
      if !OpenFiles.sufficeToAccept { suspend(context.channel, OpenFiles.none) }
    }
    func errorCaught(context: ChannelHandlerContext, error: any Error) {
      guard let error = error as? IOError else { return context.fireErrorCaught(error) }
      suspend(context.channel, error)
    }
    private func suspend(_ listener: any Channel, _ error: IOError) {
      // One read can accept several clients, so the listener may already be paused.
      guard let options = listener.syncOptions, (try? options.getOption(.autoRead)) == true else { return }
      relay.note(.cannotAccept, error)
      try? options.setOption(.autoRead, value: false)
      AcceptThrottle.scheduleResume(listener, relay)
    }
    private static func scheduleResume(_ listener: any Channel, _ relay: RouteRelay) {
      listener.eventLoop.scheduleTask(in: pause) {
        guard !OpenFiles.sufficeToAccept else {
          _ = listener.setOption(.autoRead, value: true)
          return
        }
        relay.note(.cannotAccept, OpenFiles.none)
        if listener.isActive { AcceptThrottle.scheduleResume(listener, relay) }
      }
    }
  }
#else
  /// A placeholder for the type that the package trait `Router` enables.
  @available(*, unavailable, message: "add traits: [\"Router\"] to the .package line of borealis")
  public enum EndpointRouter {}
#endif
