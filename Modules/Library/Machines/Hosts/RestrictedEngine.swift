/// An engine that can know before a failover that its machine must not run a cluster's writer.
package protocol RestrictedEngine {
  /// Returns why a writer would refuse to start on this machine, or nil if no reason is known; must not block.
  func writerObstacle(of cluster: String) -> String?
}
