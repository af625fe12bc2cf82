import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

/// A commit of a history, with the run that archived it.
package struct ArchivedPoint: Hashable, Sendable {
  package let commit: ArchivedCommit
  package let run: UInt32
  package var position: ArchivePosition { ArchivePosition(commit.lsn, run: run) }
  package var described: RestorePoint { RestorePoint(lsn: commit.lsn, time: commit.time) }
}

// From the moment that somebody names to a commit.
extension BackupHistory {
  /// The last commit at or before `point`.
  ///
  /// - Parameters:
  ///   - head: where a running cluster's history ends; nil for the furthest position that is archived.
  ///   - complete: the time up to which nothing more was committed than is archived; nil where that is not known.
  /// - Throws: `.notRestorable`, with the nearest moments that can be restored.
  package func resolve(_ point: PointInTime, head: ArchivePosition? = nil, complete: UInt64? = nil)
    async throws(BackupError) -> ArchivedPoint
  {
    if case .snapshot(let name) = point {
      let pin = try await snapshot(name)
      return ArchivedPoint(commit: ArchivedCommit(lsn: pin.position.lsn, time: pin.time), run: pin.position.run)
    }
    // Small layers are joined while they are looked at.
    for _ in 0..<3 {
      do throws(BackupError) { return try await search(point, head, complete) } catch {
        guard error.sinkError?.code == .notFound else { throw error }
      }
    }
    return try await search(point, head, complete)
  }

  private func search(_ point: PointInTime, _ head: ArchivePosition?, _ complete: UInt64?) async throws(BackupError)
    -> ArchivedPoint
  {
    let map = try await map()
    let all = map.stretches(upTo: head ?? map.head)
    let stretches = all.filter { !$0.bases.isEmpty }
    guard let newest = stretches.first else {
      throw BackupError(
        .notRestorable, "nothing can be restored from \(place.address) yet: its first full copy is not complete")
    }
    var found: [ArchivedPoint] = []
    let asked: String
    switch point {
    case .latest, .snapshot:
      asked = "the last commit"
      found += try await lastCommit(in: newest, from: newest.steps.count - 1) { _ in true }
    case .lsn(let lsn):
      asked = "LSN \(lsn)"
      for stretch in stretches {
        guard let at = stretch.steps.firstIndex(where: { $0.layer.after.lsn.value < lsn && lsn <= $0.upTo.value })
        else { continue }
        found += try await lastCommit(in: stretch, from: at) { $0.lsn.value <= lsn }
      }
    case .time, .ago:
      let time = point.time(now: complete ?? SystemClock.wallClock)
      asked = utc(time)
      for stretch in stretches {
        let isCurrent = stretch.steps.last == all.first?.steps.last
        for at in stretch.steps(at: time, until: isCurrent ? complete : nil) {
          found += try await lastCommit(in: stretch, from: at) { $0.time <= time }
        }
      }
    }
    if found.count == 1 { return found[0] }
    guard found.isEmpty else {
      let both = found.map { "LSN \($0.commit.lsn)" }.joined(separator: " or ")
      throw BackupError(
        .notRestorable, "\(asked) has happened more than once, since the clock was set back: name \(both)")
    }
    let windows = stretches.reversed().compactMap(\.window).map { "from \($0.from) to \($0.to)" }
    throw BackupError(
      .notRestorable, "\(asked) cannot be restored; any commit \(windows.joined(separator: ", and ")) can")
  }

  /// The last commit that `isEarly`, looked for from a step backwards; none where no base comes before it.
  private func lastCommit(
    in stretch: ArchiveMap.Stretch, from place: Int, _ isEarly: (ArchivedCommit) -> Bool
  ) async throws(BackupError) -> [ArchivedPoint] {
    guard let earliest = stretch.bases.first?.end else { return [] }
    for step in stretch.steps[...place].reversed() where step.upTo >= earliest {
      guard let commit = try await commits(of: step.layer).last(where: { $0.lsn <= step.upTo && isEarly($0) }) else {
        continue
      }
      return commit.lsn >= earliest ? [ArchivedPoint(commit: commit, run: step.layer.through.run)] : []
    }
    return []
  }
}

extension PointInTime {
  fileprivate func time(now: UInt64) -> UInt64 {
    switch self {
    case .time(let time): time
    case .ago(let span): now - min(now, span.nanoseconds)
    default: now
    }
  }
}

extension ArchiveMap.Stretch {
  /// The steps in which the clock has shown `time`: several where it was set back.
  fileprivate func steps(at time: UInt64, until complete: UInt64?) -> [Int] {
    steps.indices.filter { i in
      guard steps[i].layer.firstTime <= time else { return false }
      guard i + 1 < steps.count else { return time <= max(steps[i].layer.lastTime, complete ?? 0) }
      let (last, next) = (steps[i].layer.lastTime, steps[i + 1].layer.firstTime)
      // A layer that the next writer has archived again from within ends later than the next one begins.
      let isSetBack = next < last && steps[i].upTo == steps[i].layer.through.lsn
      return time < next || isSetBack && time <= last
    }
  }
  /// The first and the last moment that can be restored; nil where there is no base.
  var window: RestoreWindow? {
    guard let base = bases.first, let last = steps.last else { return nil }
    // Times are shown in milliseconds, and what is shown must lie within.
    let from = base.time + 999_999 - (base.time + 999_999) % 1_000_000
    return RestoreWindow(
      from: RestorePoint(
        lsn: base.end, time: last.upTo == base.end ? last.layer.lastTime : min(from, last.layer.lastTime)),
      to: RestorePoint(lsn: last.upTo, time: last.layer.lastTime))
  }
}

/// A span of time in which every commit can be restored.
public struct RestoreWindow: Hashable, Sendable, Codable {
  /// Its first moment.
  public let from: RestorePoint
  /// Its last commit.
  public let to: RestorePoint
}
