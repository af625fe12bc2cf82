import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

/// A commit of a history, with the run that archived it.
package struct ArchivedPoint: Hashable, Sendable {
  package let commit: ArchivedCommit
  package let run: UInt32
  package init(commit: ArchivedCommit, run: UInt32) { (self.commit, self.run) = (commit, run) }
  package var position: ArchivePosition { ArchivePosition(commit.lsn, run: run) }
  package var described: RestorePoint { RestorePoint(lsn: commit.lsn, time: commit.time) }
}

// Finds the commit that a point in time selects. All times in this file are in nanoseconds since 1970.
extension BackupHistory {
  /// Returns the last commit at or before `point`.
  ///
  /// - Parameters:
  ///   - point: The time, LSN or snapshot.
  ///   - head: The end of a running cluster's history, or nil for the furthest position that is archived.
  ///   - end: An LSN that the cluster is known to have reached, which reveals a backup that lacks the latest commits.
  ///   - complete: The time up to which nothing was committed after `head` or `end`, if it is known.
  ///   - retention: The cluster's retention period, or nil for the one that the backup has recorded.
  ///   - needsAllParts: Whether to ignore base backups that lack parts; a backtrack reads only some pages.
  /// - Throws: `.notRestorable`, with the points that can be restored. If the latest commit is in a backup gap,
  ///   `.latest` throws instead of selecting an earlier commit.
  package func resolve(
    _ point: PointInTime, head: ArchivePosition? = nil, reaching end: LSN = .zero, complete: UInt64? = nil,
    retention: Duration? = nil, needsAllParts: Bool = true
  ) async throws(BackupError) -> ArchivedPoint {
    let moment: CommitSearch.Moment
    switch point {
    case .snapshot(let name):
      let pin = try await snapshot(name)
      return ArchivedPoint(commit: ArchivedCommit(lsn: pin.position.lsn, time: pin.time), run: pin.position.run)
    case .latest: moment = .latest
    case .lsn(let lsn): moment = .lsn(LSN(lsn))
    case .time(let time): moment = .time(time, complete: nil)
    case .ago(let span):
      let now = complete ?? SystemClock.wallClock
      moment = .time(now - min(now, span.nanoseconds), complete: nil)
    }
    return try await repeatingAfterJoins { () async throws(BackupError) in
      try await Timeline(
        self, head: head, reaching: end, complete: complete, retention: retention, needsAllParts: needsAllParts
      ).commit(at: moment)
    }
  }
  /// Returns the end of the newest restorable window, as it would be if no object were corrupt.
  ///
  /// A recovery uses it, so that one corrupt page does not silently cost all later commits.
  package func lastPoint() async throws(BackupError) -> RestorePoint? {
    _ = try await manifest()
    let timeline = try await Timeline(self)
    return timeline.stretches.first?.window.map {
      RestorePoint(lsn: LSN($0.to.lsn), time: max($0.to.time, timeline.complete ?? 0))
    }
  }
  /// Runs `body` again if a log file has disappeared, because a running cluster may merge small log files at any time.
  func repeatingAfterJoins<T>(_ body: () async throws(BackupError) -> T) async throws(BackupError) -> T {
    for _ in 0..<3 {
      do throws(BackupError) { return try await body() } catch {
        guard error.sinkError?.code == .notFound else { throw error }
      }
    }
    return try await body()
  }
}

/// The restorable commits of a history, as determined from one listing of its objects.
struct Timeline {
  let history: BackupHistory
  /// The result of `BackupHistory.inventory`.
  let listed: ArchiveMap
  /// The objects in which commits are looked up, which include corrupt ones, so that their intact pages can be read.
  let map: ArchiveMap
  let head: ArchivePosition?
  /// The gap-free ranges of the log that have a base backup, newest first.
  let stretches: [ArchiveMap.Stretch]
  /// Whether the newest of `stretches` ends with the last commit that is known to exist.
  private let reachesEnd: Bool
  /// The time up to which no commit followed the end of `stretches`, or nil if unknown or if `reachesEnd` is false.
  let complete: UInt64?
  /// The start of the retention period, which is counted back from the end of the backup.
  let start: UInt64

  /// Lists a history; `BackupHistory.resolve` describes the parameters.
  init(
    _ history: BackupHistory, head: ArchivePosition? = nil, reaching end: LSN = .zero, complete: UInt64? = nil,
    retention: Duration? = nil, needsAllParts: Bool = true
  ) async throws(BackupError) {
    var map = try await history.inventory()
    // A listing is not atomic, so it can contain a backup checkpoint but not the log file that was written just before
    // that checkpoint. A second listing includes the file.
    if head == nil, map.checkpoint?.position.lsn ?? .zero > map.head?.lsn ?? .zero {
      map = try await history.inventory()
    }
    listed = map
    if needsAllParts { map = map.withFinishedRepairs.withoutIncompleteBases }
    let record = head == nil ? map.checkpoint : nil
    let all = map.stretches(upTo: head ?? map.head)
    let restorable = all.filter { !$0.bases.isEmpty }
    let last = restorable.first?.steps.last
    let known = max(end, (head ?? map.head)?.lsn ?? .zero, record?.position.lsn ?? .zero)
    let recorded = record?.position.lsn == known ? record?.time : nil
    let until = [complete, recorded].compactMap(\.self).max()
    (self.history, self.map, self.head, stretches) = (history, map, head ?? map.head, restorable)
    reachesEnd = last?.upTo == known
    self.complete = last?.upTo == known ? until : nil
    // The retention period is counted back from the last time that the backup covers, and not from the present. The
    // commits of a stopped or deleted cluster therefore stay restorable.
    let newest = max(head == nil ? record?.time ?? 0 : complete ?? 0, all.first?.steps.last?.layer.lastTime ?? 0)
    let reference = min(newest, SystemClock.wallClock)
    let (period, jumps) = (retention?.nanoseconds ?? map.checkpoint?.retention, map.clockJumps)
    start = period.map { jumps.retentionStart(at: reference, retention: $0) } ?? 0
  }

  /// Returns the commits that `moment` selects: none if it is not restorable, and several if a time occurred twice.
  private func search(_ moment: CommitSearch.Moment) async throws(BackupError) -> [ArchivedPoint] {
    var search = CommitSearch(for: moment, in: map, upTo: head)
    while let layer = search.wanted { search.take(try await history.commits(of: layer)) }
    let found: [ArchivedPoint] = search.found.map { ArchivedPoint(commit: $0.commit, run: $0.run) }
    // If the log ends in the future, the commits since the jump may have been made before or after the target.
    guard let jump = search.skippingJump, jump.to > SystemClock.wallClock,
      stretches.first?.steps.last?.layer.lastTime ?? 0 >= jump.to
    else { return found }
    return try await found + self.search(.latest)
  }
  func commit(at moment: CommitSearch.Moment) async throws(BackupError) -> ArchivedPoint {
    guard !stretches.isEmpty else {
      throw BackupError(
        .notRestorable,
        "cannot restore from \(history.place.address): the first base backup is not complete, or its objects were "
          + "deleted; try again when the running cluster has written a base backup")
    }
    let asked: String
    var found: [ArchivedPoint]
    var isExpired = false
    switch moment {
    case .latest:
      (asked, found) = ("the latest commit", try await search(.latest))
      if !reachesEnd, let last = found.first { throw gap(after: last) }
    case .time(let time, _):
      (asked, isExpired) = (utc(time), time < start)
      found = try await search(.time(time, complete: complete))
    case .lsn(let lsn):
      (asked, found) = ("LSN \(lsn)", try await search(moment))
      if let point = found.first, point.commit.time < start {
        // A commit from before the retention period is restorable if it was still the latest one at the period's start.
        isExpired = try await !(search(.time(start, complete: complete)) + search(.latest)).contains(point)
      }
    }
    if found.count == 1, !isExpired { return found[0] }
    if found.count > 1, !isExpired {
      let both = found.map { "LSN \($0.commit.lsn)" }.joined(separator: " or ")
      throw BackupError(
        .notRestorable, "\(asked) is ambiguous because the clock was set back; specify \(both), or another time")
    }
    let ranges = try await windows().map { "from \($0.from) to \($0.to)" }.joined(separator: ", and ")
    var advice = isExpired ? ". Earlier commits are outside the retention period, unless a snapshot names them" : ""
    if case .time(let time, _) = moment, reachesEnd, time > stretches.first?.steps.last?.layer.lastTime ?? .max {
      advice = ". Specify `latest` for the last commit in the backup"
    }
    throw BackupError(
      .notRestorable,
      "\(asked) cannot be restored; the restorable window is \(ranges.isEmpty ? "empty" : ranges)\(advice)")
  }
  private func gap(after last: ArchivedPoint) -> BackupError {
    BackupError(
      .notRestorable,
      "the latest commit cannot be restored, because the backup in \(history.place.address) has a gap after "
        + "\(last.described), and the cluster has committed more since then. Specify lsn:\(last.commit.lsn) to restore "
        + "the last commit before the gap. If the cluster still exists, run it until `borealis status` shows a current "
        + "restorable window, and try again")
  }

  /// The windows within the retention period that can be restored without a damaged object, oldest first.
  func windows() async throws(BackupError) -> [RestoreWindow] {
    var windows: [RestoreWindow] = []
    let intact = listed.intact
    let holds = listed.sizes.filter { $0.key.hasPrefix(ArchiveName.holds + BacktrackHold.prefix) }
    // Expired holds count too, because the retention period of a stopped cluster does not advance.
    let damaged = intact.unrestorable(try await history.readPins(in: ArchiveMap(holds)), upTo: head, now: 0)
    let copies = BacktrackHold.times(of: damaged, in: history.number)
    for stretch in intact.stretches(upTo: head) {
      guard let window = stretch.window else { continue }
      let isNewest = stretch.steps.last?.upTo == stretches.first?.steps.last?.upTo
      let to = RestorePoint(lsn: LSN(window.to.lsn), time: max(window.to.time, isNewest ? complete ?? 0 : 0))
      guard to.time >= start || isNewest else { continue }
      var from = window.from
      if from.time < start {
        let first = try await search(.time(start, complete: complete)).first
        from = first.map { RestorePoint(lsn: $0.commit.lsn, time: min(roundedUp(start), to.time)) } ?? to
      }
      windows += try await parts(of: RestoreWindow(from: from, to: to), outside: copies).reversed()
    }
    return windows.reversed()
  }
  private func parts(of window: RestoreWindow, outside times: [ClosedRange<UInt64>]) async throws(BackupError)
    -> [RestoreWindow]
  {
    guard !times.isEmpty, window.from.time <= window.to.time else { return [window] }
    var parts: [RestoreWindow] = []
    for part in (window.from.time...window.to.time).subtracting(all: times) {
      let from = part.lowerBound == window.from.time ? window.from : try await point(at: part.lowerBound)
      let to = part.upperBound == window.to.time ? window.to : try await point(at: part.upperBound)
      if let from, let to { parts.append(RestoreWindow(from: from, to: to)) }
    }
    return parts
  }
  private func point(at time: UInt64) async throws(BackupError) -> RestorePoint? {
    try await search(.time(time, complete: complete)).first.map { RestorePoint(lsn: $0.commit.lsn, time: time) }
  }
}

/// Rounds a time up to a millisecond, so that the displayed start of a window is itself restorable.
private func roundedUp(_ time: UInt64) -> UInt64 { time + 999_999 - (time + 999_999) % 1_000_000 }

extension PointInTime {
  /// The same point, with a relative time replaced by the absolute time that it means now.
  package var absolute: PointInTime {
    guard case .ago(let span) = self else { return self }
    let now = SystemClock.wallClock
    return .time(now - min(now, span.nanoseconds))
  }
}

extension ArchiveMap.Stretch {
  /// The first and the last point that can be restored, or nil if there is no base backup.
  var window: RestoreWindow? {
    guard let base = bases.first, let startTime, let last = steps.last else { return nil }
    let from = roundedUp(startTime)
    return RestoreWindow(
      from: RestorePoint(
        lsn: base.end, time: last.upTo == base.end ? last.layer.lastTime : min(from, last.layer.lastTime)),
      to: RestorePoint(lsn: last.upTo, time: last.layer.lastTime))
  }
}

/// An interval in which every commit can be restored.
public struct RestoreWindow: Hashable, Sendable, Codable {
  /// The earliest restorable point.
  public let from: RestorePoint
  /// The latest restorable commit, with the time up to which it is known to have been the latest one.
  public let to: RestorePoint
}
