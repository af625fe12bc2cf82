import BorealisCore
import BorealisSystem
import BorealisTransport
import BorealisWire
import CBorealisRelease
import CBorealisTCP

/// Runs one connection on a dedicated thread, from the handshake until it closes.
///
/// It exchanges greetings (`Hello` frames), delivers incoming messages, sends the data that other threads have queued
/// in its `Outlet`, and monitors heartbeats.
struct Connection {
  /// The number of consecutive heartbeats that the other end may miss.
  private static let missedPingsMax: UInt64 = 5
  /// The maximum number of bytes that the other end may send before its greeting, including the TLS handshake.
  private static let handshakeBytesMax = 32 << 10

  private let socket: Int32
  private let outlet: Outlet
  private let exchange: Exchange
  /// The address and the lane of an outgoing connection, or nil for an incoming one.
  ///
  /// A `Lane` is a class of traffic, and is unrelated to the lanes of a storage node. Two processes have one connection
  /// for each lane, so that bulk data does not delay small messages.
  private let dialled: (address: TCPAddress, lane: Lane)?
  private var reader = FrameReader()
  private var hasSentHello = false
  /// Whether the other end's greeting has arrived.
  private var isGreeted = false
  /// Whether the other end's first heartbeat has arrived, which it sends after it has announced all of its peers.
  private var isReady = false
  /// The name in the other end's certificate; nil without TLS.
  private var certificate: CertificateName?
  /// The TLS context with which that certificate was last verified; reloading the bundle creates a new context.
  private var verifiedBy: TLSContext?
  private var isApplication = false
  private var handshakeBytes = 0
  /// The recipients of the next message in addition to the one in its own frame.
  private var recipients: [PeerID] = []

  /// Takes ownership of the socket, and blocks until the connection ends.
  ///
  /// - Returns: The reason why the connection ended, and whether the connection had become ready and ended without a
  ///   refusal.
  static func run(_ socket: Int32, dialled: (address: TCPAddress, lane: Lane)?, _ exchange: Exchange)
    -> (reason: TCPError, wasReady: Bool)
  {
    let subject = dialled?.address.description ?? "a peer"
    let context = exchange.bundle?.refreshed()
    let tls = context.flatMap { TLSSession($0, isServer: dialled == nil) }
    guard (tls == nil) == (context == nil),
      let outlet = Outlet(socket, tls: tls, limit: exchange.options.outboxBytes)
    else {
      close(socket)
      return (TCPError(.unreachable, subject, "this process is out of file descriptors or memory"), false)
    }
    defer { outlet.close() }
    guard exchange.enter(outlet, dialled: dialled?.address) else {
      return (TCPError(.unreachable, subject, "the transport is stopped or has too many connections"), false)
    }
    var connection = Connection(socket: socket, outlet: outlet, exchange: exchange, dialled: dialled)
    connection.verifiedBy = context
    do throws(FrameError) {
      let reason = try connection.serve()
      exchange.leave(outlet)
      return (TCPError(.unreachable, subject, reason), connection.isReady)
    } catch {
      connection.refuse(error)
      exchange.leave(outlet)
      return (TCPError(.refused, subject, error.reason), false)
    }
  }
  private init(socket: Int32, outlet: Outlet, exchange: Exchange, dialled: (address: TCPAddress, lane: Lane)?) {
    (self.socket, self.outlet, self.exchange, self.dialled) = (socket, outlet, exchange, dialled)
  }

  /// Runs the I/O loop and returns the reason why the connection was lost, or throws if either end refuses the other.
  private mutating func serve() throws(FrameError) -> String {
    let interval = exchange.options.pingMilliseconds
    if exchange.options.security == .loopback {
      let timeout = Self.missedPingsMax * interval
      let loss = try LoopbackAdmission.check(socket, isListener: dialled == nil, timeoutMilliseconds: timeout)
      if let loss { return loss }
    }
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 256 << 10, alignment: 16)
    defer { buffer.deallocate() }
    // The timeout counts heartbeat intervals (rounds) instead of elapsed time, so that a stall of this process does not
    // trigger it.
    var (silentRounds, nextRound) = (UInt64(0), SystemClock.now.advanced(byMilliseconds: interval))
    var waits = [
      pollfd(fd: socket, events: 0, revents: 0), pollfd(fd: outlet.alarm, events: Int16(POLLIN), revents: 0),
    ]
    // Processing empty input starts the TLS handshake or, without TLS, queues the greeting.
    try take(UnsafeRawBufferPointer(rebasing: buffer[..<0]))
    while true {
      waits[0].events = Int16(outlet.flush() ? POLLIN | POLLOUT : POLLIN)
      let now = SystemClock.now
      poll(&waits, 2, Int32(clamping: max(nextRound, now).nanoseconds(since: now) / 1_000_000 + 1))
      if waits[1].revents != 0 { _ = read(outlet.alarm, buffer.baseAddress, 64) }
      if waits[0].revents & ~Int16(POLLOUT) != 0 {
        let count = recv(socket, buffer.baseAddress, buffer.count, 0)
        if count == 0 { return "the peer closed the connection" }
        if count < 0, errno != EAGAIN, errno != EINTR { return Files.reason() }
        if count > 0 { try take(UnsafeRawBufferPointer(rebasing: buffer[..<count])) }
        // Input resets the timeout only after the greeting, so that a trickle of bytes cannot prolong the handshake.
        if count > 0, isGreeted { silentRounds = 0 }
      }
      guard SystemClock.now >= nextRound else { continue }
      (silentRounds, nextRound) = (silentRounds + 1, SystemClock.now.advanced(byMilliseconds: interval))
      guard silentRounds <= Self.missedPingsMax else {
        return "the peer sent no heartbeat for \(Self.missedPingsMax * interval) ms"
      }
      if isGreeted { outlet.add(Frame(kind: .ping)) }
      try verifyAgain()
    }
  }

  /// Ends the connection if a new bundle revokes the other end's certificate, or no longer trusts its issuer.
  private mutating func verifyAgain() throws(FrameError) {
    guard isGreeted, let context = exchange.bundle?.refreshed(), context !== verifiedBy else { return }
    verifiedBy = context
    guard let objection = outlet.tls?.objection(of: context) else { return }
    throw FrameError(reason: "the certificate of this connection is no longer accepted (\(objection))")
  }

  private mutating func take(_ bytes: UnsafeRawBufferPointer) throws(FrameError) {
    let name = try outlet.take(bytes, into: &reader, naming: !hasSentHello)
    if !hasSentHello, outlet.tls == nil || name != nil {
      (certificate, isApplication) = (name, name?.application != nil)
      let hello = Hello(
        versions: exchange.versions, lane: dialled?.lane ?? .express, cluster: exchange.cluster,
        release: String(cString: borealis_release()))
      outlet.add(hello.frame)
      hasSentHello = true
    }
    var messages: [Outgoing] = []
    // The messages are delivered together, so that a storage node flushes its log once for all of them.
    defer { if !messages.isEmpty { exchange.deliver(messages, from: outlet) } }
    while let frame = try reader.next() {
      if frame.kind == .refuse {
        throw FrameError(reason: "the peer refused the connection: \(Self.printable(frame.body))", isFromPeer: true)
      }
      guard isGreeted else {
        try greet(Hello(frame))
        continue
      }
      if frame.kind == .message {
        if frame.body.isEnvelope(above: FormatLevel.supported) { exchange.countUnknownMessage(at: outlet) }
        recipients.append(frame.peer)
        for peer in recipients {
          let message = Outgoing(to: peer, bytes: frame.body)
          if !isApplication || exchange.filter(fromApplication: message) { messages.append(message) }
        }
        recipients.removeAll(keepingCapacity: true)
      } else {
        try handleControl(frame)
      }
    }
    guard !isGreeted else { return }
    handshakeBytes += bytes.count
    if handshakeBytes > Self.handshakeBytesMax {
      throw FrameError(reason: "the peer sent too much data before its greeting")
    }
  }

  private mutating func greet(_ hello: Hello) throws(FrameError) {
    let (own, theirs) = (exchange.versions, hello.versions)
    guard own.overlaps(theirs) else {
      throw FrameError(
        reason: "the peer (release \(hello.release ?? FormatLevel.firstRelease)) accepts format levels "
          + "\(theirs.lowerBound) to \(theirs.upperBound), and this process accepts \(own.lowerBound) to "
          + "\(own.upperBound); upgrade the older of the two")
    }
    if let name = certificate?.application { try exchange.admit(application: name, at: outlet) }
    guard exchange.admit(outlet, lane: dialled?.lane ?? hello.lane, hello) else {
      let name = Self.printable(Array(hello.cluster.utf8))
      throw FrameError(reason: "the peer belongs to cluster '\(name)', not to '\(exchange.cluster)'")
    }
    exchange.note(certificateName: certificate?.text, at: outlet)
    (isGreeted, reader.bodyMax) = (true, Frame.bodyMax)
  }

  private mutating func handleControl(_ frame: Frame) throws(FrameError) {
    switch frame.kind {
    case .register:
      guard certificate?.isNode != false || frame.peer.node == nil else {
        throw FrameError(reason: "the peer announced \(frame.peer), but its certificate is not that of a storage node")
      }
      try exchange.learn(frame.peer, at: outlet)
    case .unregister: exchange.forget(frame.peer, at: outlet)
    case .recipient:
      guard recipients.count < Frame.recipientsMax else {
        throw FrameError(reason: "the peer named more than \(Frame.recipientsMax + 1) recipients of one message")
      }
      recipients.append(frame.peer)
    case .ping:
      if !isReady, let dialled { exchange.note(.connected, of: dialled.address, dialled.lane) }
      isReady = true
    case .hello, .message, .refuse: throw FrameError(reason: "the peer sent a second greeting")
    }
  }

  /// Sends the reason for a refusal, and briefly drains the input.
  ///
  /// Closing a socket with unread input resets the connection, which could discard the reason.
  private func refuse(_ error: FrameError) {
    guard !error.isFromPeer else { return }
    if hasSentHello || outlet.tls == nil {
      outlet.add(Frame(kind: .refuse, body: Array(error.reason.utf8.prefix(Frame.controlBodyMax))))
    }
    outlet.flush()
    shutdown(socket, Int32(SHUT_WR))
    var (wait, rest) = (pollfd(fd: socket, events: Int16(POLLIN), revents: 0), [UInt8](repeating: 0, count: 4096))
    for _ in 0..<10 where poll(&wait, 1, 20) == 1 && recv(socket, &rest, rest.count, 0) <= 0 { return }
  }
  /// Replaces all bytes other than printable ASCII, so that text from the other end is safe to log.
  static func printable(_ bytes: [UInt8]) -> String {
    String(decoding: bytes.map { (32..<127).contains($0) ? $0 : UInt8(ascii: "?") }, as: UTF8.self)
  }
}
