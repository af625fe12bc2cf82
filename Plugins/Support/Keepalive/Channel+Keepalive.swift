#if Router
  import BorealisSystem
  import NIOCore

  extension Channel {
    /// Closes this TCP connection when its peer's machine stops responding; call it on the channel's event loop.
    ///
    /// `keepalive` is called at least every five seconds, so a change also applies to open connections.
    package func closeWhenPeerVanishes(_ keepalive: @escaping @Sendable () -> Keepalive) {
      // The kernel closes the sockets of a local peer that has exited.
      guard let peer = remoteAddress?.ipAddress, !peer.hasPrefix("127."), peer != localAddress?.ipAddress else {
        return
      }
      let monitor = PeerMonitor(self, keepalive)
      closeFuture.assumeIsolated().whenComplete { _ in monitor.stop() }
      monitor.check()
    }
  }

  /// Keeps a channel's keepalive options current, and detects the vanished peers that those options miss.
  final class PeerMonitor {
    /// The option `TCP_RTO_MAX_MS` of Linux 6.15, without which a full window is probed as rarely as every two minutes.
    private static let longestRetryOption: Int32 = 44

    private let channel: any Channel
    private let keepalive: () -> Keepalive
    private var applied: Keepalive?
    private var nextCheck: Scheduled<Void>?

    init(_ channel: any Channel, _ keepalive: @escaping () -> Keepalive) {
      self.channel = channel
      self.keepalive = keepalive
    }

    func stop() { nextCheck.take()?.cancel() }
    func check() {
      let times = keepalive()
      if times != applied { apply(times) }
      // These are the first 64 bytes of `tcp_info`. The request fails if the channel is closed, which ends the checks.
      let info: EventLoopFuture<SIMD16<UInt32>>? = (channel as? any SocketOptionProvider)?
        .unsafeGetSocketOption(level: .tcp, name: NIOBSDSocket.Option(rawValue: TCP_INFO))
      info?.assumeIsolated().whenSuccess { [self] info in
        let peer = withUnsafeBytes(of: info) { PeerState(tcpInfo: $0) }
        guard !times.hasVanished(peer) else { return channel.close(promise: nil) }
        let delay = min(5000, max(1000, times.timeoutMilliseconds - peer.silentMilliseconds))
        nextCheck = channel.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(Int64(delay))) { self.check() }
      }
    }
    private func apply(_ times: Keepalive) {
      applied = times
      let options: [(Int32, Int)] = [
        (TCP_KEEPINTVL, times.interval), (TCP_KEEPCNT, times.count), (TCP_KEEPIDLE, times.idle),
        (TCP_USER_TIMEOUT, times.userTimeoutMilliseconds),
        (Self.longestRetryOption, min(120_000, max(1000, times.timeoutMilliseconds / 4))),
      ]
      // The values are valid, so only a closed socket or a kernel without the last option refuses one.
      for (name, value) in options {
        try? channel.syncOptions?.setOption(.tcpOption(.init(rawValue: name)), value: SocketOptionValue(value))
      }
      try? channel.syncOptions?.setOption(.socketOption(.so_keepalive), value: 1)
    }
  }
#endif
