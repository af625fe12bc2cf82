import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The scrub reads all slots and records in turn, so that damage is found before somebody needs them.

extension StorageNode {
  /// Verifies a few slots and records, and gives back versions that nobody needs any more.
  mutating func scrub() {
    verifyNextPlaces()
    guard backgroundJob == nil else { return }
    let gcPoints = segments.map { (group: $0.group.ahead, lsn: $0.gcPoint) }
    store.pages.stagePrune(
      pins: retention.pins, ahead: gcPoints, cursor: &pruneCursor, limit: StorageNodeLimits.prunesPerTick)
  }

  /// Verifies the next slots and records, and moves on once their bytes have come.
  mutating func verifyNextPlaces() {
    attempt(.scrub) { node in
      var position = node.scrubPosition
      let count = node.scrubPages(&position) + node.scrubLog(&position)
      guard !node.fetched.isLacking else { return }
      node.scrubPosition = position
      node.counters.scrubbed += UInt64(count)
    }
  }

  /// Returns how many slots it has looked at.
  private mutating func scrubPages(_ position: inout ScrubPosition) -> Int {
    for count in 0..<StorageNodeLimits.scrubsPerTick {
      guard let result = try? store.pages.scrub(&position.slot, from: &fetched) else { return count }
      switch result {
      case .good: break
      case .damaged(let group, let page, let lsn):
        if index(of: group) != nil { foundDamage(page: page, lsn: lsn, group: group) }
        if group.isAhead { replaceVersionAhead(PageStore.Key(group: group.ofAhead, page: page), lsn: lsn) }
      case .end:
        position.slot = 0
        if !fetched.isLacking { store.log.retryUnreadable() }
        return count + 1
      }
    }
    return StorageNodeLimits.scrubsPerTick
  }

  /// Returns how many records it has looked at.
  private mutating func scrubLog(_ position: inout ScrubPosition) -> Int {
    guard !segments.isEmpty else { return 0 }
    if position.segment >= segments.count { position.segment = 0 }
    let i = position.segment
    entries.removeAll(keepingCapacity: true)
    try? store.log.records(
      of: segments[i].group, after: max(position.record, segments[i].gcPoint), through: segments[i].scl,
      limit: StorageNodeLimits.scrubsPerTick, into: &entries, from: &fetched)
    if entries.isEmpty { position.segment += 1 }
    position.record = entries.last?.lsn ?? .zero
    for k in entries.indices { _ = readRecord(entries[k]) }
    return entries.count
  }
}

/// Where the scrub goes on.
struct ScrubPosition: Sendable {
  /// The next slot of the page store.
  var slot = 0
  /// The segment whose records are being verified, as its place in `StorageNode.segments`.
  var segment = 0
  /// The last record of that segment that was verified.
  var record = LSN.zero
}
