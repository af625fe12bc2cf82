#if Router
  public import BorealisCluster
  public import BorealisComputeEngine
  import BorealisClusterModel
  import NIOCore
  import NIOPosix
  import Synchronization

  /// A DNS server (RFC 1035, over UDP and TCP) that resolves a cluster's endpoints to the addresses of its instances.
  ///
  ///     demo.cluster.local             the writer
  ///     demo-ro.cluster.local          the readers, in turn; the writer where there is none
  ///     analytics.demo.cluster.local   a custom endpoint
  ///     demo-1.cluster.local           an instance
  ///
  /// Responses may be cached for `ttlSeconds`, which bounds how long a new lookup can return a former writer. The
  /// exception is an endpoint that has no instance, as during a failover. The server then repeats the last address that
  /// it returned, because some clients, including Java, would cache a negative response for ten seconds.
  ///
  /// A response contains no port, so the instances should listen on separate addresses (127.0.0.0/8) and the same port.
  /// A query resumes a paused cluster and is answered when the writer is available.
  public final class NameServer: Sendable {
    /// The listening address, for both UDP and TCP.
    public let address: EngineAddress
    private let group: MultiThreadedEventLoopGroup
    private let channels: [any Channel]

    private init(_ address: EngineAddress, group: MultiThreadedEventLoopGroup, channels: [any Channel]) {
      self.address = address
      self.group = group
      self.channels = channels
    }

    /// Starts serving the names of `cluster` under `domain`.
    ///
    /// - Parameters:
    ///   - cluster: The cluster whose names are served.
    ///   - domain: The DNS domain of the names.
    ///   - host: A specific local address. With `0.0.0.0`, a UDP response could come from an address other than the one
    ///     that the client has queried, and the client would drop it.
    ///   - port: The port, or 0 for any port that is free for both protocols.
    ///   - ttlSeconds: The time in seconds for which clients may cache a response.
    /// - Throws: `.cannotListen` if the address is unavailable.
    public static func start(
      _ cluster: Cluster, domain: String = "cluster.local", host: String = "127.0.0.1", port: UInt16 = 0,
      ttlSeconds: UInt32 = 1
    ) async throws(RouterError) -> NameServer {
      // Idle TCP connections are closed after a short timeout (RFC 7766 §6.2.3).
      try await start(
        cluster, domain: domain, host: host, port: port, ttlSeconds: ttlSeconds, idle: .seconds(10))
    }
    static func start(
      _ cluster: Cluster, domain: String = "cluster.local", host: String = "127.0.0.1", port: UInt16 = 0,
      ttlSeconds: UInt32 = 1, idle: TimeAmount
    ) async throws(RouterError) -> NameServer {
      let names = ClusterNames(cluster, domain: domain, ttlSeconds: ttlSeconds)
      let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
      // A port that is free for UDP may be in use for TCP, so automatic selection makes several attempts.
      var tries = port == 0 ? 10 : 1
      while true {
        tries -= 1
        do {
          let (address, channels) = try await listen(names, group, host, port, idle)
          return NameServer(address, group: group, channels: channels)
        } catch {
          if tries > 0 { continue }
          try? await group.shutdownGracefully()
          throw RouterError(.cannotListen, "\(host):\(port)", "\(error)")
        }
      }
    }
    private static func listen(
      _ names: ClusterNames, _ group: MultiThreadedEventLoopGroup, _ host: String, _ port: UInt16,
      _ idle: TimeAmount
    ) async throws -> (EngineAddress, [any Channel]) {
      let udp = try await DatagramBootstrap(group: group)
        .channelInitializer { channel in
          channel.eventLoop.makeCompletedFuture {
            try channel.pipeline.syncOperations.addHandler(UDPQueryHandler(names))
          }
        }
        .bind(host: host, port: Int(port)).get()
      let chosen = udp.localAddress?.port ?? Int(port)
      do {
        let tcp = try await ServerBootstrap(group: group)
          .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
          .childChannelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
              try channel.pipeline.syncOperations.addHandler(IdleStateHandler(readTimeout: idle))
              try channel.pipeline.syncOperations.addHandler(TCPQueryHandler(names))
            }
          }
          .bind(host: host, port: chosen).get()
        return (EngineAddress(host: host, port: UInt16(clamping: chosen)), [udp, tcp])
      } catch {
        try? await udp.close()
        throw error
      }
    }
    /// Stops the server.
    public func stop() async {
      for channel in channels { try? await channel.close() }
      try? await group.shutdownGracefully()
    }
  }

  /// Resolves the DNS names of a cluster to the current addresses of its instances.
  struct ClusterNames: Sendable {
    let cluster: Cluster
    let domain: [String]
    let ttlSeconds: UInt32
    private let last = LastAddresses()

    init(_ cluster: Cluster, domain: String, ttlSeconds: UInt32) {
      self.cluster = cluster
      self.domain = domain.lowercased().split(separator: ".").map(String.init)
      self.ttlSeconds = ttlSeconds
    }

    enum Answer: Equatable {
      /// The IPv4 addresses, which are empty if the name exists but has no address to return.
      case addresses([[UInt8]])
      case noSuchName
      /// The name is outside the domain.
      case notOurs
    }
    func resolve(_ name: [String], wantsAddress: Bool) -> Answer {
      /// Returns a single address, as Aurora's endpoints do; the endpoint chooses an instance for each query.
      func first(_ endpoint: ClusterEndpoint) -> Answer { wantsAddress ? address(of: endpoint) : .addresses([]) }
      guard name.count >= domain.count, Array(name.suffix(domain.count)) == domain else { return .notOurs }
      let own = Array(name.dropLast(domain.count))
      let identifier = cluster.identifier.lowercased()
      switch own.count {
      case 0: return .addresses([])
      case 1 where own[0] == identifier: return first(cluster.writer)
      case 1 where own[0] == identifier + "-ro": return first(cluster.reader)
      case 1:
        guard let instance = cluster.instances.first(where: { $0.name.lowercased() == own[0] }) else {
          return .noSuchName
        }
        return first(cluster.instance(instance))
      case 2 where own[1] == identifier:
        guard let endpoint = try? cluster.endpoint(own[0]) else { return .noSuchName }
        return first(endpoint)
      default: return .noSuchName
      }
    }
    /// Resumes a paused cluster, and then calls `body` on the channel's event loop.
    ///
    /// The response must wait, because a client connects as soon as it has an address.
    func whenResumed(_ context: ChannelHandlerContext, _ body: @escaping () -> Void) {
      guard cluster.isDormant else { return body() }
      let bound = NIOLoopBound(body, eventLoop: context.eventLoop)
      context.eventLoop.makeFutureWithTask { [cluster] in try await cluster.resume() }.whenComplete { _ in bound.value()
      }
    }
    private func address(of endpoint: ClusterEndpoint) -> Answer {
      guard let host = endpoint.target()?.address?.host else {
        return .addresses(last["\(endpoint.endpoint)"].map { [$0] } ?? [])
      }
      let bytes = host.split(separator: ".", omittingEmptySubsequences: false).map { UInt8($0) }
      guard bytes.count == 4, !bytes.contains(nil) else { return .addresses([]) }
      last["\(endpoint.endpoint)"] = bytes.compactMap(\.self)
      return .addresses([bytes.compactMap(\.self)])
    }
  }

  /// The last address returned for each endpoint.
  ///
  /// Entries are never removed, because a cluster has only a few dozen endpoints.
  private final class LastAddresses: Sendable {
    private let known = Mutex<[String: [UInt8]]>([:])
    subscript(endpoint: String) -> [UInt8]? {
      get { known.withLock { $0[endpoint] } }
      set { known.withLock { $0[endpoint] = newValue } }
    }
  }

  /// DNS over UDP.
  final class UDPQueryHandler: ChannelInboundHandler {
    typealias InboundIn = AddressedEnvelope<ByteBuffer>
    typealias OutboundOut = AddressedEnvelope<ByteBuffer>
    private let names: ClusterNames
    init(_ names: ClusterNames) { self.names = names }
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      let query = unwrapInboundIn(data)
      names.whenResumed(context) { self.answer(query, context) }
    }
    private func answer(_ query: AddressedEnvelope<ByteBuffer>, _ context: ChannelHandlerContext) {
      guard let answer = DNSMessage.answer(to: Array(query.data.readableBytesView), names) else { return }
      let buffer = context.channel.allocator.buffer(bytes: answer)
      context.writeAndFlush(
        wrapOutboundOut(AddressedEnvelope(remoteAddress: query.remoteAddress, data: buffer)), promise: nil)
    }
    // A failed send affects only one client, so the shared channel stays open.
    func errorCaught(context: ChannelHandlerContext, error: any Error) {}
  }

  /// DNS over TCP: each message has its length in front (RFC 1035 §4.2.2).
  final class TCPQueryHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer
    private let names: ClusterNames
    private var received = ByteBuffer()
    init(_ names: ClusterNames) { self.names = names }
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      var new = unwrapInboundIn(data)
      received.writeBuffer(&new)
      names.whenResumed(context) { self.answer(context) }
    }
    private func answer(_ context: ChannelHandlerContext) {
      while let length = received.getInteger(at: received.readerIndex, as: UInt16.self),
        received.readableBytes >= 2 + Int(length)
      {
        received.moveReaderIndex(forwardBy: 2)
        let query = received.readBytes(length: Int(length)) ?? []
        guard let answer = DNSMessage.answer(to: query, names) else { return context.close(promise: nil) }
        var buffer = context.channel.allocator.buffer(capacity: 2 + answer.count)
        buffer.writeInteger(UInt16(answer.count))
        buffer.writeBytes(answer)
        context.writeAndFlush(wrapOutboundOut(buffer), promise: nil)
        // A client that sends queries without reading the responses is disconnected.
        guard context.channel.isWritable else { return context.close(promise: nil) }
      }
      received.discardReadBytes()
    }
    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
      if event is IdleStateHandler.IdleStateEvent { return context.close(promise: nil) }
      context.fireUserInboundEventTriggered(event)
    }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
  }
#else
  /// A placeholder for the type that the package trait `Router` enables.
  @available(*, unavailable, message: "add traits: [\"Router\"] to the .package line of borealis")
  public enum NameServer {}
#endif
