import BorealisCore
import BorealisWire

// Copies of pages: the segment that gives them.

extension StorageNode {
  /// Pages in one answer: at least one, since an answer without any ends the copy.
  var baselinePages: Int { max(1, configuration.baselinePages) }

  mutating func receivePullBaseline(
    _ header: MessageHeader, cursor: PageID?, baseline: LSN, limit: UInt32, now: Instant, into out: inout [Outgoing]
  ) {
    guard let i = index(of: header.group) else { return reject(header, .noSuchSegment, into: &out) }
    guard limit == 0 || segments[i].kind == .full else { return reject(header, .tailSegment, into: &out) }
    guard !segments[i].isHydrating else { return reject(header, .notComplete, into: &out) }
    guard hold(i, for: header.sender, now: now) else { return reject(header, .busy, into: &out) }
    let point = segments[i].gcPoint
    let from = baseline == point ? cursor : nil
    if limit == 0 {
      return send(
        .baseline(baseline: point, after: from, pages: [], next: .unlisted), to: header.sender, group: header.group,
        into: &out)
    }
    var listed: [PageID] = []
    store.pages.pages(of: header.group, after: from, limit: baselinePages, into: &listed)
    var pages: [PageVersion] = []
    var bytes = 0
    var next = listed.count < baselinePages ? nil : listed.last
    let most = min(Int(limit), StorageNodeLimits.baselineBytes)
    for (k, id) in listed.enumerated() {
      guard versions(i, id, into: &pages, bytes: &bytes) else { return reject(header, .damaged, into: &out) }
      if bytes >= most, k + 1 < listed.count {
        next = id
        break
      }
    }
    guard !fetched.isLacking else { return }
    if next == nil { store.pages.endListing(of: header.group) }
    counters.baselinePagesSent += UInt64(pages.count)
    send(
      .baseline(baseline: point, after: from, pages: pages, next: next), to: header.sender, group: header.group,
      into: &out)
  }

  /// Promises a peer to keep the log above gcPoint for a while.
  private mutating func hold(_ i: Int, for peer: PeerID, now: Instant) -> Bool {
    segments[i].holds.removeAll { $0.peer == peer || $0.deadline <= now }
    guard segments[i].holds.count < StorageNodeLimits.holdsMax else { return false }
    segments[i].holds.append(
      Segment.Hold(
        peer: peer, baseline: segments[i].gcPoint,
        deadline: now.advanced(byNanoseconds: configuration.baselineHold)))
    return true
  }

  /// Appends all versions of a page, oldest first; false where one is damaged.
  private mutating func versions(
    _ i: Int, _ id: PageID, into pages: inout [PageVersion], bytes: inout Int
  ) -> Bool {
    let group = segments[i].group
    var found: [PageVersion] = []
    var bound = LSN.max
    while let lsn = store.pages.version(group, id, atOrBelow: bound) {
      var isAbsent = false
      do throws(StoreReadError) {
        isAbsent = try readVersion(group, id, atOrBelow: bound)?.isAbsent ?? true
      } catch {
        if case .damaged = error { foundDamage(page: id, lsn: lsn, group: group) }
        return false
      }
      let used = isAbsent || fetched.isLacking ? 0 : page.withUnsafeBytes { significantBytes($0) }
      found.append(PageVersion(page: id, lsn: lsn, image: Array(page[..<used])))
      bytes += used + 28
      guard lsn > .zero else { break }
      bound = LSN(lsn.value - 1)
    }
    pages.append(contentsOf: found.reversed())
    return true
  }
}
