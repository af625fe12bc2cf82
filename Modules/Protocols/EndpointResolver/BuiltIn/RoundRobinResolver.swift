public import BorealisClusterModel
public import BorealisCore

/// Chooses the instances in turn, in the order of their names.
public struct RoundRobinResolver: EndpointResolver {
  private var last: InstanceIdentifier?
  /// Begins with the first by name.
  public init() {}
  /// The first after the one chosen last, by name.
  public mutating func choose(among members: [EndpointMember], from _: ZoneID?) -> InstanceIdentifier? {
    // By name, not by place: who comes or goes does not move the turn of the others.
    let names = members.map(\.instance).sorted()
    let next = last.flatMap { last in names.first { $0 > last } } ?? names.first
    last = next ?? last
    return next
  }
}

extension EndpointResolver where Self == RoundRobinResolver {
  /// Routes connections to the instances in turn.
  public static var roundRobin: RoundRobinResolver { RoundRobinResolver() }
}
