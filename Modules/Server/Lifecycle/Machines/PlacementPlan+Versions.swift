import Borealis
import BorealisClusterDirectory
import BorealisPostgreSQL

// Keeps a failover possible while the machines have minor versions of PostgreSQL on both sides of a boundary.
extension PlacementPlan {
  /// Records the version that the volume requires, and the machines' versions while one precedes a boundary.
  func noteVersions(of cluster: ClusterRecord, writer: ClusterPlacement.Host?, _ placement: inout ClusterPlacement) {
    guard let major = cluster.majorVersion else { return }
    func found(by hosts: [ClusterPlacement.Host]) -> MinorVersion? {
      MinorVersion(of: major, among: hosts.compactMap { view.report(of: $0)?.ports?.requiredVersion })
    }
    // A secondary's holder of the volume runs no writer, and learns of a change no sooner than any other host.
    let source: ClusterPlacement.Host? = catalog.isSecondaryCluster(cluster) ? nil : writer
    if let version = source.flatMap({ found(by: [$0]) }) ?? found(by: placement.hosts) {
      placement.requiredVersion = version == version.firstOfMajor ? nil : "\(version)"
    }
    let sites: [WriterSite] = catalog.machines.filter(view.accepts).compactMap { machine in
      versions(on: machine.name).map { WriterSite(zone: machine.zone, versions: $0) }
    }
    // A host sees an update of its own machine before the leader does. It must then know that the others are older.
    let canDiffer: Bool = sites.flatMap { $0.versions ?? [] }.contains { MinorVersion($0)?.precedesBoundary == true }
    placement.versionSites = canDiffer ? sites : nil
  }

  /// Returns whether a machine's version must not write to the cluster's volume.
  func isOutdated(_ machine: String, for cluster: ClusterRecord, _ placement: ClusterPlacement) -> Bool {
    compare(machine, cluster, placement).map { $0.own < $0.required } ?? false
  }
  /// Returns whether a writer on a machine would leave no second zone that could take over, which another one avoids.
  func isHeldBack(_ machine: String, for cluster: ClusterRecord, _ placement: ClusterPlacement) -> Bool {
    guard let sites = placement.versionSites, let (own, required) = compare(machine, cluster, placement) else {
      return false
    }
    return own.isHeldBack(required: required, among: sites)
  }
  /// Returns whether a host would not take the writer's place because of its version; a secondary runs no writer.
  func refusesWriter(_ host: ClusterPlacement.Host, of cluster: ClusterRecord, _ placement: ClusterPlacement) -> Bool {
    !catalog.isSecondaryCluster(cluster)
      && (isOutdated(host.machine, for: cluster, placement) || isHeldBack(host.machine, for: cluster, placement))
  }
  /// Returns whether a host that could never take over the writer should be replaced by one that can.
  func shouldMoveForVersion(
    _ host: ClusterPlacement.Host, of cluster: ClusterRecord, _ placement: ClusterPlacement, to others: [MachineRecord]
  ) -> Bool {
    isOutdated(host.machine, for: cluster, placement)
      && others.contains { other in
        compare(other.name, cluster, placement).map { $0.own >= $0.required } == true
          && !placement.hosts.contains { $0.machine == other.name && $0.instance != host.instance }
      }
  }

  private func versions(on machine: String) -> [String]? {
    view.report(of: machine)?.facts?.engines?.filter { $0.name == "postgresql" }.map(\.version)
  }
  private func compare(_ machine: String, _ cluster: ClusterRecord, _ placement: ClusterPlacement)
    -> (own: MinorVersion, required: MinorVersion)?
  {
    guard let major = cluster.majorVersion, let own = MinorVersion(of: major, among: versions(on: machine) ?? []) else {
      return nil
    }
    return (own, MinorVersion(of: major, among: [placement.requiredVersion].compactMap(\.self)) ?? own.firstOfMajor)
  }
}
