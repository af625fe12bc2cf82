/// What an operator asks of a global database, in any of its Regions.
public enum GlobalRequest: Hashable, Sendable, Codable {
  /// Describe it; answered with `.global`.
  case status
  /// Make a secondary the primary without any loss; nil: the one that is asked, or else the most advanced one.
  case switchover(to: String?)
  /// Make a secondary the primary without waiting for the old one; nil: the most advanced one.
  ///
  /// Unless loss is allowed, it is refused with the words that say what would be lost.
  case failover(to: String?, allowsLoss: Bool)
  /// Make a secondary a database of its own, or forget one that is gone; nil: the one that is asked.
  case detach(String?)
  /// Set the recovery point, in milliseconds; nil: none.
  case recoveryPoint(milliseconds: UInt64?)
}

/// A global database, as one of its Regions sees it.
public struct GlobalStatus: Hashable, Sendable, Codable {
  /// One Region.
  public struct Region: Hashable, Sendable, Codable {
    /// What a Region does.
    public enum State: String, Hashable, Sendable, Codable {
      /// It is the primary, and its writer takes connections.
      case writing
      /// It is the primary, and has no writer at the moment.
      case changing
      /// It has not had all pages yet, and cannot be read or take over.
      case copying
      /// It compares its pages with the primary's.
      case comparing
      /// It applies the primary's log.
      case following
      /// It has all pages of some earlier moment, and gets nothing from the primary.
      case waiting
      /// It is unreachable from the Region that was asked.
      case silent

      /// Decodes a state.
      ///
      /// A state that only a later release knows is read as `changing`.
      public init(from decoder: any Decoder) throws {
        self = State(rawValue: try decoder.singleValueContainer().decode(String.self)) ?? .changing
      }
    }
    /// Its name.
    public var name: String
    /// The `host:port` address that the Region listens on.
    public var address: String
    /// Its replication state.
    public var state: State
    /// The durable LSN of its volume; nil if it is unreachable or incomplete.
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

    package init(name: String, address: String, state: State) {
      (self.name, self.address, self.state) = (name, address, state)
    }
  }
  /// The cluster's name, which is the same in all Regions.
  public var identifier: String
  /// The Region that was asked.
  public var region: String
  /// The Region that writes; nil until the one that was asked has joined.
  public var primary: String?
  /// A counter that starts at 1 and increases with each switchover and failover.
  public var generation: UInt32 = 0
  /// The recovery point objective (RPO) in milliseconds; nil if none is set.
  public var recoveryPointMilliseconds: UInt64?
  /// Whether commits wait at the moment, so that the recovery point holds.
  public var areCommitsWaiting = false
  /// The Regions, the primary first.
  public var regions: [Region] = []
  /// The active format level of the Region that was asked; nil from release 0.2.0, whose level is 1.
  public var formatLevel: Int?

  package init(identifier: String, region: String) { (self.identifier, self.region) = (identifier, region) }
}

/// What a switchover or a failover has done.
public struct RegionChange: Hashable, Sendable, Codable, CustomStringConvertible {
  /// The primary before.
  public let from: String
  /// The primary now.
  public let to: String
  /// The time from the request until the new writer took connections.
  public let milliseconds: UInt64
  /// A description of the commits that may have been lost; nil after a switchover.
  public let loss: String?

  package init(from: String, to: String, milliseconds: UInt64, loss: String?) {
    (self.from, self.to, self.milliseconds, self.loss) = (from, to, milliseconds, loss)
  }
  /// A summary of the change.
  public var description: String {
    "\(to) replaced \(from) as the primary in \(milliseconds) ms. \(loss ?? "No data was lost.")"
  }
}
