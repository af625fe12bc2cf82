#if Router
  import BorealisClusterModel
  import BorealisComputeEngine
  import BorealisConnectionProxy
  import BorealisCrypto
  import BorealisKeepalive
  import BorealisSystem
  import NIOCore
  import NIOPosix

  extension PostgreSQLEngine: PoolingEngine {
    package var connectionProxy: any ConnectionProxy { PostgreSQLProxy(engine: self) }
  }

  /// The connection proxy of PostgreSQL, which runs in the cluster's process.
  private struct PostgreSQLProxy: ConnectionProxy {
    let engine: PostgreSQLEngine

    var connectionLimitQuery: String {
      """
      SELECT pg_catalog.current_setting('max_connections')::int
        OPERATOR(pg_catalog.-) pg_catalog.current_setting('superuser_reserved_connections')::int
      """
    }
    func start(_ start: ProxyStart) async throws(ProxyError) -> any ConnectionPool {
      try await ListeningPooler(engine, start)
    }
  }

  /// A pooler with its port, its event loop, and the thread on which it looks up accounts.
  private final class ListeningPooler: CooperatingPool {
    let name = "Borealis"
    let address: EngineAddress
    private let certificates: ProxyCertificates
    private let accounts: ProxyAccounts
    private let pooler: Pooler
    private let listener: any Channel
    private let group: MultiThreadedEventLoopGroup
    private let thread: NIOThreadPool

    init(_ engine: PostgreSQLEngine, _ start: ProxyStart) async throws(ProxyError) {
      let host = start.host ?? engine.options.host
      let certificates = ProxyCertificates(engine, start, host: host)
      let policy = try await onThread(throwing: { () throws(ProxyError) in try certificates.policy(start.settings) })
      OpenFileLimit.raise()
      let (group, thread) = (MultiThreadedEventLoopGroup(numberOfThreads: 1), NIOThreadPool(numberOfThreads: 1))
      let accounts = ProxyAccounts(engine, start)
      let pooler = Pooler(engine, start, policy, accounts, loop: group.next(), thread: thread)
      thread.start()
      do {
        listener = try await ServerBootstrap(group: group)
          .serverChannelOption(.backlog, value: 4096)
          .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
          .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
          .childChannelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
              channel.closeWhenPeerVanishes { engine.keepalive }
              try channel.pipeline.syncOperations.addHandler(try pooler.newClient())
            }
          }
          .bind(host: host, port: Int(start.port)).get()
      } catch {
        try? await thread.shutdownGracefully()
        try? await group.shutdownGracefully()
        throw ProxyError(
          .failed, "cannot listen on \(host):\(start.port); choose another port, or stop the process that uses it")
      }
      address = EngineAddress(host: host, port: UInt16(clamping: listener.localAddress?.port ?? 0))
      (self.certificates, self.accounts, self.pooler) = (certificates, accounts, pooler)
      (self.group, self.thread) = (group, thread)
    }

    func configure(_ settings: ProxySettings) async throws(ProxyError) {
      let policy = try await onThread(throwing: { [certificates] () throws(ProxyError) in
        try certificates.policy(settings)
      })
      try await onLoop {
        $0.policy = policy
        $0.sweep()
      }
    }
    /// Sets whether server connections are reused.
    ///
    /// `serverConnections` is ignored, because this pooler asks the cluster for each new server connection through
    /// `ProxyStart.lease`, and the cluster enforces the limit there.
    func limit(serverConnections: Int, reusing: Bool) async throws(ProxyError) {
      try await onLoop { $0.isReusing = reusing }
    }
    func assign(_ share: PoolShare) { _ = pooler.submit { $0.share = share } }
    func cancel(_ key: UInt64) async {
      await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
        if pooler.submit({ $0.cancelHere(key) { continuation.resume() } }) == nil { continuation.resume() }
      }
    }
    func statistics() async throws(ProxyError) -> ProxyStatistics { try await onLoop { $0.statistics } }
    func stop() async {
      guard !pooler.isStopped.withLock({ exchange(&$0, with: true) }) else { return }
      try? await listener.close()
      try? await pooler.loop.submit { [pooler] in pooler.stop() }.get()
      accounts.stop()
      try? await thread.shutdownGracefully()
      try? await group.shutdownGracefully()
    }
    private func onLoop<T: Sendable>(_ body: @escaping @Sendable (Pooler) -> T) async throws(ProxyError) -> T {
      guard let result = try? await pooler.submit(body)?.get() else {
        throw ProxyError(.exited, "the pooler has been stopped")
      }
      return result
    }
  }

  /// The certificate that the proxy presents to its clients, and the authority with which it verifies the servers.
  private final class ProxyCertificates: Sendable {
    private let engine: PostgreSQLEngine
    private let start: ProxyStart
    private let host: String
    private let loaded = Guarded<(inputs: [String], client: TLSStream.Context, server: TLSStream.Context)?>(nil)

    init(_ engine: PostgreSQLEngine, _ start: ProxyStart, host: String) {
      (self.engine, self.start, self.host) = (engine, start, host)
    }

    /// Returns the pooler's settings together with TLS contexts for the current certificates; blocks.
    func policy(_ settings: ProxySettings) throws(ProxyError) -> Pooler.Policy {
      let secrets = engine.directories.secrets(of: start.cluster)
      // Issuing a certificate would create any missing secrets, which would differ from those of the other hosts. The
      // host must therefore have received the cluster's secrets first.
      guard Files.exists(secrets + "/cluster-password") else {
        throw ProxyError(.failed, "this host has not received the cluster's secrets yet")
      }
      guard engine.certificateAuthority(of: start.cluster) != nil else { return Pooler.Policy(settings: settings) }
      let names = engine.serverNames(of: start.cluster) + [host]
      let versions = ["/ca.crt", "/ca.key"].map { "\(SystemFiles.version(of: secrets + $0).hashValue)" }
      // The current day is among the inputs, so that `load` runs daily and can renew the certificate before it expires.
      let inputs = versions + names + ["\(SystemClock.wallClock / 86_400_000_000_000)"]
      let (_, client, server) = try loaded.withLock { loaded throws(ProxyError) in
        if let loaded, loaded.inputs == inputs { return loaded }
        let (client, server) = try load(names)
        loaded = (inputs, client, server)
        return (inputs, client, server)
      }
      let options = engine.options
      let isLocal = !options.encryptsLocally && options.host.hasPrefix("127.") && options.addresses.isEmpty
      let isPlain = isLocal && !settings.requiresIAM && !engine.access.current.requiresTLS
      return Pooler.Policy(settings: settings, clientTLS: client, serverTLS: isPlain ? nil : server)
    }
    private func load(_ names: [String]) throws(ProxyError) -> (TLSStream.Context, TLSStream.Context) {
      // The leading dot keeps this directory's name distinct from those of the instances beside it.
      let name: InstanceIdentifier = start.endpoint == "cluster" ? ".proxy" : ".proxy-\(start.endpoint)"
      let (directory, files): (String, ServerCertificates)
      do throws(ServerError) {
        directory = engine.directories.home(start.cluster, name)
        try SystemFiles.makeOwnDirectory(directory)
        files = try engine.directories.certificates(of: start.cluster, names: names, in: directory + "/tls", owner: nil)
      } catch { throw ProxyError(.failed, "\(error)") }
      guard let client = TLSStream.Context(certificate: files.certificate, key: files.key, protocolName: "postgresql"),
        let server = TLSStream.Context(authority: files.authority)
      else { throw ProxyError(.failed, "the certificates in \(directory)/tls are not usable; delete that directory") }
      return (client, server)
    }
  }
#endif
