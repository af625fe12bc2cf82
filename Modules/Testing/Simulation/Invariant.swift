/// The invariants that a run is checked against, by their number in the protocol, and three of the simulator's own.
public enum Invariant: String, CaseIterable, Sendable, Hashable, CustomStringConvertible {
  case i1 = "I1"
  case i2 = "I2"
  case i3 = "I3"
  case i4 = "I4"
  case i5 = "I5"
  case i6 = "I6"
  case i7 = "I7"
  case i8 = "I8"
  case i9 = "I9"
  case i10 = "I10"
  case i11 = "I11"
  case i12 = "I12"
  case i13 = "I13"
  case i14 = "I14"
  case i15 = "I15"
  case i16 = "I16"
  case i17 = "I17"
  case i18 = "I18"
  case i19 = "I19"
  case i20 = "I20"
  case i21 = "I21"
  case i23 = "I23"
  /// A read of the whole database at one read point shows a prefix of its transactions.
  case prefix = "prefix"
  /// An unnumbered invariant from a state machine's `checkInvariants`.
  case machine = "machine"
  /// All operations complete after the faults end.
  case liveness = "liveness"

  /// The invariant's number or name.
  public var description: String { rawValue }

  /// What must hold.
  public var statement: String {
    switch self {
    case .i1: "an acknowledged commit is never lost, and is acknowledged only when a write quorum holds it durably"
    case .i2: "VDL, VCL, PGCL, SCL and epochs never decrease (for SCL, within one truncation epoch)"
    case .i3: "two records with the same LSN are identical"
    case .i4: "a void record is never served or counted in an SCL"
    case .i5: "no LSN above VDL + LAL is issued"
    case .i6: "a node that has promised an epoch to a recovery accepts no records from an older writer"
    case .i7: "write and read quorums of adjacent configurations intersect, and only hydrated members count"
    case .i8: "a reader exposes only complete mini-transactions at or below VDL"
    case .i9: "a segment serves a read only if PGMRPL <= P and SCL >= tail(g, P), and the page is correct"
    case .i10: "garbage collection never removes a page version that an open read point needs"
    case .i11: "a page leaves the writer's cache only when its changes are durable"
    case .i12: "a clone starts with the pages of its source commit"
    case .i13: "a restore returns the pages of the last commit at or before the requested time"
    case .i14: "a backtrack in either direction returns the pages of its target commit"
    case .i15: "commits continue while the metadata store is unavailable"
    case .i16: "the first LSN after a recovery is above every LSN ever issued"
    case .i17: "at most one writer gets acknowledgements at any volume epoch"
    case .i18: "a running member is replaced only while no other member of its group is down"
    case .i19: "the work for a read does not grow with the amount of log that an old read point retains"
    case .i20: "every time that is shown as restorable, every snapshot and every hold can be restored"
    case .i21: "a page is either local or inherited; no discard is undone, and no copy overwrites a later write"
    case .i23: "a backup has no void record, no record above VDL, and no unreported gap"
    case .prefix:
      "a database snapshot is a prefix of the transactions that includes all acknowledged or previously seen ones"
    case .machine: "a state machine's internal invariants hold after every step"
    case .liveness: "after the faults end, all operations complete and all copies agree within a bounded time"
    }
  }
}

/// A violated invariant: a bug in the volume, or in the simulator.
public struct Violation: Sendable, Hashable, CustomStringConvertible {
  /// The invariant that was violated.
  public var invariant: Invariant
  /// Virtual time in nanoseconds.
  public var nanoseconds: UInt64
  /// A description of the observed state.
  public var text: String
  /// A one-line summary.
  public var description: String { "\(invariant): \(text) (at \(nanoseconds / 1000) us)" }
}
