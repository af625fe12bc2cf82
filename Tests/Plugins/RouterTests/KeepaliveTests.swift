#if Router
  import BorealisSystem
  import BorealisTestSupport
  import NIOCore
  import NIOPosix
  import Testing

  @testable import BorealisKeepalive

  /// The detection of vanished clients; Tests/EndToEnd/API/vanished_clients.py disconnects real ones.
  @Suite("Router: keepalives")
  struct KeepaliveTests {
    @Test("The parameters have their units, and are limited to what the kernel accepts")
    func parameters() {
      #expect(Keepalive(parameters: [:]).timeoutMilliseconds == 360_000)
      let idle = ["7": 7, "2 min": 120, "3000ms": 3, "1.5h": 5400, "1d": 32767, "0": 300, "nan": 300, "": 300]
      for (text, seconds) in idle { #expect(Keepalive(parameters: ["tcp_keepalives_idle": text]).idle == seconds) }
      #expect(Keepalive(parameters: ["tcp_user_timeout": "5s"]).userTimeoutMilliseconds == 5000)
      let mariadb = ["tcp_keepalive_time": "3", "tcp_keepalive_interval": "2", "tcp_keepalive_probes": "500"]
      #expect(Keepalive(parameters: mariadb) == Keepalive(idle: 3, interval: 2, count: 127))
    }

    @Test("A peer has vanished only if it is silent for the whole time although it was asked")
    func decision() {
      var times = Keepalive.betweenMachines
      #expect(times.hasVanished(PeerState(silentMilliseconds: 11_000, unansweredAttempts: 2)))
      #expect(!times.hasVanished(PeerState(silentMilliseconds: 10_999, unansweredAttempts: 6)))
      #expect(!times.hasVanished(PeerState(silentMilliseconds: 120_000, unansweredAttempts: 1)))
      times.userTimeoutMilliseconds = 60_000
      #expect(!times.hasVanished(PeerState(silentMilliseconds: 11_000, unansweredAttempts: 2)))
    }

    @Test("An open connection follows the times, and is listed while its peer does not read")
    func connection() async throws {
      let group = MultiThreadedEventLoopGroup.singleton
      let listener = try await ServerBootstrap(group: group).serverChannelOption(.autoRead, value: false)
        .bind(host: "127.0.0.1", port: 0).get()
      defer { listener.close(promise: nil) }
      let address = try #require(listener.localAddress)
      let channel = try await ClientBootstrap(group: group).channelOption(.socketOption(.so_sndbuf), value: 65536)
        .connect(to: address).get()
      defer { channel.close(promise: nil) }
      let applied = try await channel.eventLoop.submit {
        var times: [Keepalive] = [.standard, .betweenMachines]
        let monitor = PeerMonitor(channel) { times.removeFirst() }
        return try (0..<2).map { _ in
          monitor.check()
          monitor.stop()
          return try channel.syncOptions?.getOption(.tcpOption(.init(rawValue: TCP_KEEPIDLE)))
        }
      }.get()
      #expect(applied == [300, 4])

      let (port, peer) = (UInt16(channel.localAddress?.port ?? 0), "127.0.0.1:\(address.port ?? 0)")
      #expect(!SendingConnection.all(onPort: port, isIPv6: false).contains { $0.peer == peer })
      channel.writeAndFlush(ByteBuffer(repeating: 0, count: 32 << 20), promise: nil)
      try await waitUntil("the connection is listed") {
        SendingConnection.all(onPort: port, isIPv6: false).contains { $0.peer == peer }
      }
    }
  }
#endif
