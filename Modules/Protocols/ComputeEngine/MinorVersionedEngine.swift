/// A host or a machine that could run a cluster's writer.
package struct WriterSite: Codable, Hashable, Sendable {
  /// The zone, or nil if it is not known yet.
  package var zone: String?
  /// The newest installed server of each major version, or nil if the site's release does not report them.
  package var versions: [String]?

  package init(zone: String?, versions: [String]?) { (self.zone, self.versions) = (zone, versions) }
}

/// An engine with minor versions after whose first write the earlier ones would damage the database.
///
/// Only `obstacleToRestart` blocks, so the other answers can be a few seconds old.
package protocol MinorVersionedEngine: ComputeEngine {
  /// This machine's `WriterSite.versions`.
  var installedVersions: [String] { get }
  /// Sets the other hosts that could run the writer, or nil if this host must start it whatever they have.
  func setOtherHosts(_ hosts: [WriterSite]?, ownZone: String?)
  /// Returns why the writer should not start here although it could, which is that no failover would be possible.
  func reasonToYieldWriter(of cluster: String) -> String?
  /// Returns why a site with these versions must not write to the volume.
  func writerObstacle(of cluster: String, withVersions versions: [String]) -> String?
  /// Returns why the writer would not start here again with the version that is installed now; blocks.
  func obstacleToRestart(of cluster: String) -> String?
}
