import BorealisCore

/// Enforces the recovery point objective (RPO) by deciding which durable commits may be acknowledged.
///
/// Invariant: all acknowledged commits that no secondary Region has were acknowledged within a period no longer than
/// the RPO.
package struct RecoveryGate: Sendable {
  /// A commit is merged into the last entry of `marks` if that entry is less than this many nanoseconds old.
  private static let mergeInterval: UInt64 = 1_000_000

  /// The RPO in nanoseconds, or nil to admit every commit.
  package var bound: UInt64?
  package var plantedBug: GlobalBug?
  /// The highest LSN that a secondary has.
  private var replicated = LSN.zero
  /// The highest LSN that was acknowledged.
  private var admitted = LSN.zero
  /// Groups of acknowledged commits that no secondary has, oldest first.
  ///
  /// Each has its last LSN and the time of its first acknowledgment, which is nil if it is unknown.
  private var marks: [(lsn: LSN, at: Instant?)] = []

  /// Creates a gate for a volume whose secondaries have all commits.
  package init() {}
  /// Creates a gate for a volume that may have acknowledged any commit up to `lsn`, at an unknown time.
  ///
  /// The RPO may already be used up, so if `bound` is set, later commits wait until a secondary has `lsn`.
  package init(after lsn: LSN) { (admitted, marks) = (lsn, [(lsn, nil)]) }

  /// Returns whether the commit at `lsn` may be acknowledged now, and if so records it as acknowledged.
  package mutating func admit(_ lsn: LSN, now: Instant) -> Bool {
    guard lsn > admitted, lsn > replicated else { return true }
    if let bound {
      let earliest = plantedBug == .gateForgetsEarliest ? marks.last : marks.first
      let age = earliest.map { first in first.at.map { now.nanoseconds(since: $0) } ?? .max } ?? 0
      guard age < bound else { return false }
    }
    admitted = lsn
    // A merged entry keeps its earliest time, so merging can only overstate the age of the unreplicated commits. That
    // may delay later acknowledgements, but cannot violate the RPO.
    if let at = marks.last?.at, now.nanoseconds(since: at) < Self.mergeInterval || marks.count >= 4096 {
      marks[marks.count - 1].lsn = lsn
    } else {
      marks.append((lsn, now))
    }
    return true
  }
  /// Notes that a secondary has everything up to `lsn` durably.
  package mutating func noteReplicated(_ lsn: LSN) {
    replicated = max(replicated, lsn)
    marks.removeFirst(marks.prefix { $0.lsn <= lsn }.count)
  }
}
