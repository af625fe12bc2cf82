import BorealisCore

/// One Region's time as the primary.
///
/// That Region gives the LSNs. A primary that was cut off may have given the same ones, so a position names the term.
package struct Term: Hashable, Comparable, Sendable, Codable {
  /// Counted up with each switchover and failover, from 1.
  package var generation: UInt32
  /// Drawn by whoever begins it: two Regions that cannot hear each other may both begin the same generation.
  package var nonce: UInt64

  package init(generation: UInt32, nonce: UInt64) { (self.generation, self.nonce) = (generation, nonce) }
  package static func < (lhs: Term, rhs: Term) -> Bool { (lhs.generation, lhs.nonce) < (rhs.generation, rhs.nonce) }
}

/// A state of the database: that of the primary of a term, at a consistency point of its log.
package struct GlobalPosition: Hashable, Sendable, Codable {
  package var term: Term
  package var lsn: UInt64
  /// When the last commit at or before it was made, in nanoseconds since 1970 on the primary's clock; 0 where unknown.
  package var time: UInt64

  package init(_ term: Term, lsn: LSN, time: UInt64) { (self.term, self.lsn, self.time) = (term, lsn.value, time) }
}

/// Who belongs to a global database, and who writes.
///
/// Only the primary changes it, or whoever becomes that.
package struct GlobalRecord: Hashable, Sendable, Codable {
  package struct Member: Hashable, Sendable, Codable {
    package var name: String
    /// Where the others dial it.
    package var address: String
    /// Whether it has had all pages in this term: only then do commits wait for it.
    package var isCounted = false

    package init(name: String, address: String) { (self.name, self.address) = (name, address) }
  }
  /// The positions of the term before that show the same pages as the beginning of this one.
  package struct Fork: Hashable, Sendable, Codable {
    package var term: Term
    package var lsns: ClosedRange<UInt64>
    /// Whether the primary of that term has handed over in good order, and so nothing was lost.
    package var isOrderly: Bool

    package func holds(_ position: GlobalPosition) -> Bool { position.term == term && lsns.contains(position.lsn) }
  }
  /// A primary and up to ten secondaries.
  ///
  /// Source: Aurora user guide, "Using Amazon Aurora Global Database".
  package static let membersMax = 11

  /// Tells this global database from all others.
  package var identity: UInt64
  package var term: Term
  /// Counted up with each change within a term.
  package var revision: UInt64 = 0
  package var primary: String
  package var fork: Fork?
  package var members: [Member]
  /// For how many nanoseconds commits are acknowledged that no secondary has yet; nil: without a limit.
  package var recoveryPoint: UInt64?

  /// Whether it is a later word on the same database.
  package func supersedes(_ other: GlobalRecord) -> Bool {
    identity == other.identity && (other.term, other.revision) < (term, revision)
  }
}
