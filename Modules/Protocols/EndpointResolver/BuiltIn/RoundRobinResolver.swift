public import BorealisClusterModel
public import BorealisCore

/// Chooses the instances in turn, in the order of their names.
public struct RoundRobinResolver: EndpointResolver {
  private var last: InstanceIdentifier?
  /// Creates a resolver that starts with the first instance by name.
  public init() {}
  /// Returns the instance whose name follows that of the previous choice.
  public mutating func choose(among members: [EndpointMember], from _: ZoneID?) -> InstanceIdentifier? {
    // The previous choice is remembered by name, because its index would shift when instances are added or removed.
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
