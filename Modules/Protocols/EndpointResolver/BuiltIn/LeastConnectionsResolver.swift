public import BorealisClusterModel
public import BorealisCore

/// Chooses the instance with the fewest open connections, and takes turns among equals.
public struct LeastConnectionsResolver: EndpointResolver {
  private var ties = RoundRobinResolver()
  /// Creates the resolver.
  public init() {}
  /// Returns the instance with the fewest connections.
  public mutating func choose(among members: [EndpointMember], from zone: ZoneID?) -> InstanceIdentifier? {
    let fewest = members.map(\.connections).min()
    return ties.choose(among: members.filter { $0.connections == fewest }, from: zone)
  }
}

extension EndpointResolver where Self == LeastConnectionsResolver {
  /// Routes each connection to the instance with the fewest open connections.
  public static var leastConnections: LeastConnectionsResolver { LeastConnectionsResolver() }
}
