import BorealisCapacityScaler
import BorealisCluster
import BorealisClusterModel
import BorealisCore
import BorealisEndpointResolver

/// Carries out what operators ask of one cluster. Every door, such as the command line's socket, leads here.
public actor ManagementService {
  /// What belongs to the cluster besides itself, and has to follow its changes.
  public struct Hooks: Sendable {
    /// Adds to a status what the cluster itself does not know.
    public var onStatus: @Sendable (ClusterStatus) async -> ClusterStatus = { $0 }
    /// Called after each change that should outlast the process.
    ///
    /// Where it throws, the change stays.
    public var onChange: @Sendable () async throws -> Void = {}
    /// Called after each change of the custom endpoints, one at a time, with the ports that were asked for by name.
    ///
    /// Where it throws, what was added or changed is taken back. By default nothing listens, and ports are refused.
    public var onEndpoints: @Sendable ([String: UInt16]) async throws -> Void = { ports in
      guard !ports.isEmpty else { return }
      throw ManagementError(
        .refused, "nothing listens for this cluster's endpoints: they have no ports; leave the port out")
    }
    /// Called when somebody wants the use so far to be where bills are made from.
    public var onSaveUsage: @Sendable () async throws -> Void = {}
    /// Called when somebody asks the cluster to stop.
    public var onStop: @Sendable () -> Void = {}
    /// Carries out what concerns other hosts of the cluster; it gives nil for this one's own affairs.
    package var forward: @Sendable (ManagementRequest) async throws(ManagementError) -> ManagementReply? = { _ in nil }
    /// Nothing follows.
    public init() {}
  }
  /// The cluster.
  public nonisolated let cluster: Cluster
  let surroundings: Hooks
  /// The last change of endpoints that was begun; the next one waits for it.
  private var endpointChange: Task<Void, any Error>?

  /// Makes the desk of a cluster that runs.
  public init(_ cluster: Cluster, _ surroundings: Hooks = Hooks()) {
    self.cluster = cluster
    self.surroundings = surroundings
  }

  /// Carries a request out; returns when it is done and its surroundings have followed.
  public func handle(_ request: ManagementRequest) async throws(ManagementError) -> ManagementReply {
    switch try await surroundings.forward(request) {
    case .status(let status): .status(await surroundings.onStatus(status))
    case let reply?: reply
    case nil: try await handleHere(request)
    }
  }
  /// Carries a request out on this host alone.
  package func handleHere(_ request: ManagementRequest) async throws(ManagementError) -> ManagementReply {
    do {
      let reply = try await carryOut(request)
      switch request {
      case .status, .saveUsage, .archive, .backtrack, .fault, .stop: break
      default: try await surroundings.onChange()
      }
      return reply
    } catch { throw ManagementError(error) }
  }

  private func carryOut(_ request: ManagementRequest) async throws -> ManagementReply {
    switch request {
    case .status: return .status(await surroundings.onStatus(cluster.status()))
    case .addReader(let name, let size, let tier, let zone):
      let added = try await cluster.addReader(
        try capacity(size ?? InstanceClass.localSmall.name), tier: tier.map { PromotionTier($0) } ?? .standard,
        identifier: name.map { InstanceIdentifier($0) }, zone: zone)
      return .done(added.name)
    case .removeInstance(let name):
      try await cluster.remove(InstanceIdentifier(name))
      // It has left the endpoints' lists, too.
      try await inTurn { try await self.surroundings.onEndpoints([:]) }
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
      try await surroundings.onSaveUsage()
      return .done("")
    case .archive: return .archived(try await cluster.archive())
    case .backtrack(let point): return .backtrack(try await cluster.backtrack(to: point))
    case .fault(let fault, let target): return .done(try await play(fault, target))
    case .global:
      throw ManagementError(
        .refused,
        "the cluster is no Region of a global database; `borealis up --region NAME --listen ADDRESS` makes it one")
    case .stop:
      surroundings.onStop()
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

  private func play(_ fault: ManagementRequest.Fault, _ target: String?) async throws -> String {
    let (chaos, name) = (cluster.chaos, fault.rawValue)
    guard let target else {
      if fault == .killWriter { return try await chaos.killWriter().name }
      if fault == .killDuringCommit { return try await chaos.killWriterDuringNextCommit().name }
      throw ManagementError(.invalidArgument, "'\(name)' needs a target: an instance, a node (n0) or a zone (a)")
    }
    func node() throws -> NodeID {
      let digits = target.drop { $0 == "n" }
      if let value = UInt32(digits) { return NodeID(value) }
      throw ManagementError(.invalidArgument, "'\(digits)' is no storage node; give n0, n1, …")
    }
    switch fault {
    case .killWriter, .killDuringCommit:
      throw ManagementError(
        .invalidArgument,
        "'\(name)' takes no target: it ends whoever writes at the moment; 'kill \(target)' ends that instance")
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

/// The former name of `ManagementService`.
@available(*, deprecated, renamed: "ManagementService")
public typealias ManagementDesk = ManagementService

extension ManagementService {
  /// The former name of `Hooks`.
  @available(*, deprecated, renamed: "Hooks")
  public typealias Surroundings = Hooks
}
