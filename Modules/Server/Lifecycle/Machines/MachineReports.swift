import Borealis
import BorealisClusterDirectory
import BorealisMachines
import BorealisSystem

/// Collects the latest report of each machine of a service, and sends requests to machines.
///
/// Agents, the leader and commands all use it. It connects to every machine that a report mentions.
final class MachineReports: Sendable {
  struct Received: Sendable {
    let peer: PeerID
    let report: MachineReport
    let time: ContinuousClock.Instant
    /// The time since which reports have arrived from `peer` at intervals shorter than `FleetView.hostTimeout`.
    let since: ContinuousClock.Instant
    /// The sender's wall clock when it sent the report, or nil in release 0.5.0.
    let sentAt: UInt64?
    var silence: Duration { platform.now - time }
    /// A time that the sender's wall clock has reached by now, unless it has been set back since.
    var wallClock: UInt64? { sentAt.map { $0 &+ silence.nanoseconds } }
  }

  var identity: MachineIdentity {
    get { knownIdentity.withLock { $0 } }
    set { knownIdentity.withLock { $0 = newValue } }
  }
  private let knownIdentity: Guarded<MachineIdentity>
  let link: any MachineLink
  let bundle: String
  /// Called on a connection's thread when a machine's report differs from its previous one.
  let onChange = Callback<@Sendable (_ old: MachineReport?, _ new: MachineReport) -> Void>()
  private let received = Guarded<[String: Received]>([:])
  /// When each member of a global cluster was last reported to have a writer, by its network.
  private let regionWriters = Guarded<[String: ContinuousClock.Instant]>([:])

  /// Reads the configuration folder that `borealis join` has written, and begins to connect to the machines; blocks.
  convenience init(folder: String, isListening: Bool) throws {
    try self.init(MachineIdentity(in: folder), bundle: MachineIdentity.bundle(in: folder), isListening: isListening)
  }
  /// Begins to connect to the machines of the service of another Region; blocks.
  convenience init(ofPeerAt addresses: [String], beside own: MachineReports) throws {
    try self.init(
      MachineIdentity(service: "", own: own.identity.own, members: []), bundle: own.bundle, isListening: false)
    dial(addresses)
  }
  private init(_ identity: MachineIdentity, bundle: String, isListening: Bool) throws {
    (knownIdentity, self.bundle) = (Guarded(identity), bundle)
    let own = address(identity.own.address, MachineIdentity.Port.machine)
    link = try platform.openLink(service: identity.service, bundle: bundle, listening: isListening ? own : nil)
    link.listen { [weak self] peer, report in self?.receive(report, from: peer) }
    dial(identity.members.map(\.address))
  }

  var all: [String: Received] { received.withLock { $0 } }
  /// Returns the reports that are younger than `age`, in the order of the machines' names.
  func recent(_ age: Duration = FleetView.hostTimeout) -> [Received] {
    all.values.filter { $0.silence < age }.sorted { $0.report.machine.name < $1.report.machine.name }
  }
  /// Returns whether this process has heard of a writer of a global cluster's member within the last minute.
  ///
  /// A host that starts then only replaces that writer, and its Region was not down as a whole.
  func hadRegionWriter(inNetwork network: String) -> Bool {
    regionWriters.withLock { $0[network] }.map { platform.now - $0 < .seconds(60) } ?? false
  }
  /// The client addresses of the etcd members, one for each zone.
  ///
  /// A zone in which no machine has recently reported that it runs etcd uses its first machine in `identity.members`.
  var etcdEndpoints: [String] {
    let running = recent().map(\.report).filter(\.runsEtcd).map(\.machine)
    let zones = ["a", "b", "c"].compactMap { zone in (running + identity.members).first { $0.zone == zone } }
    return zones.map { address($0.address, MachineIdentity.Port.etcd) }
  }

  func dial(_ machines: [String]) { for host in machines { link.dial(address(host, MachineIdentity.Port.machine)) } }

  func receive(_ sent: MachineReport, from peer: PeerID) {
    // The time is kept apart, because every report would otherwise count as a change.
    var report: MachineReport = sent
    report.wallClock = nil
    let old = received.withLock { [report] received in
      let old = received[report.machine.name]
      let since = old.flatMap { $0.peer == peer && $0.silence < FleetView.hostTimeout ? $0.since : nil }
      received[report.machine.name] = Received(
        peer: peer, report: report, time: platform.now, since: since ?? platform.now, sentAt: sent.wallClock)
      return old?.report
    }
    for host in report.hosts where host.ports?.writer != nil && host.ports?.region != nil {
      regionWriters.withLock { $0[host.network] = platform.now }
    }
    if old?.peers != report.peers { dial(report.peers) }
    if old != report { onChange.current?(old, report) }
  }

  /// Sends a request to a machine and returns its reply, or throws if the machine refuses or does not respond; blocks.
  @discardableResult
  func ask(_ machine: String, _ request: MachineRequest) throws(LifecycleError) -> MachineReply {
    let reply: MachineReply? = all[machine].flatMap { link.ask($0.peer, request) }
    guard let reply else { throw LifecycleError(.unavailable, nil, "machine \(machine) does not respond") }
    if case .refused(let reason) = reply { throw LifecycleError(.unavailable, nil, reason) }
    return reply
  }
}
