import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The node's part in fencing and recovery: `prepare` and `truncate` (protocol §6).
//
// A segment's *chain* (`SegmentChain`) follows the back-links of its records to compute the SCL. It is *rebuilt* from
// the indexes of the log's chunks whenever records become void or are lost. An index may first have to be read from the
// disk, in which case the work is repeated after a read job.

extension StorageNode {
  /// Reports the segment's state to a recovery, once the promise of its epoch is durable.
  mutating func receivePrepare(_ header: MessageHeader, into out: inout [Outgoing]) {
    guard state.index(of: header.group) != nil else {
      reject(header, .noSuchSegment, into: &out)
      return
    }
    sampledEpoch = max(sampledEpoch, header.volumeEpoch)
    answer(header, .prepared, into: &out)
  }

  /// Returns the reply to `prepare`, with the segment's current status and the back-links of its records above the VDL.
  ///
  /// The result is nil while an index is being read or is unreadable, because a reply must never omit a record.
  /// `StorageNodeLimits.linksMax` exceeds the number of records that a group can have above the VDL.
  mutating func preparedMessage(_ i: Int) -> Message? {
    let segment = state.segments[i]
    guard !segment.needsRebuild else { return nil }
    var isComplete = false
    attempt(.links(segment.group)) {
      isComplete = $0.findRecords(i, after: $0.state.knownVDL, limit: $0.configuration.limits.linksMax)
    }
    guard isComplete else { return nil }
    var links: [RecordLink] = []
    links.reserveCapacity(reader.entries.count)
    for entry in reader.entries where !state.truncation.isVoid(entry.lsn) { links.append(entry.link) }
    reader.releaseEntries()
    return .prepared(
      state.status(of: segment, store, reader.damages), state.truncation, state.retention, segment.configuration,
      links: links)
  }

  /// Collects a segment's records above an LSN in `reader.entries`, or returns false if an index is unavailable.
  private mutating func findRecords(_ i: Int, after: LSN, limit: Int = .max) -> Bool {
    reader.entries.removeAll(keepingCapacity: true)
    do throws(StorageBackendError) {
      try store.log.records(
        of: state.segments[i].group, after: after, through: .max, limit: limit, into: &reader.entries,
        from: &reader.reads.fetched)
    } catch {
      counters.storageFailures += 1
      return false
    }
    return !reader.isLacking
  }

  /// Adopts a recovery's truncation list, lowers the SCLs accordingly, and replies when that is durable.
  ///
  /// The `truncate` message also names the group's last record at or below the VDL. That field is ignored, because the
  /// node finds each segment's last such record in the log's indexes.
  mutating func receiveTruncate(
    _ header: MessageHeader, _ list: TruncationList, vdl: LSN, into out: inout [Outgoing]
  ) {
    guard state.index(of: header.group) != nil else {
      reject(header, .noSuchSegment, into: &out)
      return
    }
    guard list.epoch >= state.truncation.epoch else {
      reject(header, .staleVolumeEpoch, into: &out)
      return
    }
    if list.epoch > state.truncation.epoch {
      guard adopt(list) else {
        if reader.reads.isReading(for: .truncation) { pendingTruncate = (header, list, vdl) }
        return
      }
      // The VDL can decrease here, because a superseded recovery attempt may have sent a VDL that is now void.
      state.knownVDL = vdl
      state.settledVDL = vdl
    }
    answer(header, .truncated, into: &out)
  }

  /// Adopts a newer truncation list, and lowers the SCL of each affected segment to its last record that is not void.
  ///
  /// Returns false without adopting the list while an index is being read or is unreadable. It also does so while
  /// `lostCommitsExporter` is saving acknowledged commits that the list voids, which can exist only if the recovery
  /// relied on a disk that was rolled back to an older copy.
  @discardableResult mutating func adopt(_ list: TruncationList) -> Bool {
    guard !lostCommitsExporter.waitsForLostCommits(under: list, state, store.log) else { return false }
    var isAdopted = false
    attempt(.truncation) { node in
      guard let bases = node.chainBases(under: list) else { return }
      node.adopt(list, bases: bases)
      isAdopted = true
    }
    return isAdopted
  }

  /// Returns the lowered SCL of each segment under a new list (see `clipped`), or nil if an index is unavailable.
  ///
  /// It also performs all lookups that rebuilding the chains needs, so that the list can be adopted in one step.
  private mutating func chainBases(under list: TruncationList) -> [LSN?]? {
    let old = state.truncation
    state.truncation = list
    defer { (state.truncation, store.log.truncation) = (old, old) }
    var bases: [LSN?] = []
    // Lookups in the log skip the records in `store.log.truncation`, so it is set to only those ranges that the node
    // already knew. `clipped` must see the records in new ranges, to detect that a chain includes them. No chain
    // includes a record of an old range, and if `clipped` saw such a record, it would lower the SCL needlessly.
    store.log.truncation = TruncationList(ranges: old.ranges.filter { list.ranges.contains($0) })
    do throws(StorageBackendError) {
      for i in state.segments.indices { bases.append(try clipped(i)) }
    } catch { return nil }
    guard !reader.isLacking else { return nil }
    store.log.truncation = list
    for i in state.segments.indices where state.segments[i].extendsChain {
      guard findRecords(i, after: bases[i] ?? state.segments[i].scl) else { return nil }
    }
    return bases
  }

  private mutating func adopt(_ list: TruncationList, bases: [LSN?]) {
    state.truncation = list
    store.log.truncation = list
    for i in state.segments.indices {
      if let base = bases[i] {
        state.segments[i].chain.reset(to: base)
        state.segments[i].acked = min(state.segments[i].acked, base)
      }
      state.segments[i].needsRebuild = true
      rebuild(i)
    }
    state.lowerVoidVDL()
    lostCommitsExporter.forgetLostCommits(&state)
    state.journal(.truncation(list), &store)
    for i in state.segments.indices { state.journalFacts(i, &store) }
  }

  /// Returns the LSN to which the SCL must be lowered if the chain includes void records, and nil otherwise.
  mutating func clipped(_ i: Int) throws(StorageBackendError) -> LSN? {
    let segment = state.segments[i]
    for range in state.truncation.ranges where range.after < segment.scl && range.through > segment.gcPoint {
      let last = try store.log.last(
        of: segment.group, atOrBelow: min(range.through, segment.scl), from: &reader.reads.fetched)
      guard range.contains(segment.scl) || range.contains(last?.lsn ?? .zero) else { continue }
      let kept = try store.log.last(of: segment.group, atOrBelow: range.after, from: &reader.reads.fetched)
      return max(kept?.lsn ?? .zero, segment.gcPoint)
    }
    return nil
  }

  /// Rebuilds the segment's chain if that is pending; ticks retry this while an index is unreadable.
  mutating func rebuildIfNeeded(_ i: Int) {
    if state.segments[i].needsRebuild { attempt(.chain(state.segments[i].group)) { $0.rebuild(i) } }
  }

  /// Continues a rebuild after its indexes have been read, and reports the SCL if it has advanced.
  mutating func resumeRebuild(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    let before = state.segments[i].scl
    rebuildIfNeeded(i)
    guard state.segments[i].scl > before else { return }
    advanced(i, now: now, into: &out)
    ack(i, into: &out)
  }

  /// Rebuilds the chain above the SCL from the stored records.
  ///
  /// Records are inserted in descending LSN order. If two link back to the same record, the lower one is void under a
  /// list that this node does not know yet. The higher one is live, and may have been acknowledged before a restart, so
  /// it is inserted first to take that place in the chain.
  mutating func rebuild(_ i: Int) {
    let base = state.segments[i].scl
    guard !state.segments[i].extendsChain || findRecords(i, after: base) else { return }
    state.segments[i].needsRebuild = false
    guard state.segments[i].extendsChain else {
      state.segments[i].staged = state.segments[i].chain
      return
    }
    state.segments[i].chain.reset(to: base)
    // `oldestEpoch` is the lowest volume epoch among the segment's records. Only the records above the SCL need to be
    // examined, because the minimum of the other records was journaled together with the SCL.
    for entry in reader.entries { state.segments[i].oldestEpoch = min(state.segments[i].oldestEpoch, entry.epoch) }
    for entry in reader.entries.reversed() where !state.truncation.isVoid(entry.lsn) {
      state.segments[i].chain.insert(entry.lsn, previous: entry.previousInGroup)
    }
    state.segments[i].staged = state.segments[i].chain
    reader.releaseEntries()
  }

  /// Handles sealed chunks in which both the index and some records are corrupt, so that the losses are unknown.
  ///
  /// The SCL of each affected segment is recomputed from its GC point, so that it stops before the first missing
  /// record. Gossip then fetches the missing records from peers.
  mutating func handleLosses() {
    // The retirement of a chunk raises GC points, which must not end up above a lowered SCL.
    guard !coalescer.isRetiringChunk else { return }
    while let groups = store.log.takeLoss() {
      // The pass would otherwise continue to its planned LSNs, and store pages that lack the lost changes.
      if configuration.plantedBug != .coalesceAroundLostRecord { coalescer.abandonPass() }
      reader.reads.forgetIndexResults()
      for group in groups {
        guard let i = state.index(of: group) else { continue }
        reader.damages.countLostRecords()
        state.segments[i].chain.reset(to: min(state.segments[i].scl, state.segments[i].gcPoint))
        state.segments[i].staged = state.segments[i].chain
        state.segments[i].acked = min(state.segments[i].acked, state.segments[i].scl)
        state.segments[i].needsRebuild = true
        rebuildIfNeeded(i)
        // The lowered SCL must be journaled, or a restart would restore the old one.
        state.journalFacts(i, &store)
      }
    }
  }
}
