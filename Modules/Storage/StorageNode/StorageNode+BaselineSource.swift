import BorealisCore
import BorealisWire

// The sending side of a page copy; `StorageNode+Baseline` describes the procedure.

extension StorageNode {
  /// The maximum number of pages in one reply, which is at least 1 because an empty reply ends the copy.
  var baselinePages: Int { max(1, configuration.baselinePages) }

  /// Sends the next pages after `cursor`, without the images of those that `held` shows the peer to have.
  mutating func receivePullBaseline(
    _ header: MessageHeader, cursor: PageID?, baseline: LSN, limit: UInt32, held: PageList?, now: Instant,
    into out: inout [Outgoing]
  ) {
    guard let i = index(of: header.group) else { return reject(header, .noSuchSegment, into: &out) }
    guard limit == 0 || segments[i].kind == .full else { return reject(header, .tailSegment, into: &out) }
    guard !segments[i].isHydrating else { return reject(header, .notComplete, into: &out) }
    guard limit == 0 || mayServeCopy(i, now: now),
      segments[i].hold(for: header.sender, nanoseconds: configuration.baselineHold, isCopying: limit > 0, now: now)
    else { return reject(header, .busy, into: &out) }
    let point = segments[i].gcPoint
    let from = baseline == point ? cursor : nil
    if limit == 0 {
      return send(
        .baseline(baseline: point, after: from, pages: [], next: .unlisted), to: header.sender, group: header.group,
        into: &out)
    }
    let needed = segments[i].peers.first { .node($0.node) == header.sender }?.gcPoint ?? .zero
    segments[i].wantedGCPoint = max(segments[i].wantedGCPoint, needed)
    // A baseline that the peer cannot use must not keep this segment from reaching one that it can.
    defer { if needed > point { segments[i].holds.removeLast() } }
    let most = min(Int(limit), StorageNodeLimits.baselineBytes)
    guard let reply = nextPages(i, after: from, bytes: most, held: held ?? PageList()) else {
      return reject(header, .damaged, into: &out)
    }
    guard !fetched.isLacking else { return }
    if reply.next == nil { segments[i].holds[segments[i].holds.count - 1].isCopying = false }
    counters.baselinePagesSent += UInt64(reply.pages.count)
    let message = Message.baseline(baseline: point, after: from, pages: reply.pages, next: reply.next)
    let omitted = held == nil ? nil : PageList(reply.unchanged)
    out.append(Outgoing(to: header.sender, bytes: message.encoded(envelope(header.group), with: omitted)))
  }

  /// Whether the node has capacity for a copy of this segment.
  private func mayServeCopy(_ i: Int, now: Instant) -> Bool {
    segments[i].isServingCopy(now: now) || segments.count { $0.isServingCopy(now: now) } < StorageNodeLimits.copiesMax
  }

  /// Collects the contents of one reply, or returns nil if a page cannot be read.
  private mutating func nextPages(
    _ i: Int, after cursor: PageID?, bytes most: Int, held: PageList
  ) -> (pages: [PageVersion], unchanged: [PageList.Entry], next: PageID?)? {
    let group = segments[i].group
    let count = min(baselinePages + held.entries.count, baselinePages * (StorageNodeLimits.comparedPagesFactor + 1))
    var listed: [PageID] = []
    store.pages.pages(of: group, after: cursor, limit: count, into: &listed)
    // The peer may also have the pages beyond its list, so the reply ends with that list.
    let end = held.hasMore ? held.entries.last?.page : nil
    var (pages, unchanged): ([PageVersion], [PageList.Entry]) = ([], [])
    var (bytes, h) = (0, 0)
    for (k, id) in listed.enumerated() {
      if let end, id > end { return (pages, unchanged, end) }
      guard let lsn = store.pages.version(group, id) else { continue }
      while h < held.entries.count, held.entries[h].page < id { h += 1 }
      if h < held.entries.count, held.entries[h].page == id, retention.pins.isEmpty,
        held.entries[h].lsn >= lsn || configuration.plantedBug == .skipChangedPage
      {
        unchanged.append(PageList.Entry(page: id, lsn: min(lsn, held.entries[h].lsn)))
        continue
      }
      guard versions(i, id, into: &pages, bytes: &bytes) else { return nil }
      if bytes >= most || pages.count >= baselinePages, k + 1 < listed.count { return (pages, unchanged, id) }
    }
    return (pages, unchanged, listed.count < count ? nil : listed.last)
  }

  /// Appends all versions of a page, oldest first, or returns false if one cannot be read.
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
  /// Grants or renews a peer's lease on the log above the GC point, or returns false if there are too many leases.
  fileprivate mutating func hold(for peer: PeerID, nanoseconds: UInt64, isCopying: Bool, now: Instant) -> Bool {
    holds.removeAll { $0.peer == peer || $0.deadline <= now }
    guard holds.count < StorageNodeLimits.holdsMax else { return false }
    holds.append(
      Hold(peer: peer, baseline: gcPoint, deadline: now.advanced(byNanoseconds: nanoseconds), isCopying: isCopying))
    return true
  }

  fileprivate func isServingCopy(now: Instant) -> Bool { holds.contains { $0.isCopying && $0.deadline > now } }
}
