/// One Region of a global database, with its own volume and its own instances.
///
///     let orders = ClusterConfiguration("orders") {
///       Region("eu-west-1") { Writer(); Reader() }
///       Region("us-east-1") { Readers(2) }
///       Link(delay: .milliseconds(40))
///       RecoveryPoint(.seconds(1))
///     }
///     let deployment = try await Deployment.start(orders)    // import BorealisMachines
///
/// A global database has at most 11 Regions, and the first is its initial primary. Configuration parts that are listed
/// outside the `Region` blocks apply to every Region, except that the storage location, instances, reader scaling, load
/// history and custom endpoints apply only to the first. A part inside a Region takes precedence there.
///
/// If instances are listed outside the Regions, or only one Region is listed, the outer parts form an additional first
/// Region named `primary`. However, a single Region with durable storage is itself the primary if neither instances nor
/// `Storage` are listed outside it.
///
/// A Region without a storage location keeps its volume in memory. If another Region is durable, such a Region can be
/// neither the initial primary nor promoted, and the database cannot have a `RecoveryPoint`. To allow these in a test,
/// list `Storage(.inMemory)` in the Region.
public struct Region: ClusterPart {
  /// The name of the Region, which consists of lowercase letters, digits and hyphens.
  public let name: String
  let parts: [any ClusterPart]

  /// Describes a Region, which gets one small instance if it lists none.
  public init(_ name: String, @ClusterBuilder _ parts: () -> [any ClusterPart] = { [] }) {
    (self.name, self.parts) = (name, parts())
  }
  /// Adds the Region to the global database.
  public func add(to configuration: inout ClusterConfiguration) { configuration.regions.append(self) }
}

/// The simulated network between Regions that run in one process.
public struct Link: ClusterPart, Hashable {
  /// The one-way latency, from zero to one second.
  public var delay: Duration
  /// The fraction of messages that are lost, from 0 to 0.5.
  ///
  /// As with TCP, a lost message arrives one round trip plus 200 ms later, and delays the messages behind it.
  public var loss: Double

  /// Describes the network.
  public init(delay: Duration = .zero, loss: Double = 0) { (self.delay, self.loss) = (delay, loss) }
  /// Sets the network between all pairs of Regions.
  public func add(to configuration: inout ClusterConfiguration) { configuration.set(\.link, to: self, by: self) }
}

/// The recovery point objective (RPO), which limits the commits that are lost if the primary Region fails.
///
/// The primary delays new commits while an acknowledged commit that is older than `bound` has reached none of the
/// secondaries. This rule takes effect once a secondary has copied all pages. With a bound of zero, every commit waits
/// for a secondary.
///
/// The objective belongs to the whole database. If it is also listed inside Regions, the smallest bound applies.
public struct RecoveryPoint: ClusterPart, Hashable {
  /// The maximum replication lag, which is zero or more.
  public var bound: Duration

  /// Describes the bound.
  public init(_ bound: Duration) { self.bound = bound }
  /// Sets the recovery point objective, which `GlobalDatabase` applies at every start.
  public func add(to configuration: inout ClusterConfiguration) {
    configuration.set(\.recoveryPoint, to: self, by: self)
  }
}
