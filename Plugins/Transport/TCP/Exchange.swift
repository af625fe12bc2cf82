import BorealisCore
import BorealisSystem
import BorealisTransport
import BorealisWire
import Synchronization

/// What the threads of one transport share: who is here, and by which connections the others are reached.
final class Exchange: Sendable {
  /// How the dialling of an address has gone.
  enum Dialling: Sendable {
    case connected
    case failed(TCPError)
  }
  private struct Line: Sendable {
    let outlet: Outlet
    /// The address that was dialled; nil where the other end has dialled.
    let dialled: TCPAddress?
    /// The greeting of the other end; nil until it has arrived.
    var hello: Hello?
    /// The number of volume messages of an unknown version or kind that have arrived.
    var unknownMessages: UInt64 = 0
    /// Its lane; nil until the other end has greeted.
    var lane: Lane?
    var peers: Set<PeerID> = []
  }
  private struct State: Sendable {
    /// The oldest first.
    var lines: [Line] = []
    var registered: [PeerID] = []
    var diallings: [TCPAddress: [Lane: Dialling]] = [:]
    var cluster = ""
    var isStopped = false
  }
  /// Connections of others that have not greeted yet; the oldest gives way, so that idle strangers keep nobody out.
  private static let strangersMax = 64
  private static let (linesMax, peersMax) = (1024, 4096)

  let options: TCPOptions
  let tls: TLSContext?
  /// Delivers to the peers of this process.
  let local = InProcessTransport()
  /// Flushes the logs of this process's storage nodes on the thread that asks; nil where there are none.
  let flusher = Guarded<(any Transport)?>(nil)
  private let state = Guarded(State())
  private let level = Atomic(FormatLevel.first)

  init(_ options: TCPOptions) throws(TCPError) {
    self.options = options
    if case .mutualTLS(let bundle) = options.security { tls = try TLSContext(bundle: bundle) } else { tls = nil }
    adopt(options.cluster)
  }

  // MARK: Connections

  /// Whether a new connection is taken.
  func enter(_ outlet: Outlet, dialled: TCPAddress?) -> Bool {
    state.withLock { state in
      guard !state.isStopped, dialled != nil || state.lines.count < Self.linesMax else { return false }
      state.lines.append(Line(outlet: outlet, dialled: dialled))
      for line in state.lines.filter({ $0.lane == nil && $0.dialled == nil }).dropLast(Self.strangersMax) {
        line.outlet.cut()
      }
      return true
    }
  }
  /// The other end has greeted: it hears of all peers here, and from now on of each change; false where it belongs to
  /// another cluster.
  func admit(_ outlet: Outlet, lane: Lane, _ hello: Hello) -> Bool {
    state.withLock { state in
      guard Self.fit(hello.cluster, state.cluster) else { return false }
      for i in state.lines.indices where state.lines[i].outlet === outlet {
        (state.lines[i].lane, state.lines[i].hello) = (lane, hello)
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
  /// Belongs to a cluster from now on, and ends the connections of others.
  func adopt(_ cluster: String) {
    state.withLock { state in
      state.cluster = cluster
      for line in state.lines where !Self.fit(line.hello?.cluster ?? "", cluster) { line.outlet.cut() }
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
      for line in state.lines where line.hello.map({ $0.versions.upperBound < new }) == true { line.outlet.cut() }
    }
  }
  func countUnknownMessage(at outlet: Outlet) { change(outlet) { line, _ in line.unknownMessages += 1 } }
  var remoteProcesses: [PeerID: RemoteProcess] {
    var found: [PeerID: RemoteProcess] = [:]
    for line in state.withLock({ $0.lines }) {
      let release = line.hello?.release ?? FormatLevel.firstRelease
      for peer in line.peers {
        found[peer, default: RemoteProcess(release: release)].unknownMessages += line.unknownMessages
      }
    }
    return found
  }
  func leave(_ outlet: Outlet) { state.withLock { $0.lines.removeAll { $0.outlet === outlet } } }
  /// False where the other end has too many.
  func learn(_ peer: PeerID, at outlet: Outlet) -> Bool {
    change(outlet) { line, _ in
      line.peers.insert(peer)
      return line.peers.count <= Self.peersMax
    } ?? true
  }
  func forget(_ peer: PeerID, at outlet: Outlet) { change(outlet) { line, _ in _ = line.peers.remove(peer) } }
  @discardableResult
  private func change<T>(_ outlet: Outlet, _ body: (inout Line, [PeerID]) -> T) -> T? {
    state.withLock { state in
      let registered = state.registered
      return state.lines.firstIndex { $0.outlet === outlet }.map { body(&state.lines[$0], registered) }
    }
  }

  /// Whether an address is not dialled yet; it is from now on.
  func beginDialling(_ address: TCPAddress) -> Bool {
    state.withLock { state in
      guard state.diallings[address] == nil else { return false }
      state.diallings[address] = [:]
      return true
    }
  }
  func note(_ dialling: Dialling, of address: TCPAddress, _ lane: Lane) {
    state.withLock { $0.diallings[address, default: [:]][lane] = dialling }
  }
  /// Connected where both lanes are; nil while a first try is under way, and none has failed.
  func dialling(of address: TCPAddress) -> Dialling? {
    let lanes = state.withLock { state in Lane.allCases.compactMap { state.diallings[address]?[$0] } }
    for case .failed(let error) in lanes { return .failed(error) }
    return lanes.count == Lane.allCases.count ? .connected : nil
  }

  var isStopped: Bool { state.withLock { $0.isStopped } }
  func stop() {
    state.withLock { state in
      state.isStopped = true
      for line in state.lines { line.outlet.cut() }
    }
  }

  // MARK: Peers

  /// Delivers what has come together; the thread that brings records flushes them itself, and so wakes no other.
  func deliver(_ messages: [Outgoing]) {
    guard messages.contains(where: { EnvelopeKind(of: $0.bytes) == .append }), let flusher = flusher.withLock({ $0 })
    else { return local.send(messages) }
    flusher.flushingOnThisThread { local.send(messages) }
  }

  /// Tells all others that a peer is here, or no longer; within the lock, so that they hear of changes in order.
  func announce(_ peer: PeerID, isHere: Bool) {
    state.withLock { state in
      state.registered.removeAll { $0 == peer }
      if isHere { state.registered.append(peer) }
      for line in state.lines where line.lane != nil {
        line.outlet.send(Frame(kind: isHere ? .register : .unregister, peer: peer))
      }
    }
  }
  /// The peers of other processes, in order; of the one at an address, where that is given.
  func peers(at address: TCPAddress?) -> [PeerID] {
    state.withLock { state in
      Set(state.lines.filter { address == nil || $0.dialled == address }.flatMap(\.peers)).sorted()
    }
  }
  /// The newest connection that leads to a peer, on that lane where there is one.
  func outlet(to peer: PeerID, _ lane: Lane) -> Outlet? {
    state.withLock { state in
      let exact = state.lines.lastIndex { $0.lane == lane && $0.peers.contains(peer) }
      return (exact ?? state.lines.lastIndex { $0.peers.contains(peer) }).map { state.lines[$0].outlet }
    }
  }
}
