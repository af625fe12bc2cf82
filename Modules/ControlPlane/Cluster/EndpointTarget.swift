public import BorealisClusterModel
public import BorealisComputeEngine
import BorealisEndpointResolver

/// The instance that an endpoint has chosen for a connection, in its state at that time.
public struct EndpointTarget: Sendable {
  /// The instance.
  public let instance: InstanceIdentifier
  /// The instance's role when it was chosen.
  public let role: InstanceRole
  /// The instance's listening address, or nil for an engine without a server, such as SQLite.
  public let address: EngineAddress?
  let engine: any EngineInstance
}

extension ClusterEndpoint {
  /// The endpoint whose instances the clients of a router get.
  private var routed: Endpoint { endpoint == .cluster && directory.areClientsReadOnly ? .reader : endpoint }

  /// Chooses an instance for a new connection as `connect()` does, or returns nil if none is available.
  ///
  /// It is meant for components that direct clients to a server's address, such as a router or a DNS server.
  public func target() -> EndpointTarget? {
    directory.choose(routed, from: zone).map {
      EndpointTarget(instance: $0.instance, role: $0.role, address: $0.engine.address, engine: $0.engine)
    }
  }
  /// All instances that a connection may go to now.
  public var targets: [EndpointTarget] {
    directory.eligible(routed).map {
      EndpointTarget(instance: $0.instance, role: $0.role, address: $0.engine.address, engine: $0.engine)
    }
  }
  /// Returns whether a connection to `target` may stay open, because the instance still runs in the same role.
  ///
  /// The result is false as soon as the cluster considers the instance failed or replaced, even if the instance is only
  /// unreachable and still runs. In a planned failover, the result stays true until open transactions have had time to
  /// finish. A reader that differs from the writer keeps only the connections of its own endpoint.
  package func isCurrent(_ target: EndpointTarget) -> Bool {
    guard target.role == .writer || routed != .cluster else { return false }
    return directory.entry(of: target.instance).map {
      ($0.isAvailable || $0.isDraining) && $0.role == target.role && $0.engine === target.engine && $0.mayServe(routed)
    } ?? false
  }
}
