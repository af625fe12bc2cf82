import Borealis
import BorealisClusterDirectory

/// Whether the endpoints of a secondary cluster lead to the primary's writer, in the words of RDS.
package enum WriteForwarding: String, Sendable {
  case enabled, enabling, disabled, disabling

  /// Compares the requested setting with what was last seen of the cluster, and of its hosts on several machines.
  init(of cluster: ClusterRecord, seen: ClusterObservation?, hosts: [HostPorts] = []) {
    let isWanted: Bool = cluster.forwardsWrites ?? true
    var applied: [Bool] = hosts.map { $0.forwardsWrites ?? true }
    if let seen, let status = seen.status {
      // An obsolete process always forwards, and the file of a peer's cluster is not observed.
      let written: Bool = seen.network.map { $0.forwardsWrites ?? true } ?? isWanted
      applied.append(written || ObsoleteProcess(cluster.identifier, release: status.release) != nil)
    }
    let isApplied: Bool = applied.allSatisfy { $0 == isWanted }
    self = isWanted ? (isApplied ? .enabled : .enabling) : (isApplied ? .disabled : .disabling)
  }
}

extension LifecycleService {
  /// Returns the write forwarding of a secondary cluster of this service or of a peer, and nil for any other cluster.
  package func writeForwarding(of cluster: ClusterRecord, in catalog: Catalog) -> WriteForwarding? {
    guard catalog.isSecondaryCluster(cluster) else { return nil }
    let view: FleetView? = supervisor.driver?.machineView(of: catalog)
    let hosts: [HostPorts] = (cluster.placement?.hosts ?? []).compactMap { view?.report(of: $0)?.ports }
    return WriteForwarding(of: cluster, seen: supervisor.observation(of: cluster.id), hosts: hosts)
  }
}
