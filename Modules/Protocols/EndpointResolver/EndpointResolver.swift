public import BorealisClusterModel
public import BorealisCore

/// Chooses the instance for each new connection among those that its endpoint leads to.
///
/// The endpoint's rule (`Endpoint.eligible`) says who may be chosen; the resolver balances. Balancing is by connection:
/// an open connection stays where it is. The same value serves connections in the process, a TCP router and a DNS
/// responder.
///
/// ## Contract
///
/// 1. The answer is one of `members`, and nil only where there are none.
/// 2. It depends on the resolver's value and the arguments only: no clock, no randomness, no state elsewhere.
/// 3. It looks at `members` as they are given each time: an instance that is not among them gets nothing any more, one
///   that is new among them gets its share from then on.
/// 4. No member starves: asked again and again with the same members, whose connections grow as it chooses and `from`
///   in turn in every zone, it chooses each of them.
///
/// `EndpointResolverConformance` checks these sentences.
public protocol EndpointResolver: Sendable {
  /// The instance for a new connection.
  ///
  /// - Parameters:
  ///   - members: available instances that the endpoint leads to.
  ///   - zone: where the connection comes from; nil where that is not known.
  mutating func choose(among members: [EndpointMember], from zone: ZoneID?) -> InstanceIdentifier?
}
