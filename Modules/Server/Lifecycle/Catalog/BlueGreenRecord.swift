/// A blue/green deployment, in which a copy follows the original cluster and can take over its names and addresses.
///
/// Blue is the original cluster and green is the copy. Production is the one that serves the clients.
package struct BlueGreenRecord: Codable, Equatable, Sendable {
  enum Phase: String, Codable, Sendable {
    /// Blue is being set up to publish its changes for logical replication.
    case publishing
    /// Green is being restored from blue's backup, upgraded, and subscribed to blue's changes.
    case copying
    case following
    /// A switch was requested, and blue is still production.
    case switching
    /// Green is production, but does not yet accept clients at the addresses that it takes over from blue.
    case moving
    case switched
    /// The replication to green could not be set up.
    case failed
  }

  package let id: String
  package let region: String
  package let name: String
  package let created: UInt64
  /// The resource IDs of the original cluster and of the copy, which a switch does not exchange.
  package let blue: String
  package let green: String
  package var annotations: Annotations
  /// Why the creation or the last switch has failed.
  package internal(set) var failure: String?
  var phase = Phase.publishing
  /// The version and the parameter groups that green gets through a major upgrade.
  var upgrade: ClusterRecord.VersionChange?
  /// The position in the WAL of blue at which green was copied.
  var position: String?
  /// The digests of the schemas of blue and then of green, with which a switch detects DDL.
  var digests: [String]?
  /// Whether the gateways keep all clients away from both clusters; nil for no.
  var isClosed: Bool?
  /// For how long a switch waits for green to catch up, in seconds.
  var timeout = 0

  /// Whether green has become production.
  package var hasSwitched: Bool { phase == .moving || phase == .switched }
  /// Whether blue publishes its changes, or is about to.
  var isReplicating: Bool { !hasSwitched && phase != .failed }
}

extension Catalog {
  package var blueGreenDeployments: [BlueGreenRecord] { storedDeployments ?? [] }

  /// Returns the deployment of which a cluster is a part, unless it has completed its switch or has failed.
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
