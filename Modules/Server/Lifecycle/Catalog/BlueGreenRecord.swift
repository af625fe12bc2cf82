/// A blue/green deployment: a copy of a cluster that follows it, and can take over its names and addresses.
package struct BlueGreenRecord: Codable, Equatable, Sendable {
  enum Phase: String, Codable, Sendable {
    /// Blue does not publish its changes yet.
    case publishing
    /// Green is being copied, upgraded and subscribed.
    case copying
    case following
    /// A switchover was requested, and blue is still production.
    case switching
    /// Green is production, and does not accept clients at its new addresses yet.
    case moving
    case switched
    /// Green could not be made to follow.
    case failed
  }

  package let id: String
  package let region: String
  package let name: String
  package let created: UInt64
  /// The resource IDs of the original cluster and of the copy, which a switchover does not exchange.
  package let blue: String
  package let green: String
  package var annotations: Annotations
  /// Why the creation or the last switchover has failed.
  package internal(set) var failure: String?
  var phase = Phase.publishing
  /// The version and the parameter groups that green gets through a major upgrade.
  var upgrade: ClusterRecord.VersionChange?
  /// The position in the WAL of blue at which green was copied.
  var position: String?
  /// For how long a switchover waits for green to catch up, in seconds.
  var timeout = 0

  /// Whether green has become production.
  package var hasSwitched: Bool { phase == .moving || phase == .switched }
  /// Whether blue publishes its changes, or is about to.
  var isReplicating: Bool { !hasSwitched && phase != .failed }
}

extension Catalog {
  package var blueGreenDeployments: [BlueGreenRecord] { storedDeployments ?? [] }

  /// Returns the deployment that still has work for a cluster.
  func deployment(of cluster: ClusterRecord) -> BlueGreenRecord? {
    blueGreenDeployments.first {
      ($0.isReplicating || $0.phase == .moving) && [$0.blue, $0.green].contains(cluster.id)
    }
  }
  /// Changes the deployment with an ID, if it exists.
  package mutating func update(deployment id: String, _ change: (inout BlueGreenRecord) throws -> Void) rethrows {
    guard var all = storedDeployments, let index = all.firstIndex(where: { $0.id == id }) else { return }
    try change(&all[index])
    storedDeployments = all
  }
}
