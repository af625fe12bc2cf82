public import BorealisClusterModel
public import BorealisCore

/// Where the fewest connections are; by turns where they are equal.
public struct LeastConnectionsResolver: EndpointResolver {
  private var ties = RoundRobinResolver()
  /// Makes the resolver.
  public init() {}
  /// The member with the fewest connections.
  public mutating func choose(among members: [EndpointMember], from zone: ZoneID?) -> InstanceIdentifier? {
    let fewest = members.map(\.connections).min()
    return ties.choose(among: members.filter { $0.connections == fewest }, from: zone)
  }
}

extension EndpointResolver where Self == LeastConnectionsResolver {
  /// Where the fewest connections are.
  public static var leastConnections: LeastConnectionsResolver { LeastConnectionsResolver() }
}
