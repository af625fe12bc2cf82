import BorealisCore

/// Decides which durable commits may be acknowledged, so that losing the primary loses no more than the recovery point.
///
/// Invariant: the acknowledged commits that no secondary has were all acknowledged within one recovery point's time.
package struct RecoveryGate: Sendable {
  /// Marks that are less than so many nanoseconds apart are kept as one.
  private static let grain: UInt64 = 1_000_000

  /// In nanoseconds; nil lets everything pass.
  package var bound: UInt64?
  package var plantedBug: GlobalBug?
  /// The highest LSN that a secondary has.
  private var replicated = LSN.zero
  /// The highest LSN that was acknowledged.
  private var admitted = LSN.zero
  /// Acknowledged LSNs that no secondary has, with when the first of each was; nil where that is not known.
  private var marks: [(lsn: LSN, at: Instant?)] = []

  /// A gate for a volume whose secondaries have everything.
  package init() {}
  /// A gate for a volume that may have acknowledged anything up to `lsn`, at any time.
  package init(after lsn: LSN) { (admitted, marks) = (lsn, [(lsn, nil)]) }

  /// Whether the commit at `lsn` may be acknowledged now; it counts as acknowledged where it may.
  package mutating func admit(_ lsn: LSN, now: Instant) -> Bool {
    guard lsn > admitted, lsn > replicated else { return true }
    if let bound {
      let earliest = plantedBug == .gateForgetsEarliest ? marks.last : marks.first
      let age = earliest.map { first in first.at.map { now.nanoseconds(since: $0) } ?? .max } ?? 0
      guard age < bound else { return false }
    }
    admitted = lsn
    // Once the first one is too old, the times of the others count only when a secondary has it.
    if let at = marks.last?.at, now.nanoseconds(since: at) < Self.grain || marks.count >= 4096 {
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
