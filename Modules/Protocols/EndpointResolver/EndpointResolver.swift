public import BorealisClusterModel
public import BorealisCore

/// Chooses the instance for each new connection to an endpoint.
///
/// `Endpoint.eligible` determines the candidates, and the resolver balances the load among them. Balancing is per
/// connection: an open connection is never moved. Each endpoint has its own copy of the resolver, which serves
/// in-process connections, the TCP router and the DNS server. It is called under a lock, so it must not block.
///
/// Install one with `Balancing(MyResolver())`, and test it with `EndpointResolverConformance`.
///
/// ## Contract
///
/// 1. The result is one of `members`, and is nil only if `members` is empty.
/// 2. The result depends only on the resolver's value and the arguments. The resolver uses no clock, no randomness and
///    no shared state.
/// 3. The resolver uses the `members` of each call. An instance that is no longer among them gets no connections, and a
///    new or returning one gets its share from then on.
/// 4. Every instance is chosen eventually, provided that the instances stay the same, each choice increases the chosen
///    instance's connection count, and clients connect from all zones or from an unknown zone.
public protocol EndpointResolver: Sendable {
  /// Returns the instance for a new connection.
  ///
  /// - Parameters:
  ///   - members: The available instances that the endpoint routes to.
  ///   - zone: The zone of the client, or nil if it is unknown.
  /// - Returns: One of `members`, or nil if there are none.
  mutating func choose(among members: [EndpointMember], from zone: ZoneID?) -> InstanceIdentifier?
}
