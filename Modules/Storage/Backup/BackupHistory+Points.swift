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
    let time = point.time(now: complete ?? SystemClock.wallClock)
    let (moment, asked): (CommitSearch.Moment, String) =
      switch point {
      case .latest, .snapshot: (.latest, "the latest commit")
      case .lsn(let lsn): (.lsn(LSN(lsn)), "LSN \(lsn)")
      case .time, .ago: (.time(time, complete: complete), utc(time))
      }
    var search = CommitSearch(for: moment, in: map, upTo: head ?? map.head)
    guard !search.stretches.isEmpty else {
      throw BackupError(
        .notRestorable,
        "cannot restore from \(place.address) yet: the first base backup is not complete; try again later")
    }
    while let layer = search.wanted { search.take(try await commits(of: layer)) }
    let found = search.found.map { ArchivedPoint(commit: $0.commit, run: $0.run) }
    if found.count == 1 { return found[0] }
    guard found.isEmpty else {
      let both = found.map { "LSN \($0.commit.lsn)" }.joined(separator: " or ")
      throw BackupError(
        .notRestorable, "\(asked) is ambiguous because the clock was set back; specify \(both)")
    }
    let windows = search.stretches.reversed().compactMap(\.window).map { "from \($0.from) to \($0.to)" }
    throw BackupError(
      .notRestorable, "\(asked) cannot be restored; the restorable window is \(windows.joined(separator: ", and "))")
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

/// An interval in which every commit can be restored.
public struct RestoreWindow: Hashable, Sendable, Codable {
  /// The earliest restorable point.
  public let from: RestorePoint
  /// The latest restorable commit.
  public let to: RestorePoint
}
