/// The times after which a TCP peer that has stopped responding is disconnected.
package struct Keepalive: Codable, Hashable, Sendable {
  /// The seconds of silence before the first probe.
  package let idle: Int
  /// The seconds between two probes.
  package let interval: Int
  /// The number of probes that may remain unanswered.
  package let count: Int
  /// The value of `TCP_USER_TIMEOUT`, which takes the place of `count` unless it is 0.
  ///
  /// No default uses it, because Linux then also disconnects a live peer that reads nothing for that long.
  package var userTimeoutMilliseconds = 0

  /// The defaults of RDS, which Plugins/AccessLibrary/keepalive.c repeats.
  package static let standard = Keepalive(idle: 300, interval: 30, count: 2)
  /// The times between the machines of a service, which Plugins/AccessLibrary/keepalive.c repeats.
  package static let betweenMachines = Keepalive(idle: 4, interval: 1, count: 7)

  package var timeoutMilliseconds: Int { (idle + interval * count) * 1000 }

  /// Returns whether a connection must be closed.
  ///
  /// The kernel sends no keepalive probes while it has data to send, and tries to send that for about 15 minutes. A
  /// live peer that reads nothing can be silent for minutes too, but answers each probe of its window. One unanswered
  /// attempt proves nothing, because the answer may still arrive.
  package func hasVanished(_ peer: PeerState) -> Bool {
    userTimeoutMilliseconds == 0 && peer.unansweredAttempts >= 2 && peer.silentMilliseconds >= timeoutMilliseconds
  }
}

extension Keepalive {
  /// Reads the parameters of PostgreSQL or MariaDB, and limits them to the values that Linux accepts.
  ///
  /// A parameter that is missing or 0 has its standard value.
  package init(parameters: [String: String]) {
    func value(_ names: String..., unit: Double, limit: Double) -> Int? {
      guard let text = names.compactMap({ parameters[$0] }).first?.filter({ $0 != " " }) else { return nil }
      let (suffix, factor) = Self.units.first { text.hasSuffix($0.suffix) } ?? ("", unit)
      guard let number = Double(text.dropLast(suffix.count)) else { return nil }
      let rounded = (number * factor / unit).rounded(.toNearestOrEven)
      return rounded >= 1 ? Int(min(rounded, limit)) : nil
    }
    self.init(
      idle: value("tcp_keepalives_idle", "tcp_keepalive_time", unit: 1000, limit: 32767) ?? Self.standard.idle,
      interval: value("tcp_keepalives_interval", "tcp_keepalive_interval", unit: 1000, limit: 32767)
        ?? Self.standard.interval,
      count: value("tcp_keepalives_count", "tcp_keepalive_probes", unit: 1, limit: 127) ?? Self.standard.count,
      userTimeoutMilliseconds: value("tcp_user_timeout", unit: 1, limit: Double(Int32.max)) ?? 0)
  }
  private static let units: [(suffix: String, milliseconds: Double)] = [
    ("us", 0.001), ("ms", 1), ("s", 1000), ("min", 60_000), ("h", 3_600_000), ("d", 86_400_000),
  ]
}

/// An engine whose parameters say when a client has vanished.
package protocol KeepaliveSource: Sendable {
  /// The current times for the clients of the engine's servers, endpoints and proxy.
  var keepalive: Keepalive { get }
}

/// What the kernel knows about the other end of a TCP connection.
package struct PeerState: Sendable {
  /// The time since the peer last sent data or an acknowledgment.
  let silentMilliseconds: Int
  /// The number of consecutive retransmissions or probes without an answer.
  let unansweredAttempts: Int
}

extension PeerState {
  /// Reads `tcpi_last_data_recv`, `tcpi_last_ack_recv`, `tcpi_retransmits` and `tcpi_probes` of Linux's `tcp_info`.
  init(tcpInfo bytes: UnsafeRawBufferPointer) {
    func time(at offset: Int) -> Int { Int(bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self)) }
    self.init(silentMilliseconds: min(time(at: 52), time(at: 56)), unansweredAttempts: Int(max(bytes[2], bytes[3])))
  }
}
