import BorealisCluster

/// A management request for a global database, which any of its Regions accepts.
public enum GlobalRequest: Hashable, Sendable, Codable {
  /// Describes the global database; the reply is `.global`.
  case status
  /// Promotes a secondary without data loss.
  ///
  /// If `to` is nil, the Region that receives the request is promoted. If that Region is already the primary, the most
  /// up-to-date secondary is promoted instead.
  case switchover(to: String?)
  /// Promotes a secondary, by default the most up-to-date one, without waiting for the old primary.
  ///
  /// Unless `allowsLoss` is set, the request is refused with a description of what would be lost. Naming the primary
  /// makes it accept writes if it waits for a secondary, or has older data than one.
  case failover(to: String?, allowsLoss: Bool)
  /// Makes the named secondary, by default the Region that receives the request, a standalone database.
  ///
  /// An unreachable secondary is only removed from the list of Regions.
  case detach(String?)
  /// Sets the recovery point objective in milliseconds, or removes it for nil.
  case recoveryPoint(milliseconds: UInt64?)
}

/// A global database, as one of its Regions sees it.
public struct GlobalStatus: Hashable, Sendable, Codable {
  /// One Region.
  public struct Region: Hashable, Sendable, Codable {
    /// Its name.
    public var name: String
    /// The `host:port` address that the Region listens on.
    public var address: String
    /// Its replication state.
    public var state: ClusterStatus.Region.State
    /// The durable LSN of its volume; nil if it is unreachable or has not completed its initial copy.
    ///
    /// A secondary uses the primary's LSNs.
    public var lsn: UInt64?
    /// The replication lag of a secondary in milliseconds, as measured by the primary; nil if it is unknown.
    public var lagMilliseconds: Double?
    /// The number of bytes replicated to this Region since the primary's writer started.
    public var bytesSent: UInt64 = 0
    /// A description of the Region's problems, including dropped messages; nil if there are none.
    public var trouble: String?
    /// The release that the Region runs; nil if it is unreachable, or if the Region that was asked runs 0.2.0.
    public var release: String?
    /// The highest format level that the Region supports; nil whenever `release` is nil.
    public var highestFormatLevel: Int?

    package init(name: String, address: String, state: ClusterStatus.Region.State) {
      (self.name, self.address, self.state) = (name, address, state)
    }
  }
  /// The cluster's name, which is the same in all Regions.
  public var identifier: String
  /// The Region that was asked.
  public var region: String
  /// The Region that writes; nil until the Region that was asked has joined the global database.
  public var primary: String?
  /// A counter that starts at 1 and increases with each switchover and failover.
  public var generation: UInt32 = 0
  /// The recovery point objective (RPO) in milliseconds; nil if none is set.
  public var recoveryPointMilliseconds: UInt64?
  /// Whether commits are currently waiting in order to meet the recovery point objective.
  public var areCommitsWaiting = false
  /// The Regions, the primary first.
  public var regions: [Region] = []
  /// The active format level of the Region that was asked; nil from release 0.2.0, whose level is 1.
  public var formatLevel: Int?

  package init(identifier: String, region: String) { (self.identifier, self.region) = (identifier, region) }
}

/// The result of a switchover or a failover between Regions.
public struct RegionChange: Hashable, Sendable, Codable, CustomStringConvertible {
  /// The name of the old primary.
  public let from: String
  /// The name of the new primary.
  public let to: String
  /// The time from the request until the new writer accepted connections.
  public let milliseconds: UInt64
  /// A description of the commits that may have been lost; nil after a switchover.
  public let loss: String?

  package init(from: String, to: String, milliseconds: UInt64, loss: String?) {
    (self.from, self.to, self.milliseconds, self.loss) = (from, to, milliseconds, loss)
  }
  /// A summary of the change.
  public var description: String {
    let change: String = from == to ? "remains the primary, and accepted writes" : "replaced \(from) as the primary"
    return "\(to) \(change) in \(milliseconds) ms. \(loss ?? "No data was lost.")"
  }
}
