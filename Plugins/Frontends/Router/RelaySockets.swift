#if Router
  import NIOCore
  import NIOPosix

  // The sockets on both sides of a `RelayHandler`, for the endpoints of a cluster and for the gateway of a service.

  extension ServerBootstrap {
    static func relaying(on group: any EventLoopGroup) -> ServerBootstrap {
      ServerBootstrap(group: group)
        .serverChannelOption(.backlog, value: 4096)
        .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
        .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
        .childChannelOption(.allowRemoteHalfClosure, value: true)
    }
  }

  extension ClientBootstrap {
    static func relaying(through handler: NIOLoopBound<RelayHandler>, on loop: any EventLoop) -> ClientBootstrap {
      ClientBootstrap(group: loop)
        .channelOption(.tcpOption(.tcp_nodelay), value: 1)
        .channelOption(.socketOption(.so_keepalive), value: 1)
        .channelOption(.allowRemoteHalfClosure, value: true)
        .channelInitializer { server in
          server.eventLoop.makeCompletedFuture { try server.pipeline.syncOperations.addHandler(handler.value) }
        }
    }

    /// Returns the address from which to connect to a server for a client, or nil to leave the choice to the kernel.
    ///
    /// The kernel would choose 127.0.0.1 for a server on the loopback interface, and MySQL would then admit any client
    /// to the accounts for that host. A local client keeps its own address, and all others get a reserved one.
    static func source(forClient client: String?, ofServer server: String) -> String? {
      guard server.hasPrefix("127."), client != "::1" else { return nil }
      let address: String = String((client ?? "").trimmingPrefix("::ffff:"))
      return address == "127.0.0.1" ? nil : address.hasPrefix("127.") ? address : "127.255.255.254"
    }
    /// Connects to a server from the address that `source(forClient:ofServer:)` returns.
    func connect(to server: SocketAddress, for client: any Channel) -> EventLoopFuture<any Channel> {
      #if os(Linux)
        if let source = Self.source(forClient: client.remoteAddress?.ipAddress, ofServer: server.ipAddress ?? ""),
          let address = try? SocketAddress(ipAddress: source, port: 0)
        {
          // With `IP_BIND_ADDRESS_NO_PORT`, connections to different servers can still share a port.
          let noPort = ChannelOptions.Types.SocketOption(level: .ip, name: NIOBSDSocket.Option(rawValue: 24))
          return channelOption(noPort, value: 1).bind(to: address).connect(to: server)
        }
      #endif
      return connect(to: server)
    }
  }
#endif
