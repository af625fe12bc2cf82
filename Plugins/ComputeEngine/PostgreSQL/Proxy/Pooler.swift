#if Router
  import BorealisComputeEngine
  import BorealisConnectionProxy
  import BorealisCore
  import BorealisCrypto
  import BorealisSystem
  import NIOCore
  import NIOPosix

  extension PooledServer: ScheduledConnection {
    var isOpening: Bool { login != nil }
    var isShared: Bool { owner == nil || !isPinned }
    var hasOwner: Bool { owner != nil }
  }

  /// Admits the clients of one endpoint, and carries out the decisions of its `PoolScheduler`.
  ///
  /// The server connections are grouped in pools by role, database and startup parameters (`ServerPool`).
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
    /// The number of pools that can keep idle connections, each of which costs a lookup every second.
    private static let idlePoolsMax = 32

    let loop: any EventLoop
    let saltKey = Crypto.random(32)
    /// Whether the pooler is being stopped, after which the event loop may have shut down.
    ///
    /// The lock is held while work is submitted to the event loop, so that the shutdown cannot begin in between.
    let isStopped = Guarded(false)
    var policy: Policy
    /// Whether server connections are lent to waiting clients.
    ///
    /// While this is false, those clients keep waiting, and each connection is closed as soon as its current client no
    /// longer needs it.
    var isReusing = true {
      didSet {
        scheduler.isReusing = isReusing
        if isReusing != oldValue { tick() }
      }
    }
    var share = PoolShare() { didSet { scheduler.idleMax = share.idleConnections } }
    private let engine: PostgreSQLEngine
    private let start: ProxyStart
    private let accounts: ProxyAccounts
    private let thread: NIOThreadPool
    private var scheduler: PoolScheduler<PooledServer, PooledClient>
    /// The clients by their process IDs.
    private var clients: [UInt64: PooledClient] = [:]
    private var pools: [ServerPool.Key: ServerPool] = [:]
    private var secrets: [String: RoleSecret] = [:]
    private var forwarded = ForwardedCancels<(key: UInt64, completion: @Sendable () -> Void)>()
    private var openedCount = 0
    private var nextTick: (task: Scheduled<Void>, isSoon: Bool)?
    private var (isDispatching, isCheckingIdle) = (false, false)

    init(
      _ engine: PostgreSQLEngine, _ start: ProxyStart, _ policy: Policy, _ accounts: ProxyAccounts,
      loop: any EventLoop, thread: NIOThreadPool
    ) {
      (self.engine, self.start, self.policy, self.accounts) = (engine, start, policy, accounts)
      (self.loop, self.thread) = (loop, thread)
      // The age is low for the reader endpoint, so that a newly added reader soon gets its share of the connections.
      scheduler = PoolScheduler(ageMillisecondsMax: start.endpoint == "reader" ? 30_000 : 600_000)
    }

    private var servers: [PooledServer] { scheduler.pools.flatMap(\.connections) }
    private var hasWaitingClients: Bool { !scheduler.queues.isEmpty }
    var statistics: ProxyStatistics {
      var statistics = ProxyStatistics()
      statistics.clients = pools.values.reduce(0) { $0 + $1.clientCount }
      statistics.waitingClients = scheduler.queues.reduce(0) { $0 + $1.waiting.count }
      for server in servers where !server.isShared {
        statistics.pinnedClients += 1
        for reason in server.pinReasons { statistics.pinReasons[reason, default: 0] += 1 }
      }
      statistics.activePools = scheduler.pools.count + scheduler.queues.count { $0.connections.isEmpty }
      statistics.connectingRoles = servers.filter { $0.login != nil }.map(\.pool.key.role)
      return statistics
    }
    /// Runs `body` on the event loop, or returns nil if the pooler has been stopped; any thread may call it.
    func submit<T: Sendable>(_ body: @escaping @Sendable (Pooler) -> T) -> EventLoopFuture<T>? {
      isStopped.withLock { $0 ? nil : loop.submit { body(self) } }
    }
    func stop() {
      isReusing = false
      for client in clients.values { client.close() }
      for server in servers { server.close() }
      pools = [:]
      nextTick.take()?.task.cancel()
    }

    // MARK: Clients

    var acceptsTokens: Bool { engine.access.current.acceptsTokens }

    func newClient() throws(ProxyError) -> PooledClient {
      guard start.hasFreeFiles() else { throw ProxyError(.failed, "the process has too many open files") }
      var (random, key) = (SystemRandomNumberGenerator(), UInt64(0))
      repeat {
        key = CancelKey.random(index: share.index, of: share.count, using: &random)
      } while clients[key >> 32] != nil
      let client = PooledClient(self, cancelKey: key)
      clients[key >> 32] = client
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
      scheduler.enqueue(client, in: pool.queue, now: client.since)
      dispatch()
    }
    private func withdraw(_ client: PooledClient) {
      guard client.isWaiting, let pool = client.pool else { return }
      (client.isWaiting, client.since) = (false, SystemClock.now)
      scheduler.withdraw(client, from: pool.queue)
    }
    func remove(_ client: PooledClient) {
      clients[client.cancelKey >> 32] = nil
      withdraw(client)
      client.pool?.clientCount -= 1
      guard let server = exchange(&client.server, with: nil) else { return }
      server.ownerLeft()
      server.process()
    }

    // MARK: Cancel requests

    /// Handles a CancelRequest from `address`, which is forwarded if its client is not connected to this pooler.
    func cancel(_ key: UInt64, from address: String, then completion: @escaping @Sendable () -> Void) {
      guard clients[key >> 32]?.cancelKey != key else { return cancelHere(key, then: completion) }
      guard engine.access.current.admits(address), forwarded.add((key, completion)) else { return completion() }
      forwardCancels()
    }
    private func forwardCancels() {
      while let (key, completion) = forwarded.next() {
        Task {
          await self.start.forwardCancel(key)
          _ = self.submit {
            completion()
            $0.forwarded.finish()
            $0.forwardCancels()
          }
        }
      }
    }
    /// Cancels the request of the client that has `key`, if it is connected to this pooler.
    func cancelHere(_ key: UInt64, then completion: @escaping @Sendable () -> Void) {
      guard let client = clients[key >> 32], client.cancelKey == key, client.isGreeted else { return completion() }
      guard let server = client.server, client.isRunning else {
        withdraw(client)
        client.cancelWaitingRequest()
        return completion()
      }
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
      if scheduler.mustClose(server, now: server.idleSince) { retire(server) }
      if hasWaitingClients { dispatch() }
    }
    /// Handles a server's refusal of a login.
    ///
    /// SQLSTATE class 57 means that the server is starting or stopping, so the pool's clients keep waiting. Any other
    /// error is passed to the waiting clients, unless the pool has an established connection that is not pinned.
    func refused(_ server: PooledServer, _ state: String, _ message: String) {
      let pool = server.pool
      server.close()
      guard !state.hasPrefix("57"), !scheduler.noteRefusal(in: pool.queue, now: SystemClock.now) else { return }
      pool.parameters = nil
      for client in pool.queue.waiting { client.fail(state, message) }
    }
    func remove(_ server: PooledServer) { scheduler.remove(server, from: server.pool.queue, now: SystemClock.now) }
    private func retire(_ server: PooledServer) {
      if !server.isOpening { server.output.writeMessage("X") }
      server.close()
    }

    /// Carries out decisions until there is none; a nested call leaves them to the outer one.
    private func dispatch() {
      guard !exchange(&isDispatching, with: true) else { return }
      var isFull = false
      let now = SystemClock.now
      while let decision = scheduler.next(now: now, isFull: isFull) {
        switch decision {
        case .lend(let server, let client):
          (client.isWaiting, client.since) = (false, now)
          server.lend(to: client)
        case .open(let client): isFull = !open(for: client)
        case .close(let server):
          retire(server)
          isFull = false
        }
      }
      isDispatching = false
      scheduleTick()
    }
    private func open(for client: PooledClient) -> Bool {
      let number = openedCount
      let revoke: @Sendable () -> Void = { self.loop.execute { self.servers.first { $0.number == number }?.close() } }
      guard let pool = client.pool, let secret = secrets[pool.key.role], let lease = start.lease(revoke) else {
        return false
      }
      openedCount += 1
      let name = client.parameters[PooledClient.applicationName]
      let login = ServerLogin(
        pool.key, secret, applicationName: name?.isEmpty == true ? nil : name, tls: policy.serverTLS)
      let server = PooledServer(number, pool, lease, login)
      scheduler.add(server, to: pool.queue)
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
      let isSoon = hasWaitingClients || !isReusing
      guard hasWaitingClients || !scheduler.pools.isEmpty, nextTick.map({ isSoon && !$0.isSoon }) ?? true else {
        return
      }
      nextTick?.task.cancel()
      let task = loop.scheduleTask(in: .milliseconds(isSoon ? 20 : 250)) { [self] in
        nextTick = nil
        tick()
      }
      nextTick = (task, isSoon)
    }
    private func tick() {
      if !isReusing { closeLookups(idleFor: 0) }
      // Closing a connection can enqueue its owner, which must not get one of those that are closed next.
      isDispatching = true
      for server in scheduler.expired(now: SystemClock.now) { retire(server) }
      isDispatching = false
      dispatch()
    }
    /// Asks the server whether the idle connections of connected clients may stay open.
    ///
    /// They close if their login would fail now, if a statement waits for the sessions of a database to end, or if the
    /// server does not answer.
    private func checkIdleConnections(now: Instant) {
      guard isReusing, share.idleConnections > 0, !isCheckingIdle else { return }
      let idle = scheduler.pools.compactMap { queue in
        queue.connections.first { $0.isAvailable && now >= $0.idleSince.advanced(byMilliseconds: 500) }?.pool
      }
      let keys = idle.filter { $0.clientCount > 0 }.prefix(Self.idlePoolsMax).map(\.key)
      guard !keys.isEmpty else { return }
      isCheckingIdle = true
      let deadline = now.advanced(byMilliseconds: 1000)
      thread.runIfActive(eventLoop: loop) { [accounts] () -> [ProxyAccounts.Account] in
        guard try !accounts.isDatabaseLocked(until: deadline) else { return [] }
        return try keys.map { try accounts.account(of: $0.role, in: $0.database, until: deadline) }
      }.whenComplete { [self] result in
        isCheckingIdle = false
        for (key, account) in zip(keys, (try? result.get()) ?? []) {
          guard let pool = pools[key], secrets[key.role]?.isValid(for: account, acceptsTokens: acceptsTokens) == true
          else { continue }
          scheduler.keepIdle(pool.clientCount, in: pool.queue, checkedAt: now)
        }
      }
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
      pools = pools.filter { $0.value.clientCount > 0 || !$0.value.queue.connections.isEmpty }
      let roles = Set(pools.keys.map(\.role))
      secrets = secrets.filter { roles.contains($0.key) }
      checkIdleConnections(now: now)
      closeLookups(idleFor: 2000)
    }
  }
#endif
