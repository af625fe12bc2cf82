import BorealisClusterDirectory
import BorealisPostgreSQL

// Keeps the instances of a cluster on the machines that sort text as its indexes do, because the others refuse them.
extension PlacementPlan {
  /// Records the collation version that the writer has found on the volume, or else a host that cannot serve it.
  func noteCollation(writer: ClusterPlacement.Host?, _ placement: inout ClusterPlacement) {
    func found(by host: ClusterPlacement.Host) -> String? { view.report(of: host)?.ports?.collation }
    let refusing = placement.hosts.first { host in
      found(by: host).map { $0 != catalog.machine(host.machine)?.collation } ?? false
    }
    if let version = (writer ?? refusing).flatMap(found) { placement.collation = version }
  }

  /// Returns the collation version that the machines of a cluster's hosts must have.
  ///
  /// The result is nil if any version will do, or if no machine has a suitable one, so that a host reports the refusal.
  /// A cluster moves to the version that its parameter requests only while it has no writer.
  func requiredCollation(of cluster: ClusterRecord, _ placement: ClusterPlacement, hasWriter: Bool) -> String? {
    guard let recorded = placement.collation else { return nil }
    let requested = hasWriter ? nil : catalog.parameters(of: cluster)[Collation.versionParameter]
    return [requested, recorded].compactMap(\.self).first { version in
      catalog.machines.contains { $0.collation == version && view.accepts($0) }
    }
  }
}
