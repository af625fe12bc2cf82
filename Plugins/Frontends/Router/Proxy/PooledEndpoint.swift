#if Router
  import BorealisCluster
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisConnectionProxy
  import BorealisCore
  import BorealisEndpointResolver
  import BorealisSystem

  /// A pooler in front of one endpoint, and the private route through which it reaches the endpoint's instances.
  ///
  /// The pooler has one *pool* of server connections for each pair of a database and a role. The route makes new server
  /// connections wait in three cases: while the endpoint has no instance, while the connection limit is reached, and
  /// during a *hold*, which drains the server connections before a planned change such as a failover. A hold does not
  /// use the pooler's own command for pausing, because that could abort one of its logins to a server, after which the
  /// pooler would reject its clients until another login succeeds.
  final class PooledEndpoint: Sendable {
    /// The server connections that no pool gets, so that logins and cancellations never wait.
    private static let spareConnections = 3
    /// The limits that are sent to the pooler.
    private struct Limits: Equatable {
      let poolSize: Int
      /// Whether a server connection is kept for the next transaction instead of being closed.
      let isReusing: Bool
    }
    private struct State: Sendable {
      /// The connection limit of one instance, and the time after which it is queried again.
      var offered: (connections: Int, until: Instant)
      var connectionsMax = 1
      var isHeld = false
      var isRebalancing = false
      var statistics = ProxyStatistics()
      var respondedAt = SystemClock.now
      var sent: Limits?

      var limits: Limits {
        Limits(
          poolSize: max(1, (connectionsMax - PooledEndpoint.spareConnections) / max(1, statistics.activePools)),
          isReusing: !isHeld && !isRebalancing)
      }
    }
    let endpoint: ClusterEndpoint
    let pool: any ConnectionPool
    private let router: EndpointRouter
    private let limitQuery: String
    private let state: Guarded<State>

    /// Starts the route and the pooler, whose connection limit is first computed by `review`.
    init(
      _ endpoint: ClusterEndpoint, of cluster: Cluster, _ proxy: any ConnectionProxy, _ settings: ProxySettings,
      forwardCancel: @escaping @Sendable (UInt64) async -> Void
    )
      async throws(ProxyError)
    {
      let name = "\(endpoint.endpoint)"
      let offered = await cluster.status().instances.map(\.connectionsMax).min() ?? 10
      let router: EndpointRouter
      do throws(RouterError) {
        router = try await .start(cluster, [Route(endpoint, waitMilliseconds: 120_000)], forwarding: .relay)
      } catch { throw ProxyError(.failed, "\(error)") }
      let (host, port) =
        name == "reader" ? (settings.readerHost ?? settings.host, settings.readerPort) : (settings.host, settings.port)
      var start = ProxyStart(
        cluster: cluster.identifier, endpoint: name, settings: settings, host: host, port: port ?? 0,
        server: router.routes[0].address)
      (start.lease, start.hasFreeFiles) = ({ router.lease(revoke: $0) }, { OpenFiles.sufficeToAccept })
      start.forwardCancel = forwardCancel
      do { pool = try await proxy.start(start) } catch {
        await router.stop()
        throw error
      }
      (self.endpoint, self.router, limitQuery) = (endpoint, router, proxy.connectionLimitQuery)
      state = Guarded(State(offered: (offered, .zero)))
    }
    func stop() async {
      await pool.stop()
      await router.stop()
    }

    var isReader: Bool { endpoint.endpoint == .reader }
    var serverConnections: Int { router.statistics.first?.open ?? 0 }
    /// The time since the pooler last responded.
    var silence: Duration { .nanoseconds(SystemClock.now.nanoseconds(since: state.withLock { $0.respondedAt })) }
    func describe(in status: inout ClusterStatus.Proxy) {
      let known = state.withLock { $0 }
      status.pooler = pool.name
      if isReader { status.readerAddress = "\(pool.address)" } else { status.address = "\(pool.address)" }
      status.clients += known.statistics.clients
      status.waitingClients += known.statistics.waitingClients
      status.pinnedClients = (status.pinnedClients ?? 0) + known.statistics.pinnedClients
      let reasons = known.statistics.pinReasons.merging(status.pinReasons ?? [:], uniquingKeysWith: +)
      status.pinReasons = reasons.isEmpty ? nil : reasons
      status.serverConnections += serverConnections
      status.serverConnectionsMax += known.connectionsMax
    }

    /// Gives the pooler its position among those of all hosts, and its part of the connections that may stay idle.
    ///
    /// The reader endpoint keeps none, because its connections must follow the readers that are added and removed.
    func assign(host: Int, of hosts: Int, idlePercent: Int) {
      var share = PoolShare()
      (share.index, share.count) = (2 * (host % hosts) + (isReader ? 1 : 0), 2 * hosts)
      share.idleConnections = isReader ? 0 : state.withLock { $0.offered.connections } * idlePercent / 100 / hosts
      (pool as? any CooperatingPool)?.assign(share)
    }
    /// Reads the pooler's statistics, and divides the fraction `share` of the instances' connections among its pools.
    func review(share: Double) async throws(ProxyError) {
      let statistics = try await pool.statistics()
      askForLimit()
      let instances = Double(max(1, endpoint.targets.count))
      let relay = router.statistics.first ?? RouteStatistics()
      let isStarved = state.withLock { state in
        (state.statistics, state.respondedAt, state.sent) = (statistics, SystemClock.now, nil)
        state.connectionsMax = max(2, Int(Double(state.offered.connections) * instances * share))
        // If new server connections wait at the limit, the pooler briefly closes connections after their transactions.
        // Busy pools would otherwise never close a connection, and a pool that has just become active would get none.
        state.isRebalancing = !state.isHeld && relay.waiting > 0 && relay.open >= state.connectionsMax
        return state.isRebalancing
      }
      defer { state.withLock { $0.isRebalancing = false } }
      try await sendLimits()
      guard isStarved else { return }
      try? await Task.sleep(for: .milliseconds(50))
      state.withLock { $0.isRebalancing = false }
      try await sendLimits()
    }
    /// Asks an instance for its connection limit.
    ///
    /// The query runs only while the pooler has server connections, because it would keep an idle cluster from pausing.
    private func askForLimit() {
      let isDue = state.withLock { [isUsed = serverConnections > 0] state in
        guard isUsed, !state.isHeld, SystemClock.now >= state.offered.until else { return false }
        state.offered.until = SystemClock.now.advanced(byMilliseconds: 30_000)
        return true
      }
      guard isDue else { return }
      Task { [endpoint, limitQuery, state] in
        guard let connection = try? await endpoint.connect() else { return }
        defer { connection.close() }
        let row = try? await connection.rows(limitQuery, parameters: [SQLValue]()).first
        if let limit = try? row?.get(0, as: Int.self) { state.withLock { $0.offered.connections = limit } }
      }
    }

    /// Begins or ends a hold, during which the pooler closes each server connection after its transaction.
    ///
    /// `isHeld` returns whether a hold should be in effect now. It is called under the lock, so that with concurrent
    /// calls an older result never replaces a newer one.
    func update(isHeld: () -> Bool) async {
      let isChanged = state.withLock { state in
        guard state.isHeld != isHeld() else { return false }
        // After the hold, the endpoint may route to an instance with another connection limit, so query the limit
        // again.
        (state.isHeld, state.offered.until) = (!state.isHeld, .zero)
        return true
      }
      guard isChanged else { return }
      // After a failure, the next review sends the limits again.
      _ = await withTimeout(milliseconds: 1000) { [self] in try? await sendLimits() }
    }
    /// Sends the limits to the pooler, and repeats that if they change meanwhile, so that it ends up with the newest.
    private func sendLimits() async throws(ProxyError) {
      while true {
        let limits = state.withLock { state -> Limits? in
          router.limit(connections: state.isHeld ? 0 : state.connectionsMax)
          guard state.sent != state.limits else { return nil }
          state.sent = nil
          return state.limits
        }
        guard let limits else { return }
        try await pool.limit(serverConnections: limits.poolSize, reusing: limits.isReusing)
        state.withLock { $0.sent = limits }
      }
    }
  }
#endif
