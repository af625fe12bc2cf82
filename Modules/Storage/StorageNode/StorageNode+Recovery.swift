import BorealisCore
import BorealisStorageBackend
import BorealisWire

// The node's part in fencing and recovery: volume epochs, `prepare` and `truncate` (protocol §6).

extension StorageNode {
  /// Promises a volume epoch if it is higher than the current one.
  ///
  /// The promise takes effect in memory immediately, and replies wait until it is durable (`barrier`).
  ///
  /// A new epoch does not reset PGMRPL, but raises it to the VDL known here. This is safe because the records up to a
  /// VDL are on write quorums, so any later recovery finds at least that VDL, and the next writer and its readers start
  /// there. Instances with lower read points belong to an older epoch and are now rejected. It is also necessary: a log
  /// that an old reader had kept full could otherwise not be coalesced until the recovery ends, while the recovery
  /// cannot end until the log has space for the missing records.
  ///
  /// PGMRPL is not raised for a segment that lacks the truncation list of the previous epoch, because it may have void
  /// records below the VDL.
  mutating func raise(to epoch: VolumeEpoch, of opening: OpeningID) {
    guard epoch > volumeEpoch else { return }
    for i in segments.indices where isCurrent(volumeEpoch, segments[i]) {
      segments[i].raise(minReadPoint: settledVDL, of: volumeEpoch)
    }
    volumeEpoch = epoch
    self.opening = opening
    wasOpened = true
    journal(.volumeEpoch(epoch, opening))
    for i in segments.indices {
      // The raised PGMRPL is journaled, so that coalescing can also proceed after a restart.
      recordFacts(i)
      segments[i].writer = nil
      segments[i].owesAck = false
      segments[i].catchUps.removeAll()
    }
  }

  /// Switches to the recovery attempt that has won the promised epoch, if this node promised it to another attempt.
  ///
  /// Only an attempt that has promises from a quorum writes the truncation list of an epoch, and promises are never
  /// withdrawn, so the other attempt cannot succeed. A peer that sends this list therefore identifies the winner.
  mutating func follow(winner opening: OpeningID, of epoch: VolumeEpoch, by list: TruncationList) {
    guard epoch == volumeEpoch, opening != self.opening, list.epoch == epoch else { return }
    self.opening = opening
    journal(.volumeEpoch(epoch, opening))
  }

  /// Reports the segment's state to a recovery, once the promise of its epoch is durable.
  mutating func receivePrepare(_ header: MessageHeader, into out: inout [Outgoing]) {
    guard index(of: header.group) != nil else {
      reject(header, .noSuchSegment, into: &out)
      return
    }
    sampledEpoch = max(sampledEpoch, header.volumeEpoch)
    answer(header, .prepared, into: &out)
  }

  /// Returns the reply to `prepare`, with the segment's current status and the back-links of its records above the VDL.
  ///
  /// The result is nil while an index is being read or is unreadable, because a reply must never omit a record.
  mutating func preparedMessage(_ i: Int) -> Message? {
    let segment = segments[i]
    guard !segment.needsRebuild else { return nil }
    var isComplete = false
    attempt(.links(segment.group)) {
      isComplete = $0.findRecords(i, after: $0.knownVDL, limit: StorageNodeLimits.linksMax)
    }
    guard isComplete else { return nil }
    var links: [RecordLink] = []
    links.reserveCapacity(entries.count)
    for entry in entries where !truncation.isVoid(entry.lsn) { links.append(entry.link) }
    releaseEntries()
    return .prepared(status(of: segment), truncation, retention, segment.configuration, links: links)
  }

  /// Collects a segment's records above an LSN in `entries`, or returns false if an index is unavailable.
  private mutating func findRecords(_ i: Int, after: LSN, limit: Int = .max) -> Bool {
    entries.removeAll(keepingCapacity: true)
    do throws(StorageBackendError) {
      try store.log.records(
        of: segments[i].group, after: after, through: .max, limit: limit, into: &entries, from: &fetched)
    } catch {
      counters.storageFailures += 1
      return false
    }
    return !fetched.isLacking
  }

  /// Adopts a recovery's truncation list, lowers the SCLs accordingly, and replies when that is durable.
  ///
  /// The message's `tail` is not needed, because the index yields each segment's last record at or below the VDL.
  mutating func receiveTruncate(
    _ header: MessageHeader, _ list: TruncationList, vdl: LSN, into out: inout [Outgoing]
  ) {
    guard index(of: header.group) != nil else {
      reject(header, .noSuchSegment, into: &out)
      return
    }
    guard list.epoch >= truncation.epoch else {
      reject(header, .staleVolumeEpoch, into: &out)
      return
    }
    if list.epoch > truncation.epoch {
      guard adopt(list) else {
        if reads.isReading(for: .truncation) { reads.truncate = (header, list, vdl) }
        return
      }
      // The VDL can decrease here, because a superseded recovery attempt may have sent one that is now void.
      knownVDL = vdl
      settledVDL = vdl
    }
    answer(header, .truncated, into: &out)
  }

  /// Adopts a newer truncation list, and lowers the SCL of each affected segment to its last record that is not void.
  ///
  /// Returns false without adopting it while an index is being read or is unreadable, and while acknowledged commits
  /// that the list voids are being saved.
  @discardableResult mutating func adopt(_ list: TruncationList) -> Bool {
    guard !waitsForLostCommits(under: list) else { return false }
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
    let old = truncation
    truncation = list
    defer { (truncation, store.log.truncation) = (old, old) }
    var bases: [LSN?] = []
    // The records in new truncation ranges stay visible here, because they show whether a chain has entered a range.
    // Those in known ranges stay hidden. No chain includes them, and finding them would lower the SCL to before that
    // range and rebuild the chain over the whole log.
    store.log.truncation = TruncationList(ranges: old.ranges.filter { list.ranges.contains($0) })
    do throws(StorageBackendError) {
      for i in segments.indices { bases.append(try clipped(i)) }
    } catch { return nil }
    guard !fetched.isLacking else { return nil }
    store.log.truncation = list
    for i in segments.indices where !segments[i].isHydrating {
      guard findRecords(i, after: bases[i] ?? segments[i].scl) else { return nil }
    }
    return bases
  }

  private mutating func adopt(_ list: TruncationList, bases: [LSN?]) {
    truncation = list
    store.log.truncation = list
    for i in segments.indices {
      if let base = bases[i] {
        segments[i].chain.reset(to: base)
        segments[i].acked = min(segments[i].acked, base)
      }
      segments[i].needsRebuild = true
      rebuild(i)
    }
    lowerVoidVDL()
    forgetLostCommits()
    journal(.truncation(list))
    for i in segments.indices { journalFacts(i) }
  }

  /// Lowers a VDL that is in a truncation range, which can come from a superseded recovery attempt.
  mutating func lowerVoidVDL() {
    for range in truncation.ranges where range.contains(knownVDL) { knownVDL = range.after }
    for range in truncation.ranges where range.contains(settledVDL) { settledVDL = range.after }
  }

  /// Returns the LSN to which the SCL must be lowered if the chain includes void records, and nil otherwise.
  mutating func clipped(_ i: Int) throws(StorageBackendError) -> LSN? {
    let segment = segments[i]
    for range in truncation.ranges where range.after < segment.scl && range.through > segment.gcPoint {
      let last = try store.log.last(of: segment.group, atOrBelow: min(range.through, segment.scl), from: &fetched)
      guard range.contains(segment.scl) || range.contains(last?.lsn ?? .zero) else { continue }
      let kept = try store.log.last(of: segment.group, atOrBelow: range.after, from: &fetched)
      return max(kept?.lsn ?? .zero, segment.gcPoint)
    }
    return nil
  }

  /// Rebuilds the segment's chain if that is pending; ticks retry this while an index is unreadable.
  mutating func rebuildIfNeeded(_ i: Int) {
    if segments[i].needsRebuild { attempt(.chain(segments[i].group)) { $0.rebuild(i) } }
  }

  /// Continues a rebuild after its indexes have been read, and reports the SCL if it has advanced.
  mutating func resumeRebuild(_ i: Int, now: Instant, into out: inout [Outgoing]) {
    let before = segments[i].scl
    rebuildIfNeeded(i)
    guard segments[i].scl > before else { return }
    advanced(i, now: now, into: &out)
    ack(i, into: &out)
  }

  /// Rebuilds the chain above the SCL from the stored records.
  ///
  /// Records are inserted in descending LSN order. If two link back to the same record, the lower one is void under a
  /// list that this node does not know yet. The higher one is live, and may have been acknowledged before a restart.
  mutating func rebuild(_ i: Int) {
    let base = segments[i].scl
    guard segments[i].isHydrating || findRecords(i, after: base) else { return }
    segments[i].needsRebuild = false
    guard !segments[i].isHydrating else {
      segments[i].staged = segments[i].chain
      return
    }
    segments[i].chain.reset(to: base)
    // The epochs of the records at or below the SCL were journaled together with that SCL.
    for entry in entries { segments[i].oldestEpoch = min(segments[i].oldestEpoch, entry.epoch) }
    for entry in entries.reversed() where !truncation.isVoid(entry.lsn) {
      segments[i].chain.insert(entry.lsn, previous: entry.previousInGroup)
    }
    segments[i].staged = segments[i].chain
    releaseEntries()
  }

  /// Frees the lookup buffer if an unusually large result has grown it.
  mutating func releaseEntries() {
    if entries.capacity > StorageNodeLimits.entriesKept { entries = [] }
  }
}
