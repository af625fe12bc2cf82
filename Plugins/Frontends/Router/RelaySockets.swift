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
  }
#endif
