import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem
import Foundation

/// A peer's reply to `MachineRequest.peer`.
struct PeerState: Codable, Sendable {
  var record: PeerRecord
  /// The status of each running member by its resource ID, and the IDs of the members that are down.
  var statuses: [String: ClusterStatus] = [:]
  var down: [String] = []
  /// The CA certificates of the services whose state this one has recently copied, by which they recognize themselves.
  var followed: [String] = []
}

/// The leader's connections to the services of other Regions, from which it copies global clusters; all calls block.
///
/// Replication does not use these connections, so it continues while a service has no leader.
final class PeerServices: Sendable {
  private struct Contact: Sendable {
    var state: PeerState?
    var time: ContinuousClock.Instant = platform.now
    /// When the peer last confirmed that it copies this service's state too.
    var lastMutual: ContinuousClock.Instant = platform.now
    var problem: String?
    var isSilent: Bool { platform.now - time > .seconds(15) }
  }
  /// The machines of each Region, with a lock that keeps an older reply from replacing a newer one.
  private let links: [String: (machines: MachineReports, order: Serialized<Void>)]
  private let contacts: Guarded<[String: Contact]>

  init(_ addresses: [String: [String]], beside own: MachineReports?) throws {
    links = try addresses.compactMapValues { hosts in
      try own.map { (try MachineReports(ofPeerAt: hosts, beside: $0), Serialized(())) }
    }
    contacts = Guarded(links.mapValues { _ in Contact() })
  }

  var regions: [String] { links.keys.sorted() }
  var problems: [String] {
    contacts.withLock { $0.sorted { $0.key < $1.key } }.compactMap { region, contact in
      if contact.isSilent { return contact.problem }
      guard contact.time - contact.lastMutual > .seconds(15) else { return nil }
      return "The service of \(region) does not contact this one, so their global clusters cannot change. Give its "
        + "machines a --peer for this service, and check that they can reach it."
    }
  }
  fileprivate var followed: [String] {
    contacts.withLock { $0.sortedValues }.filter { !$0.isSilent }.compactMap(\.state?.record.authority)
  }

  /// Returns what a peer has recently reported about one of its clusters.
  func observation(of id: String, in region: String) -> ClusterObservation {
    guard let contact = contacts.withLock({ $0[region] }), !contact.isSilent, contact.state?.down.contains(id) != true
    else { return ClusterObservation(process: .unresponsive) }
    return ClusterObservation(process: contact.state?.statuses[id].map { .running($0) } ?? .changing)
  }

  /// Copies a peer's state every second until the leader stops.
  func follow(_ region: String, for supervisor: Supervisor) {
    defer { links[region]?.machines.link.close() }
    while !supervisor.isStopped {
      // `problems` reports a failure that lasts.
      try? synchronize(with: region, for: supervisor)
      if contacts.withLock({ $0[region]?.isSilent }) == true {
        // A switchover that a lost service had begun must not prevent a failover. The next round repeats a failure.
        try? supervisor.changeIfNeeded { catalog in
          for index in (catalog.peers?[region]?.clusters ?? []).indices {
            catalog.peers?[region]?.clusters[index].commands = []
          }
        }
      }
      platform.sleep(milliseconds: 1000)
    }
  }
  /// Copies the state of the peers that respond, so that a request sees the effect of those that they have answered.
  func refresh(for supervisor: Supervisor) {
    // A request must also be answered without a peer, whose last known state is then used.
    for region in regions where links[region]?.machines.recent().isEmpty == false {
      if contacts.withLock({ $0[region]?.isSilent }) == false { try? synchronize(with: region, for: supervisor) }
    }
  }
  /// Has a peer apply a change, if there is one, and copies its state.
  func synchronize(with region: String, after change: MemberChange? = nil, for supervisor: Supervisor) throws {
    guard let link = links[region] else { throw Self.unreachable(region) }
    try link.order.withLock { _ in
      do {
        guard case .peer(let state) = try ask(region, .peer(change)) else { throw Self.unreachable(region) }
        let own: String = supervisor.ownAuthority ?? ""
        let winsTies: Bool = own < state.record.authority ?? ""
        try supervisor.changeIfNeeded { $0.merge(state.record, from: region, winsTies: winsTies) }
        contacts.withLock { contacts in
          var contact = Contact(state: state)
          if let last = contacts[region], !last.isSilent, !state.followed.contains(own) {
            contact.lastMutual = last.lastMutual
          }
          contacts[region] = contact
        }
      } catch {
        if change == nil { contacts.withLock { $0[region]?.problem = "\(error)" } }
        throw error
      }
    }
  }

  func ask(_ region: String, _ request: MachineRequest) throws(LifecycleError) -> MachineReply {
    // A machine that is cut off from its leader refuses, so successive calls try different ones.
    guard let machines = links[region]?.machines, case let recent = machines.recent(.seconds(2)), !recent.isEmpty else {
      throw Self.unreachable(region)
    }
    switch machines.link.ask(recent[Int(platform.random(in: 0...UInt64(recent.count - 1)))].peer, request) {
    case nil: throw .outcomeUnknown("The service of \(region) has not answered, or runs an earlier release.")
    case .refused(let reason): throw LifecycleError(.unavailable, nil, "The service of \(region) reports: \(reason)")
    case let reply?: return reply
    }
  }
  private static func unreachable(_ region: String) -> LifecycleError {
    LifecycleError(
      .unavailable, nil,
      "The service of \(region) does not respond. Check the network, and that both services have the same "
        + "authority.pem. If it is lost permanently, restart this service's machines without its --peer.")
  }
}

extension Supervisor {
  fileprivate var ownAuthority: String? { Files.text(of: layout.path + "/authority/ca.crt") }
  /// Changes the catalog, without waking any worker if `body` has no effect.
  func changeIfNeeded(_ body: (inout Catalog) -> Void) throws {
    let before: Catalog = store.current
    var after: Catalog = before
    body(&after)
    if after != before { try change(body) }
  }
  /// Answers the request of a peer.
  func answer(peer requested: MemberChange?) -> MachineReply {
    do { if let requested { try change { try apply(requested, to: &$0) } } } catch { return .refused("\(error)") }
    var state = PeerState(record: store.current.shared, followed: peers.followed)
    state.record.authority = ownAuthority
    for cluster in state.record.clusters {
      let seen: ClusterObservation? = observation(of: cluster.id)
      state.statuses[cluster.id] = seen?.status
      if seen?.isDown == true { state.down.append(cluster.id) }
    }
    return .peer(state)
  }
}

extension LifecycleService {
  /// Brings the global clusters up to date with the services of other Regions.
  package func refreshGlobalClusters() async {
    if !options.peers.isEmpty { await onThread { [supervisor] in supervisor.peers.refresh(for: supervisor) } }
  }
  /// Returns whether another service answers the requests for a Region.
  package func isPeer(_ region: String) -> Bool {
    options.peers[region] != nil && !catalog.clusters.contains { $0.region == region }
  }
  /// Sends an encoded HTTP request to the service of another Region, which authenticates it, and returns its response.
  package func forward(http request: Data, to region: String) async throws(LifecycleError) -> Data {
    try await onThread(throwing: { [supervisor] () throws(LifecycleError) in
      if case .http(let response) = try supervisor.peers.ask(region, .http(request)) { return response }
      throw .outcomeUnknown("The service of \(region) has sent an unexpected reply.")
    })
  }
}
