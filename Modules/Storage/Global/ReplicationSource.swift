import BorealisArchive
import BorealisCore
import BorealisVolume
import BorealisWire

/// The primary's side of one session: it sends a secondary the durable log, and first the pages that differ.
///
/// Pages are read while commits go on, each no older than the log that was sent before it. The log from the beginning
/// of the comparison follows them, and only once that has passed the last read is a commit named to the secondary.
struct ReplicationSource {
  /// How far the pages have been compared.
  private struct Comparison {
    var cursor = DigestList.firstPage
    var lists: [DigestList] = []
    var (received, done): (UInt32, UInt32) = (0, 0)
  }
  let session: UInt64
  /// Tells its parcels from those of another source for the same session.
  private let identity: UInt64
  private let limits: ReplicationLimits
  private let log: any RegionLog
  private var comparison: Comparison?
  /// No commit below this LSN is named.
  private var wholeFrom: LSN
  /// The last record that was sent, and its time, where it ends a mini-transaction; and the last commit that was named.
  private(set) var sent: LSN
  private var commitTime: UInt64? = 0
  private var named: LSN?
  private var lastDiscard: PageID?
  /// The LSN that the secondary takes the next change to have.
  private var expected: LSN?
  /// Whether the secondary waits for a gap; and where it does not mirror, the LSN to which its own have come.
  private var wantsGap = false
  private var ownLSN: LSN?
  /// The sizes of the parcels that are on their way, and the number of the next one.
  private var underWay: [Int] = []
  private var nextParcel: UInt64 = 0
  private var sentAt: Instant?
  private var heardAt: Instant
  /// Bytes of all its parcels.
  private(set) var bytesSent: UInt64 = 0
  /// What the secondary has to be told, where the session cannot go on.
  private(set) var end: RegionMessage?

  /// Goes on after an LSN that the secondary's pages show, or compares them where that is nil or not in the log.
  init?(
    session: UInt64, identity: UInt64, after lsn: LSN?, _ volume: some RegionVolume, _ limits: ReplicationLimits,
    now: Instant
  ) {
    (self.session, self.identity, self.limits, heardAt) = (session, identity, limits, now)
    if let lsn, let found = volume.log(after: lsn) {
      (log, sent, wholeFrom) = (found, lsn, lsn)
      return
    }
    volume.leaveGapsAnew()
    let start = volume.vdl
    guard let found = volume.log(after: start) else { return nil }
    (log, sent, wholeFrom, comparison) = (found, start, .max, Comparison())
  }
  var isComparing: Bool { named == nil && comparison != nil }
  var isWindowFull: Bool { underWay.reduce(0, +) >= limits.windowBytes }
  /// Whether all pages are compared, and it waits to be told an LSN that lies after all that it has seen of them.
  var awaitsEndOfComparison: Bool { wholeFrom == .max && comparison.map { $0.cursor >= DigestList.endOfPages } == true }
  mutating func endComparison(at lsn: LSN) { wholeFrom = limits.plantedBug == .commitBeforeLogCatchesUp ? sent : lsn }
  /// The LSNs that the primary has to leave out now, so that the secondary can mirror the log or go on doing so.
  mutating func takeWish(_ volume: some RegionVolume) -> UInt64? {
    if let ownLSN, !isComparing || awaitsEndOfComparison, volume.vdl < ownLSN.advanced(by: volume.stride / 2) {
      return volume.stride
    }
    defer { wantsGap = false }
    return wantsGap ? limits.gap : nil
  }

  mutating func receive(_ body: RegionMessage.Body, now: Instant) {
    heardAt = now
    switch body {
    case .digests(let number, let list):
      guard let received = comparison?.received, number >= received else { return }
      guard number == received, received - (comparison?.done ?? 0) <= limits.lists else { return reset() }
      comparison?.lists.append(list)
      comparison?.received += 1
    case .progress(let parcels, let lists, _):
      let taken = nextParcel - UInt64(underWay.count)
      guard parcels <= nextParcel, lists <= comparison?.received ?? 0 else { return reset() }
      if parcels > taken { underWay.removeFirst(Int(parcels - taken)) }
    case .wish(let lsn): if lsn == nil { wantsGap = true } else { ownLSN = lsn }
    case .hello, .parcel, .reset: break
    }
  }
  private mutating func reset(needsComparison: Bool = false) {
    end = RegionMessage(session, .reset(needsComparison: needsComparison))
  }

  /// Makes the next parcel, where there is something to say; also whether more work waits.
  mutating func step(_ volume: some RegionVolume, now: Instant) throws(VolumeError) -> (
    parcel: RegionMessage?, isBusy: Bool
  ) {
    if now.nanoseconds(since: heardAt) > 2 * limits.silence { reset() }
    if log.isLost { reset(needsComparison: true) }
    guard end == nil else { return (nil, false) }
    var (changes, isBusy) = ([UInt8](), false)
    let before = comparison?.done
    if !isWindowFull {
      // The secondary can mirror the log from the first commit that is named.
      appendCommit(to: &changes)
      appendLog(to: &changes, volume)
      isBusy = changes.count >= limits.parcelBytes
      // The log goes first, since the nodes keep only so much of it.
      if !isBusy { isBusy = try appendDifferences(to: &changes, volume) }
      appendCommit(to: &changes)
    }
    let isDue = sentAt.map { now.nanoseconds(since: $0) >= limits.heartbeat } ?? true
    guard !changes.isEmpty || isDue || comparison?.done != before else { return (nil, isBusy) }
    defer { (nextParcel, sentAt) = (nextParcel + 1, now) }
    underWay.append(changes.count)
    bytesSent += UInt64(changes.count)
    return (
      RegionMessage(
        session, .parcel(source: identity, number: nextParcel, compared: comparison?.done, changes: changes)), isBusy
    )
  }

  // MARK: The log

  private mutating func appendLog(to changes: inout [UInt8], _ volume: some RegionVolume) {
    let log = log
    log.read { record, payload in
      ensure(record.lsn > sent || limits.plantedBug != nil, "the log would be sent to a secondary Region out of order")
      if record.page.object.isShared {
        if record.lsn != expected { PageChanges.append(.next(record.lsn), to: &changes) }
        CompressedImage.expanding(kind: record.kind, payload: payload) {
          PageChanges.append(.change(record.page, $0, payload: $1), to: &changes)
        }
        expected = record.isConsistencyPoint ? nil : record.lsn.advanced(by: 1)
        lastDiscard = record.kind == .discard ? record.page : nil
      } else if record.page == Inheritance.headerPage {
        // A backtrack changes what the volume shows without a record for each page.
        reset(needsComparison: true)
        return false
      } else if record.page.object == .catalog, record.page.index > 0, record.isConsistencyPoint, let page = lastDiscard
      {
        // Only the mini-transaction that gives an extent back ends with its entry of the catalog.
        let extent = volume.extent(of: page)
        let first = PageID(object: page.object, index: extent.lowerBound)
        PageChanges.append(.release(first, count: extent.upperBound - extent.lowerBound), to: &changes)
      }
      (sent, commitTime) = (record.lsn, record.isConsistencyPoint ? record.timestamp : nil)
      if record.isConsistencyPoint || !record.page.object.isShared { lastDiscard = nil }
      if record.isConsistencyPoint { appendCommit(to: &changes) }
      return changes.count < limits.parcelBytes
    }
  }
  private mutating func appendCommit(to changes: inout [UInt8]) {
    guard let commitTime, sent >= wholeFrom, named != sent, end == nil else { return }
    PageChanges.append(.commit(sent, time: commitTime), to: &changes)
    (named, expected) = (sent, nil)
  }

  // MARK: Pages that differ

  /// Compares the next pages of the first list; whether there was anything to do.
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
    // The run ends where either side begins or ends to have pages.
    let limit = PageID(object: first.object, index: first.index + UInt64(max(1, limits.parcelBytes / volume.pageSize)))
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
