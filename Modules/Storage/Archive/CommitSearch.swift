import BorealisCore

/// Finds the last archived commit at or before a recovery target.
///
/// This is a pure state machine. Its driver reads the commits of the log file `wanted` and passes them to `take`, until
/// `wanted` is nil.
package struct CommitSearch: Sendable {
  package enum Moment: Sendable {
    case latest
    case lsn(LSN)
    /// - Parameter complete: The time up to which all commits are known to be archived, or nil if that is unknown.
    case time(UInt64, complete: UInt64?)
  }
  /// A sequence of log files that is searched from its end for a matching commit.
  ///
  /// The files belong to one of the `stretches`. `earliest` is the LSN at which the oldest base backup of that stretch
  /// was completed. No earlier commit of the stretch can be restored.
  private struct Candidate: Sendable {
    var steps: ArraySlice<ArchiveMap.Step>
    let earliest: LSN
  }
  private let moment: Moment
  private let plantedBug: PlantedBug?
  private var candidates: [Candidate] = []
  /// The gap-free ranges of the log that have a base backup, newest first.
  package let stretches: [ArchiveMap.Stretch]
  /// The matching commits, each with its archiver run.
  ///
  /// There is none if the target cannot be restored, and there can be several if the clock was set back.
  package private(set) var found: [(commit: ArchivedCommit, run: UInt32)] = []

  package init(for moment: Moment, in map: ArchiveMap, upTo head: ArchivePosition?) {
    let all = map.stretches(upTo: head)
    (self.moment, plantedBug, stretches) = (moment, map.plantedBug, all.filter { !$0.bases.isEmpty })
    for (number, stretch) in stretches.enumerated() {
      let places: [Int] =
        switch moment {
        case .latest: number == 0 ? [stretch.steps.count - 1] : []
        case .lsn(let lsn):
          stretch.steps.indices.filter { stretch.steps[$0].layer.after.lsn < lsn && lsn <= stretch.steps[$0].upTo }
        case .time(let time, let complete):
          stretch.steps(
            at: time,
            until: max(
              // `complete` describes the end of the archived log, so it applies only to the newest stretch.
              stretch.steps.last == all.first?.steps.last ? complete ?? 0 : 0, stretch.completeTime(by: map.checkpoint))
          )
        }
      let earliest = stretch.bases[0].end
      candidates += places.map {
        Candidate(steps: stretch.steps[...$0].drop { $0.upTo < earliest }, earliest: earliest)
      }
    }
    candidates.removeAll(where: \.steps.isEmpty)
  }

  /// The log file whose commits must be passed to `take` next, or nil when the search has ended.
  package var wanted: LogLayer? { candidates.first?.steps.last?.layer }

  package mutating func take(_ commits: [ArchivedCommit]) {
    guard let step = candidates.first?.steps.last else { return }
    candidates[0].steps.removeLast()
    let inChain = commits.filter { $0.lsn <= step.upTo }
    var commit = inChain.last(where: isAtOrBeforeTarget)
    if plantedBug == .timeRoundsUp, case .time = moment { commit = inChain.first { !isAtOrBeforeTarget($0) } ?? commit }
    if let commit, commit.lsn >= candidates[0].earliest { found.append((commit, step.layer.through.run)) }
    if commit != nil || candidates[0].steps.isEmpty { candidates.removeFirst() }
  }
  private func isAtOrBeforeTarget(_ commit: ArchivedCommit) -> Bool {
    switch moment {
    case .latest: true
    case .lsn(let lsn): commit.lsn <= lsn
    case .time(let time, _): commit.time <= time
    }
  }
}

extension ArchiveMap.Stretch {
  /// The time up to which `checkpoint` proves that no commit followed this range of log, or 0 if it proves nothing.
  package func completeTime(by checkpoint: ArchiveCheckpoint?) -> UInt64 {
    guard let checkpoint, let last = steps.last else { return 0 }
    return checkpoint.position == ArchivePosition(last.upTo, run: last.layer.through.run) ? checkpoint.time : 0
  }
  /// Returns the indexes of the log files that cover `time`; there can be several if the clock was set back.
  fileprivate func steps(at time: UInt64, until complete: UInt64) -> [Int] {
    steps.indices.filter { i in
      guard steps[i].layer.firstTime <= time else { return false }
      guard i + 1 < steps.count else { return time <= max(steps[i].layer.lastTime, complete) }
      let (last, next) = (steps[i].layer.lastTime, steps[i + 1].layer.firstTime)
      // If the next writer resumed archiving from the middle of a log file, the times of the two files overlap although
      // the clock was not set back. In that case `upTo`, the LSN from which the next file continues, is below the end
      // of this file.
      let isSetBack = next < last && steps[i].upTo == steps[i].layer.through.lsn
      return time < next || isSetBack && time <= last
    }
  }
}
