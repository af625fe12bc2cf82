import BorealisClusterModel

extension ClusterStatus.Instance {
  /// The state of an instance.
  ///
  /// It is encoded as its name, with which it can also be compared.
  public enum State: RawRepresentable, Hashable, Sendable, Codable, ExpressibleByStringLiteral, CustomStringConvertible
  {
    /// It accepts connections.
    case available
    /// It has terminated or is unresponsive, and will be restarted.
    case failed
    /// It is starting, changing its role, or not yet attached to the current writer.
    case changing
    /// It was stopped because the whole cluster was idle.
    case paused
    /// It will be removed when its last client disconnects.
    case leaving
    /// A state that only a later release knows, with its name.
    case unknown(String)

    /// Creates the state with the given name.
    public init(rawValue: String) {
      let known: [State] = [.available, .failed, .changing, .paused, .leaving]
      self = known.first { $0.rawValue == rawValue } ?? .unknown(rawValue)
    }
    /// Creates the state with the given name.
    public init(stringLiteral value: String) { self.init(rawValue: value) }
    /// The name of the state.
    public var rawValue: String {
      switch self {
      case .available: "available"
      case .failed: "failed"
      case .changing: "changing"
      case .paused: "paused"
      case .leaving: "leaving"
      case .unknown(let name): name
      }
    }
    /// The name of the state.
    public var description: String { rawValue }
  }

  package var isWriter: Bool { role == InstanceRole.writer.rawValue }
  package var isReader: Bool { role == InstanceRole.reader.rawValue }
  package var isAvailable: Bool { state == .available }
  /// Whether a client that connects is served, if necessary after the cluster has resumed.
  package var acceptsClients: Bool { isAvailable || state == .paused }
  /// Whether the instance accepts clients, or still serves its last ones before it is removed.
  package var servesClients: Bool { acceptsClients || state == .leaving }
}

extension ClusterStatus.Region {
  /// The replication state of a Region.
  ///
  /// It is encoded as its name, with which it can also be compared.
  public enum State: RawRepresentable, Hashable, Sendable, Codable, ExpressibleByStringLiteral, CustomStringConvertible
  {
    /// It is the primary, and its writer accepts connections.
    case writing
    /// It is the primary, and has no writer at the moment.
    case changing
    /// It has not completed its initial copy, so it cannot serve reads or be promoted.
    case copying
    /// It is catching up by a page comparison with the primary.
    case comparing
    /// It applies the primary's log.
    case following
    /// A secondary receives nothing from the primary, or a primary accepts no writes for the reason in `problem`.
    case waiting
    /// It is unreachable from the Region that was asked.
    case silent
    /// A state that only a later release knows, with its name.
    case unknown(String)

    /// Creates the state with the given name.
    public init(rawValue: String) {
      let known: [State] = [.writing, .changing, .copying, .comparing, .following, .waiting, .silent]
      self = known.first { $0.rawValue == rawValue } ?? .unknown(rawValue)
    }
    /// Creates the state with the given name.
    public init(stringLiteral value: String) { self.init(rawValue: value) }
    /// The name of the state.
    public var rawValue: String {
      switch self {
      case .writing: "writing"
      case .changing: "changing"
      case .copying: "copying"
      case .comparing: "comparing"
      case .following: "following"
      case .waiting: "waiting"
      case .silent: "silent"
      case .unknown(let name): name
      }
    }
    /// The name of the state.
    public var description: String { rawValue }
  }
}
