import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Bytes that are not what was written: found by reads and by the scrub, never served, fetched again from peers.

extension StorageNode {
  mutating func foundDamage(record entry: RecordEntry) {
    found(Damage(kind: .record, group: entry.group, page: entry.page, lsn: entry.lsn))
  }

  mutating func foundDamage(page: PageID, lsn: LSN, group: ProtectionGroupID) {
    found(Damage(kind: .page, group: group, page: page, lsn: lsn))
  }

  private mutating func found(_ damage: Damage) {
    // Where the whole disk has failed, that a read fails too says nothing of its bytes.
    if !hasFailedDisk { damages.add(damage) }
  }

  /// Asks peers for what is damaged here.
  mutating func repairDamage(now: Instant, into out: inout [Outgoing]) {
    guard !damages.isEmpty, diskTrouble == nil else { return }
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
        // Folded meanwhile: the record is not needed any more.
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

  /// Whether a newer version has replaced a damaged one, as a copy of all pages does, and no pin needs that.
  private func isSuperseded(_ damage: Damage) -> Bool {
    guard damage.kind == .page, let newest = store.pages.version(damage.group, damage.page), newest > damage.lsn else {
      return false
    }
    return pin(seeing: damage.lsn, below: newest) == nil
  }
  private func pin(seeing lsn: LSN, below newest: LSN) -> LSN? { retention.pins.first { $0 >= lsn && $0 < newest } }

  /// The read point at which a peer can give a page that takes the place of the damaged version: as high as this
  /// segment may fold, because the peer may have folded that far; or the pin that the version is kept for.
  ///
  /// nil while an index is being read for it.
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

  /// A peer refuses to give a record: it has folded it.
  ///
  /// Then its page will do. Only records that this segment may fold too can be meant: of another one the page would be
  /// a version above PGMRPL, and take the place of one that a read point still holds (I10; found by seed 1139 of the
  /// SQL workload). Those are asked of the next peer.
  mutating func refusedRepair(_ group: ProtectionGroupID) {
    guard let i = index(of: group) else { return }
    let foldable = min(knownVDL, segments[i].minReadPoint)
    for k in damages.all.indices
    where damages.all[k].group == group && damages.all[k].kind == .record && damages.all[k].lsn <= foldable {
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

  /// Records of sealed chunks are lost, and it cannot be told which: the chains are followed anew from gcPoint over
  /// what is left, so that SCL stands before the first one that is missing, and peers send the rest.
  mutating func heedLosses() {
    while let groups = store.log.heedLoss() {
      for k in reads.waiting.indices { reads.waiting[k].fetched.indexes = IndexAnswers(from: .jobs) }
      for group in groups {
        guard let i = index(of: group) else { continue }
        damages.counts.found += 1
        segments[i].chain.reset(to: min(segments[i].scl, segments[i].gcPoint))
        segments[i].staged = segments[i].chain
        segments[i].acked = min(segments[i].acked, segments[i].scl)
        segments[i].needsRebuild = true
        rebuildIfNeeded(i)
        // A restart must not go on from where SCL stood.
        journalFacts(i)
      }
    }
  }
}
