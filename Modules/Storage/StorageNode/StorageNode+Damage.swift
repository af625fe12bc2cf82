import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Corrupt records and pages are detected by reads and by the scrubber, are never served, and are replaced from peers.

extension StorageNode {
  mutating func foundDamage(record entry: RecordEntry) {
    found(Damage(kind: .record, group: entry.group, page: entry.page, lsn: entry.lsn))
  }

  mutating func foundDamage(page: PageID, lsn: LSN, group: ProtectionGroupID) {
    found(Damage(kind: .page, group: group, page: page, lsn: lsn))
  }

  private mutating func found(_ damage: Damage) {
    // If the whole disk has failed, a failed read is no evidence that this particular data is corrupt.
    if !hasFailedDisk { damages.add(damage) }
  }

  /// Requests intact copies of corrupt records and pages from peers.
  mutating func repairDamage(now: Instant, into out: inout [Outgoing]) {
    guard !damages.isEmpty, logFailure == nil else { return }
    for k in damages.all.indices.reversed() where isSuperseded(damages.all[k]) {
      damages.all.remove(at: k)
      damages.counts.repaired += 1
    }
    var asked = 0
    for k in damages.all.indices where asked < StorageNodeLimits.repairsPerTick {
      guard damages.all[k].deadline <= now, damages.all[k].fetched == nil, let i = index(of: damages.all[k].group),
        !segments[i].isHydrating
      else { continue }
      let point = damages.all[k].kind == .page ? pointToFetch(k, i) : .zero
      guard let point, let peer = nextPeer(for: k, i) else { continue }
      asked += 1
      damages.all[k].deadline = now.advanced(byNanoseconds: configuration.requestTimeout)
      switch damages.all[k].kind {
      case .record:
        let lsn = damages.all[k].lsn
        // The record has been coalesced meanwhile and is no longer needed, so the next request asks for its page.
        if lsn <= segments[i].gcPoint { damages.all[k].kind = .page }
        send(
          .pull(after: LSN(lsn.value - 1), through: lsn, limit: UInt32(StorageNodeLimits.pullBytes)), to: .node(peer),
          group: damages.all[k].group, into: &out)
      case .page:
        damages.all[k].request = nextRequest
        nextRequest += 1
        damages.all[k].readPoint = point
        send(
          .fetchPage(request: damages.all[k].request, page: damages.all[k].page, readPoint: point), to: .node(peer),
          group: damages.all[k].group, into: &out)
      }
    }
  }

  private mutating func nextPeer(for k: Int, _ i: Int) -> NodeID? {
    let members = segments[i].configuration.members
    for _ in members.indices {
      damages.all[k].member = (damages.all[k].member + 1) % members.count
      let member = members[damages.all[k].member]
      if member.node != id, damages.all[k].kind == .record || member.kind == .full { return member.node }
    }
    return nil
  }

  /// Returns whether a corrupt version is not pinned and has been replaced by a newer one, for example by a page copy.
  private func isSuperseded(_ damage: Damage) -> Bool {
    guard damage.kind == .page, let newest = store.pages.version(damage.group, damage.page), newest > damage.lsn else {
      return false
    }
    return pin(seeing: damage.lsn, below: newest) == nil
  }
  private func pin(seeing lsn: LSN, below newest: LSN) -> LSN? { retention.pins.first { $0 >= lsn && $0 < newest } }

  /// Returns the read point at which to request a replacement for a corrupt version, or nil while an index is read.
  ///
  /// For the newest version, this is the highest LSN to which this segment may coalesce, because the peer may already
  /// have coalesced that far. For an older version, it is the pinned read point that needs it.
  private mutating func pointToFetch(_ k: Int, _ i: Int) -> LSN? {
    let damage = damages.all[k]
    if let newest = store.pages.version(damage.group, damage.page), newest > damage.lsn {
      return pin(seeing: damage.lsn, below: newest)
    }
    let point = min(knownVDL, segments[i].scl, segments[i].minReadPoint)
    var last: RecordEntry?
    attempt(.repair) { last = try? $0.store.log.last(of: damage.group, atOrBelow: point, from: &$0.fetched) }
    guard !reads.isReading(for: .repair) else { return nil }
    return max(last?.lsn ?? .zero, segments[i].gcPoint, damage.lsn)
  }

  /// Switches from requesting records to requesting their pages, after a peer has reported that it coalesced them.
  ///
  /// This applies only to records that this segment may coalesce too. For any other record, the page would be a version
  /// above PGMRPL and would replace one that a read point still needs (I10), so the next peer is asked for the record.
  mutating func refusedRepair(_ group: ProtectionGroupID) {
    guard let i = index(of: group) else { return }
    let coalescible = min(knownVDL, segments[i].minReadPoint)
    for k in damages.all.indices
    where damages.all[k].group == group && damages.all[k].kind == .record && damages.all[k].lsn <= coalescible {
      damages.all[k].kind = .page
      damages.all[k].deadline = .zero
    }
  }

  mutating func receiveFetchedPage(_ header: MessageHeader, request: UInt64, lsn: LSN, image: [UInt8]) {
    guard request != 0,
      let k = damages.all.firstIndex(where: { $0.kind == .page && $0.request == request && $0.group == header.group }),
      damages.all[k].fetched == nil, image.count <= page.count, let i = index(of: header.group),
      !segments[i].isHydrating
    else { return }
    damages.all[k].fetched = (lsn, image)
  }

  /// Handles sealed chunks that have lost an unknown set of records.
  ///
  /// The SCL of each affected segment is recomputed from its GC point, so that it stops before the first missing
  /// record. Gossip then fetches the missing records from peers.
  mutating func handleLosses() {
    while let groups = store.log.heedLoss() {
      for k in reads.waiting.indices { reads.waiting[k].fetched.indexes = IndexResults(from: .jobs) }
      for group in groups {
        guard let i = index(of: group) else { continue }
        damages.counts.found += 1
        segments[i].chain.reset(to: min(segments[i].scl, segments[i].gcPoint))
        segments[i].staged = segments[i].chain
        segments[i].acked = min(segments[i].acked, segments[i].scl)
        segments[i].needsRebuild = true
        rebuildIfNeeded(i)
        // The lowered SCL must be journaled, or a restart would restore the old one.
        journalFacts(i)
      }
    }
  }
}
