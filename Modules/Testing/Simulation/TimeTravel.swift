import BorealisArchive
import BorealisCore

/// The state of a simulation run's snapshots, holds, backtracks and clones.
struct TimeTravel {
  var sinks = SimulatedSinks()
  /// The depth of cloning: 0 for the original volume, 1 for its clones, 2 for their clones, and so on.
  var depth = 0
  /// Decides which objects the sink loses, and which times in the reported restorable window are test-restored.
  var lossChance = DeterministicGenerator(seed: 0)
  var pendingHolds: [PendingHold] = []
  var holdsBegun = 0
  var snapshots: [(name: String, position: ArchivePosition)] = []
  /// The backtrack that the next writer is to make.
  var backtrack: Destination?
  /// The commits that backtracks have undone.
  var undone: [ClosedRange<LSN>] = []
  /// A clone's initial state.
  ///
  /// The clone's writer sets this state with a commit that makes the volume inherit its pages. If a recovery voids that
  /// commit, the next writer repeats it. `cloneCommits` has the oracle's numbers of all these commits.
  var cloneTarget: Destination?
  var cloneCommits: [Int] = []
  /// The running clones of this volume; `clonesBegun` also counts those that have ended.
  var clones: [Simulation] = []
  var clonesBegun = 0
  /// The trace of a clone that has failed.
  var traceOfClone: [String] = []
}

/// The target state of a clone or a backtrack.
struct Destination {
  var origin: VolumeOrigin
  /// Every page of that state, for the oracle.
  let pages: [Oracle.Write]
  let isBacktrack: Bool
  /// The commit that makes the volume inherit this state, or nil until that commit is issued.
  ///
  /// `lsn` is the commit's LSN, and `former` is the origin that the volume had before the commit.
  var committed: (lsn: LSN, former: VolumeOrigin?)?
}

/// A snapshot or hold that is being created, as in `BackupHistory.hold`.
///
/// Its commit may inherit pages from other backup histories, so `steps` are repeated in each of those histories.
struct PendingHold {
  enum Purpose {
    case snapshot, clone, backtrack
    /// The new hold replaces the named hold, and expires after the retention period.
    case succeeding(String)
  }
  enum Step {
    case write, readAnnouncements, plan
    /// Waits for the garbage collections that have announced deletions to finish.
    case settle(until: Instant)
  }
  let name: String
  let purpose: Purpose
  /// The commit to keep, with its backup history and archiver run.
  let origin: VolumeOrigin
  let expires: UInt64
  /// The commit currently being held, which is `origin` or a commit that it inherits from.
  var current: VolumeOrigin
  var steps: ArraySlice<Step> = []
  /// The time at which the first of `steps` is performed.
  var due = Instant.zero
  var announced: Set<String> = []
  var hasWaited = false
}

/// A writer's state for inherited pages, which `InheritedPageReader` and `LogArchiverHost` keep in production.
final class InheritedState {
  let inheritance: Inheritance
  let origin: VolumeOrigin
  let pages: SimulatedPast
  /// The LSN of the commit with which the volume began to inherit from `origin`.
  let since: LSN
  /// The LSN from which nothing is inherited any more, once that is known.
  var end: LSN?
  /// The objects that this writer has marked as inheriting no pages.
  ///
  /// Deleting an object needs this mark, because its pages would otherwise still be read from the backup.
  var owned: Set<ObjectID> = []
  /// The pages that are still to be copied; nil before that has begun.
  var toCopy: [PageID]?
  /// The wall-clock time at which the writer began to replace its permanent hold on `origin` with one that expires.
  ///
  /// The writer does that after it has copied all inherited pages.
  var retiredAt: UInt64?

  init(_ inheritance: Inheritance, origin: VolumeOrigin, pages: SimulatedPast, since: LSN) {
    (self.inheritance, self.origin, self.pages, self.since) = (inheritance, origin, pages, since)
  }
}

extension SimulatedWriter {
  /// The inheritance state, if the writer's latest state can still contain inherited pages.
  var activeInheritedState: InheritedState? {
    inheritedState.flatMap { $0.inheritance.isActive(at: nil, end: $0.end) ? $0 : nil }
  }
}
