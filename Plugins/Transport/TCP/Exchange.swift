import BorealisCore
import BorealisSystem
import BorealisTransport
import BorealisWire
import Synchronization

/// The state that the threads of one transport share: its local peers, its connections and the routes to remote peers.
///
/// Each connection starts with a *greeting* (`Hello`), after which both ends announce their peers. An `Outlet` is a
/// connection's sending half. Two processes have two connections, called *lanes*: one for bulk data and one for small
/// messages, so that the former does not delay the latter. To *dial* an address is to open outgoing connections to it.
final class Exchange: Sendable {
  /// The outcome of the last attempt to connect to an address.
  enum Dialling: Sendable {
    case connected
    case failed(TCPError)
  }
  private struct ConnectionState: Sendable {
    let outlet: Outlet
    /// The address of an outgoing connection, or nil for an incoming one.
    let dialled: TCPAddress?
    /// The greeting of the other end; nil until it has arrived.
    var hello: Hello?
    /// The number of storage protocol messages of an unknown version or kind that have arrived.
    var unknownMessages: UInt64 = 0
    /// The connection's lane, or nil until the greeting has arrived.
    var lane: Lane?
    var peers: Set<PeerID> = []
    /// The name in the other end's certificate, or nil unless that certificate belongs to an application.
    var application: String?
    /// The common name of the other end's certificate.
    var certificateName: String?
  }
  private struct State: Sendable {
    /// The open connections, oldest first.
    var connections: [ConnectionState] = [] { didSet { routes.removeAll(keepingCapacity: true) } }
    /// A cache of route lookups, which is cleared whenever `connections` changes.
    var routes: [(peer: PeerID, lane: Lane, connection: Int)] = []
    var registered: [PeerID] = []
    var diallings: [TCPAddress: [Lane: Dialling]] = [:]
    /// The number that identifies the current dialing threads of each address; `lastDialler` is the last one assigned.
    ///
    /// If an address is dropped and dialed again, the old threads see a different number and exit.
    var diallers: [TCPAddress: UInt64] = [:]
    var lastDialler: UInt64 = 0
    var cluster = ""
    var isStopped = false
    var reserved = ReservedPeers()
    /// Decides which messages of applications are delivered; nil if this process refuses applications.
    var applicationFilter: ApplicationFilter?

    mutating func connection(to peer: PeerID, _ lane: Lane) -> Int? {
      for route in routes where route.peer == peer && route.lane == lane { return route.connection }
      let exact = connections.lastIndex { $0.lane == lane && $0.peers.contains(peer) }
      guard let connection = exact ?? connections.lastIndex(where: { $0.peers.contains(peer) }) else { return nil }
      if routes.count >= 64 { routes.removeAll(keepingCapacity: true) }
      routes.append((peer, lane, connection))
      return connection
    }
    /// Reserves a peer ID for the cluster's own processes, and takes it from any application that has announced it.
    mutating func reserve(_ peer: PeerID) {
      for i in connections.indices where connections[i].application != nil { connections[i].peers.remove(peer) }
      let (connections, registered) = (self.connections, self.registered)
      reserved.insert(peer, keeping: registered + connections.filter { $0.application == nil }.flatMap(\.peers))
    }
  }
  /// The maximum number of incoming connections that have sent no greeting yet.
  ///
  /// Above this limit, the oldest such connection is closed, so that idle unauthenticated connections cannot lock out
  /// valid peers.
  private static let handshakesMax = 64
  private static let (connectionsMax, peersMax) = (1024, 4096)
  /// The maximum number of connections from applications, so that they cannot use up `connectionsMax`.
  private static let applicationConnectionsMax = 768
  /// The most pages that are sent with one system call, which bounds the delay of the first.
  private static let gatheredPagesMax: Int = 16

  let options: TCPOptions
  let bundle: TLSBundle?
  var tls: TLSContext? { bundle?.context }
  /// Delivers to the peers of this process.
  let local = InProcessTransport()
  /// The transport through which `deliver` flushes the logs of this process's storage nodes, or nil without such nodes.
  let flusher = Guarded<(any Transport)?>(nil)
  private let state = Guarded(State())
  private let level = Atomic(FormatLevel.first)

  init(_ options: TCPOptions) throws(TCPError) {
    self.options = options
    if case .mutualTLS(let path) = options.security { bundle = try TLSBundle(at: path) } else { bundle = nil }
    if let tls, tls.name.application != nil, options.listening != nil || !options.allowsApplicationBundle,
      case .mutualTLS(let bundle) = options.security
    {
      throw TCPError(
        .certificates, bundle,
        "this is an application's bundle, which can only join a SQLite cluster with `Cluster.join`; use a machine's "
          + "bundle, or create one with `borealis certs --host NAME`")
    }
    adopt(options.cluster)
  }

  // MARK: Connections

  /// Registers a connection, or returns false if the transport is stopped or an incoming one exceeds `connectionsMax`.
  func enter(_ outlet: Outlet, dialled: TCPAddress?) -> Bool {
    state.withLock { state in
      guard !state.isStopped, dialled != nil || state.connections.count < Self.connectionsMax else { return false }
      state.connections.append(ConnectionState(outlet: outlet, dialled: dialled))
      for connection in state.connections.filter({ $0.lane == nil && $0.dialled == nil }).dropLast(Self.handshakesMax) {
        connection.outlet.cut()
      }
      return true
    }
  }
  /// Accepts a greeting, or returns false if it is from another cluster.
  ///
  /// The other end is sent the list of local peers, and every later change to it.
  func admit(_ outlet: Outlet, lane: Lane, _ hello: Hello) -> Bool {
    state.withLock { state in
      guard Self.fit(hello.cluster, state.cluster) else { return false }
      for i in state.connections.indices where state.connections[i].outlet === outlet {
        (state.connections[i].lane, state.connections[i].hello) = (lane, hello)
      }
      for peer in state.registered { outlet.add(Frame(kind: .register, peer: peer)) }
      outlet.add(Frame(kind: .ping))
      return true
    }
  }
  private static func fit(_ one: String, _ other: String) -> Bool {
    one.isEmpty || other.isEmpty || one.utf8.prefix(255).elementsEqual(other.utf8.prefix(255))
  }
  var cluster: String { state.withLock { $0.cluster } }
  /// Sets the cluster name, and closes the connections from other clusters.
  func adopt(_ cluster: String) {
    state.withLock { state in
      state.cluster = cluster
      for connection in state.connections where !Self.fit(connection.hello?.cluster ?? "", cluster) {
        connection.outlet.cut()
      }
    }
  }
  /// The active format level.
  var formatLevel: Int { level.load(ordering: .relaxed) }
  /// The format levels that the greeting offers.
  var versions: ClosedRange<UInt16> {
    max(
      options.versions.lowerBound, min(UInt16(clamping: formatLevel), options.versions.upperBound))...options.versions
      .upperBound
  }
  /// Raises the active format level, and closes the connections of processes that do not support it.
  func raiseFormatLevel(to new: Int) {
    guard new > formatLevel, new <= options.versions.upperBound else { return }
    state.withLock { state in
      level.max(new, ordering: .relaxed)
      for connection in state.connections where connection.hello.map({ $0.versions.upperBound < new }) == true {
        connection.outlet.cut()
      }
    }
  }
  func note(certificateName: String?, at outlet: Outlet) {
    change(outlet) { connection, _ in connection.certificateName = certificateName }
  }
  func countUnknownMessage(at outlet: Outlet) { change(outlet) { connection, _ in connection.unknownMessages += 1 } }
  var remoteProcesses: [PeerID: RemoteProcess] {
    var found: [PeerID: RemoteProcess] = [:]
    for connection in state.withLock({ $0.connections }) {
      let release = connection.hello?.release ?? FormatLevel.firstRelease
      let level = Int(connection.hello?.versions.upperBound ?? 0)
      let application = connection.application.map { RemoteProcess.Application(name: $0, highestFormatLevel: level) }
      let process = RemoteProcess(
        release: release, application: application, certificateName: connection.certificateName)
      for peer in connection.peers { found[peer, default: process].unknownMessages += connection.unknownMessages }
    }
    return found
  }
  func leave(_ outlet: Outlet) { state.withLock { $0.connections.removeAll { $0.outlet === outlet } } }
  /// Routes the messages for a peer through a connection, or throws an error if the other end may not use that peer ID.
  func learn(_ peer: PeerID, at outlet: Outlet) throws(FrameError) {
    try state.withLock { state throws(FrameError) in
      guard let i = state.connections.firstIndex(where: { $0.outlet === outlet }) else { return }
      if state.connections[i].application == nil {
        state.reserve(peer)
      } else if state.reserved.contains(peer) {
        throw FrameError(reason: "an application's certificate cannot act as a writer or as another process")
      }
      state.connections[i].peers.insert(peer)
      guard state.connections[i].peers.count <= Self.peersMax else {
        throw FrameError(reason: "the peer announced too many identities")
      }
    }
  }
  func forget(_ peer: PeerID, at outlet: Outlet) {
    change(outlet) { connection, _ in _ = connection.peers.remove(peer) }
  }
  @discardableResult
  private func change<T>(_ outlet: Outlet, _ body: (inout ConnectionState, [PeerID]) -> T) -> T? {
    state.withLock { state in
      let registered = state.registered
      return state.connections.firstIndex { $0.outlet === outlet }.map { body(&state.connections[$0], registered) }
    }
  }

  /// Registers an address as dialled, and returns a number for its threads, or nil if it is dialled already.
  func beginDialling(_ address: TCPAddress) -> UInt64? {
    state.withLock { state in
      guard state.diallers[address] == nil else { return nil }
      state.lastDialler += 1
      (state.diallers[address], state.diallings[address]) = (state.lastDialler, [:])
      return state.lastDialler
    }
  }
  /// Returns whether the threads with this number from `beginDialling` should continue to dial an address.
  func isDialling(_ address: TCPAddress, as dialler: UInt64) -> Bool {
    state.withLock { !$0.isStopped && $0.diallers[address] == dialler }
  }
  /// Closes the connections that were made to an address, and ends the threads that dial it.
  func endDialling(_ address: TCPAddress) {
    state.withLock { state in
      (state.diallers[address], state.diallings[address]) = (nil, nil)
      for connection in state.connections where connection.dialled == address { connection.outlet.cut() }
    }
  }
  func note(_ dialling: Dialling, of address: TCPAddress, _ lane: Lane) {
    state.withLock { $0.diallings[address]?[lane] = dialling }
  }
  /// Returns the failure of either lane, `.connected` if both are connected, and nil during the first attempt.
  func dialling(of address: TCPAddress) -> Dialling? {
    let lanes = state.withLock { state in Lane.allCases.compactMap { state.diallings[address]?[$0] } }
    for case .failed(let error) in lanes { return .failed(error) }
    return lanes.count == Lane.allCases.count ? .connected : nil
  }

  var isStopped: Bool { state.withLock { $0.isStopped } }
  func stop() {
    state.withLock { state in
      state.isStopped = true
      for connection in state.connections { connection.outlet.cut() }
    }
    // The filter may hold the last reference to the transport's owner, whose deinitializer could take this lock again.
    // It is therefore returned from the closure, and released outside the lock.
    _ = state.withLock { $0.applicationFilter.take() }
  }

  // MARK: Applications

  func acceptApplications(through filter: @escaping ApplicationFilter) {
    state.withLock { if !$0.isStopped { $0.applicationFilter = filter } }
  }
  /// Marks a connection as an application's, or throws an error that says why it is refused.
  func admit(application name: String, at outlet: Outlet) throws(FrameError) {
    try state.withLock { state throws(FrameError) in
      guard state.applicationFilter != nil else {
        throw FrameError(reason: "this process does not accept an application's bundle; use `borealis certs --host`")
      }
      guard state.connections.count(where: { $0.application != nil }) < Self.applicationConnectionsMax else {
        throw FrameError(reason: "too many applications are connected")
      }
      for i in state.connections.indices where state.connections[i].outlet === outlet {
        state.connections[i].application = name
      }
    }
  }
  /// Whether an application's message is delivered to its peer.
  func filter(fromApplication message: Outgoing) -> Bool {
    guard let filter = state.withLock({ $0.applicationFilter }) else { return false }
    return filter(message) { sender in state.withLock { !$0.reserved.contains(sender) } }
  }

  // MARK: Peers

  /// Delivers messages that arrived together, and flushes their log records on this thread to avoid a thread switch.
  ///
  /// Storage nodes with separate disks can flush in parallel, so `flusher` leaves that to their own threads.
  /// The acknowledgements that the flush produces on this thread are sent through `outlet` with one system call.
  /// So are the responses to a burst of requests for single pages.
  func deliver(_ messages: [Outgoing], from outlet: Outlet) {
    if messages.count > 1, messages.allSatisfy({ EnvelopeKind(of: $0.bytes) == .readPage }) {
      for start in stride(from: 0, to: messages.count, by: Self.gatheredPagesMax) {
        outlet.gathering { local.send(Array(messages[start...].prefix(Self.gatheredPagesMax))) }
      }
      return
    }
    guard messages.contains(where: { EnvelopeKind(of: $0.bytes) == .append }), let flusher = flusher.withLock({ $0 })
    else { return local.send(messages) }
    outlet.gathering { flusher.flushingOnThisThread { local.send(messages) } }
  }

  /// Announces to all connected processes that a local peer was registered or unregistered.
  ///
  /// The frames are sent under the lock, so that changes arrive in order.
  func announce(_ peer: PeerID, isHere: Bool) {
    state.withLock { state in
      state.registered.removeAll { $0 == peer }
      if isHere {
        state.registered.append(peer)
        state.reserve(peer)
      }
      for connection in state.connections where connection.lane != nil {
        connection.outlet.send(Frame(kind: isHere ? .register : .unregister, peer: peer))
      }
    }
  }
  /// Returns the sorted peers of all connected processes, or only those of the process at `address`.
  func peers(at address: TCPAddress?) -> [PeerID] {
    state.withLock { state in
      Set(state.connections.filter { address == nil || $0.dialled == address }.flatMap(\.peers)).sorted()
    }
  }
  /// Returns the newest connection to a peer, preferring the given lane.
  func outlet(to peer: PeerID, _ lane: Lane, includingApplications: Bool = true) -> Outlet? {
    state.withLock { state in
      guard let i = state.connection(to: peer, lane), includingApplications || state.connections[i].application == nil
      else {
        return nil
      }
      return state.connections[i].outlet
    }
  }
}
