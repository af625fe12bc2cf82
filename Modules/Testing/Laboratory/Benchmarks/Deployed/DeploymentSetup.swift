/// How a cluster on node processes, or its peer, differs from the default deployment.
struct DeploymentSetup: Sendable {
  /// The directories of the three machines, or nil to keep all files in the deployment's directory.
  var disks: [String]?
  /// The links through which the storage nodes or the standbys are connected, or nil for direct connections.
  var links: ZoneLinks?
  /// The machines whose limits apply to the processes, or nil for no limits; the writer is on the first one.
  var machines: LimitedMachines?
  /// The parameters of the database servers.
  var parameters: [String: String] = [:]
  /// Further arguments of `borealis up`.
  var arguments: [String] = []
  /// Further environment variables of a cluster's processes, as `NAME=VALUE`.
  var environment: [String] = []
  /// Whether a cluster serves the metrics that `DeployedCluster.metrics` reads.
  var servesMetrics = false

  /// Runs `body`, whose new processes then belong to a machine.
  func on<T>(machine: Int, _ body: () async throws -> T) async throws -> T {
    guard let machines else { return try await body() }
    return try await machines.on(machine, body)
  }
}
