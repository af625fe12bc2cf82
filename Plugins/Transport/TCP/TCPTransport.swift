public import BorealisCore
public import BorealisTransport
public import BorealisWire
import BorealisSystem
import CBorealisTCP
import Synchronization

/// What a transport knows about the process behind a peer.
package struct RemoteProcess: Hashable, Sendable {
  /// A process that has authenticated with an application's certificate.
  package struct Application: Hashable, Sendable {
    /// The name in its certificate.
    package var name: String
    package var highestFormatLevel: Int
  }
  /// The release of Borealis that the process announced when it connected.
  package var release: String
  /// The number of storage protocol messages of an unknown version or kind that it has sent on its open connections.
  package var unknownMessages: UInt64 = 0
  /// Nil for a process with full access.
  package var application: Application?
  /// The common name of its certificate; nil without TLS.
  package var certificateName: String?
}

/// Decides, on the connection's thread, whether an application's message is delivered to its peer.
///
/// The filter must decode the message's sender, and reject the message unless `mayBeSender` returns true for it. That
/// keeps an application from impersonating another process.
package typealias ApplicationFilter = @Sendable (_ message: Outgoing, _ mayBeSender: (PeerID) -> Bool) -> Bool

/// A transport that carries messages between processes over TCP, with mutual TLS 1.3 between machines.
///
///     var options = TCPOptions(cluster: "orders", security: .mutualTLS(bundle: "/etc/borealis/db1.pem"))
///     options.listening = TCPAddress(host: "10.0.0.1", port: 7400)
///     options.routes[.node(NodeID(1))] = TCPAddress(host: "10.0.0.2", port: 7400)
///     let transport = try TCPTransport(options)
///
/// A sender writes to the socket on its own thread, and never waits for a peer. If the send queue is full or there is
/// no connection, the message is dropped and counted. As with any transport, a caller that needs a response must retry.
/// Messages for peers in the same process are delivered by a direct call.
public final class TCPTransport: Transport {
  /// The first and the longest pause before an address is dialled again, in milliseconds.
  private static let (pauseMin, pauseMax): (UInt64, UInt64) = (10, 1000)

  /// The listening address with its assigned port, or nil if the transport does not listen.
  public let address: TCPAddress?
  private let exchange: Exchange
  private let acceptor = Mutex<(listener: Int32, thread: WorkerThread)?>(nil)
  private let messages = Atomic<UInt64>(0)
  private let bytesSent = Atomic<UInt64>(0)
  private let dropped = Atomic<UInt64>(0)

  /// Starts listening, and starts connecting to the *routes*, which are the peers' addresses in `options.routes`.
  ///
  /// It does not wait for peers, but blocks while the listening address is resolved.
  ///
  /// - Throws: `.cannotListen` or `.certificates`, or `.refused` for a non-loopback address with `.loopback` security.
  public init(_ options: TCPOptions) throws(TCPError) {
    let exchange = try Exchange(options)
    self.exchange = exchange
    if let wanted = options.listening {
      let listener = try wanted.open(listening: true, options.security)
      address = TCPAddress(host: wanted.host, port: borealis_tcp_port(listener))
      acceptor.withLock { $0 = (listener, WorkerThread("tcp listener") { Self.accept(on: listener, exchange) }) }
    } else {
      address = nil
    }
    for other in options.routes.values { dial(other) }
  }
  deinit { stop() }

  /// Closes all connections and stops reconnecting.
  ///
  /// The port is free on return. Messages that are still queued are lost.
  public func stop() {
    exchange.stop()
    guard let (listener, thread) = acceptor.withLock({ $0.take() }) else { return }
    // On Linux, this wakes the accepting thread from `poll`. On other systems, the thread exits when `poll` times out.
    shutdown(listener, Int32(SHUT_RDWR))
    thread.join()
    close(listener)
  }

  /// Returns why a dialled address has no connection, or nil if it is connected or the first attempt is in progress.
  public func trouble(with address: TCPAddress) -> TCPError? {
    if case .failed(let error)? = exchange.dialling(of: address) { error } else { nil }
  }

  /// Starts to maintain connections to an address, as for a configured route, and returns immediately.
  ///
  /// There is one connection for each class of traffic (`Lane`), so that bulk transfers do not delay urgent messages.
  public func dial(_ other: TCPAddress) {
    guard other != address, let dialler = exchange.beginDialling(other) else { return }
    for lane in Lane.allCases {
      _ = WorkerThread("tcp \(lane)") { [exchange] in Self.dial(other, lane, exchange, as: dialler) }
    }
  }
  /// Stops dialling an address, and closes the connections that were made to it.
  package func hangUp(_ other: TCPAddress) { exchange.endDialling(other) }
  /// Sets the cluster name, and closes the connections from other clusters.
  package func adopt(cluster: String) { exchange.adopt(cluster) }
  /// The active format level.
  ///
  /// Storage protocol messages that need a higher level are not sent.
  package var formatLevel: Int { exchange.formatLevel }
  /// The active format level, which is never nil.
  public var activeFormatLevel: Int? { formatLevel }
  /// Raises the active format level, and refuses processes that do not support it from now on.
  package func raiseFormatLevel(to level: Int) { exchange.raiseFormatLevel(to: level) }
  /// The process behind each connected peer.
  package var remoteProcesses: [PeerID: RemoteProcess] { exchange.remoteProcesses }
  /// Lets a thread that receives log records for local storage nodes also flush those records to disk.
  ///
  /// `nodes` is the in-process transport of those nodes. Such a flush saves a switch to the nodes' own thread, and
  /// happens only if the nodes share one disk.
  package func flush(through nodes: any Transport) { exchange.flusher.withLock { $0 = nodes } }
  /// Returns the peers of all connected processes, or only those of the process that was dialed at `address`.
  package func peers(at address: TCPAddress? = nil) -> [PeerID] { exchange.peers(at: address) }
  /// Sends an RPC message to another process, and returns false if the message could not be queued.
  @discardableResult
  package func send(_ bytes: [UInt8], to peer: PeerID, isBulk: Bool, mayReachApplications: Bool = false) -> Bool {
    count(bytes)
    let outlet = enqueue(bytes, for: peer, on: isBulk ? .bulk : .express, includingApplications: mayReachApplications)
    return outlet?.flush() != nil
  }
  /// Starts accepting connections from applications, whose messages must pass `filter`; until then, they are refused.
  package func acceptApplications(through filter: @escaping ApplicationFilter) {
    exchange.acceptApplications(through: filter)
  }
  /// The common name of this process's certificate; nil without TLS.
  package var certificateName: String? { exchange.tls?.name.text }
  /// Whether this process has an application's bundle.
  package var isApplication: Bool { exchange.tls?.name.application != nil }
  /// The time at which this process's bundle expires, in seconds since 1970; nil without TLS.
  package var bundleExpiry: Int64? { exchange.tls?.expiry }

  // MARK: Transport

  /// Delivers later messages for `peer` to `receiver`, and tells the other processes.
  public func register(_ peer: PeerID, _ receiver: any MessageReceiver) {
    exchange.local.register(peer, receiver)
    exchange.announce(peer, isHere: true)
  }
  /// Ends delivery to `peer`, and tells the other processes.
  public func unregister(_ peer: PeerID) {
    exchange.local.unregister(peer)
    exchange.announce(peer, isHere: false)
  }
  /// Sends a message of up to 64 MiB, or drops it if it cannot be queued.
  public func send(_ bytes: [UInt8], to peer: PeerID) {
    count(bytes)
    guard !exchange.local.isListening(peer) else { return exchange.local.send(bytes, to: peer) }
    enqueue(bytes, for: peer)?.flush()
  }
  /// Sends messages with one system call per connection.
  ///
  /// Consecutive messages with the same bytes for peers of one process are transmitted only once.
  public func send(_ messages: [Outgoing]) {
    var own: [Outgoing] = []
    var batches: [(outlet: Outlet, batch: FrameBatch)] = []
    let mayShare = Format.frameKind.allows(Frame.Kind.recipient.rawValue, at: exchange.formatLevel)
    for message in messages {
      count(message.bytes)
      if exchange.local.isListening(message.to) {
        own.append(message)
      } else if let outlet = outlet(for: message.bytes, to: message.to) {
        let i = batches.firstIndex { $0.outlet === outlet } ?? batches.count
        if i == batches.count { batches.append((outlet, FrameBatch())) }
        batches[i].batch.add(message.bytes, for: message.to, mayShare: mayShare)
      } else {
        dropped.wrappingAdd(1, ordering: .relaxed)
      }
    }
    for (outlet, batch) in batches { dropped.wrappingAdd(UInt64(outlet.add(batch.frames)), ordering: .relaxed) }
    for (outlet, _) in batches { outlet.flush() }
    if !own.isEmpty { exchange.local.send(own) }
  }
  private func count(_ bytes: [UInt8]) {
    messages.wrappingAdd(1, ordering: .relaxed)
    bytesSent.wrappingAdd(UInt64(bytes.count), ordering: .relaxed)
  }
  private func outlet(for bytes: [UInt8], to peer: PeerID, on lane: Lane? = nil, includingApplications: Bool = true)
    -> Outlet?
  {
    guard !bytes.isEnvelope(above: exchange.formatLevel) else { return nil }
    return exchange.outlet(to: peer, lane ?? Lane(of: bytes), includingApplications: includingApplications)
  }
  private func enqueue(_ bytes: [UInt8], for peer: PeerID, on lane: Lane? = nil, includingApplications: Bool = true)
    -> Outlet?
  {
    if let outlet = outlet(for: bytes, to: peer, on: lane, includingApplications: includingApplications),
      outlet.add(Frame(kind: .message, peer: peer, body: bytes))
    {
      return outlet
    }
    dropped.wrappingAdd(1, ordering: .relaxed)
    return nil
  }

  /// The counters of sent messages; `dropped` also includes messages received for a peer that is not registered.
  public var statistics: TransportStatistics {
    TransportStatistics(
      messages: messages.load(ordering: .relaxed), bytes: bytesSent.load(ordering: .relaxed),
      dropped: dropped.load(ordering: .relaxed) + exchange.local.statistics.dropped)
  }
  /// Returns false if the peer is known to be absent.
  ///
  /// That is the case if its process is connected but has not registered the peer, if no process listens at its
  /// address, or if there is neither a connection nor a route to it.
  public func isListening(_ peer: PeerID) -> Bool {
    if exchange.local.isListening(peer) || exchange.outlet(to: peer, .express) != nil { return true }
    guard let route = exchange.options.routes[peer], route != address else { return false }
    return switch exchange.dialling(of: route) {
    case .connected: false
    case .failed(let error): error.code != .nobodyListens
    case nil: true
    }
  }

  // MARK: Threads

  private static func accept(on listener: Int32, _ exchange: Exchange) {
    var wait = pollfd(fd: listener, events: Int16(POLLIN), revents: 0)
    while !exchange.isStopped {
      guard poll(&wait, 1, 5000) == 1, !exchange.isStopped else { continue }
      let socket = borealis_tcp_accept(listener)
      if socket >= 0 { _ = WorkerThread("tcp peer") { _ = Connection.run(socket, dialled: nil, exchange) } }
      // The short delay limits thread creation during a flood of connections. The long one avoids a busy loop while the
      // process is out of file descriptors.
      usleep(socket >= 0 ? 1000 : 50_000)
    }
  }
  private static func dial(_ address: TCPAddress, _ lane: Lane, _ exchange: Exchange, as dialler: UInt64) {
    var pause = pauseMin
    while exchange.isDialling(address, as: dialler) {
      do throws(TCPError) {
        let socket = try address.open(listening: false, exchange.options.security)
        let (reason, wasReady) = Connection.run(socket, dialled: (address, lane), exchange)
        if wasReady { pause = pauseMin }
        throw reason
      } catch { exchange.note(.failed(error), of: address, lane) }
      ThreadSignal().wait(milliseconds: .random(in: pause / 2...pause))
      pause = min(pauseMax, 2 * pause)
    }
  }
}

extension PeerID {
  /// Whether this is the ID of a writer, which consists of the top bit and the volume epoch in the low 32 bits.
  package var isWriter: Bool { value >> 32 == 1 << 31 }
}
