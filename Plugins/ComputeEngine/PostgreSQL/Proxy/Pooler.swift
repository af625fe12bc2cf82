#if Router
  import BorealisComputeEngine
  import BorealisConnectionProxy
  import BorealisCore
  import BorealisCrypto
  import BorealisSystem
  import NIOCore
  import NIOPosix

  /// Decides which client gets which server connection, and when connections are opened and closed.
  ///
  /// The connections are grouped in pools by role, database and startup parameters (`ServerPool`). Before a connection
  /// is taken from a client, a probe (`SessionProbe`) may have to query whether the client has left session state on
  /// it. Changed settings are saved, and are applied to the client's next connection. Other state, such as a temporary
  /// table, pins the client.
  final class Pooler: @unchecked Sendable {
    // @unchecked: all objects of a pooler are used only on its event loop.
    /// The settings that can change while the pooler runs.
    struct Policy: Sendable {
      var settings: ProxySettings
      var clientTLS: TLSStream.Context?
      var serverTLS: TLSStream.Context?
    }
    /// The longest time that a client waits for its login or for a server connection.
    ///
    /// It exceeds the time for which an endpoint waits for an available instance, so the proxy does not give up first.
    private static let waitMilliseconds: UInt64 = 130_000
    /// The idle time after which a connection is probed, and the one after which it is closed.
    ///
    /// The time until closing is shorter than the five seconds for which `DROP DATABASE` waits for other sessions, so
    /// an idle connection does not make that statement fail, unless a client is pinned to it.
    private static let (settleMilliseconds, idleMilliseconds): (UInt64, UInt64) = (50, 3000)
    /// The number of connections that one pool opens at a time.
    private static let openingMax = 4

    let loop: any EventLoop
    let saltKey = Crypto.random(32)
    var policy: Policy
    /// Whether server connections are lent to waiting clients.
    ///
    /// While this is false, those clients keep waiting, and each connection is closed as soon as its current client no
    /// longer needs it.
    var isReusing = true { didSet { if isReusing != oldValue { tick() } } }
    private let engine: PostgreSQLEngine
    private let start: ProxyStart
    private let accounts: ProxyAccounts
    private let thread: NIOThreadPool
    private var clients: [UInt64: PooledClient] = [:]
    private var pools: [ServerPool.Key: ServerPool] = [:]
    private var secrets: [String: RoleSecret] = [:]
    private var servers: [PooledServer] = []
    private var openedCount = 0
    /// The pools in which clients wait.
    private var starved: [ServerPool] = []
    private var (isDispatching, needsDispatch, isTicking) = (false, false, false)

    init(
      _ engine: PostgreSQLEngine, _ start: ProxyStart, _ policy: Policy, _ accounts: ProxyAccounts,
      loop: any EventLoop, thread: NIOThreadPool
    ) {
      (self.engine, self.start, self.policy, self.accounts) = (engine, start, policy, accounts)
      (self.loop, self.thread) = (loop, thread)
    }

    var statistics: ProxyStatistics {
      var statistics = ProxyStatistics()
      statistics.clients = pools.values.reduce(0) { $0 + $1.clientCount }
      statistics.waitingClients = starved.reduce(0) { $0 + $1.waiting.count { !$0.isClosed } }
      statistics.pinnedClients = servers.count { $0.pin != .none && $0.owner != nil }
      statistics.activePools = pools.values.count { !$0.servers.isEmpty || !$0.waiting.isEmpty }
      statistics.connectingRoles = servers.filter { $0.login != nil }.map(\.pool.key.role)
      return statistics
    }
    func stop() {
      isReusing = false
      for client in clients.values { client.close() }
      for server in servers { server.close() }
      (pools, starved) = ([:], [])
    }

    // MARK: Clients

    var acceptsTokens: Bool { engine.access.current.acceptsTokens }

    func newClient() throws(ProxyError) -> PooledClient {
      guard start.hasFreeFiles() else { throw ProxyError(.failed, "the process has too many open files") }
      let client = PooledClient(self)
      clients[client.cancelKey] = client
      return client
    }
    /// Returns why a client's address or its lack of TLS is not allowed, or nil if the client may connect.
    ///
    /// The servers cannot check this, because they see only the proxy's connection.
    func rejectionReason(to address: String, isEncrypted: Bool) -> String? {
      let (rules, settings) = (engine.access.current, policy.settings)
      guard rules.admits(address) else { return "the address \(address) is not in the cluster's allow-list" }
      let isLocal = NetworkRange(address).map { client in NetworkRange.loopback.contains { $0.contains(client) } }
      let needsTLS = isLocal != true || settings.requiresTLS || settings.requiresIAM || rules.requiresTLS
      return needsTLS && policy.clientTLS != nil && !isEncrypted ? "the proxy requires TLS; set sslmode=require" : nil
    }
    /// Looks up a role's account, or returns an empty account if an IAM `token` is given and is not valid for the role.
    func account(of role: String, in database: String, token: String?) -> EventLoopFuture<ProxyAccounts.Account> {
      let deadline = SystemClock.now.advanced(byMilliseconds: Self.waitMilliseconds)
      return thread.runIfActive(eventLoop: loop) { [accounts, access = engine.access] in
        if let token, access.checkProxyToken.current?(role, token) != true { return ProxyAccounts.Account() }
        return try accounts.account(of: role, in: database, until: deadline)
      }.always { [self] _ in if !isReusing { closeLookups(idleFor: 0) } }
    }
    private func closeLookups(idleFor milliseconds: UInt64) {
      thread.submit { [accounts] state in if case .active = state { accounts.close(ifIdleFor: milliseconds) } }
    }
    func isSessionPooled(_ role: String) -> Bool {
      policy.settings.mode == .session || policy.settings.sessionRoles.contains(role)
    }
    func admit(_ client: PooledClient, to key: ServerPool.Key, _ secret: RoleSecret, applicationName: [UInt8]?) {
      let pool = pools[key] ?? ServerPool(key, self)
      (pools[key], secrets[key.role], client.pool, client.login) = (pool, secret, pool, nil)
      pool.clientCount += 1
      client.parameters[PooledClient.applicationName] = applicationName ?? []
      // If no server is known to accept the pool's startup parameters yet, the client's login waits for a connection.
      guard let parameters = pool.parameters else { return enqueue(client) }
      client.report(parameters.merging(client.parameters) { $1 })
    }
    func enqueue(_ client: PooledClient) {
      guard !client.isWaiting, !client.isClosed, let pool = client.pool else { return }
      (client.isWaiting, client.since) = (true, SystemClock.now)
      pool.waiting.append(client)
      if !starved.contains(where: { $0 === pool }) { starved.append(pool) }
      scheduleTick()
      dispatch()
    }
    func remove(_ client: PooledClient) {
      clients[client.cancelKey] = nil
      client.pool?.clientCount -= 1
      guard let server = exchange(&client.server, with: nil) else { return }
      server.ownerLeft()
      server.process()
    }
    /// Passes a request to cancel a statement to the server that runs it.
    func cancel(_ key: UInt64, then completion: @escaping @Sendable () -> Void) {
      guard let server = clients[key]?.server, server.isInUse else { return completion() }
      server.pendingCancels += 1
      var request = ByteBuffer()
      request.writeMessage(nil) {
        $0.writeInteger(StartupCode.cancel)
        $0.writeImmutableBuffer(server.cancelKey)
      }
      // The server closes this connection after it has signaled the backend.
      connect(to: server.lease).flatMap { [request] channel in
        channel.writeAndFlush(request, promise: nil)
        channel.eventLoop.scheduleTask(in: .seconds(10)) { channel.close(promise: nil) }
        return channel.closeFuture
      }.whenComplete { _ in
        server.pendingCancels -= 1
        server.noteProgress()
        completion()
      }
    }

    // MARK: Server connections

    func noteIdle(_ server: PooledServer) {
      if !isReusing || isExpired(server) { retire(server) }
      if !starved.isEmpty { dispatch() }
    }
    /// Handles a server's refusal of a login.
    ///
    /// SQLSTATE class 57 means that the server is starting or stopping, so the pool's clients keep waiting. Any other
    /// error is passed to the waiting clients, unless the pool has an established connection that is not pinned.
    func refused(_ server: PooledServer, _ state: String, _ message: String) {
      let pool = server.pool
      server.close()
      guard !state.hasPrefix("57") else { return }
      guard pool.sharedCount == pool.openingCount else {
        // The other connections of the pool can serve its clients.
        return pool.retryAt = SystemClock.now.advanced(byMilliseconds: 1000)
      }
      pool.parameters = nil
      while let client = pool.nextClient { client.fail(state, message) }
    }
    func remove(_ server: PooledServer) {
      let pool = server.pool
      if server.login != nil { pool.retryAt = SystemClock.now.advanced(byMilliseconds: 100) }
      if pool.surveyor === server { pool.surveyor = nil }
      servers.removeAll { $0 === server }
      pool.servers.removeAll { $0 === server }
    }
    /// Returns whether a connection has reached its maximum age.
    ///
    /// That age is low for the reader endpoint, so that a newly added reader soon gets its share of the connections.
    private func isExpired(_ server: PooledServer) -> Bool {
      server.idleSince >= server.openedAt.advanced(byMilliseconds: start.endpoint == "reader" ? 30_000 : 600_000)
    }
    /// Closes a connection unless its client needs it, after a probe if necessary.
    private func retire(_ server: PooledServer) {
      guard server.isAvailable else { return probeIfNecessary(server) }
      server.output.writeMessage("X")
      server.close()
    }
    private func probeIfNecessary(_ server: PooledServer) {
      if server.isIdle, server.needsProbe { server.startProbe() }
    }

    private func dispatch() {
      needsDispatch = true
      guard !isDispatching else { return }
      isDispatching = true
      while needsDispatch, isReusing {
        needsDispatch = false
        // Pools with few connections go first, because at the connection limit a pool can grow only at another's cost.
        if starved.count > 1 { starved.sort { $0.sharedCount < $1.sharedCount } }
        for pool in starved { while pool.nextClient != nil, serve(pool) {} }
        starved.removeAll { $0.nextClient == nil }
      }
      isDispatching = false
    }
    /// Takes one step for the clients that wait in a pool, and returns whether another step may help.
    private func serve(_ pool: ServerPool) -> Bool {
      if let unused = pool.servers.last(where: { $0.owner == nil && $0.isAvailable }) {
        pool.lend(unused)
        return true
      }
      let opening = pool.openingCount
      guard opening < pool.waiting.count else { return false }
      let mayOpen = opening < Self.openingMax && SystemClock.now >= pool.retryAt
      if mayOpen, open(pool) { return true }
      if let oldest = pool.servers.lazy.filter(\.isAvailable).min(by: { $0.idleSince < $1.idleSince }) {
        pool.lend(oldest)
        return true
      }
      for server in pool.servers { probeIfNecessary(server) }
      guard mayOpen, pool.servers.count < servers.count else { return false }
      // No connection could be opened, so close an idle one of another pool to get below the connection limit. It
      // qualifies if that pool has no use for it, or if this pool has no unpinned connection or at least two fewer than
      // that pool. A new connection for which clients are waiting must be lent once before it qualifies.
      let own = pool.sharedCount
      for other in servers where other.pool !== pool && other.isIdle {
        let isWanted = other.pool.nextClient != nil
        let isSpare = !isWanted && SystemClock.now >= other.idleSince.advanced(byMilliseconds: Self.settleMilliseconds)
        guard isSpare || (other.wasLent || !isWanted) && (own == 0 || other.pool.sharedCount > own + 1) else {
          continue
        }
        retire(other)
        if other.isClosed { return open(pool) }
      }
      return false
    }
    private func open(_ pool: ServerPool) -> Bool {
      let number = openedCount
      let revoke: @Sendable () -> Void = { self.loop.execute { self.servers.first { $0.number == number }?.close() } }
      guard let secret = secrets[pool.key.role], let lease = start.lease(revoke) else { return false }
      openedCount += 1
      let name = pool.nextClient?.parameters[PooledClient.applicationName]
      let login = ServerLogin(
        pool.key, secret, applicationName: name?.isEmpty == true ? nil : name, tls: policy.serverTLS)
      let server = PooledServer(number, pool, lease, login)
      servers.append(server)
      pool.servers.append(server)
      connect(to: lease).flatMapThrowing { channel in
        guard !server.isClosed else { return channel.close(promise: nil) }
        try channel.pipeline.syncOperations.addHandler(server)
        server.flush()
      }.whenFailure { _ in server.close() }
      return true
    }
    private func connect(to lease: ServerLease) -> EventLoopFuture<any Channel> {
      let (host, port) = (lease.address.host, Int(lease.address.port))
      let options = ClientBootstrap(group: loop).connectTimeout(.seconds(2)).channelOption(
        .socketOption(.so_keepalive), value: 1)
      // An IP address needs no resolver, and so no other thread.
      guard let address = try? SocketAddress(ipAddress: host, port: port) else {
        return options.connect(host: host, port: port)
      }
      return options.connect(to: address)
    }

    // MARK: Time

    private func scheduleTick() {
      guard !isTicking, !servers.isEmpty || !starved.isEmpty else { return }
      isTicking = true
      loop.scheduleTask(in: .milliseconds(20)) { [self] in
        isTicking = false
        tick()
      }
    }
    private func tick() {
      let now = SystemClock.now
      if !isReusing { closeLookups(idleFor: 0) }
      for server in servers where server.isIdle {
        let idle = now.nanoseconds(since: server.idleSince) / 1_000_000
        if !isReusing || idle >= Self.idleMilliseconds {
          retire(server)
        } else if idle >= Self.settleMilliseconds, server.mayHaveState {
          // Once a probe has saved an idle client's settings, that client can move to another connection if the server
          // crashes.
          probeIfNecessary(server)
        }
      }
      dispatch()
      scheduleTick()
    }
    /// Enforces the timeouts, and forgets the pools that are no longer used; it is called about once a second.
    func sweep() {
      let (now, idleSeconds) = (SystemClock.now, UInt64(policy.settings.idleClientSeconds))
      for client in clients.values {
        let milliseconds = now.nanoseconds(since: client.since) / 1_000_000
        if client.isWaiting || !client.isGreeted {
          guard milliseconds >= Self.waitMilliseconds else { continue }
          let cause = "no instance is available, or all server connections are busy or pinned (see `borealis proxy`)"
          if client.login == nil { client.fail("08006", "the proxy has timed out: " + cause) } else { client.close() }
        } else if idleSeconds > 0, milliseconds >= idleSeconds * 1000, client.server?.isInUse != true {
          client.fail("57P05", "terminating connection due to the proxy's idle client timeout")
        }
      }
      for server in servers where server.login != nil && now >= server.openedAt.advanced(byMilliseconds: 60_000) {
        server.close()
      }
      pools = pools.filter { $0.value.clientCount > 0 || !$0.value.servers.isEmpty }
      let roles = Set(pools.keys.map(\.role))
      secrets = secrets.filter { roles.contains($0.key) }
      closeLookups(idleFor: 2000)
    }
  }
#endif
