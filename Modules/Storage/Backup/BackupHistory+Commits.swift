import BorealisArchive
import BorealisCore
import BorealisWire

/// A commit and the size of its changes.
package struct CommitSize: Hashable, Sendable, Codable {
  package let commit: RestorePoint
  /// The LSN of the preceding commit, which is the point to restore in order to undo this one.
  package let previousLSN: UInt64
  /// The total size of the payloads of its log records.
  package let bytes: UInt64
  package let pagesWritten: Int
  package let pagesFreed: Int
}

// Lists commits, so that a user can find the one before a mistake.
extension BackupHistory {
  /// Returns up to `count` commits around `point`, oldest first.
  ///
  /// - Parameters:
  ///   - point: The commit in the middle of the list.
  ///   - count: The maximum number of commits.
  ///   - times: If given, the result has the largest commits in this range of times, in nanoseconds since 1970, instead
  ///     of those nearest to `point`.
  ///   - retention: The cluster's retention period, or nil for the one that the backup has recorded.
  package func commitSizes(
    around point: ArchivedPoint, count: Int, largestIn times: ClosedRange<UInt64>? = nil, retention: Duration? = nil
  ) async throws(BackupError) -> [CommitSize] {
    try await repeatingAfterJoins { () async throws(BackupError) in
      let (timeline, lsn) = (try await Timeline(self, retention: retention), point.commit.lsn)
      func holdsPoint(_ step: ArchiveMap.Step) -> Bool { step.layer.after.lsn < lsn && lsn <= step.upTo }
      guard let stretch = timeline.stretches.first(where: { $0.steps.contains(where: holdsPoint) }),
        let middle = stretch.steps.firstIndex(where: holdsPoint)
      else { return [] }
      var (sizer, found) = (CommitSizer(), [CommitSize]())
      for step in try await steps(stretch.steps, around: middle, count: count, times: times) {
        let layer = try await wholeLayer(step.layer.name)
        found += sizer.add(layer, upTo: step.upTo).filter {
          $0.previousLSN >= stretch.bases[0].end.value && $0.commit.time >= timeline.start
            && times?.contains($0.commit.time) ?? true
        }
        guard times != nil else { continue }
        // A discard has no payload, so a large deletion would rank last by `bytes` alone. Each freed page therefore
        // counts as one kibibyte.
        func weight(_ size: CommitSize) -> UInt64 { size.bytes + UInt64(size.pagesFreed) << 10 }
        found = Array(found.sorted { weight($0) > weight($1) }.prefix(count))
      }
      guard times == nil else { return found.sorted { $0.commit.lsn < $1.commit.lsn } }
      let after = partitionPoint(found.count) { found[$0].commit.lsn > lsn.value }
      let first = max(0, min(after - (count + 1) / 2, found.count - count))
      return Array(found[first...].prefix(count))
    }
  }
  /// Returns the log files that contain the requested commits and, if there is one, an earlier commit.
  ///
  /// The earlier commit is needed because `CommitSizer` omits the first commit that it sees.
  private func steps(_ all: [ArchiveMap.Step], around middle: Int, count: Int, times: ClosedRange<UInt64>?)
    async throws(BackupError) -> ArraySlice<ArchiveMap.Step>
  {
    var (first, last, before, after) = (middle, middle, 0, 0)
    if let times {
      while first > 0, all[first].layer.lastTime >= times.lowerBound { first -= 1 }
      while last + 1 < all.count, all[last + 1].layer.firstTime <= times.upperBound { last += 1 }
    }
    while last + 1 < all.count, times == nil, after < count {
      last += 1
      after += try await commits(of: all[last].layer).count
    }
    while first > 0, before <= (times == nil ? count : 0) {
      first -= 1
      before += try await commits(of: all[first].layer).count
    }
    return all[first...last]
  }
}

/// Adds up the changes of each commit in consecutive log files.
private struct CommitSizer {
  private struct Sum {
    var (bytes, written, freed) = (UInt64(0), 0, 0)
  }
  private var previous: LSN?
  /// The changes after the last commit, which belong to a commit in a later file.
  private var open = Sum()

  /// Returns those commits in a log file that change at least one page.
  ///
  /// The first commit that the sizer sees is omitted, because it may have begun in an earlier file.
  mutating func add(_ layer: WholeLayer, upTo end: LSN) -> [CommitSize] {
    let commits = layer.commits.filter { $0.lsn <= end }
    var sums = [open] + commits.map { _ in Sum() }
    // The objects from `firstReserved` on hold the internal state of clones and of the archiver, and are not counted.
    for entry in 0..<layer.index.count where layer.index[entry].page.object < Inheritance.firstReserved {
      let changes = layer.changes(of: layer.index[entry].page).filter { $0.lsn <= end }
      let owners = changes.map { change in partitionPoint(commits.count) { commits[$0].lsn >= change.lsn } }
      for (i, change) in changes.enumerated() {
        sums[owners[i]].bytes += UInt64(change.payload.count)
        // A commit's last change of a page determines whether the page counts as written or freed.
        guard i + 1 == changes.count || owners[i + 1] != owners[i] else { continue }
        if change.kind == .discard { sums[owners[i]].freed += 1 } else { sums[owners[i]].written += 1 }
      }
    }
    open = sums[commits.count]
    var sizes: [CommitSize] = []
    for (commit, sum) in zip(commits, sums) {
      // Commits without counted pages, such as those that only allocate or release extents, are omitted.
      if let previous, sum.written + sum.freed > 0 {
        sizes.append(
          CommitSize(
            commit: RestorePoint(lsn: commit.lsn, time: commit.time), previousLSN: previous.value, bytes: sum.bytes,
            pagesWritten: sum.written, pagesFreed: sum.freed))
      }
      previous = commit.lsn
    }
    return sizes
  }
}
