import Borealis
import BorealisSystem
import BorealisTCP

/// A simulated network between the Regions of one process, with the delay and packet loss of a `Link`.
///
/// As with TCP, the messages of each connection (a `Lane`) stay in order, and packet loss only delays them.
final class RegionNetwork: Sendable {
  private struct Lane: Hashable {
    let from: String
    let to: PeerID
    let isBulk: Bool
  }
  private struct State: Sendable {
    var ends: [PeerID: (region: String, receiver: any MessageReceiver)] = [:]
    var isolated: Set<String> = []
    /// The messages in flight, with their arrival times.
    var lanes: [Lane: [(at: Instant, bytes: [UInt8])]] = [:]
    var isStopped = false

    func connects(_ region: String, _ peer: PeerID) -> Bool {
      ends[peer].map { $0.region != region && isolated.isDisjoint(with: [region, $0.region]) } ?? false
    }
  }
  /// The retransmission timeout in nanoseconds; each loss delays a message by this time plus one round trip.
  private static let retransmissionDelay: UInt64 = 200_000_000

  private let link: Link
  private let state = Guarded(State())
  private let changed = ThreadSignal()

  init(_ link: Link) {
    self.link = link
    _ = WorkerThread("lines") { [self] in while let next = deliver() { changed.wait(until: next) } }
  }
  func stop() {
    state.withLock { $0 = State(isStopped: true) }
    changed.raise()
  }
  /// Partitions a Region from all others and drops its messages in flight, or reconnects it.
  func setIsolated(_ region: String, _ isIsolated: Bool) {
    state.withLock { state in
      if isIsolated { state.isolated.insert(region) } else { state.isolated.remove(region) }
      state.lanes = state.lanes.filter { [state] in state.connects($0.key.from, $0.key.to) }
    }
  }
  /// Returns a Region's channel on this network.
  func end(of region: String) -> any RPCChannel { End(network: self, region: region) }

  /// Delivers the messages that are due, and returns the time at which to call it again, or nil after `stop`.
  private func deliver() -> Instant? {
    let now = SystemClock.now
    var next = now.advanced(byMilliseconds: 1000)
    var arrived: [(any MessageReceiver, [UInt8])] = []
    let isStopped = state.withLock { state in
      for lane in Array(state.lanes.keys) {
        let due = state.lanes[lane]?.prefix { $0.at <= now }.map(\.bytes) ?? []
        if let receiver = state.ends[lane.to]?.receiver { arrived += due.map { (receiver, $0) } }
        state.lanes[lane]?.removeFirst(due.count)
        if let first = state.lanes[lane]?.first { next = min(next, first.at) } else { state.lanes[lane] = nil }
      }
      return state.isStopped
    }
    for (receiver, bytes) in arrived { receiver.receive(bytes) }
    return isStopped ? nil : next
  }
  private func send(_ bytes: [UInt8], on lane: Lane) -> Bool {
    var delay = link.delay.nanoseconds
    while Double.random(in: 0..<1) < link.loss { delay += 2 * link.delay.nanoseconds + Self.retransmissionDelay }
    let at = SystemClock.now.advanced(byNanoseconds: delay)
    let waiting: Int = state.withLock { state in
      guard state.connects(lane.from, lane.to) else { return 0 }
      state.lanes[lane, default: []].append((at, bytes))
      return state.lanes[lane]?.count ?? 0
    }
    if waiting == 1 { changed.raise() }
    return waiting > 0
  }

  private struct End: RPCChannel {
    let network: RegionNetwork
    let region: String

    var address: TCPAddress? { TCPAddress(host: region, port: TCPAddress.standardPort) }
    var statistics: TransportStatistics { TransportStatistics() }
    func register(_ peer: PeerID, _ receiver: any MessageReceiver) {
      network.state.withLock { $0.ends[peer] = (region, receiver) }
    }
    func unregister(_ peer: PeerID) { _ = network.state.withLock { $0.ends.removeValue(forKey: peer) } }
    func isListening(_ peer: PeerID) -> Bool { network.state.withLock { $0.connects(region, peer) } }
    func peers(at address: TCPAddress?) -> [PeerID] {
      network.state.withLock { state in
        state.ends.filter { state.connects(region, $0.key) && $0.value.region == address?.host ?? $0.value.region }.map(
          \.key)
      }
    }
    func send(_ bytes: [UInt8], to peer: PeerID) {
      _ = send(bytes, to: peer, isBulk: false, mayReachApplications: false)
    }
    func send(_ bytes: [UInt8], to peer: PeerID, isBulk: Bool, mayReachApplications: Bool) -> Bool {
      network.send(bytes, on: Lane(from: region, to: peer, isBulk: isBulk))
    }
    // All channels are connected from the start, so there are no connections to manage.
    func dial(_ other: TCPAddress) {}
    func hangUp(_ other: TCPAddress) {}
    func connectionError(with address: TCPAddress) -> TCPError? { nil }
    func adopt(cluster: String) {}
    // There are no certificates within one process.
    func acceptApplications(through filter: @escaping ApplicationFilter) {}
    var isApplication: Bool { false }
    var bundleExpiry: Int64? { nil }
    // All Regions of one process run the same release.
    var formatLevel: Int { FormatLevel.supported }
    func raiseFormatLevel(to level: Int) {}
    var remoteProcesses: [PeerID: RemoteProcess] { [:] }
    func flush(through nodes: any Transport) {}
    func stop() {}
  }
}
