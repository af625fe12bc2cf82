import Borealis
import BorealisLeadership
import BorealisSystem
import BorealisTCP

// Collects the state of the cluster's machines for the status.
extension ClusterHost {
  /// Probes etcd and the writer's port until the host stops; does nothing on a host without a cluster store.
  func startMonitoring() {
    guard keys != nil else { return }
    Task { [self] in
      while !link.rpc.isClosed {
        let address = writerReport?.writer?.address
        await monitor.tick(writer: address.map { TCPAddress(host: $0.host, port: $0.port) })
        try? await Task.sleep(for: .seconds(1))
      }
    }
  }
  /// The recent report of the host that is assigned the writer, which may be this one.
  private var writerReport: HostReport? {
    let (own, assigned) = state.withLock { ($0.report, $0.detector.appointment?.host) }
    if assigned == name { return own }
    let now = SystemClock.now
    return watch.hosts.first {
      $0.report.state.name == assigned && now.nanoseconds(since: $0.at) < FailureDetector.silence
        && link.rpc.transport.isListening($0.peer)
    }?.report
  }
  /// The epoch of the writer, if its host reports that the writer accepts connections and that the host reaches a write
  /// quorum.
  package var reportedWriterEpoch: UInt64? {
    guard let report = writerReport, report.state.reachesQuorum else { return nil }
    return report.writer.map { UInt64($0.epoch) }
  }
  /// The likely reason why this host's endpoints have no writer.
  ///
  /// The text is sent to clients before they authenticate, so it must contain no secrets.
  package var reasonForNoWriter: String {
    let (reachesQuorum, assigned, lacksStore) = state.withLock {
      ($0.report.state.reachesQuorum, $0.detector.appointment?.host, $0.storeProblem != nil)
    }
    guard reachesQuorum else { return "host \(name) cannot reach a write quorum of storage nodes" }
    let failover = lacksStore ? ", and etcd is unavailable" : ""
    guard let assigned else { return "no host has been assigned the writer" + failover }
    guard let report = writerReport else { return "the writer's host \(assigned) is unreachable" + failover }
    guard report.writer != nil else { return "host \(assigned) has not started the writer" + failover }
    return "host \(name) cannot connect to the database server on host \(assigned)"
  }

  /// The result of this host's probe of the writer's port, which is included in its status replies to other hosts.
  var ownProbes: FleetStatus {
    var host = FleetStatus.Host(name: name, machine: "")
    (host.reachesWriterPort, host.writerPortProblem) = monitor.writerPort
    return FleetStatus(hosts: [host])
  }

  /// Describes the hosts, the failover controllers and etcd.
  ///
  /// - Parameters:
  ///   - replies: The status of each host that has answered, including this one.
  ///   - etcd: The result of a recent probe.
  func fleet(_ replies: [String: ClusterStatus], etcd: [StoreMemberHealth]?) -> FleetStatus {
    let (own, assigned, controllers) = state.withLock { ($0.report, $0.detector.appointment?.host, $0.controllers) }
    let others = watch.expectedHosts.filter { $0.report.state.name != name }.map { (peer: $0.peer, report: $0.report) }
    let reports = (others + [(peer: link.rpc.peer, report: own)]).filter { $0.report.state.isCandidate }
    let nodes = replies[name]?.nodes ?? []
    let remote = link.rpc.transport.remoteProcesses
    // Maps each certificate name to the machines that use it. A failover controller has no listening address that would
    // identify its machine, but shares its certificate with that machine's other processes. If only one machine uses
    // the certificate, the controller runs there.
    var owners: [String: Set<String>] = [:]
    for machine in link.recentReports().values {
      guard let certificate = remote[machine.peer]?.certificateName else { continue }
      let names = machine.state.nodes.map { "\(NodeID($0.number))" }
      owners[certificate, default: []].formUnion(nodes.filter { names.contains($0.identifier) }.compactMap(\.machine))
    }
    func certificate(_ peer: PeerID) -> String? {
      peer == link.rpc.peer ? (link.rpc.transport as? TCPTransport)?.certificateName : remote[peer]?.certificateName
    }
    func owner(_ peer: PeerID) -> String? {
      certificate(peer).flatMap { owners[$0]?.count == 1 ? owners[$0]?.first : nil }
    }
    let hosts = reports.map { peer, report in
      let listening = FleetStatus.machine(at: report.address ?? report.state.name)
      let machine = nodes.contains { $0.machine == listening } ? listening : owner(peer) ?? listening
      var host = FleetStatus.Host(name: report.state.name, machine: machine)
      guard let reply = replies[host.name] else { return host }
      (host.isReachable, host.isWriter) = (true, host.name == assigned && report.writer != nil)
      host.canRunWriter = report.state.reachesQuorum && report.state.duty != .failed
      host.release = reply.release ?? FormatLevel.firstRelease
      host.unreachableNodes = reply.nodes.filter { !$0.isRunning }.map(\.identifier)
      let probes = (host.name == name ? ownProbes : reply.fleet)?.hosts.first
      (host.reachesWriterPort, host.writerPortProblem) = (probes?.reachesWriterPort, probes?.writerPortProblem)
      return host
    }
    for (host, entry) in zip(hosts, reports) {
      if let certificate = certificate(entry.peer) { owners[certificate, default: []].insert(host.machine) }
    }
    let included = hosts.filter { mode == .service && $0.isReachable }.map {
      FleetStatus.Controller(machine: $0.machine, hostName: $0.name, release: $0.release ?? "", reachesEtcd: nil)
    }
    let connected =
      included
      + controllers.filter { link.rpc.transport.isListening($0.key) }.map { peer, report in
        FleetStatus.Controller(
          machine: owner(peer), hostName: report.machine, release: report.process?.release ?? FormatLevel.firstRelease,
          reachesEtcd: report.reachesStore)
      }
    // `keys` is nil on a host that has no cluster store and so cannot run the writer. No failover controller connects
    // to such a host, so the host reports the controllers as unknown.
    return FleetStatus(
      hosts: hosts.sorted { $0.name < $1.name },
      controllers: keys == nil
        ? nil : connected.sorted { ($0.machine ?? "", $0.hostName ?? "") < ($1.machine ?? "", $1.hostName ?? "") },
      etcdMembers: etcd?.map(FleetStatus.EtcdMember.init))
  }

  /// The machines with storage nodes on which no host is known.
  package var machinesWithoutHost: [String] {
    let addresses = watch.hosts.compactMap(\.report.address) + [state.withLock { $0.report.address }].compactMap(\.self)
    let known = Set(addresses.map(FleetStatus.machine(at:)))
    return Set(link.addresses.map(\.host)).subtracting(known).sorted()
  }
}

extension ClusterStatus {
  /// Adds to each endpoint the addresses at which clients reach it through any host.
  ///
  /// Clients keep their connection strings after an outage has ended, so the list includes hosts that are unreachable
  /// now. At the first start, some hosts have not reported yet. If this host shares its machine with storage nodes, the
  /// other storage machines are assumed to run hosts too, up to the usual total of three.
  mutating func listEndpointAddresses(_ replies: [String: ClusterStatus]) {
    guard let fleet else { return }
    var places: [(machine: String, reply: ClusterStatus?)] = fleet.hosts.map { ($0.machine, replies[$0.name]) }
    if fleet.machines.contains(where: { $0.isLocal && !$0.storageNodes.isEmpty }) {
      let rest = fleet.machines.filter { one in
        !one.storageNodes.isEmpty && !places.contains { $0.machine == one.address }
      }
      places += rest.prefix(max(0, 3 - places.count)).map { ($0.address, nil) }
    }
    func port(_ endpoint: Endpoint?) -> UInt16? { endpoint?.address?.split(separator: ":").last.flatMap { UInt16($0) } }
    for (index, endpoint) in endpoints.enumerated() {
      guard let own = port(endpoint) else { continue }
      let addresses = places.compactMap { machine, reply -> String? in
        // A host that has not reported the endpoint is assumed to use this host's port. That does not apply to a custom
        // endpoint (one with a `kind`), which exists only on the hosts on which it was added.
        let found = port(reply?.endpoints.first { $0.name == endpoint.name }) ?? (endpoint.kind == nil ? own : nil)
        return found.map { TCPAddress(host: machine, port: $0).description }
      }
      endpoints[index].addresses = addresses.sorted()
    }
  }
}
