import BorealisCore

/// A period in which one Region is the primary and assigns the LSNs.
///
/// A partitioned former primary and its successor may assign the same LSNs, so a position must include the term.
package struct Term: Hashable, Comparable, Sendable, Codable {
  /// A counter that starts at 1 and increases with each switchover and failover.
  package var generation: UInt32
  /// A random tiebreaker, because two Regions that cannot reach each other may both begin the same generation.
  package var nonce: UInt64

  package init(generation: UInt32, nonce: UInt64) { (self.generation, self.nonce) = (generation, nonce) }
  package static func < (lhs: Term, rhs: Term) -> Bool { (lhs.generation, lhs.nonce) < (rhs.generation, rhs.nonce) }
}

/// Identifies a state of the database by a term and a consistency point in the log of that term's primary.
package struct GlobalPosition: Hashable, Sendable, Codable {
  package var term: Term
  package var lsn: UInt64
  /// The time of the last commit up to `lsn`, in nanoseconds since 1970 on the primary's clock, or 0 if unknown.
  package var time: UInt64

  package init(_ term: Term, lsn: LSN, time: UInt64) { (self.term, self.lsn, self.time) = (term, lsn.value, time) }
}

/// The configuration of a global database: its Regions, its primary and its term.
///
/// Only the primary, or a Region that is becoming the primary, changes it.
package struct GlobalRecord: Hashable, Sendable, Codable {
  package struct Member: Hashable, Sendable, Codable {
    package var name: String
    /// The address at which the other Regions connect to this one.
    package var address: String
    /// Whether the Region has had a complete copy of the database since the last failover.
    ///
    /// The primary delays commits to meet the RPO only if this is true for at least one secondary. A failover clears
    /// the flag, so that commits do not wait for Regions that may have failed together with the old primary.
    package var isCounted = false

    package init(name: String, address: String) { (self.name, self.address) = (name, address) }
  }
  /// The positions of the previous term at which the database had the same pages as at the beginning of this term.
  ///
  /// A secondary at such a position can follow the new primary's log without comparing its pages.
  package struct Fork: Hashable, Sendable, Codable {
    package var term: Term
    package var lsns: ClosedRange<UInt64>
    /// Whether the previous term ended with a switchover, in which no commit was lost.
    package var isOrderly: Bool

    package func holds(_ position: GlobalPosition) -> Bool { position.term == term && lsns.contains(position.lsn) }
  }
  /// The maximum number of Regions: one primary and ten secondaries.
  ///
  /// Source: Aurora user guide, "Using Amazon Aurora Global Database".
  package static let membersMax = 11

  /// A random number that identifies the global database.
  package var identity: UInt64
  package var term: Term
  /// A counter that increases with each change within a term.
  package var revision: UInt64 = 0
  package var primary: String
  package var fork: Fork?
  package var members: [Member]
  /// The recovery point objective in nanoseconds, or nil for none.
  ///
  /// It limits the time for which the primary keeps acknowledging commits that no secondary has.
  package var recoveryPoint: UInt64?

  /// Whether this is a newer record of the same global database.
  package func supersedes(_ other: GlobalRecord) -> Bool {
    identity == other.identity && (other.term, other.revision) < (term, revision)
  }
}
