#if Router
  import BorealisCluster
  import BorealisComputeEngine
  import BorealisConnectionProxy
  import BorealisKeepalive
  import BorealisSystem
  import NIOCore
  import NIOPosix
  import Synchronization

  /// Connects the clients of one route to instances, and closes a connection when its instance is no longer current.
  ///
  /// An instance is *current* while it is available in the role that it had when the connection was made.
  final class RouteRelay: Sendable {
    /// The first and the longest delay in milliseconds between attempts to find an instance.
    ///
    /// The delay doubles, because many clients may be waiting. A cluster event triggers an immediate attempt.
    private static let retry = (first: Int64(20), last: Int64(320))
    /// The minimum interval between two error reports.
    private static let reportInterval = TimeAmount.seconds(1)

    /// A client that is not connected to an instance yet.
    private struct PendingClient: Sendable {
      let client: any Channel
      let relay: NIOLoopBound<RelayHandler>
      var deadline: NIODeadline
      let arrivedAt = NIODeadline.now()
      var waitMilliseconds = RouteRelay.retry.first
      var id: ObjectIdentifier { ObjectIdentifier(client) }
    }
    private struct Link: Sendable {
      var target: EndpointTarget
      /// Closes the connection.
      var cut: @Sendable () -> Void
    }
    private struct State: Sendable {
      var route: Route
      var statistics = RouteStatistics()
      /// The open connections, keyed by the client's channel or by the object that `lease` creates.
      var links: [ObjectIdentifier: Link] = [:]
      /// The promises that wake waiting clients, keyed by client channel.
      var waiting: [ObjectIdentifier: EventLoopPromise<Void>] = [:]
      /// Since when the endpoint has had no instance; nil while it has one, or while the cluster resumes from a pause.
      ///
      /// It is tracked only if clients can try other hosts.
      var emptySince: NIODeadline?
      var nextReport = NIODeadline.uptimeNanoseconds(0)
      /// The number of open connections at which new clients must wait.
      var linksMax = Int.max
      /// Whether the relay has stopped and rejects all clients.
      var isStopped = false
    }
    private let state: Mutex<State>
    private let limits: RouterLimits
    private let engine: (any KeepaliveSource)?
    private let onError: @Sendable (RouterError) -> Void
    private let toServers = ByteCounter()
    private let toClients = ByteCounter()

    init(
      _ route: Route, _ limits: RouterLimits, _ engine: (any KeepaliveSource)?,
      onError: @escaping @Sendable (RouterError) -> Void
    ) {
      state = Mutex(State(route: route))
      self.limits = limits
      self.engine = engine
      self.onError = onError
    }

    var route: Route { state.withLock { $0.route } }
    func didOpen(as route: Route) { state.withLock { $0.route = route } }
    func setEndpoint(_ endpoint: ClusterEndpoint) {
      state.withLock { $0.route = $0.route.routed(to: endpoint) }
      wake()
    }
    /// Sets the number of open connections at which new clients must wait, without closing any.
    func limit(connections: Int) {
      if state.withLock({ exchange(&$0.linksMax, with: connections) }) < connections { wake() }
    }
    /// Whether no client is connected or waiting.
    var isIdle: Bool { state.withLock { $0.links.isEmpty && $0.waiting.isEmpty } }
    var statistics: RouteStatistics {
      var all = state.withLock { state in
        var all = state.statistics
        all.open = state.links.count
        all.waiting = state.waiting.count
        return all
      }
      all.bytesToServers = toServers.value
      all.bytesToClients = toClients.value
      return all
    }

    /// Accepts a client, and defers reading from it until an instance is available.
    func accept(_ client: any Channel) -> EventLoopFuture<Void> {
      state.withLock { $0.statistics.accepted += 1 }
      return client.eventLoop.makeCompletedFuture {
        client.closeWhenPeerVanishes { self.engine?.keepalive ?? .standard }
        let relay = RelayHandler(.client, self.toServers, linger: self.limits.linger)
        // Routing waits for activation, because a channel that is not active yet would be mistaken for a closed one.
        relay.onActive = { relay in
          let wait = Int64(clamping: self.route.waitMilliseconds)
          let pending = PendingClient(
            client: client, relay: NIOLoopBound(relay, eventLoop: client.eventLoop),
            deadline: .now() + .milliseconds(wait))
          guard let refusal = self.route.admission?(client.remoteAddress?.ipAddress ?? "") else {
            return self.find(pending)
          }
          self.refuse(pending, with: refusal)
        }
        try client.pipeline.syncOperations.addHandler(relay)
      }
    }

    /// Chooses an instance to which a pooler connects directly, and counts that connection toward `linksMax`.
    ///
    /// The last free connection is never leased. It is left for the pooler's own queries, for which the pooler connects
    /// to the route's address like any client.
    func lease(revoke: @escaping @Sendable () -> Void) -> ServerLease? {
      final class Holder: Sendable {}
      guard state.withLock({ $0.links.count < $0.linksMax - 1 }) else { return nil }
      let (endpoint, holder) = (route.endpoint, Holder())
      guard let target = endpoint.target(), let address = target.address,
        register(Link(target: target, cut: revoke), of: holder)
      else { return nil }
      return ServerLease(address, isHeld: { endpoint.isHeld(target) }, release: { self.unregister(holder) })
    }

    private func find(_ pending: PendingClient) {
      let client = pending.client
      guard client.isActive else { return }
      if state.withLock({ $0.isStopped }) { return client.close(promise: nil) }
      guard state.withLock({ $0.links.count < $0.linksMax }), let target = route.endpoint.target(),
        let address = target.address
      else { return retryLater(pending) }
      guard OpenFiles.sufficeToConnect else {
        note(.cannotConnect, OpenFiles.none, address)
        return retryLater(pending)
      }
      let other = NIOLoopBound(
        RelayHandler(.server, toClients, linger: limits.linger), eventLoop: client.eventLoop)
      connect(address, for: client, other).whenComplete { result in
        let server: any Channel
        switch result {
        case .success(let made): server = made
        case .failure(let error):
          if let error = error as? IOError, RouteRelay.isResourceError(error) {
            self.note(.cannotConnect, error, address)
          }
          return self.retryLater(pending)
        }
        // Cutting the link closes the server's channel as well as the client's, because the server's channel would
        // otherwise wait forever to flush its output to an unreachable server. The guard below fails if, for example,
        // the client disconnected or the instance changed its role during the connection attempt.
        let link = Link(target: target) { for channel in [client, server] { channel.close(promise: nil) } }
        guard client.isActive, self.register(link, of: client) else {
          server.close(promise: nil)
          return client.isActive ? self.retryLater(pending) : ()
        }
        client.closeFuture.whenComplete { _ in self.unregister(client) }
        pending.relay.value.isHeld = { [endpoint = self.route.endpoint] in endpoint.isHeld(target) }
        pending.relay.value.join(other.value)
      }
    }
    private func connect(
      _ address: EngineAddress, for client: any Channel, _ handler: NIOLoopBound<RelayHandler>
    ) -> EventLoopFuture<any Channel> {
      var bootstrap = ClientBootstrap.relaying(through: handler, on: client.eventLoop).connectTimeout(.seconds(2))
      if let bytes = limits.sendBufferBytes {
        bootstrap = bootstrap.channelOption(.socketOption(.so_sndbuf), value: bytes)
      }
      // A numeric address bypasses the resolver, which would need another thread.
      let host: String = address.host == "localhost" ? "127.0.0.1" : address.host
      if let number = try? SocketAddress(ipAddress: host, port: Int(address.port)) {
        return bootstrap.connect(to: number, for: client)
      }
      return bootstrap.connect(host: address.host, port: Int(address.port))
    }
    private func retryLater(_ pending: PendingClient) {
      var next = pending
      if route.endpoint.isWaking {
        next.deadline = .now() + .milliseconds(max(1000, Int64(clamping: route.waitMilliseconds)))
      }
      guard NIODeadline.now() < next.deadline, !shouldRefuseEarly(pending) else {
        return refuse(pending, with: route.refusal)
      }
      next.waitMilliseconds = min(RouteRelay.retry.last, pending.waitMilliseconds * 2)
      let later = next
      let ready = pending.client.eventLoop.makePromise(of: Void.self)
      let timer = pending.client.eventLoop.scheduleTask(in: .milliseconds(pending.waitMilliseconds)) {
        ready.succeed(())
      }
      let isStopped = state.withLock { state in
        state.waiting[pending.id] = ready
        return state.isStopped
      }
      OpenFiles.waiting.wrappingAdd(1, ordering: .relaxed)
      ready.futureResult.whenComplete { _ in
        OpenFiles.waiting.wrappingSubtract(1, ordering: .relaxed)
        timer.cancel()
        _ = self.state.withLock { $0.waiting.removeValue(forKey: later.id) }
        self.find(later)
      }
      if isStopped { ready.succeed(()) }
    }
    /// Returns whether a client should be refused before its deadline, so that it can try another host.
    ///
    /// That is the case once the endpoint has had no instance for longer than `route.waitMilliseconds`, and this client
    /// has waited for a second.
    private func shouldRefuseEarly(_ pending: PendingClient) -> Bool {
      let (route, now) = (route, NIODeadline.now())
      guard let since = noteEmptiness() else { return false }
      return now > since + .milliseconds(Int64(clamping: route.waitMilliseconds))
        && now > pending.arrivedAt + .seconds(1)
    }
    /// Updates and returns the time since which the endpoint has had no instance, if clients can try other hosts.
    @discardableResult
    private func noteEmptiness() -> NIODeadline? {
      let route = route
      guard route.refusal?.hasOtherHosts == true else { return nil }
      let isEmpty = route.endpoint.targets.isEmpty && !route.endpoint.isWaking
      return state.withLock { state in
        state.emptySince = isEmpty ? state.emptySince ?? .now() : nil
        return state.emptySince
      }
    }
    private func refuse(_ pending: PendingClient, with refusal: Route.Refusal?) {
      state.withLock { $0.statistics.refused += 1 }
      guard let refusal else { return pending.client.close(promise: nil) }
      Task {
        guard let dialogue = await refusal.dialogue() else { return pending.client.close(promise: nil) }
        pending.client.eventLoop.execute { pending.relay.value.refuse(with: dialogue) }
      }
    }
    /// Makes all waiting clients retry immediately.
    private func wake() {
      for ready in state.withLock({ $0.waiting }).values { ready.succeed(()) }
    }

    /// Registers a connection, and returns false if the relay is stopped or full, or the instance is no longer current.
    ///
    /// The instance is checked after the registration. If it were checked first, it could fail or change its role
    /// between the two steps, and `follow()` would miss this connection.
    private func register(_ link: Link, of client: AnyObject) -> Bool {
      let (endpoint, isAdmitted) = state.withLock { state in
        state.links[ObjectIdentifier(client)] = link
        return (state.route.endpoint, !state.isStopped && state.links.count <= state.linksMax)
      }
      if isAdmitted, endpoint.isCurrent(link.target) { return true }
      unregister(client)
      return false
    }
    private func unregister(_ client: AnyObject) {
      let wasFull = state.withLock { state in
        state.links.removeValue(forKey: ObjectIdentifier(client)) != nil && state.links.count + 1 == state.linksMax
      }
      if wasFull { wake() }
    }

    /// Closes the connections whose instance has failed or changed its role, and makes waiting clients retry.
    func follow() {
      let endpoint = route.endpoint
      cut { !endpoint.isCurrent($0) }
      noteEmptiness()
      wake()
    }
    /// Closes all connections, and rejects waiting and future clients.
    func end() {
      state.withLock { $0.isStopped = true }
      cut { _ in true }
      wake()
    }
    private func cut(_ condition: (EndpointTarget) -> Bool) {
      // The condition takes the endpoint's lock. It is evaluated outside the lock of `state`, so that this thread does
      // not hold both locks at once.
      let links = state.withLock { $0.links }
      for (id, link) in links where condition(link.target) {
        let isFound = state.withLock { state in
          guard state.links.removeValue(forKey: id) != nil else { return false }
          state.statistics.cut += 1
          return true
        }
        guard isFound else { continue }
        link.cut()
      }
    }

    // MARK: Error reporting

    /// Returns whether an error indicates a shortage of local resources rather than a problem with the server.
    private static func isResourceError(_ error: IOError) -> Bool {
      [EMFILE, ENFILE, ENOBUFS, ENOMEM, EADDRNOTAVAIL].contains(error.errnoCode)
    }
    /// Counts a failure, and reports at most one per second.
    func note(_ code: RouterError.Code, _ error: IOError, _ server: EngineAddress? = nil) {
      let now = NIODeadline.now()
      let (isDue, address) = state.withLock { state in
        state.statistics.failed += 1
        let isDue = now >= state.nextReport
        if isDue { state.nextReport = now + RouteRelay.reportInterval }
        return (isDue, server ?? state.route.address)
      }
      if isDue { onError(RouterError(code, "\(address)", "\(error)")) }
    }
  }
#endif
