public import BorealisClusterModel
public import BorealisCore

/// Chooses an instance in the client's zone if there is one, which avoids traffic between zones.
public struct ZoneAwareResolver: EndpointResolver {
  /// Balances clients whose zone is unknown or has no instance.
  private var base: any EndpointResolver
  // A separate resolver for each zone. With a shared resolver, connections from other zones would move a zone's
  // round-robin position. If clients of two zones connected alternately, some instances could get no connections at
  // all.
  private var near: [(zone: ZoneID, resolver: any EndpointResolver)] = []
  /// An unused copy of `base`, from which each zone's resolver starts.
  private let fresh: any EndpointResolver
  /// Creates a resolver that uses a copy of `base` to choose among the instances of each zone.
  public init(_ base: any EndpointResolver = RoundRobinResolver()) {
    self.base = base
    fresh = base
  }
  /// Returns a member in `zone`, or any member if that zone has none.
  public mutating func choose(among members: [EndpointMember], from zone: ZoneID?) -> InstanceIdentifier? {
    let close = members.filter { $0.zone == zone }
    guard let zone, !close.isEmpty else { return base.choose(among: members, from: zone) }
    let i: Int
    if let known = near.firstIndex(where: { $0.zone == zone }) {
      i = known
    } else {
      near.append((zone, fresh))
      i = near.count - 1
    }
    return near[i].resolver.choose(among: close, from: zone)
  }
}

extension EndpointResolver where Self == ZoneAwareResolver {
  /// Routes each connection to an instance in the client's zone, or to any instance if there is none.
  public static var zoneAware: ZoneAwareResolver { ZoneAwareResolver() }
}
