import BorealisArchive
import BorealisCore
import BorealisSystem

// A backtrack takes from the backup only the pages that have changed since its target. It reads them before it changes
// the volume, so that damage in the backup leads to a refusal and not to an unreadable database.
extension BackupHistory {
  /// Holds the target of a backtrack that is about to begin, and returns the origin to store in the volume.
  package func backtrackOrigin(at point: ArchivedPoint, of cluster: String, _ places: KnownPlaces)
    async throws(BackupError) -> VolumeOrigin
  {
    let name = BacktrackHold.name(in: number, at: SystemClock.wallClock)
    try await hold(point, as: name, for: "a backtrack of \(cluster)", places)
    // An empty address means the volume's own backup destination, and stays valid if the cluster directory moves.
    return VolumeOrigin(address: "", history: number, commit: point.commit, run: point.run, hold: name, isCopied: true)
  }

  /// Returns the pages that changed after `lsn`, or nil if that log is incomplete or has a damaged index.
  ///
  /// If the first or the last log file has other damage, all of its pages are included.
  func loggedPages(after lsn: LSN, upTo end: ArchivePosition) async throws(BackupError) -> LoggedPages? {
    do throws(BackupError) {
      return try await repeatingAfterJoins { () async throws(BackupError) -> LoggedPages? in
        guard let steps = try await map().steps(backFrom: end, to: lsn) else { return nil }
        return LoggedPages(
          try await concurrentMap(steps) { step async throws(BackupError) in
            do throws(BackupError) { return try await index(of: step.layer, after: lsn, upTo: step.upTo) } catch {
              guard error.code == .damaged else { throw error }
              return try await index(of: step.layer.name, size: step.layer.size)
            }
          })
      }
    } catch {
      guard error.code == .damaged else { throw error }
      return nil
    }
  }

  /// Reads every page that a backtrack from `left` to `target` needs, and every page that is needed to undo it.
  ///
  /// - Parameter checked: The `left` of an earlier check with the same target, whose pages are not read again.
  /// - Throws: `.damaged` if such a page cannot be read.
  package func checkBacktrack(
    to target: ArchivePosition, from left: ArchivePosition, after checked: ArchivePosition?, _ places: KnownPlaces
  ) async throws(BackupError) {
    guard place.plantedBug != .uncheckedBacktrack else { return }
    let recent: LoggedPages? = if let checked { try await loggedPages(after: checked.lsn, upTo: left) } else { nil }
    if let recent, try PageSpans(find: { recent.span(from: $0) }).next(PageID.backedUp.lowerBound) == nil { return }
    let past = try await PastVolume(self, at: target, backtrackedFrom: recent == nil ? left : nil, places)
    let changed = recent ?? past.changed
    var states = [past]
    // If an earlier backtrack cannot finish because its pages have become unreadable, this one is the remedy. The state
    // of an unfinished backtrack is therefore not required to be readable.
    if try await PastPages(self, at: left).origin()?.1.left == nil {
      states.append(try await PastVolume(self, at: left, places))
    }
    for state in states {
      let spans = PageSpans { page throws(BackupError) in
        if let changed { changed.span(from: page) } else { try state.span(from: page) }
      }
      try await onThread(throwing: { () throws(BackupError) in
        var next = PageID.backedUp.lowerBound
        while let span = try spans.next(next) {
          for page in span.pages { _ = try state.read(page) }
          next = span.end
        }
      })
    }
  }
}
