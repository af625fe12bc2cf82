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
/// an unknown instance, node or zone. They throw `.refused` if the fault could not take effect, for example because
/// this process has no writer, or because the instances are paused.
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
  ///
  /// With PostgreSQL and MySQL, only a commit through the cluster's own endpoints triggers the fault, and a driver's
  /// commit does not. The call is therefore refused if the cluster has a router, a proxy or other hosts. To test an
  /// application that uses a driver, call `killWriter()` while it writes.
  @discardableResult
  public func killWriterDuringNextCommit() async throws(ClusterError) -> InstanceIdentifier {
    let name = try writer()
    let run = try runningInstance(name)
    if cluster.host.engine(of: run)?.address != nil, await cluster.servesDrivers {
      throw .refused(
        "drivers connect to this cluster, and their commits cannot trigger this fault; kill the writer while the "
          + "application writes, with `killWriter()` or `borealis chaos DIR kill-writer`")
    }
    cluster.host.inject(.terminateDuringNextCommit, into: run)
    return name
  }
  /// Makes an instance unreachable for health checks while it keeps running.
  ///
  /// Open connections keep working until the cluster considers the instance failed, and a router then closes them.
  public func isolate(_ instance: InstanceIdentifier) async throws(ClusterError) {
    cluster.host.inject(.isolate, into: try runningInstance(instance))
  }
  /// Stops a storage node as kill -9 would.
  public func stopNode(_ node: NodeID) async throws(ClusterError) {
    try await setNodes([node], running: false)
  }
  /// Restarts a storage node with the data that it had made durable.
  public func startNode(_ node: NodeID) async throws(ClusterError) { try await setNodes([node], running: true) }
  /// Stops the storage nodes and the instances of a zone until `restoreZone(_:)` is called.
  ///
  /// In a multi-host cluster, the instances of other hosts keep running.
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
    if let found = cluster.directory.entries.first(where: { $0.instance == instance }) {
      guard !cluster.isDormant else {
        throw .refused("the cluster is paused, so no instance is running; connect to it first, which resumes it")
      }
      // An instance that has not started has no engine to kill.
      return found.run ?? InstanceRun(unstarted: instance)
    }
    let names = cluster.directory.members.map(\.instance.name).joined(separator: ", ")
    throw .notFound("instance '\(instance)'; there are: \(names)")
  }
  /// Returns the run of an instance that serves clients, because a fault in any other engine would go unnoticed.
  private func runningInstance(_ instance: InstanceIdentifier) throws(ClusterError) -> InstanceRun {
    let run = try run(instance)
    guard cluster.directory.entry(of: instance)?.isAvailable == true else {
      throw .refused("instance '\(instance)' is not available, so the fault would have no effect; wait until it is")
    }
    return run
  }
}

extension Cluster {
  /// Fault injection for this cluster, for failover drills and tests.
  public nonisolated var chaos: Chaos { Chaos(cluster: self) }

  /// Whether database drivers can reach the writer through a router or a proxy, here or on another host.
  fileprivate var servesDrivers: Bool { directory.hasFrontEnds || proxy.withLock { $0 != nil } || layout != .machine }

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
