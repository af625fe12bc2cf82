import BorealisCapacityScaler
import BorealisCluster
import BorealisClusterModel
import BorealisCore
import BorealisEndpointResolver

/// Handles the management requests for one cluster, on behalf of front ends such as the command line.
public actor ManagementService {
  /// Callbacks through which the owner of a cluster keeps its files and listeners consistent with the cluster.
  public struct Hooks: Sendable {
    /// Completes a status with information that only the owner has.
    public var onStatus: @Sendable (ClusterStatus) async -> ClusterStatus = { $0 }
    /// Called after each change that should survive a restart.
    ///
    /// If it throws, the request fails, but the change remains in effect.
    public var onChange: @Sendable () async throws -> Void = {}
    /// Called after each change of the custom endpoints, one call at a time, to open and close their listening ports.
    ///
    /// The argument maps the name of a new endpoint to the port that was requested for it, and is otherwise empty.
    ///
    /// If the hook throws, an addition or modification is rolled back. The default throws if a port was requested.
    public var onEndpoints: @Sendable ([String: UInt16]) async throws -> Void = { ports in
      guard !ports.isEmpty else { return }
      throw ManagementError(
        .refused, "the endpoints of this cluster do not listen on ports; omit the port")
    }
    /// Called on a request to store the usage from which bills are calculated.
    public var onSaveUsage: @Sendable () async throws -> Void = {}
    /// Called on a request to stop the cluster; the service does not stop the cluster itself.
    public var onStop: @Sendable () -> Void = {}
    /// Called on a request to bring the backup up to date, after the log has been archived.
    ///
    /// The owner can then add its own data, such as changed settings, to the backup.
    package var onArchive: @Sendable () async -> Void = {}
    /// Performs a request that concerns other hosts of the cluster, and returns nil for a purely local request.
    package var forward: @Sendable (ManagementRequest) async throws(ManagementError) -> ManagementReply? = { _ in nil }
    /// The handlers of the operations that this process supports, by the name of the operation.
    public var operations: [String: ManagementOperation.Handler] = [:]
    /// Sends an operation to another host, or returns nil if this host is to perform it.
    package var forwardOperation: @Sendable (ManagementOperation) async throws(ManagementError) -> [String: String]? = {
      _ in nil
    }
    /// Records the requests and operations.
    package var audit = ManagementAudit()
    /// Creates hooks with the default behavior and no operations.
    public init() {}
  }
  /// The cluster.
  public nonisolated let cluster: Cluster
  package nonisolated let hooks: Hooks
  /// The last change of endpoints that was begun; the next one waits for it.
  private var endpointChange: Task<Void, any Error>?

  /// Creates the management service of a running cluster.
  public init(_ cluster: Cluster, _ hooks: Hooks = Hooks()) {
    self.cluster = cluster
    self.hooks = hooks
  }

  /// Performs a request, and returns when the change and its hooks have completed.
  ///
  /// - Throws: `ManagementError`. After the code `.failed`, part of the change may be in effect.
  public func handle(_ request: ManagementRequest) async throws(ManagementError) -> ManagementReply {
    try await hooks.audit.run(.request(request)) { () async throws(ManagementError) in
      switch try await hooks.forward(request) {
      case .status(let status): .status(await hooks.onStatus(status))
      case let reply?: reply
      case nil: try await handleHere(request)
      }
    }
  }
  /// Performs a request on this host, without forwarding it.
  package func handleHere(_ request: ManagementRequest) async throws(ManagementError) -> ManagementReply {
    do {
      let reply = try await execute(request)
      switch request {
      case .status, .saveUsage, .archive, .backtrack, .fault, .stop: break
      default: try await hooks.onChange()
      }
      return reply
    } catch { throw ManagementError(error) }
  }

  private func execute(_ request: ManagementRequest) async throws -> ManagementReply {
    switch request {
    case .status: return .status(await hooks.onStatus(cluster.status()))
    case .addReader(let name, let size, let tier, let zone):
      let added = try await cluster.addReader(
        try capacity(size ?? InstanceClass.localSmall.name), tier: tier.map { PromotionTier($0) } ?? .standard,
        identifier: name.map { InstanceIdentifier($0) }, zone: zone)
      return .done(added.name)
    case .removeInstance(let name):
      try await cluster.remove(InstanceIdentifier(name))
      // The removal has also changed the member lists of custom endpoints.
      try await inTurn { try await self.updateListenersAfterRemoval() }
      return .done(name)
    case .modifyInstance(let name, let size, let tier):
      try await cluster.modify(
        InstanceIdentifier(name), tier: tier.map { PromotionTier($0) }, capacity: try size.map(capacity))
      return .done(name)
    case .failover(let target): return .failover(try await cluster.failover(to: target.map { InstanceIdentifier($0) }))
    case .addEndpoint(let name, let rule, let port):
      try await inTurn { try await self.addEndpoint(name, rule, port: port) }
      return .done(name)
    case .modifyEndpoint(let name, let rule):
      try await inTurn { try await self.modifyEndpoint(name, rule) }
      return .done(name)
    case .removeEndpoint(let name):
      try await inTurn { try await self.removeEndpoint(name) }
      return .done(name)
    case .saveUsage:
      try await hooks.onSaveUsage()
      return .done("")
    case .archive:
      let end = try await cluster.archive()
      await hooks.onArchive()
      return .archived(end)
    case .backtrack(let point): return .backtrack(try await cluster.backtrack(to: point))
    case .fault(let fault, let target): return .done(try await inject(fault, target))
    case .global:
      throw ManagementError(
        .refused,
        "the cluster is not a Region of a global database; `borealis up --region NAME --listen ADDRESS` makes it one")
    case .stop:
      hooks.onStop()
      return .done("")
    }
  }

  /// Runs a change of endpoints after those that were begun before it.
  private func inTurn(_ body: @escaping @Sendable () async throws -> Void) async throws {
    let before = endpointChange
    let change = Task {
      _ = await before?.result
      try await body()
    }
    endpointChange = change
    try await change.value
  }

  private func capacity(_ name: String) throws -> any CapacityScaler {
    do { return try BuiltInScalers.capacity(named: name) } catch { throw ManagementError(.invalidArgument, "\(error)") }
  }

  private func inject(_ fault: ManagementRequest.Fault, _ target: String?) async throws -> String {
    let (chaos, name) = (cluster.chaos, fault.rawValue)
    guard let target else {
      if fault == .killWriter { return try await chaos.killWriter().name }
      if fault == .killDuringCommit { return try await chaos.killWriterDuringNextCommit().name }
      throw ManagementError(.invalidArgument, "'\(name)' needs a target: an instance, a node (n0) or a zone (a)")
    }
    func node() throws -> NodeID {
      let digits = target.drop { $0 == "n" }
      if let value = UInt32(digits) { return NodeID(value) }
      throw ManagementError(.invalidArgument, "'\(digits)' is not a storage node; use a name such as n0 or n1")
    }
    switch fault {
    case .killWriter, .killDuringCommit:
      throw ManagementError(
        .invalidArgument,
        "'\(name)' takes no target, because it kills the current writer; 'kill \(target)' kills that instance")
    case .kill: try await chaos.kill(InstanceIdentifier(target))
    case .isolate: try await chaos.isolate(InstanceIdentifier(target))
    case .killNode: try await chaos.stopNode(try node())
    case .startNode: try await chaos.startNode(try node())
    case .zoneDown: try await chaos.loseZone(target)
    case .zoneUp: try await chaos.restoreZone(target)
    }
    return target
  }
}
