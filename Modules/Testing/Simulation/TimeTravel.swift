import BorealisArchive
import BorealisCore

/// What a run remembers of its snapshots, holds, backtracks and clones.
struct TimeTravel {
  var sinks = SimulatedSinks()
  /// How many ancestors the volume has.
  var depth = 0
  /// Decides which objects the sink loses, and which of the shown times are restored.
  var lossChance = DeterministicGenerator(seed: 0)
  var holdsUnderWay: [HoldUnderWay] = []
  var holdsBegun = 0
  var snapshots: [(name: String, position: ArchivePosition)] = []
  /// The backtrack that the next writer is to make.
  var backtrack: Destination?
  /// The commits that backtracks have undone.
  var undone: [ClosedRange<LSN>] = []
  /// What a clone shows first, and the oracle's numbers of the commits by which writers have tried to make it so.
  var birth: Destination?
  var births: [Int] = []
  /// The clones that run, and how many there have been.
  var clones: [Simulation] = []
  var clonesBegun = 0
  /// The story of a clone that has failed.
  var storyOfClone: [String] = []
}

/// A state that a volume is to show: that of a clone's parent, or of its own past.
struct Destination {
  var origin: VolumeOrigin
  /// Every page of that state, for the oracle.
  let pages: [Oracle.Write]
  let isBacktrack: Bool
  /// The LSN of the commit that makes it so, once that is made, and what the volume inherited before.
  var committed: (lsn: LSN, former: VolumeOrigin?)?
}

/// A snapshot or a hold that is being made, in one history after the other, as `BackupHistory.hold` does it.
struct HoldUnderWay {
  enum Purpose {
    case snapshot, clone, backtrack
    /// It takes the place of this hold, and ends by itself after the window.
    case succeeding(String)
  }
  enum Step {
    case write, readAnnouncements, plan
    /// Waits for the end of the collections that have announced something.
    case settle(until: Instant)
  }
  let name: String
  let purpose: Purpose
  /// The commit, with the history and the run that have it.
  let origin: VolumeOrigin
  let expires: UInt64
  /// What is being held now: that commit, or what the volume inherited there.
  var current: VolumeOrigin
  var steps: ArraySlice<Step> = []
  /// When it takes its next step.
  var due = Instant.zero
  var announced: Set<String> = []
  var hasWaited = false
}

/// What a writer knows of the pages that its volume inherits, as `InheritedPageReader` and `LogArchiverHost` do.
final class SimulatedHeir {
  let inheritance: Inheritance
  let origin: VolumeOrigin
  let pages: SimulatedPast
  /// The LSN of the header.
  let since: LSN
  /// The LSN from which nothing is inherited any more, once that is known.
  var end: LSN?
  /// Objects all of whose pages this writer has made the volume's own.
  var owned: Set<ObjectID> = []
  /// The pages that are still to be copied; nil before that has begun.
  var toCopy: [PageID]?
  /// When its hold began to be one that ends with the window, by the wall clock.
  var retiredAt: UInt64?

  init(_ inheritance: Inheritance, origin: VolumeOrigin, pages: SimulatedPast, since: LSN) {
    (self.inheritance, self.origin, self.pages, self.since) = (inheritance, origin, pages, since)
  }
}

extension SimulatedWriter {
  /// The heir where pages may be inherited at the head.
  var activeHeir: SimulatedHeir? { heir.flatMap { $0.inheritance.isActive(at: nil, end: $0.end) ? $0 : nil } }
}
