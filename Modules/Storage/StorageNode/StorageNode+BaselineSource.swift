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
    guard segments[i].hold(for: header.sender, nanoseconds: configuration.baselineHold, now: now) else {
      return reject(header, .busy, into: &out)
    }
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

extension Segment {
  /// Promises a peer to keep the log above gcPoint for a while; false where too many peers have that promise.
  fileprivate mutating func hold(for peer: PeerID, nanoseconds: UInt64, now: Instant) -> Bool {
    holds.removeAll { $0.peer == peer || $0.deadline <= now }
    guard holds.count < StorageNodeLimits.holdsMax else { return false }
    holds.append(Hold(peer: peer, baseline: gcPoint, deadline: now.advanced(byNanoseconds: nanoseconds)))
    return true
  }
}
