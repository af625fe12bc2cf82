import BorealisEndpointResolver
public import BorealisClusterModel
import BorealisComputeEngine
public import BorealisCore
import BorealisInstanceHost
import BorealisReplicationPolicy
import BorealisStorageBackend
import BorealisStorageFleet
import BorealisSystem

/// Injects faults into a running cluster, for failover drills and tests.
///
/// The cluster is not notified of a fault and has to detect it like a real failure. The methods throw `.notFound` for
/// an unknown instance, node or zone, and `.refused` if they need a writer and this process has none.
public struct Chaos: Sendable {
  let cluster: Cluster

  /// Kills an instance as `kill -9` would.
  public func kill(_ instance: InstanceIdentifier) async throws(ClusterError) {
    cluster.host.terminate(try run(instance))
  }
  /// Kills the writer as `kill -9` would, and returns its name.
  @discardableResult
  public func killWriter() async throws(ClusterError) -> InstanceIdentifier {
    let name = try writer()
    cluster.host.terminate(try run(name))
    return name
  }
  /// Arranges for the writer to be killed after it submits its next commit and before it acknowledges it.
  @discardableResult
  public func killWriterDuringNextCommit() async throws(ClusterError) -> InstanceIdentifier {
    let name = try writer()
    cluster.host.inject(.terminateDuringNextCommit, into: try run(name))
    return name
  }
  /// Makes an instance unreachable for health checks while it keeps running.
  public func isolate(_ instance: InstanceIdentifier) async throws(ClusterError) {
    cluster.host.inject(.isolate, into: try run(instance))
  }
  /// Stops a storage node as kill -9 would.
  public func stopNode(_ node: NodeID) async throws(ClusterError) {
    try await setNodes([node], running: false)
  }
  /// Restarts a storage node with the data that it had made durable.
  public func startNode(_ node: NodeID) async throws(ClusterError) { try await setNodes([node], running: true) }
  /// Stops the storage nodes and the instances of a zone until `restoreZone(_:)` is called.
  public func loseZone(_ zone: String) async throws(ClusterError) {
    let id = try await cluster.zoneID(zone)
    try await setNodes(nodes(of: id), running: false)
    await cluster.setZone(id, isLost: true)
  }
  /// Restarts the storage nodes of a zone and allows its instances to restart.
  public func restoreZone(_ zone: String) async throws(ClusterError) {
    let id = try await cluster.zoneID(zone)
    try await setNodes(nodes(of: id), running: true)
    await cluster.setZone(id, isLost: false)
  }

  private func nodes(of zone: ZoneID) -> [NodeID] {
    cluster.fleet.topology.filter { $0.zone == zone }.map(\.node)
  }
  private func setNodes(_ nodes: [NodeID], running: Bool) async throws(ClusterError) {
    let fleet = cluster.fleet
    for node in nodes where !fleet.topology.contains(where: { $0.node == node }) {
      throw .notFound(
        "storage node \(node); there are \(fleet.topology.map(\.node.description).joined(separator: ", "))")
    }
    let done: Result<Void, ClusterError> = await onThread {
      for node in nodes {
        guard running else {
          fleet.stop(node)
          continue
        }
        do throws(StorageBackendError) { try fleet.start(node) } catch { return .failure(.storage(error)) }
      }
      return .success(())
    }
    try done.get()
    for node in nodes { cluster.log.add(.storageNode(node.description, isRunning: running)) }
  }
  private func writer() throws(ClusterError) -> InstanceIdentifier {
    guard let name = cluster.directory.members.first(where: { $0.role == .writer })?.instance else {
      throw .refused("this process currently has no writer")
    }
    return name
  }
  private func run(_ instance: InstanceIdentifier) throws(ClusterError) -> InstanceRun {
    // An instance that has not started has no engine, so the fault has no effect.
    if let found = cluster.directory.entries.first(where: { $0.instance == instance }) {
      return found.run ?? InstanceRun(unstarted: instance)
    }
    let names = cluster.directory.members.map(\.instance.name).joined(separator: ", ")
    throw .notFound("instance '\(instance)'; there are: \(names)")
  }
}

extension Cluster {
  /// Fault injection for this cluster, for failover drills and tests.
  public nonisolated var chaos: Chaos { Chaos(cluster: self) }

  func zoneID(_ name: String) throws(ClusterError) -> ZoneID {
    guard let i = configuration.zones.firstIndex(of: name) else {
      throw .notFound("zone '\(name)'; there are: \(configuration.zones.joined(separator: ", "))")
    }
    return ZoneID(UInt8(clamping: i))
  }
  func setZone(_ zone: ZoneID, isLost: Bool) {
    for i in members.indices where members[i].zone == zone {
      members[i].isHeld = isLost
      if isLost {
        cancelJoin(members[i].identifier)
        terminate(members[i])
        if members[i].state == .changing { members[i].needsStart = true }
      } else {
        members[i].retryAt = .zero
      }
    }
  }
}
