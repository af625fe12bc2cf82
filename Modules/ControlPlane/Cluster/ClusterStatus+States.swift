import BorealisClusterModel

// The status has its roles and states as text, so that a release can read those of a later one.
extension ClusterStatus.Instance {
  /// The values of `state`.
  package enum State: String, Sendable {
    case available, failed, changing, paused, leaving
  }

  /// The value of `state`, or nil if only a later release knows it.
  package var knownState: State? { State(rawValue: state) }
  package var isWriter: Bool { role == InstanceRole.writer.rawValue }
  package var isReader: Bool { role == InstanceRole.reader.rawValue }
  package var isAvailable: Bool { knownState == .available }
  /// Whether a client that connects is served, if necessary after the cluster has resumed.
  package var acceptsClients: Bool { isAvailable || knownState == .paused }
  /// Whether the instance accepts clients, or still serves its last ones before it is removed.
  package var servesClients: Bool { acceptsClients || knownState == .leaving }
}
