import BorealisCapacityScaler
import BorealisClusterModel
import BorealisComputeEngine
import BorealisCore
import BorealisInstanceHost
import BorealisSystem

extension ClusterStatus {
  /// The CPU and the memory that are available to a Borealis process together with its database servers.
  public struct Resources: Sendable, Codable, Hashable {
    /// The number of processors: the machine's, or the limit of the container or systemd unit.
    public var processors: Double
    /// The memory in bytes: the machine's, or the limit of the container or systemd unit.
    public var memoryBytes: UInt64
    /// The memory in bytes that the instances have together at their largest sizes.
    public var instanceMemoryBytes: UInt64
    /// Why the servers are not confined to the CPU and memory of their instance classes; nil if they are.
    ///
    /// In a cluster on several machines, it covers the servers of all hosts that respond.
    public var notEnforcedBecause: String?
  }

  /// Adds the reason why another host does not enforce the sizes of its instances, unless there already is one.
  package mutating func addEnforcement(of other: ClusterStatus, on host: String) {
    guard resources?.notEnforcedBecause == nil, !other.instances.isEmpty else { return }
    let reason = other.resources == nil ? "the release is too old" : other.resources?.notEnforcedBecause
    resources?.notEnforcedBecause = reason.map { "on host \(host), \($0)" }
  }
}

extension Cluster {
  func describeResources() -> ClusterStatus.Resources {
    let obstacle =
      engine.unwrapped(as: (any SecretKeepingEngine).self) != nil
      ? ResourceGroup.obstacle ?? members.lazy.compactMap { self.report(of: $0).limitProblem }.first
      : "this engine has no server process that could be limited"
    return ClusterStatus.Resources(
      processors: SystemInfo.usableProcessors, memoryBytes: SystemInfo.memoryBytes,
      instanceMemoryBytes: members.reduce(0) { $0 + $1.scaler.bounds.upperBound.memory.value },
      notEnforcedBecause: obstacle)
  }
}

extension ClusterStatus.Node {
  /// Whether the node is running and can measure its free space, but has not done so recently.
  package var lacksDiskMeasurement: Bool { isRunning && diskFreeBytes == nil && reportsFreeSpace != false }
}
