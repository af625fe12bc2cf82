#if Router
  import BorealisComputeEngine
  import BorealisKeepalive
  import BorealisSystem
  import NIOCore
  import NIOPosix

  /// Accepts clients on many addresses, and relays each one to the server that the closure `decide` chooses.
  package final class Gateway: Sendable {
    /// What happens to a client.
    package enum Decision: Sendable {
      case connect(EngineAddress)
      /// The client stays connected, and `decide` is called again shortly.
      case wait
      /// The client is refused with an error in its database protocol.
      ///
      /// The closure may block. It returns the exchange of messages that delivers the error, or nil to disconnect the
      /// client at once.
      case refuse(@Sendable () -> (any RefusalDialogue)?)
    }
    /// A client, with the address to which it has connected.
    package struct Client: Sendable {
      package let listener: EngineAddress
      package let address: String
      package let arrival = ContinuousClock.now
      /// The server, or nil while the client waits.
      package fileprivate(set) var server: EngineAddress?
      fileprivate var channels: [any Channel]
    }
    /// The inactivity timeout of a connection whose server has finished sending, or of which one side is closed.
    private static let linger = TimeAmount.seconds(30)

    private let group = MultiThreadedEventLoopGroup(numberOfThreads: min(8, SystemInfo.processors))
    private let decide: @Sendable (Client) -> Decision
    private let onLeave: @Sendable (Client) -> Void
    private let keepalive: @Sendable (_ listener: EngineAddress) -> Keepalive
    private let listeners = Guarded<[EngineAddress: any Channel]>([:])
    private let connected = Guarded<[ObjectIdentifier: Client]>([:])
    private let bytes = ByteCounter()

    /// Creates a gateway without listeners; the closures run on an event loop, and must not block.
    package init(
      decide: @escaping @Sendable (Client) -> Decision, onLeave: @escaping @Sendable (Client) -> Void,
      keepalive: @escaping @Sendable (_ listener: EngineAddress) -> Keepalive
    ) {
      self.decide = decide
      self.onLeave = onLeave
      self.keepalive = keepalive
    }

    package var clients: [Client] { connected.withLock { Array($0.values) } }

    /// Listens on exactly these addresses, and returns an error message for each one that fails; the call blocks.
    package func listen(on addresses: Set<EngineAddress>) -> [String] {
      listeners.withLock { listeners in
        for (address, channel) in listeners where !addresses.contains(address) {
          // An error is ignored, because a listener that has failed is already closed.
          try? channel.close().wait()
          listeners[address] = nil
        }
        var problems: [String] = []
        for address in addresses where listeners[address] == nil {
          do { listeners[address] = try open(address) } catch {
            problems.append("cannot listen on \(address): \(error)")
          }
        }
        return problems.sorted()
      }
    }
    /// Closes the connections of the clients for which `isIncluded` returns true.
    package func disconnect(where isIncluded: (Client) -> Bool) {
      for channel in clients.filter(isIncluded).flatMap(\.channels) { channel.close(promise: nil) }
    }

    private func open(_ address: EngineAddress) throws -> any Channel {
      try ServerBootstrap.relaying(on: group)
        .childChannelInitializer { channel in
          channel.eventLoop.makeCompletedFuture { try self.accept(channel, on: address) }
        }
        .bind(to: SocketAddress(ipAddress: address.host, port: Int(address.port))).wait()
    }
    private func accept(_ channel: any Channel, on listener: EngineAddress) throws {
      channel.closeWhenPeerVanishes { self.keepalive(listener) }
      let relay = RelayHandler(.client, bytes, linger: Self.linger)
      relay.onActive = { [self] relay in
        let client = Client(listener: listener, address: channel.remoteAddress?.ipAddress ?? "", channels: [channel])
        connected.withLock { $0[ObjectIdentifier(channel)] = client }
        channel.closeFuture.whenComplete { [self] _ in
          if let last = connected.withLock({ $0.removeValue(forKey: ObjectIdentifier(channel)) }) { onLeave(last) }
        }
        route(client, NIOLoopBound(relay, eventLoop: channel.eventLoop))
      }
      try channel.pipeline.syncOperations.addHandler(relay)
    }

    private func route(_ client: Client, _ relay: NIOLoopBound<RelayHandler>) {
      let channel = client.channels[0]
      guard channel.isActive else { return }
      switch decide(client) {
      case .connect(let server): connect(client, relay, to: server)
      case .wait: retry(client, relay)
      case .refuse(let makeDialogue):
        Task {
          guard let dialogue = await onThread(makeDialogue) else { return channel.close(promise: nil) }
          channel.eventLoop.execute { relay.value.refuse(with: dialogue) }
        }
      }
    }
    private func retry(_ client: Client, _ relay: NIOLoopBound<RelayHandler>) {
      let delay: Int64 = .now - client.arrival < .seconds(5) ? 20 : 200
      client.channels[0].eventLoop.scheduleTask(in: .milliseconds(delay)) { self.route(client, relay) }
    }
    private func connect(_ client: Client, _ relay: NIOLoopBound<RelayHandler>, to address: EngineAddress) {
      let channel = client.channels[0]
      let other = NIOLoopBound(RelayHandler(.server, bytes, linger: Self.linger), eventLoop: channel.eventLoop)
      let bootstrap = ClientBootstrap.relaying(through: other, on: channel.eventLoop).connectTimeout(.seconds(1))
      // `decide` must return a numeric address. For a host name, NIO may open one channel per resolved address, but a
      // `RelayHandler` can belong to only one channel.
      guard let numeric = try? SocketAddress(ipAddress: address.host, port: Int(address.port)) else {
        return retry(client, relay)
      }
      bootstrap.connect(to: numeric, for: channel).whenComplete { [self] result in
        guard case .success(let server) = result else { return retry(client, relay) }
        connected.withLock { connected in
          connected[ObjectIdentifier(channel)]?.server = address
          connected[ObjectIdentifier(channel)]?.channels.append(server)
        }
        relay.value.join(other.value)
      }
    }
  }
#endif
