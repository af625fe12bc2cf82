/// One Region of a global database: a volume of its own, and instances near those who read there.
///
///     let orders = ClusterConfiguration("orders") {
///       Region("eu-west-1") { Writer(); Reader() }
///       Region("us-east-1") { Readers(2) }
///       Link(delay: .milliseconds(40))
///       RecoveryPoint(.seconds(1))
///     }
///     let database = try await GlobalDatabase.start(orders)    // import BorealisMachines
///
/// The first one is the primary of a new database. Parts outside of all Regions count for each of them, except for the
/// storage and the instances: those are the first one's. Where the outside has instances, or only one Region is listed,
/// the outside is a Region itself, the first one, and is called `primary`.
public struct Region: ClusterPart {
  /// Its name, by the rules of identifiers.
  public let name: String
  private let parts: [any ClusterPart]

  /// Describes a Region; without instances it has a small one.
  public init(_ name: String, @ClusterBuilder _ parts: () -> [any ClusterPart] = { [] }) {
    (self.name, self.parts) = (name, parts())
  }
  /// Is one more Region.
  public func add(to configuration: inout ClusterConfiguration) { configuration.regions.append(self) }

  /// The cluster that runs in it.
  fileprivate func cluster(within outside: ClusterConfiguration, isFirst: Bool) -> ClusterConfiguration {
    var own = outside
    (own.regions, own.hostName) = ([], name)
    if !isFirst {
      (own.storage.place, own.instances, own.readerScaling, own.customEndpoints) = (.inMemory, [], nil, [])
    }
    for part in parts { part.add(to: &own) }
    return own
  }
}

/// The lines between Regions that run in one process.
public struct Link: ClusterPart, Hashable {
  /// How long a message takes in one direction.
  public var delay: Duration
  /// The share of messages that are lost, 0 to 0.5.
  ///
  /// As over TCP they come a round trip and 200 ms later, and those behind them wait.
  public var loss: Double

  /// Describes the lines.
  public init(delay: Duration = .zero, loss: Double = 0) { (self.delay, self.loss) = (delay, loss) }
  /// Is what lies between any two Regions.
  public func add(to configuration: inout ClusterConfiguration) { configuration.link = self }
}

/// The most that losing the primary Region may lose: commits wait rather than lose more.
///
/// The commits that were acknowledged and that no secondary has were all acknowledged within this time. It counts from
/// when a secondary has had all pages; with zero each commit waits for one.
public struct RecoveryPoint: ClusterPart, Hashable {
  /// The bound.
  public var bound: Duration

  /// Describes the bound.
  public init(_ bound: Duration) { self.bound = bound }
  /// Is the bound of a new global database.
  public func add(to configuration: inout ClusterConfiguration) { configuration.recoveryPoint = self }
}

extension ClusterConfiguration {
  /// The clusters of its Regions by name, the first primary first.
  package var regionalClusters: [(name: String, cluster: ClusterConfiguration)] {
    let all = (regions.count < 2 || !instances.isEmpty ? [Region("primary")] : []) + regions
    return all.indices.map { (all[$0].name, all[$0].cluster(within: self, isFirst: $0 == 0)) }
  }
}
