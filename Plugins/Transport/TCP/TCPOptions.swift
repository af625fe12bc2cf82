public import BorealisCore
import BorealisSystem
import BorealisWire
import CBorealisTCP

/// A host name or IP address, and a TCP port.
public struct TCPAddress: Hashable, Sendable, CustomStringConvertible {
  /// A DNS name, an IPv4 address, or an IPv6 address without brackets.
  public let host: String
  /// The port.
  ///
  /// For a listener, 0 selects a free port.
  public let port: UInt16

  /// Creates an address without validating the host.
  public init(host: String, port: UInt16) { (self.host, self.port) = (host, port) }
  /// Parses `host:port` or `[IPv6 address]:port`.
  ///
  /// The default port is `standardPort`.
  ///
  /// - Throws: `.invalidAddress` unless the host has 1 to 253 valid ASCII characters and the port is 0 to 65535.
  public init(_ written: String) throws(TCPError) {
    var (host, port) = (written[...].drop { $0 == " " }, Self.standardPort as UInt16?)
    while host.last == " " { host.removeLast() }
    if let colon = host.lastIndex(of: ":"), host.last != "]" {
      (host, port) = (host[..<colon], UInt16(host[colon...].dropFirst()))
    }
    let isBracketed = host.first == "[" && host.last == "]"
    if isBracketed { host = host.dropFirst().dropLast() }
    let signs = isBracketed ? ".-_:%" : ".-_"
    guard let port, (1...253).contains(host.utf8.count),
      host.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || signs.contains($0)) })
    else { throw TCPError(.invalidAddress, "'\(written)'", "invalid address; use HOST:PORT, for example db1:7400") }
    self.init(host: host.lowercased(), port: port)
  }
  /// The default port of storage nodes, 7400.
  public static let standardPort: UInt16 = 7400
  /// `host:port`, with brackets around an IPv6 address.
  public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

  /// The loopback address to which `host` resolves, as a machine's own name often does; blocks during the lookup.
  ///
  /// It is nil for a name that does not resolve to a loopback address, for `localhost` and for a numeric address.
  package var ownLoopback: String? {
    var text = [CChar](repeating: 0, count: 128)
    return borealis_tcp_own_loopback(host, &text, 128) != 0 ? String(terminated: text) : nil
  }
  /// Whether `host` is an address of this machine; blocks during the lookup.
  package var isLocal: Bool {
    let socket = borealis_tcp_open(host, "0", 1, 0, 0)
    if socket >= 0 { close(socket) }
    return socket >= 0
  }
  /// Returns the name or address on which a server must listen so that other machines reach it; blocks while names are
  /// looked up.
  ///
  /// If the machine's own name resolves to a loopback address, the result is the source address for reaching the first
  /// remote machine in `others`, or else that of the default route.
  package func outwardHost(to others: [TCPAddress]) -> String {
    guard ownLoopback != nil else { return host }
    var text = [CChar](repeating: 0, count: 128)
    // The address 203.0.113.1 is reserved for documentation (RFC 5737), so only a default route matches it.
    for other in others.map(\.host) + ["203.0.113.1"] where borealis_tcp_source(other, &text, 128) != 0 {
      return String(terminated: text)
    }
    return host
  }
  /// Returns a socket that listens on this address or is connected to it; blocks for a few seconds at most.
  ///
  /// With mutual TLS, a listener binds to all addresses if the host is the machine's own name and resolves to a
  /// loopback address, which other machines could not reach.
  func open(listening: Bool, _ security: TCPOptions.Security) throws(TCPError) -> Int32 {
    if listening, case .mutualTLS = security, ownLoopback != nil {
      if let both = try? TCPAddress(host: "::", port: port).open(listening: true, security) { return both }
      return try TCPAddress(host: "0.0.0.0", port: port).open(listening: true, security)
    }
    let socket = borealis_tcp_open(host, "\(port)", listening ? 1 : 0, security == .loopback ? 1 : 0, 2000)
    guard socket < 0 else { return socket }
    switch Int(-socket) {
    case BOREALIS_TCP_UNKNOWN_HOST: throw TCPError(.unreachable, self, "the host name cannot be resolved")
    case BOREALIS_TCP_NOT_LOOPBACK:
      throw TCPError(
        .refused, self,
        "an address other than the loopback needs TLS; pass a certificate bundle (--bundle), or disable TLS (--insecure)"
      )
    case _ where listening: throw TCPError(.cannotListen, self, "\(Files.reason(-socket)); choose another address")
    default: throw TCPError(-socket == ECONNREFUSED ? .nobodyListens : .unreachable, self, Files.reason(-socket))
    }
  }
}

/// The listening address, the peers' addresses and the authentication of a `TCPTransport`.
public struct TCPOptions: Sendable {
  /// How connections are authenticated and encrypted.
  ///
  /// Both ends of a connection must agree on whether they use TLS.
  public enum Security: Hashable, Sendable {
    /// No encryption. Only loopback addresses are allowed, and the peer must run as the same user or as root.
    case loopback
    /// No authentication or encryption, on any address. Any client that reaches the port can read and change all data.
    case insecure
    /// Mutual TLS 1.3. `bundle` is the path of a file from `ClusterAuthority`; peers need one from the same authority.
    ///
    /// A running process reads the file again within a few seconds after it has changed.
    case mutualTLS(bundle: String)
  }
  /// The cluster's name, of which the first 255 bytes are compared.
  ///
  /// Connections from other clusters are refused.
  ///
  /// A process with an empty name accepts connections from any cluster.
  public var cluster: String
  /// How connections are authenticated and encrypted.
  public var security: Security
  /// The address to listen on, or nil for a transport that only makes outgoing connections.
  ///
  /// Many systems resolve a machine's own name to a loopback address, which other machines cannot reach. With
  /// `.mutualTLS`, the transport therefore listens on all addresses if a name other than `localhost` resolves that way.
  public var listening: TCPAddress?
  /// The addresses of peers in other processes.
  ///
  /// The transport connects to each address immediately, and reconnects with a backoff of 10 ms to 1 s. Peers that
  /// connect to this process need no entry.
  public var routes: [PeerID: TCPAddress] = [:]
  /// The size of each connection's send queue in bytes, 16 MiB by default.
  ///
  /// Messages that do not fit are dropped and counted. An empty queue accepts any message of up to 64 MiB.
  public var outboxBytes = 16 << 20
  /// The format levels that the transport supports.
  package var versions = UInt16(FormatLevel.first)...UInt16(FormatLevel.supported)
  /// The interval between heartbeats on a connection, in milliseconds.
  ///
  /// A connection is closed after five intervals without input, or if the other end's first message has not arrived
  /// five intervals after connecting.
  package var pingMilliseconds: UInt64 = 1000
  /// Whether the transport may start with an application's bundle, which has restricted access.
  ///
  /// A transport that listens refuses such a bundle regardless of this value.
  package var allowsApplicationBundle = true

  /// Creates options with no listening address and no routes.
  public init(cluster: String, security: Security = .loopback) { (self.cluster, self.security) = (cluster, security) }
}

/// The reason why a transport cannot start, or has no connection to an address.
public struct TCPError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable {
    /// The address is in use, or not this machine's.
    case cannotListen
    /// The connection was refused because no process listens on the port.
    case nobodyListens
    /// The machine does not respond, or the connection was lost.
    case unreachable
    /// One end rejected the other because of its certificate, user, cluster or format level, or invalid data.
    case refused
    /// A file of keys and certificates cannot be read or written.
    case certificates
    /// The text is not a valid address.
    case invalidAddress
  }
  /// The kind of failure.
  public let code: Code
  /// The address or the file.
  public let subject: String
  /// What happened, and what to do.
  public let detail: String

  package init(_ code: Code, _ subject: some CustomStringConvertible, _ detail: String) {
    (self.code, self.subject, self.detail) = (code, "\(subject)", detail)
  }
  /// A one-line message.
  public var description: String { "\(subject): \(detail)" }
}
