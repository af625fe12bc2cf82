import BorealisClusterModel
import BorealisInstanceHost
import BorealisReplicationPolicy
import BorealisWire

extension Cluster {
  /// Reports that the cluster does not do what its configuration says, as an event and on standard error.
  package nonisolated func warn(_ message: String) {
    Self.warn(.configurationWarning, message, of: identifier, in: log)
  }
  /// Warns if the open volume has other quorums than the program's own policy of the same name.
  func reportChangedPolicy() {
    let policy = configuration.storage.replication
    guard BuiltInPolicies.named(policy.name) == nil, let group = host.volume?.groups.first(where: policy.differs)
    else { return }
    warn(
      "the volume keeps \(group.members.count) copies with the quorums \(group.rule), which differ from those of the "
        + "policy '\(policy.name)' in `Storage`; to change the policy, restore a backup into a new volume")
  }
}
