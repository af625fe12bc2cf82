import Borealis

/// A part of a running cluster's process, such as the proxy or the access rules.
///
/// `DirectoryService` starts the features in the order of its list, consults them in that order, and stops them in the
/// reverse order. A feature registers only its own operations, and never wraps those of another.
protocol ClusterFeature: Sendable {
  /// Starts the background work, and adds the feature's operations to `hooks`.
  func start(with hooks: inout ManagementService.Hooks) async
  /// Throws if the feature forbids a request at this time.
  func check(_ request: ManagementRequest) async throws(ManagementError)
  /// Follows a change of the instances or endpoints, which has been saved in `cluster.json`.
  func followChange() async throws
  /// Adds what only this feature knows to a status.
  func described(_ status: ClusterStatus) async -> ClusterStatus
  /// Ends the background work, while the cluster is still running.
  func stop() async
}

extension ClusterFeature {
  func check(_ request: ManagementRequest) async throws(ManagementError) {}
  func followChange() async throws {}
  func described(_ status: ClusterStatus) async -> ClusterStatus { status }
  func stop() async {}
}
