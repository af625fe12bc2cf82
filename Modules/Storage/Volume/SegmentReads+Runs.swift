import BorealisCore
import BorealisWire

// In this file, a run is a range of consecutive pages that is requested in one message, in order to read ahead. It is
// tried on one segment, and on a second one if the first lacks records. If it fails, the pages for which reads are
// waiting are requested individually, and those requests are repeated on other segments if a response is late.
extension SegmentReads {
  /// A run that awaits its response.
  struct Run: Sendable {
    var request: UInt64
    var first: PageID
    var count: Int
    var readPoint: LSN
    var node: NodeID
    var begun: Instant
    /// The request for a second segment, unless there is none or it has been sent.
    var retry: Outgoing?
  }
  /// A finished run, in which `pages` is a prefix of the requested pages, or nil after a failure.
  struct CompletedRun: Sendable {
    var first: PageID
    var count: Int
    var readPoint: LSN
    var pages: PageRun?

    func page(_ number: Int) -> PageID { PageID(object: first.object, index: first.index + UInt64(number)) }
  }

  /// Requests `count` pages of one extent from one segment, or returns false if no segment can serve them.
  mutating func beginRun<G: ReadableGroup>(
    _ first: PageID, count: Int, group: ProtectionGroupID, at readPoint: LSN, requiredSCL: LSN, now: Instant,
    groups: [G], into sends: inout [Outgoing]
  ) -> Bool {
    let number = Int(group.value)
    guard number < groups.count, let node = nodeForRun(from: first, groups[number], requiredSCL, now: now)
    else { return false }
    var header = envelope
    header.group = group
    header.membershipEpoch = groups[number].configuration.epoch
    let message = Message.readPages(
      request: nextRequest, page: first, count: UInt32(count), readPoint: readPoint, requiredSCL: requiredSCL)
    let bytes = message.encoded(header)
    sends.append(Outgoing(to: .node(node), bytes: bytes))
    let retry = nodeInAnotherZone(than: node, groups[number], requiredSCL).map { Outgoing(to: .node($0), bytes: bytes) }
    runs.append(
      Run(request: nextRequest, first: first, count: count, readPoint: readPoint, node: node, begun: now, retry: retry))
    nextRequest += 1
    return true
  }

  /// Returns the fastest node that may serve a run and is not in the zone of `node`.
  private func nodeInAnotherZone(than node: NodeID, _ group: some ReadableGroup, _ requiredSCL: LSN) -> NodeID? {
    let members = group.configuration.members
    let zone = members.first { $0.node == node }?.zone
    let others = members.indices.filter {
      members[$0].kind == .full && members[$0].zone != zone && group.mayServe(member: $0, upTo: requiredSCL)
    }
    return others.map { members[$0].node }.min { latency(of: $0) < latency(of: $1) }
  }
  /// Sends a run to its second segment, and returns false if `request` is not a run that still has one.
  ///
  /// A reader does not know the SCLs, and the zone that was not part of the last write quorum often lacks records.
  mutating func retryRun(request: UInt64, into sends: inout [Outgoing]) -> Bool {
    guard let at = runs.firstIndex(where: { $0.request == request }), let retry = runs[at].retry.take(),
      let node = retry.to.node
    else { return false }
    runs[at].node = node
    sends.append(retry)
    return true
  }

  /// Handles the response to a run, and returns nil if the run is no longer in flight.
  mutating func receiveRun(request: UInt64, pages: PageRun, pageSize: Int, now: Instant) -> CompletedRun? {
    guard let at = runs.firstIndex(where: { $0.request == request }) else {
      // The run has timed out, but its node was only slow. Double the timeout of runs (`hedgeAfter << runBackoff`), up
      // to a quarter of the timeout of reads. Otherwise, the pages of each run would be transferred twice: in the late
      // response, and again individually.
      if hedgeAfter << (runBackoff + 1) <= timeout / 4, runBackoff < 16 { runBackoff += 1 }
      return nil
    }
    let run = runs.remove(at: at)
    if runBackoff > 0, now.nanoseconds(since: run.begun) < (hedgeAfter << runBackoff) / 8 { runBackoff -= 1 }
    // An invalid response is treated as a rejection.
    var isValid = pages.count <= run.count
    pages.forEach { _, lsn, image in
      if image.count > pageSize || lsn > run.readPoint { isValid = false }
    }
    return completed(run, isValid ? pages : nil)
  }
  /// Handles a rejection, and returns nil if `request` is not a run in flight.
  mutating func receiveRejectedRun(request: UInt64) -> CompletedRun? {
    guard let at = runs.firstIndex(where: { $0.request == request }) else { return nil }
    return completed(runs.remove(at: at), nil)
  }
  /// Removes and returns a run that has timed out, if there is one.
  mutating func takeExpiredRun(now: Instant) -> CompletedRun? {
    guard let at = runs.firstIndex(where: { now.nanoseconds(since: $0.begun) >= hedgeAfter << runBackoff }) else {
      return nil
    }
    return completed(runs.remove(at: at), nil)
  }
  /// Cancels all runs and returns their read points, which the caller must close.
  mutating func takeRuns() -> [LSN] {
    defer { runs.removeAll() }
    return runs.map(\.readPoint)
  }
  private func completed(_ run: Run, _ pages: PageRun?) -> CompletedRun {
    CompletedRun(first: run.first, count: run.count, readPoint: run.readPoint, pages: pages)
  }
}
