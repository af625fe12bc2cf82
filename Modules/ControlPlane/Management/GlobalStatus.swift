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
      /// The Region that was asked does not hear it.
      case silent
    }
    /// Its name.
    public var name: String
    /// Where it listens.
    public var address: String
    /// What it does.
    public var state: State
    /// How far its volume is durable; a secondary that follows has the primary's commits under the same LSNs.
    public var lsn: UInt64?
    /// A secondary: for how long the primary has had commits that it does not know to be there; nil where unknown.
    public var lagMilliseconds: Double?
    /// Bytes of changes that the primary has sent to it since its writer has begun.
    public var bytesSent: UInt64 = 0
    /// What is wrong with it, for people.
    public var trouble: String?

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
  /// Counted up with each switchover and failover, from 1.
  public var generation: UInt32 = 0
  /// The recovery point; nil where there is none.
  public var recoveryPointMilliseconds: UInt64?
  /// Whether commits wait at the moment, so that the recovery point holds.
  public var areCommitsWaiting = false
  /// The Regions, the primary first.
  public var regions: [Region] = []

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
  /// What may be lost, for people; nil after a switchover.
  public let loss: String?

  package init(from: String, to: String, milliseconds: UInt64, loss: String?) {
    (self.from, self.to, self.milliseconds, self.loss) = (from, to, milliseconds, loss)
  }
  /// For people.
  public var description: String {
    "\(to) writes in place of \(from), after \(milliseconds) ms. \(loss ?? "Nothing is lost.")"
  }
}
