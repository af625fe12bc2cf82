import BorealisArchive
import BorealisBackupSink
import BorealisCore
import BorealisSystem

// Applies the archived log, because a copy delta can fail to apply although all checksums are correct.
//
// Either the delta or its base is wrong then. The part of a base backup is recorded as damaged if the delta applies to
// the page from the previous base backup. Otherwise the log file with the delta is, so that the earlier commits stay
// restorable.
extension BackupHistory {
  /// Applies each base backup's log up to the next base backup, records what is damaged, and returns whether it ended.
  ///
  /// Each log file and part is read once, in ranges of pages, so the memory that this needs is bounded.
  ///
  /// - Parameter proceeds: Called after each range with the position from which a later call can continue.
  func replayLog(
    from start: (base: LSN, page: PageID), proceeds: (_ base: LSN, _ page: PageID) async -> Bool
  ) async throws(BackupError) -> Bool {
    var next: (base: LSN, page: PageID) = start
    return try await repeatingAfterJoins { () async throws(BackupError) -> Bool in
      for span in LogSpan.all(in: try await inventory()) where span.base.end >= next.base {
        let replay = try await LogReplay(self, span)
        for pages in replay.ranges(from: span.base.end == next.base ? next.page : PageID.backedUp.lowerBound) {
          _ = try await recordFailures(of: replay, in: pages)
          next = (span.base.end, PageSpan(first: pages.upperBound, count: 1).end)
          guard await proceeds(next.base, next.page) else { return false }
        }
      }
      return true
    }
  }

  /// Returns whether applying the log finds no fault in an object, whose checksums must be correct.
  func logApplies(to name: String) async throws(BackupError) -> Bool {
    guard !name.hasPrefix("base/") else { return true }
    return try await repeatingAfterJoins { () async throws(BackupError) -> Bool in
      for span in LogSpan.all(in: try await inventory()) {
        let part: ClosedRange<PageID>? = span.pages(ofPart: name)
        guard part != nil || span.steps.contains(where: { $0.layer.name == name }) else { continue }
        let replay = try await LogReplay(self, span)
        for pages in replay.ranges(of: part == nil ? name : nil) where part?.overlaps(pages) ?? true {
          if try await recordFailures(of: replay, in: pages.clamped(to: part ?? pages)).contains(name) { return false }
        }
      }
      return true
    }
  }

  /// Records and returns the objects because of which changes of `pages` do not apply.
  private func recordFailures(of replay: LogReplay, in pages: ClosedRange<PageID>) async throws(BackupError) -> [String]
  {
    var damaged: [String] = []
    var earlier: LogReplay?
    for failure in try await replay.failures(in: pages).found {
      var name: String = failure.logFile
      if let part = failure.part, let span = replay.span.fromPreviousBase {
        if earlier == nil { earlier = try await LogReplay(self, span) }
        if let other = try await earlier?.failures(in: failure.page...failure.page), other.isComplete,
          !other.found.contains(where: { $0.lsn <= failure.lsn })
        {
          name = part
        }
      }
      guard !damaged.contains(name) else { continue }
      damaged.append(name)
      await recordDamage(of: name)
    }
    return damaged
  }
}
