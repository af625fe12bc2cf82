import BorealisComputeEngine

extension ClusterStatus {
  /// The writer's replication with servers outside the cluster.
  package var externalReplication: [ExternalReplication] { instances.flatMap { $0.externalReplication ?? [] } }
}
