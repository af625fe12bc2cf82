import BorealisCore
import BorealisWire

// Reads of consecutive pages at a read point, which need one message and few disk reads on the storage node.
extension VolumeReader {
  /// The reads of consecutive pages in one protection group, for which one request is sent.
  struct PointRun: Sendable {
    let group: ProtectionGroupID
    let readPoint: LSN
    var reads: [(page: PageID, id: ReadID)]

    func continues(with page: PageID, in other: ProtectionGroupID, upTo limit: Int) -> Bool {
      let last = reads[reads.count - 1].page
      return other == group && reads.count < limit && page.object == last.object && page.index > 0
        && page.index - 1 == last.index
    }
  }

  /// Starts several reads at a read point, which have the same results as individual calls of `read`.
  package mutating func read(
    _ reads: [(page: PageID, id: ReadID)], at readPoint: LSN, now: Instant, into e: inout VolumeEffects
  ) {
    var runs: [PointRun] = []
    for (page, id) in reads {
      guard refusal(page, readPoint) == nil, let group = group(of: page, at: readPoint) else {
        read(page, at: readPoint, id: id, now: now, into: &e)
        continue
      }
      if pages.finishFromCache(id, page, at: readPoint, head: appliedVDL, into: &e) { continue }
      if runs.last?.continues(with: page, in: group, upTo: pages.limits.runPages) == true {
        runs[runs.count - 1].reads.append((page, id))
      } else {
        runs.append(PointRun(group: group, readPoint: readPoint, reads: [(page, id)]))
      }
    }
    for run in runs { begin(run, now: now, into: &e) }
  }
  private mutating func begin(_ run: PointRun, now: Instant, into e: inout VolumeEffects) {
    let required = groups[Int(run.group.value)].tail.required(at: run.readPoint)
    guard run.reads.count > 1, pages.segments.runs.count < pages.limits.runsInFlight,
      pages.segments.beginRun(
        run.reads[0].page, count: run.reads.count, group: run.group, at: run.readPoint, requiredSCL: required,
        now: now, groups: groups, into: &e.sends)
    else { return readIndividually(run, now: now, into: &e) }
    pages.readPoints.open(run.readPoint)
    pointRuns.append(run)
  }

  /// Delivers a run's pages and requests the missing ones individually, or returns false if it belongs to read-ahead.
  ///
  /// If read-ahead has made an identical request, the two results are interchangeable.
  mutating func completePointRun(_ result: SegmentReads.CompletedRun, now: Instant, into e: inout VolumeEffects) -> Bool
  {
    let request = (result.first, result.count, result.readPoint)
    guard let i = pointRuns.firstIndex(where: { ($0.reads[0].page, $0.reads.count, $0.readPoint) == request }) else {
      return false
    }
    var run = pointRuns.remove(at: i)
    if configuration.plantedBug == .runPagesMisassigned { run.reads.reverse() }
    let (pageSize, received) = (configuration.pageSize, result.pages?.count ?? 0)
    result.pages?.forEach { number, lsn, image in
      var bytes = [UInt8](repeating: 0, count: pageSize)
      bytes.withUnsafeMutableBytes { $0.copyMemory(from: image) }
      e.finish(run.reads[number].id, with: PageImage(lsn: lsn, bytes: bytes))
    }
    pages.pagesAhead += UInt64(received)
    run.reads.removeFirst(received)
    readIndividually(run, now: now, into: &e)
    pages.readPoints.close(run.readPoint)
    return true
  }
  /// Repeats the reads of all runs individually, before `forgetHead` cancels the runs and closes their read points.
  mutating func splitPointRuns(now: Instant, into e: inout VolumeEffects) {
    for run in exchange(&pointRuns, with: []) { readIndividually(run, now: now, into: &e) }
  }
  /// Requests each page from the group that it had when its read began, because the catalog may be changing.
  private mutating func readIndividually(_ run: PointRun, now: Instant, into e: inout VolumeEffects) {
    for (page, id) in run.reads {
      if let error = refusal(page, run.readPoint) {
        e.fail(id, with: error)
      } else {
        pages.cacheMisses += 1
        pages.ask(page, group: run.group, at: run.readPoint, purpose: .point(id), groups: groups, now: now, into: &e)
      }
    }
  }
}
