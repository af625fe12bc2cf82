import BorealisCore

/// Finds the last archived commit at or before a recovery target.
///
/// This is a pure state machine. Its driver reads the commits of the log file `wanted` and passes them to `take`, until
/// `wanted` is nil.
///
/// After the clock has been set back, several parts of the log can span the same time. The backup's `ClockJump` records
/// tell whether the clock really showed that time in each of them, or skipped it.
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
    /// The time up to which the clock ran before the next file began.
    let reach: UInt64
    /// The end of the log when the clock was set back, if the candidate is the commit that was the last one then.
    let end: LSN?
    /// Whether the target is before the stretch or after the backup, so that only a wrong clock can have skipped it.
    let isOutside: Bool
  }
  private struct Match: Sendable {
    let commit: ArchivedCommit
    let run: UInt32
    /// The jump after the commit that skipped the target, if any.
    let jump: ClockJump?
  }
  private let moment: Moment
  private let plantedBug: PlantedBug?
  private let jumps: [ClockJump]
  private var candidates: [Candidate] = []
  private var matches: [Match] = []
  /// The gap-free ranges of the log that have a base backup, newest first.
  package let stretches: [ArchiveMap.Stretch]
  /// The matching commits, each with its archiver run.
  ///
  /// There is none if the target cannot be restored, and there can be several if the clock showed the time twice.
  package var found: [(commit: ArchivedCommit, run: UInt32)] { best.map { ($0.commit, $0.run) } }
  /// The jump that skipped the target, if the clock never showed that time while the cluster was running.
  package var skippingJump: ClockJump? { best.first?.jump }
  /// The matches that skipped the least time; real downtime is shorter than a false jump that spans it.
  private var best: [Match] {
    let least: UInt64? = matches.map(skippedTime).min()
    var seen: Set<LSN> = []
    return matches.filter { skippedTime($0) == least && seen.insert($0.commit.lsn).inserted }
  }
  /// Returns the length of a match's jump, or 0 if the target has really passed there.
  private func skippedTime(_ match: Match) -> UInt64 {
    guard let jump = match.jump, case .time(let time, _) = moment else { return 0 }
    // An error of the clock and its correction have about the same length, so a much shorter jump is downtime.
    let setBack: UInt64? = jumps.filter { $0.to <= time && time <= $0.from }.map { $0.from - $0.to }.min()
    return jump.to - jump.from < (setBack ?? 0) / 2 ? 0 : jump.to - jump.from
  }

  package init(for moment: Moment, in map: ArchiveMap, upTo head: ArchivePosition?) {
    let all = map.stretches(upTo: head)
    (self.moment, plantedBug, stretches) = (moment, map.plantedBug, all.filter { !$0.bases.isEmpty })
    jumps = map.clockJumps
    let lastTime: UInt64 =
      all.first.map { max($0.steps.last?.layer.lastTime ?? 0, $0.completeTime(by: map.checkpoint)) } ?? 0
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
      let (earliest, steps) = (stretch.bases[0].end, stretch.steps)
      var isOutside: Bool = false
      if case .time(let time, let complete) = moment {
        isOutside = time < stretch.startTime ?? 0 || time > max(lastTime, complete ?? 0)
      }
      func candidate(_ index: Int, reach: UInt64, end: LSN? = nil) -> Candidate {
        Candidate(
          steps: steps[...index].drop { $0.upTo < earliest }, earliest: earliest, reach: reach, end: end,
          isOutside: isOutside)
      }
      candidates += places.map { index in
        candidate(
          index, reach: max(steps[index].layer.lastTime, steps[min(index + 1, steps.count - 1)].layer.firstTime))
      }
      // The log alone does not show for how long the clock ran after the last commit before it was set back.
      guard case .time(let time, _) = moment else { continue }
      for jump in jumps where jump.to <= time && time <= jump.from {
        guard let index = steps.firstIndex(where: { $0.layer.after.lsn < jump.lsn && jump.lsn <= $0.upTo }) else {
          continue
        }
        candidates.append(candidate(index, reach: jump.from, end: jump.lsn))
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
    var commit = inChain.last { commit in candidates[0].end.map { commit.lsn <= $0 } ?? isAtOrBeforeTarget(commit) }
    if plantedBug == .timeRoundsUp, case .time = moment { commit = inChain.first { !isAtOrBeforeTarget($0) } ?? commit }
    if let commit, commit.lsn >= candidates[0].earliest, candidates[0].end == nil || isAtOrBeforeTarget(commit) {
      let match = Match(commit: commit, run: step.layer.through.run, jump: jump(after: commit, in: candidates[0]))
      if match.jump == nil || !candidates[0].isOutside { matches.append(match) }
    }
    if commit != nil || candidates[0].steps.isEmpty { candidates.removeFirst() }
  }
  /// Returns the largest forward jump that follows a commit and skips the target.
  private func jump(after commit: ArchivedCommit, in candidate: Candidate) -> ClockJump? {
    guard case .time(let time, _) = moment, commit.time < time else { return nil }
    return jumps.filter { jump in
      jump.from < time && time < jump.to && jump.to <= candidate.reach
        && (commit.time <= jump.from || commit.lsn <= jump.lsn)
    }.max { $0.to - $0.from < $1.to - $1.from }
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
