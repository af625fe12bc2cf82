import BorealisArchive
import BorealisCore
import BorealisVolume
import BorealisWire

/// The primary Region's side of one replication session, which sends the durable log to a secondary.
///
/// If the secondary's position is not in the log, the session first compares page digests and sends the pages that
/// differ. Commits continue meanwhile, and all log records since the start of the comparison are sent too. Each page
/// that is sent includes at least the changes of the records that were sent before it.
///
/// To *announce* a commit is to tell the secondary that the changes sent so far make its pages equal to the primary's
/// at that LSN. After a comparison, that holds only once the log has been sent up to the highest LSN at which a page
/// was read, so no earlier commit is announced.
struct ReplicationSource {
  /// The progress of the page comparison.
  private struct Comparison {
    var cursor = DigestList.firstPage
    var lists: [DigestList] = []
    var (received, done): (UInt32, UInt32) = (0, 0)
  }
  let session: UInt64
  /// A random number that is sent in each batch to identify this `ReplicationSource`.
  ///
  /// A duplicated request can start two sources for the same session, whose batches the secondary must not mix.
  private let identity: UInt64
  private let limits: ReplicationLimits
  private let log: any RegionLog
  private var comparison: Comparison?
  /// The lowest LSN that may be announced as a commit.
  private var consistentFrom: LSN
  /// The last record that was sent; `commitTime` is its time, or nil unless it ends a mini-transaction.
  private(set) var sent: LSN
  private var commitTime: UInt64? = 0
  private var lastAnnounced: LSN?
  private var lastDiscard: PageID?
  /// The LSN that the secondary will infer for the next record, or nil if it cannot infer one.
  ///
  /// Records are sent without their LSNs, so a record with any other LSN is preceded by a `.next` entry that states it.
  private var expected: LSN?
  /// Whether the secondary has requested an LSN gap.
  private var wantsGap = false
  /// The secondary's next LSN, if the secondary is assigning its own LSNs instead of mirroring.
  ///
  /// The secondary can begin to mirror only when the primary's LSNs are above this one.
  private var ownLSN: LSN?
  /// The sizes of the unacknowledged batches, oldest first.
  private var inFlight: [Int] = []
  private var nextBatch: UInt64 = 0
  private var sentAt: Instant?
  private var lastReceivedAt: Instant
  /// The total size of the changes that were sent.
  private(set) var bytesSent: UInt64 = 0
  /// The message that ends the session, or nil while the session can continue.
  private(set) var end: RegionMessage?

  /// Resumes after the secondary's position `lsn`, or starts a comparison if that is nil or not in the log.
  init?(
    session: UInt64, identity: UInt64, after lsn: LSN?, _ volume: some RegionVolume, _ limits: ReplicationLimits,
    now: Instant
  ) {
    (self.session, self.identity, self.limits, lastReceivedAt) = (session, identity, limits, now)
    if let lsn, let found = volume.log(after: lsn) {
      (log, sent, consistentFrom) = (found, lsn, lsn)
      return
    }
    volume.resetGaps()
    let start = volume.vdl
    guard let found = volume.log(after: start) else { return nil }
    (log, sent, consistentFrom, comparison) = (found, start, .max, Comparison())
  }
  var isComparing: Bool { lastAnnounced == nil && comparison != nil }
  var isWindowFull: Bool { inFlight.reduce(0, +) >= limits.windowBytes }
  /// Whether all pages have been compared, but `endComparison` has not been called yet.
  ///
  /// The caller must then call `endComparison` with an LSN at or above that of every page that was read.
  var awaitsEndOfComparison: Bool {
    consistentFrom == .max && comparison.map { $0.cursor >= DigestList.endOfPages } == true
  }
  mutating func endComparison(at lsn: LSN) {
    consistentFrom = limits.plantedBug == .commitBeforeLogCatchesUp ? sent : lsn
  }
  /// Returns the number of LSNs that the primary must skip now so that the secondary can mirror the log, or nil.
  mutating func takeGapRequest(_ volume: some RegionVolume) -> UInt64? {
    if let ownLSN, !isComparing || awaitsEndOfComparison, volume.vdl < ownLSN.advanced(by: volume.stride / 2) {
      return volume.stride
    }
    defer { wantsGap = false }
    return wantsGap ? limits.gap : nil
  }

  mutating func receive(_ body: RegionMessage.Body, now: Instant) {
    lastReceivedAt = now
    switch body {
    case .digests(let number, let list):
      guard let received = comparison?.received, number >= received else { return }
      guard number == received, received - (comparison?.done ?? 0) <= limits.lists else { return reset() }
      comparison?.lists.append(list)
      comparison?.received += 1
    case .progress(let batches, let lists, _):
      let taken = nextBatch - UInt64(inFlight.count)
      guard batches <= nextBatch, lists <= comparison?.received ?? 0 else { return reset() }
      if batches > taken { inFlight.removeFirst(Int(batches - taken)) }
    case .skipRequest(let lsn): if lsn == nil { wantsGap = true } else { ownLSN = lsn }
    case .hello, .batch, .reset: break
    }
  }
  private mutating func reset(needsComparison: Bool = false) {
    end = RegionMessage(session, .reset(needsComparison: needsComparison))
  }

  /// Returns the next batch if there are changes or a heartbeat is due, and whether more work is waiting.
  mutating func step(_ volume: some RegionVolume, now: Instant) throws(VolumeError) -> (
    batch: RegionMessage?, isBusy: Bool
  ) {
    if now.nanoseconds(since: lastReceivedAt) > 2 * limits.sessionTimeout { reset() }
    if log.isLost { reset(needsComparison: true) }
    guard end == nil else { return (nil, false) }
    var (changes, isBusy) = ([UInt8](), false)
    let before = comparison?.done
    if !isWindowFull {
      // The secondary can mirror the log from the first announced commit, so that commit is announced as early as
      // possible.
      appendCommit(to: &changes)
      appendLog(to: &changes, volume)
      isBusy = changes.count >= limits.batchBytes
      // The log has priority, because the nodes retain only a limited amount of it.
      if !isBusy { isBusy = try appendDifferences(to: &changes, volume) }
      appendCommit(to: &changes)
    }
    let isDue = sentAt.map { now.nanoseconds(since: $0) >= limits.heartbeat } ?? true
    guard !changes.isEmpty || isDue || comparison?.done != before else { return (nil, isBusy) }
    defer { (nextBatch, sentAt) = (nextBatch + 1, now) }
    inFlight.append(changes.count)
    bytesSent += UInt64(changes.count)
    return (
      RegionMessage(
        session, .batch(source: identity, number: nextBatch, compared: comparison?.done, changes: changes)), isBusy
    )
  }

  // MARK: The log

  private mutating func appendLog(to changes: inout [UInt8], _ volume: some RegionVolume) {
    let log = log
    log.read { record, payload in
      ensure(record.lsn > sent || limits.plantedBug != nil, "the log would be sent to a secondary Region out of order")
      if record.page.object.isShared, CopyDelta.isOne(kind: record.kind, payload: payload) {
        // The volume was written while it was not open as a Region. A secondary may have a lower format level, and may
        // apply a change twice, so it receives the resulting page from a comparison instead.
        if limits.plantedBug != .omitCopyDelta {
          reset(needsComparison: true)
          return false
        }
      } else if record.page.object.isShared {
        if record.lsn != expected { PageChanges.append(.next(record.lsn), to: &changes) }
        CompressedImage.expanding(kind: record.kind, payload: payload) {
          PageChanges.append(.change(record.page, $0, payload: $1), to: &changes)
        }
        expected = record.isConsistencyPoint ? nil : record.lsn.advanced(by: 1)
        lastDiscard = record.kind == .discard ? record.page : nil
      } else if record.page == Inheritance.headerPage {
        // This page stores the volume's origin. A backtrack writes it, and so changes the volume's contents without a
        // record for each page. Only a comparison can find the changed pages.
        reset(needsComparison: true)
        return false
      } else if record.page.object == .catalog, record.page.index > 0, record.isConsistencyPoint, let page = lastDiscard
      {
        // The mini-transaction ends with a discard and then a catalog entry, which happens only when it frees the
        // discarded page's extent. Catalog records are not replicated, so the secondary is told which pages were freed.
        let extent = volume.extent(of: page)
        let first = PageID(object: page.object, index: extent.lowerBound)
        PageChanges.append(.release(first, count: extent.upperBound - extent.lowerBound), to: &changes)
      }
      (sent, commitTime) = (record.lsn, record.isConsistencyPoint ? record.timestamp : nil)
      if record.isConsistencyPoint || !record.page.object.isShared { lastDiscard = nil }
      if record.isConsistencyPoint { appendCommit(to: &changes) }
      return changes.count < limits.batchBytes
    }
  }
  private mutating func appendCommit(to changes: inout [UInt8]) {
    guard let commitTime, sent >= consistentFrom, lastAnnounced != sent, end == nil else { return }
    PageChanges.append(.commit(sent, time: commitTime), to: &changes)
    (lastAnnounced, expected) = (sent, nil)
  }

  // MARK: Pages that differ

  /// Compares the next pages of the oldest digest list, and returns whether there was a list.
  private mutating func appendDifferences(to changes: inout [UInt8], _ volume: some RegionVolume) throws(VolumeError)
    -> Bool
  {
    guard var state = comparison.take() else { return false }
    defer { comparison = state }
    guard let list = state.lists.first else { return false }
    let cursor = state.cursor
    let theirs = list.spans.first { $0.end > cursor }
    let own = volume.span(from: cursor)
    let first = min(own?.first ?? list.end, theirs.map { max($0.first, cursor) } ?? list.end)
    guard first < list.end else {
      state.lists.removeFirst()
      (state.cursor, state.done) = (list.end, state.done + 1)
      return true
    }
    // A span is a range of consecutive pages that are in use. The compared range ends where the next span begins or
    // ends, on the primary or on the secondary.
    let limit = PageID(object: first.object, index: first.index + UInt64(max(1, limits.batchBytes / volume.pageSize)))
    let end = [own?.first, own?.end, theirs?.first, theirs?.end, list.end].compactMap(\.self).filter { $0 > first }
      .reduce(limit, min)
    let listed = theirs.flatMap { $0.first <= first ? $0 : nil }
    let key = session
    try volume.read(PageSpan(first: first, count: Int(end.index - first.index)), notBefore: sent) { page, bytes in
      let digest = DigestList.digest(bytes, key: key)
      guard digest != listed.map({ $0.digests[Int(page.index - $0.first.index)] }) ?? 0 else { return }
      let count = bytes.lastIndex { $0 != 0 }.map { $0 + 1 } ?? 0
      PageChanges.append(
        .change(page, digest == 0 ? .discard : .image, payload: .init(rebasing: bytes[..<count])), to: &changes)
    }
    state.cursor = end
    return true
  }
}
