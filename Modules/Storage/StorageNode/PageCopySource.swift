import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Sends a segment's pages to a peer; `PageCopier` is the receiving side and describes the procedure.
///
/// Each request renews a lease (`Segment.Hold`) that stops coalescing at the baseline, so that the peer can fetch the
/// later records afterward.
struct PageCopySource: Sendable {
  private(set) var baselinePagesSent: UInt64 = 0
  /// Whether every peer accepts a reply with a `PageList`, even if its request had none.
  var maySendLists: Bool = true

  /// Sends the next pages after `cursor`, omitting the images that the peer already has according to its list `held`.
  ///
  /// `limit` is the requested size of the reply in bytes. A tail segment passes 0, because it needs only the baseline.
  /// If `baseline` is not this segment's GC point, `cursor` is ignored and the copy starts again at the first page.
  ///
  /// - Returns: The reason for rejecting the request, if any.
  mutating func sendPages(
    _ header: MessageHeader, cursor: PageID?, baseline: LSN, limit: UInt32, held: PageList?, now: Instant,
    _ state: inout ProtocolState, _ store: borrowing NodeStore, _ reader: inout PageReader, into out: inout [Outgoing]
  ) -> RejectReason? {
    guard let i = state.index(of: header.group) else { return .noSuchSegment }
    guard limit == 0 || state.segments[i].kind == .full else { return .tailSegment }
    guard !state.segments[i].isHydrating else { return .notComplete }
    guard limit == 0 || mayServeCopy(i, now: now, state),
      state.segments[i].hold(
        for: header.sender, isCopying: limit > 0, now: now, state.configuration)
    else { return .busy }
    let point = state.segments[i].gcPoint
    let from = baseline == point ? cursor : nil
    let needed = state.segments[i].peers.first { .node($0.node) == header.sender }?.gcPoint ?? .zero
    if state.segments[i].kind == .full {
      state.segments[i].wantedGCPoint = max(state.segments[i].wantedGCPoint, needed)
    }
    // The peer cannot use a baseline below its own GC point (`needed`), even if it is a tail segment. If this segment's
    // GC point is lower, the lease that was just granted is withdrawn, so that it can coalesce up to `needed`.
    defer { if needed > point { state.segments[i].holds.removeLast() } }
    if limit == 0 {
      state.send(
        .baseline(baseline: point, after: from, pages: [], next: .unlisted), to: header.sender, group: header.group,
        into: &out)
      return nil
    }
    let most = min(Int(limit), state.configuration.limits.baselineBytes)
    let skips = maySkipCorruptPages(i, now: now, state, reader.damages)
    guard
      let reply = nextPages(
        i, after: from, bytes: most, held: held ?? PageList(), skipsCorrupt: skips, state, store, &reader)
    else {
      return .damaged
    }
    guard !reader.isLacking else { return nil }
    if reply.next == nil { state.segments[i].holds[state.segments[i].holds.count - 1].isCopying = false }
    baselinePagesSent += UInt64(reply.pages.count)
    let message = Message.baseline(baseline: point, after: from, pages: reply.pages, next: reply.next)
    let omitted = held == nil && !reply.unchanged.hasUnreadable ? nil : reply.unchanged
    out.append(Outgoing(to: header.sender, bytes: message.encoded(state.envelope(header.group), with: omitted)))
    return nil
  }

  /// Whether this segment is already the source of a page copy, or the node may let one more segment become a source.
  private func mayServeCopy(_ i: Int, now: Instant, _ state: ProtocolState) -> Bool {
    state.segments[i].isServingCopy(now: now)
      || state.segments.count { $0.isServingCopy(now: now) } < state.configuration.limits.copiesMax
  }

  /// Returns whether a reply may omit corrupt pages, which is the last resort if the peers do not repair them.
  private func maySkipCorruptPages(_ i: Int, now: Instant, _ state: ProtocolState, _ damages: DamageList) -> Bool {
    // With two members, a group's only copy is being moved. That would delete what is left of the page for no gain.
    maySendLists && state.segments[i].configuration.members.count > 2 && state.retention.pins.isEmpty
      && damages.hasOverdueRepairs(state.segments[i].group, now: now)
      && state.configuration.plantedBug != .damagedPageBlocksCopy
  }

  /// Collects the contents of one reply, or returns nil if a page can be neither read nor skipped.
  private func nextPages(
    _ i: Int, after cursor: PageID?, bytes most: Int, held: PageList, skipsCorrupt: Bool, _ state: ProtocolState,
    _ store: borrowing NodeStore, _ reader: inout PageReader
  ) -> (pages: [PageVersion], unchanged: PageList, next: PageID?)? {
    let group = state.segments[i].group
    let count = min(
      state.configuration.pagesPerReply + held.entries.count,
      state.configuration.pagesPerReply * (state.configuration.limits.comparedPagesFactor + 1))
    var listed: [PageID] = []
    store.pages.pages(of: group, after: cursor, limit: count, into: &listed)
    // If `held` is only the first part of the peer's list, the peer may also have the pages after its last entry. The
    // reply ends at that entry, so that the later pages can be compared in the next request.
    let end = held.hasMore ? held.entries.last?.page : nil
    var (pages, unchanged): ([PageVersion], PageList) = ([], PageList())
    var (bytes, h) = (0, 0)
    for (k, id) in listed.enumerated() {
      if let end, id > end { return (pages, unchanged, end) }
      guard let lsn = store.pages.version(group, id) else { continue }
      while h < held.entries.count, held.entries[h].page < id { h += 1 }
      if h < held.entries.count, held.entries[h].page == id, state.retention.pins.isEmpty,
        held.entries[h].lsn >= lsn || state.configuration.plantedBug == .skipChangedPage
      {
        unchanged.entries.append(PageList.Entry(page: id, lsn: min(lsn, held.entries[h].lsn)))
        continue
      }
      do throws(StoreReadError) { try versions(i, id, into: &pages, bytes: &bytes, state, store, &reader) } catch {
        guard case .damaged = error, skipsCorrupt, !store.health.hasFailedDisk else { return nil }
        unchanged.entries.append(PageList.Entry(page: id, lsn: lsn))
        unchanged.hasUnreadable = true
      }
      if bytes >= most || pages.count >= state.configuration.pagesPerReply, k + 1 < listed.count {
        return (pages, unchanged, id)
      }
    }
    return (pages, unchanged, listed.count < count ? nil : listed.last)
  }

  /// Appends all versions of a page, oldest first, or none if one cannot be read.
  private func versions(
    _ i: Int, _ id: PageID, into pages: inout [PageVersion], bytes: inout Int, _ state: ProtocolState,
    _ store: borrowing NodeStore, _ reader: inout PageReader
  ) throws(StoreReadError) {
    let group = state.segments[i].group
    var found: [PageVersion] = []
    var bound = LSN.max
    while let lsn = store.pages.version(group, id, atOrBelow: bound) {
      var isAbsent = false
      do throws(StoreReadError) {
        isAbsent = try reader.readVersion(group, id, atOrBelow: bound, store)?.isAbsent ?? true
      } catch {
        if case .damaged = error { reader.damages.foundDamage(page: id, lsn: lsn, group: group, store) }
        throw error
      }
      let used = isAbsent || reader.isLacking ? 0 : reader.page.withUnsafeBytes { significantBytes($0) }
      found.append(PageVersion(page: id, lsn: lsn, image: Array(reader.page[..<used])))
      bytes += used + 28
      guard lsn > .zero else { break }
      bound = LSN(lsn.value - 1)
    }
    pages.append(contentsOf: found.reversed())
  }
}

extension Segment {
  /// Grants or renews a peer's lease on the log above the GC point, or returns false if there are too many leases.
  fileprivate mutating func hold(
    for peer: PeerID, isCopying: Bool, now: Instant, _ configuration: StorageNodeConfiguration
  ) -> Bool {
    holds.removeAll { $0.peer == peer || $0.deadline <= now }
    guard holds.count < configuration.limits.holdsMax else { return false }
    holds.append(
      Hold(
        peer: peer, baseline: gcPoint, deadline: now.advanced(byNanoseconds: configuration.baselineHold),
        isCopying: isCopying))
    return true
  }

  fileprivate func isServingCopy(now: Instant) -> Bool { holds.contains { $0.isCopying && $0.deadline > now } }
}
