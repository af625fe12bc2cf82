public import BorealisCore
import BorealisSystem
import CBorealisTCP

/// A host, by name or number, and a port.
public struct TCPAddress: Hashable, Sendable, CustomStringConvertible {
  /// The name, or an address of IPv4 or IPv6.
  public let host: String
  /// The port; to listen, 0 is any that is free.
  public let port: UInt16

  /// Makes an address.
  public init(host: String, port: UInt16) { (self.host, self.port) = (host, port) }
  /// Reads `host:port` or `[address of IPv6]:port`; without a port it is `standardPort`.
  ///
  /// - Throws: `.invalidAddress`.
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
    else { throw TCPError(.invalidAddress, "'\(written)'", "is no address; write HOST:PORT, as in db1:7400") }
    self.init(host: host.lowercased(), port: port)
  }
  /// The port of storage nodes, unless another one is named.
  public static let standardPort: UInt16 = 7400
  /// `host:port`, with brackets around an address of IPv6.
  public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

  /// The host as other machines reach it, for a server that listens on one address; blocks while names are looked up.
  ///
  /// A machine's own name may mean the loopback here. Then it is the address from which the first other machine among
  /// `others` is reached, or else that of the default route.
  package func outwardHost(to others: [TCPAddress]) -> String {
    guard borealis_tcp_is_own_name(host) != 0 else { return host }
    var text = [CChar](repeating: 0, count: 128)
    // The last one is set aside for documentation (RFC 5737), so only a default route leads there.
    for other in others.map(\.host) + ["203.0.113.1"] where borealis_tcp_source(other, &text, 128) != 0 {
      return String(decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
    return host
  }
  /// A socket that listens here, or is connected to here; blocks for some seconds at most.
  ///
  /// Where certificates protect it, the machine's own name stands for all its addresses if it means the loopback here.
  func open(listening: Bool, _ security: TCPOptions.Security) throws(TCPError) -> Int32 {
    if listening, case .mutualTLS = security, borealis_tcp_is_own_name(host) != 0 {
      if let both = try? TCPAddress(host: "::", port: port).open(listening: true, security) { return both }
      return try TCPAddress(host: "0.0.0.0", port: port).open(listening: true, security)
    }
    let socket = borealis_tcp_open(host, "\(port)", listening ? 1 : 0, security == .loopback ? 1 : 0, 2000)
    guard socket < 0 else { return socket }
    switch Int(-socket) {
    case BOREALIS_TCP_UNKNOWN_HOST: throw TCPError(.unreachable, self, "no host has this name")
    case BOREALIS_TCP_NOT_LOOPBACK:
      throw TCPError(
        .refused, self,
        "is no address of this machine's loopback; give a bundle of certificates, or choose to be insecure")
    case _ where listening: throw TCPError(.cannotListen, self, "\(Files.reason(-socket)); choose another address")
    default: throw TCPError(-socket == ECONNREFUSED ? .nobodyListens : .unreachable, self, Files.reason(-socket))
    }
  }
}

/// What a `TCPTransport` listens on, whom it dials, and how it knows them.
public struct TCPOptions: Sendable {
  /// Who may talk to it.
  public enum Security: Hashable, Sendable {
    /// Any process of this machine, without encryption.
    case loopback
    /// Anybody who reaches it, without encryption: they can read and change all data.
    case insecure
    /// Whoever has a certificate of the authority in this file, which `ClusterAuthority` makes; by TLS 1.3.
    case mutualTLS(bundle: String)
  }
  /// The cluster's name, up to 255 bytes; processes of another one are refused.
  ///
  /// A process that belongs to no cluster yet gives an empty one, and talks to those of any.
  public var cluster: String
  /// Who may talk to it.
  public var security: Security
  /// Where others dial it; nil: it only dials.
  ///
  /// With `.mutualTLS`, a name for 127.0.1.1, as Debian makes of a machine's own, means all addresses.
  public var listening: TCPAddress?
  /// Where peers of other processes are found; each address is dialled at once, and whenever it was lost.
  ///
  /// Peers of processes that dial this one need no entry.
  public var routes: [PeerID: TCPAddress] = [:]
  /// Bytes that may wait for one connection; beyond them messages are dropped.
  ///
  /// One of any size is taken where none waits.
  public var outboxBytes = 16 << 20
  /// The versions of the protocol that it speaks.
  package var versions: ClosedRange<UInt16> = 1...1
  /// Time between two signs of life on a connection, in milliseconds.
  ///
  /// After five of them without any it is given up, and so is one that has not greeted by then.
  package var pingMilliseconds: UInt64 = 1000

  /// Describes a transport that neither listens nor dials yet.
  public init(cluster: String, security: Security = .loopback) { (self.cluster, self.security) = (cluster, security) }
}

/// Why a transport cannot begin, or has no connection to an address.
public struct TCPError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kinds of failure.
  public enum Code: String, Hashable, Sendable {
    /// The address is in use, or not this machine's.
    case cannotListen
    /// The host says that no process is at that port.
    case nobodyListens
    /// The host gives no answer, or the connection was lost.
    case unreachable
    /// One end does not take the other: for its certificate, its cluster, its version, or bytes that make no sense.
    case refused
    /// A file of keys and certificates cannot be read or written.
    case certificates
    /// What was written is no address.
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
  /// One line for people.
  public var description: String { "\(subject): \(detail)" }
}
