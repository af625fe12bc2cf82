import Borealis
import BorealisGlobal
import BorealisLeadership
import BorealisSystem
import BorealisTCP

// Information about the other machines for the `borealis host` process.
extension ClusterHost {
  /// The DNS name or IP address of each storage machine, and of each host that has reported an address.
  package var machineNames: [String] {
    let hosts = watch.hosts.compactMap { $0.report.address.flatMap { try? TCPAddress($0) } }
    return (link.addresses + hosts).map(\.host)
  }
  /// Whether `borealis machine remove` has removed the machine on which this host listens.
  package var isMachineRemoved: Bool { link.hasRemoved(link.rpc.transport.address?.description) }
  /// The available instances of the other reachable hosts.
  ///
  /// A replaced writer may still report its old role, so `isWriter` also requires that the writer assignment names the
  /// instance's host.
  package var otherInstances: [(name: String, isWriter: Bool)] {
    let reachable = state.withLock { $0.detector.recentStates(now: SystemClock.now) }.map(\.name)
    let others = watch.hosts.map(\.report).filter { $0.state.name != name && reachable.contains($0.state.name) }
    return others.flatMap { report in
      report.instances.filter(\.isAvailable).map {
        ($0.name, $0.role == .writer && report.state.name == assignment?.host)
      }
    }
  }
  /// Keeps the addresses of the etcd client `store` up to date when etcd members move to other machines.
  package func relocate(_ store: any ClusterStore) { link.relocate(store) }

  /// Starts copying the secrets from the writer's host now, instead of at the next periodic copy.
  package func copySecretsNow() async { await driver.copySecretsNow() }
  /// Returns the names of the other hosts that do not respond, or whose secrets differ from this host's.
  ///
  /// Only hosts that can run the writer are asked.
  package func hostsWithOtherSecrets() async -> [String] {
    guard let own = await onThread({ [secrets] in secrets?.read() }) else { return [] }
    var names: [String] = []
    for other in watch.hosts where other.report.state.name != name && other.report.state.isCandidate {
      let reply: HostReply? = await link.rpc.call(other.peer, .host, HostRequest.secrets, timeoutMilliseconds: 1000)
      if case .secrets(own)? = reply { continue }
      names.append(other.report.state.name)
    }
    return names
  }
}

extension RegionHost {
  /// The host names and addresses of all Regions of the global database.
  package var machineNames: [String] {
    (replicator.view.state?.record.members ?? []).map(\.address).flatMap(RegionReport.addresses).map(\.host)
  }
}

extension NodeLink {
  /// Whether an address, ignoring its port, belongs to a removed machine and to no current member of the roster.
  ///
  /// In a service it is always false, because a machine that a volume has left can still run the cluster's hosts.
  func hasRemoved(_ address: String?) -> Bool {
    guard !isOneOfMany, let machines = reportedRoster?.machines, machines.contains(where: { $0.state == .removed }),
      let host = address.flatMap({ try? TCPAddress($0).host })
    else { return false }
    let there = machines.filter { (try? TCPAddress($0.address))?.host == host }
    return there.contains { $0.state == .removed } && !there.contains(where: \.isMember)
  }
}

extension ClusterStatus {
  mutating func addSecurityProblems(of other: ClusterStatus, on host: String) {
    let problems = [other.security?.keyProblem].compactMap(\.self) + (other.security?.problems ?? [])
    guard !problems.isEmpty else { return }
    var merged = security ?? Security()
    merged.problems = (merged.problems ?? []) + problems.map { "host \(host): \($0)" }
    security = merged
  }
}
