import BorealisCore
import BorealisWire

/// The pages that are being fetched from storage, with the changes that are made to them in the meantime.
///
/// A fetched image shows the page at the request's read point. Later changes must be applied when the image arrives, or
/// a stale page would enter the cache (protocol §10). A page is therefore registered here before it is requested.
struct PendingPages: Sendable {
  struct Change: Sendable {
    var lsn: LSN
    var kind: RecordKind
    var payload: [UInt8]
  }
  struct Page: Sendable {
    var page: PageID
    var group: ProtectionGroupID
    /// The LSN of the last change before the page was registered, if storage may still lack that change.
    ///
    /// The request waits until the VDL reaches this LSN.
    var needed: LSN
    /// The read point of the request, or nil if none has been sent.
    ///
    /// A response for another read point must not be used, because it may answer an earlier fetch of the same page, and
    /// the changes since that older read point are not all queued here.
    var askedAt: LSN?
    /// The time at which the page was registered.
    var begun: Instant
    var ids: [ReadID] = []
    var changes: [Change] = []
    var isUsed = true
  }
  private var pages: [Page] = []
  private var free: [Int] = []
  private var places: [PageID: Int] = [:]
  /// The number of pages that have not been requested yet.
  private(set) var waitingCount = 0

  var isEmpty: Bool { places.isEmpty }
  var count: Int { places.count }
  func contains(_ page: PageID) -> Bool { !places.isEmpty && places[page] != nil }

  /// Registers a page; `askedAt` is the read point of its request, or nil if the request will be sent later.
  mutating func begin(_ page: PageID, group: ProtectionGroupID, needed: LSN, askedAt: LSN?, id: ReadID?, now: Instant) {
    precondition(places[page] == nil)
    let ids = id.map { [$0] } ?? []
    let entry = Page(page: page, group: group, needed: needed, askedAt: askedAt, begun: now, ids: ids)
    if askedAt == nil { waitingCount += 1 }
    if let at = free.popLast() {
      pages[at] = entry
      places[page] = at
    } else {
      places[page] = pages.count
      pages.append(entry)
    }
  }
  /// Registers a page that is being prefetched, for which no read is waiting yet.
  mutating func beginAhead(_ page: PageID, group: ProtectionGroupID, askedAt: LSN, now: Instant) {
    begin(page, group: group, needed: .zero, askedAt: askedAt, id: nil, now: now)
  }
  /// Whether a read is waiting for the page.
  func hasCallers(_ page: PageID) -> Bool { places[page].map { !pages[$0].ids.isEmpty } ?? false }
  /// Adds a waiting read to a pending page, or returns false if the page is not pending.
  mutating func join(_ page: PageID, id: ReadID) -> Bool {
    guard let at = places[page] else { return false }
    pages[at].ids.append(id)
    return true
  }
  /// Queues a change if the page is pending.
  mutating func queue(_ page: PageID, lsn: LSN, kind: RecordKind, payload: UnsafeRawBufferPointer) {
    guard let at = places[page] else { return }
    // A full-page image or a discard, which zeroes the page, supersedes all earlier changes.
    if kind != .delta { pages[at].changes.removeAll(keepingCapacity: true) }
    pages[at].changes.append(Change(lsn: lsn, kind: kind, payload: Array(payload)))
  }
  /// Removes and returns a page whose image has arrived or is no longer needed.
  mutating func take(_ page: PageID) -> Page? {
    guard let at = places.removeValue(forKey: page) else { return nil }
    let entry = pages[at]
    if entry.askedAt == nil { waitingCount -= 1 }
    pages[at].ids = []
    pages[at].changes = []
    pages[at].isUsed = false
    free.append(at)
    return entry
  }
  /// Whether the page is pending and was last requested at this read point.
  func isAwaited(_ page: PageID, at readPoint: LSN) -> Bool {
    guard let at = places[page] else { return false }
    return pages[at].askedAt == readPoint
  }
  /// Records that the page is being requested again at another read point.
  mutating func askAgain(_ page: PageID, at readPoint: LSN) {
    guard let at = places[page], pages[at].askedAt != nil else { return }
    pages[at].askedAt = readPoint
  }
  /// Returns the next unrequested page whose `needed` LSN is at or below `vdl`, and marks it as requested.
  mutating func nextReady(vdl: LSN, askingAt readPoint: LSN, from cursor: inout Int) -> Page? {
    guard waitingCount > 0 else { return nil }
    while cursor < pages.count {
      let at = cursor
      cursor += 1
      guard pages[at].isUsed, pages[at].askedAt == nil, pages[at].needed <= vdl else { continue }
      pages[at].askedAt = readPoint
      waitingCount -= 1
      return pages[at]
    }
    return nil
  }
  /// Marks every page as unrequested and drops its queued changes.
  ///
  /// A reader needs this when it loses its stream, because it misses changes until it has attached again.
  mutating func resetAll() {
    waitingCount = 0
    for at in pages.indices where pages[at].isUsed {
      pages[at].askedAt = nil
      pages[at].needed = .zero
      pages[at].changes.removeAll()
      waitingCount += 1
    }
  }
  /// Removes and returns a page that was registered before `deadline` and has still not been requested.
  mutating func takeExpired(begunBefore deadline: Instant) -> Page? {
    guard waitingCount > 0 else { return nil }
    for entry in pages where entry.isUsed && entry.askedAt == nil && entry.begun < deadline { return take(entry.page) }
    return nil
  }
  /// Removes and returns all pages, in a deterministic order.
  mutating func takeAll() -> [Page] {
    let all = pages.filter(\.isUsed)
    pages.removeAll()
    free.removeAll()
    places.removeAll()
    waitingCount = 0
    return all
  }
  /// Applies the changes above `readPoint` to `page`, and returns the page's resulting LSN.
  ///
  /// The result is nil if a copy delta does not find its base, and `page` must then not be used.
  static func merge(
    lsn: LSN, readPoint: LSN, changes: [Change], into page: UnsafeMutableRawBufferPointer
  ) -> LSN? {
    var last = lsn
    for change in changes where change.lsn > readPoint {
      // This instance created or validated every queued change, so none can be malformed.
      let applied: Void? = change.payload.withUnsafeBytes {
        try? RecordPayload.apply(kind: change.kind, payload: $0, to: page)
      }
      guard applied != nil else { return nil }
      last = change.lsn
    }
    return last
  }
}
