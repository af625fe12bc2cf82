public import BorealisClusterModel
public import BorealisCore

/// An instance as an endpoint resolver sees it.
public struct EndpointMember: Hashable, Sendable {
  /// The instance.
  public var instance: InstanceIdentifier
  /// The current role of the instance.
  public var role: InstanceRole
  /// The zone in which the instance runs.
  public var zone: ZoneID
  /// Whether the instance accepts new connections.
  public var isAvailable: Bool
  /// The number of connections to the instance that are in use, which excludes the idle ones in the endpoints' pools.
  public var connections: Int

  /// Creates a member.
  public init(
    _ instance: InstanceIdentifier, role: InstanceRole, zone: ZoneID, isAvailable: Bool = true, connections: Int = 0
  ) {
    self.instance = instance
    self.role = role
    self.zone = zone
    self.isAvailable = isAvailable
    self.connections = connections
  }
}

/// A name that clients connect to, with the rule that selects its instances.
public enum Endpoint: Hashable, Sendable, CustomStringConvertible {
  /// The writer, whichever instance that is.
  case cluster
  /// The readers, or the writer if no reader is available.
  case reader
  /// A user-defined set of instances.
  case custom(CustomEndpoint)
  /// One instance, whatever its role.
  case instance(InstanceIdentifier)

  /// Returns the members that this endpoint routes to, in the given order.
  ///
  /// Unavailable instances are omitted. The reader endpoint falls back to the writer (Source: Aurora user guide,
  /// "Reader endpoints"), but a custom endpoint never routes outside its list.
  public func eligible(_ members: [EndpointMember]) -> [EndpointMember] {
    let available = members.filter(\.isAvailable)
    switch self {
    case .cluster: return available.filter { $0.role == .writer }
    case .reader:
      let readers = available.filter { $0.role == .reader }
      return readers.isEmpty ? available.filter { $0.role == .writer } : readers
    case .custom(let endpoint): return available.filter { endpoint.includes($0) }
    case .instance(let instance): return available.filter { $0.instance == instance }
    }
  }
  /// The endpoint's name, without the cluster's name as a prefix.
  public var description: String {
    switch self {
    case .cluster: "cluster"
    case .reader: "reader"
    case .custom(let endpoint): endpoint.name
    case .instance(let instance): instance.name
    }
  }
}

/// An endpoint that routes either to the listed instances, or to all instances except the listed ones.
public struct CustomEndpoint: Hashable, Sendable {
  /// The roles of the instances to which the endpoint routes.
  public enum Kind: String, Hashable, Sendable, Codable {
    /// Readers only; an instance gets no new connections through the endpoint while it is the writer.
    case reader
    /// Readers and the writer.
    case any
  }
  /// The selection of instances.
  public enum Members: Hashable, Sendable {
    /// Exactly these instances; instances that are added later are not included.
    case only([InstanceIdentifier])
    /// All instances except these; instances that are added later are included.
    case allExcept([InstanceIdentifier])
  }
  /// The name, which consists of lowercase letters, digits and hyphens.
  public var name: String
  /// The roles.
  public var kind: Kind
  /// The instances.
  public var members: Members

  /// Creates an endpoint.
  public init(_ name: String, _ kind: Kind = .any, _ members: Members) {
    self.name = name
    self.kind = kind
    self.members = members
  }
  /// Returns whether the endpoint includes an instance, regardless of its availability.
  public func includes(_ member: EndpointMember) -> Bool {
    if kind == .reader, member.role != .reader { return false }
    switch members {
    case .only(let list): return list.contains(member.instance)
    case .allExcept(let list): return !list.contains(member.instance)
    }
  }
}
