import BorealisCore
import BorealisStorageBackend
import BorealisWire

// A page copy compares stored pages, and then ignores the log below its baseline. A segment therefore first applies
// the records that it already has, or it would fetch every page that they change. This step only saves traffic: the
// copy is correct wherever it stops.

extension StorageNode {
  /// Whether a segment is waiting for its log to be coalesced before it requests pages.
  var hasLogToCoalesceForCopy: Bool { !coalescingForCopy.isEmpty && !reads.isReading(for: .coalescingForCopy) }

  /// Whether a segment has records that it may apply to its pages now.
  func mayCoalesceForCopy(_ i: Int, now: Instant) -> Bool {
    let segment = segments[i]
    return comparesPages && configuration.isCoalescing && retention.pins.isEmpty && segment.kind == .full
      && !segment.isHydrating && !segment.needsRebuild && isCurrent(segment.readPointEpoch, segment)
      && coalescePoint(i, now: now) > segment.gcPoint
  }

  /// Stages the next pages of the first waiting segment; the caller ensures that nothing else is staged.
  mutating func stageCoalescingForCopy(now: Instant) {
    guard hasLogToCoalesceForCopy, let group = coalescingForCopy.first else { return }
    guard let i = index(of: group), let after = segments[i].hydration?.coalescedThrough else {
      coalescingForCopy.removeFirst()
      return
    }
    var isFinished = !mayCoalesceForCopy(i, now: now)
    if !isFinished {
      attempt(.coalescingForCopy) { isFinished = $0.coalesceNextRecords(i, after: after, now: now) }
    }
    guard isFinished else { return }
    coalescingForCopy.removeFirst()
    // The next tick sends the first request.
    segments[i].hydration?.coalescedThrough = nil
  }

  /// Stages the pages of the records that follow `after`; returns true if none are left or they cannot be read.
  private mutating func coalesceNextRecords(_ i: Int, after: LSN, now: Instant) -> Bool {
    let (group, through) = (segments[i].group, coalescePoint(i, now: now))
    var records: [RecordEntry] = []
    do throws(StorageBackendError) {
      try store.log.records(
        of: group, after: max(after, segments[i].gcPoint), through: through, limit: StorageNodeLimits.strayRecords,
        into: &records, from: &fetched)
    } catch { return !fetched.isLacking }
    guard !fetched.isLacking else { return false }
    var staged: Set<PageID> = []
    for record in records {
      if store.pages.version(group, record.page) ?? .zero < record.lsn, !staged.contains(record.page) {
        guard staged.count < StorageNodeLimits.coalescePages * StorageNodeLimits.urgentCoalesceFactor else { break }
        // No chunk is retired, so a discarded page keeps a version that hides its records.
        switch coalescePage(i, record.page, through: through, chunk: CoalescingPass.noChunk, mayBeWhole: false) {
        case .done, .noted: staged.insert(record.page)
        case .noRoom: return false
        case .failed: return !fetched.isLacking
        }
      }
      if !fetched.isLacking { segments[i].hydration?.coalescedThrough = record.lsn }
    }
    return records.isEmpty
  }
}
