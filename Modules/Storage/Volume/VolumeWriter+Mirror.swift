import BorealisCore
import BorealisWire

// The writer of a secondary Region, which gives records the LSNs that they have in the primary.
extension VolumeWriter {
  /// Bytes of records of the largest mini-transaction.
  package var transactionBytesMax: Int { max(configuration.bytesInFlightMax, configuration.transactionBytesMax) }
  /// Whether the extent of a page has room, so that records for it can be mirrored.
  package func isMapped(_ page: PageID) -> Bool { liveEntry(of: page) != nil }
  private func liveEntry(of page: PageID) -> Int? {
    catalog.entry(of: page).flatMap { catalog.entries[$0].state == .live ? $0 : nil }
  }

  /// Issues a mini-transaction of another log; from then on the volume takes records of its own only in gaps.
  ///
  /// What it sends follows from the mini-transaction and the log before it, apart from the epoch. So an opening that
  /// has voided nothing may send a record again that some nodes have already. Not durable on return.
  ///
  /// - Returns: false, and nothing was applied, where an LSN is taken, an extent has no room, or it is too large.
  /// - Throws: `.wouldBlock`, `.fenced`, `.closed`.
  package mutating func mirror(_ transaction: borrowing MirroredTransaction, now: Instant, into e: inout VolumeEffects)
    throws(VolumeError) -> Bool
  {
    try checkUsable("mirror")
    planned.removeAll(keepingCapacity: true)
    var (next, bytes) = (nextLSN, 0)
    for record in transaction.records {
      guard record.lsn >= next, record.lsn < .max, let entry = liveEntry(of: record.page) else { return false }
      planned.append(Int32(entry))
      next = record.lsn.advanced(by: 1)
      bytes += RecordHeader.encodedSize + record.payload.count
    }
    do throws(VolumeError) { try checkRoom(records: Int(clamping: next.value - nextLSN.value), bytes: bytes) } catch {
      if error.code == .tooLarge { return false }
      throw error
    }
    isMirroring = true
    transaction.contents.withUnsafeBytes { [records = transaction.records] contents in
      for (i, record) in records.enumerated() {
        nextLSN = record.lsn
        emit(record, .init(rebasing: contents[record.payload]), entry: Int(planned[i]), now: now, into: &e)
      }
    }
    finishTransaction(isAwaited: false, timestamp: transaction.timestamp, now: now, into: &e)
    counters.commits += 1
    return true
  }
  private mutating func emit(
    _ record: MirroredTransaction.Record, _ payload: UnsafeRawBufferPointer, entry: Int, now: Instant,
    into e: inout VolumeEffects
  ) {
    guard let kind = record.kind else {
      catalog.markDying(entry, at: record.lsn)
      return emitEntryAlone(entry, now: now, into: &e)
    }
    let group = Int(catalog.entries[entry].group)
    let start = beginRecord(record.page, group: group, kind: kind, previous: .zero, now: now, into: &e)
    groups[group].open.append(contentsOf: payload)
    catalog.touch(record.page, entry: entry)
    guard let frame = pages.cache.find(record.page) else {
      return noteBlind(record.page, group: group, kind: kind, start: start)
    }
    try? RecordPayload.apply(kind: kind, payload: payload, to: pages.cache.bytes(frame))
    pages.cache.setLSN(frame, record.lsn)
  }

  /// Issues a mini-transaction of the volume's own in a gap of the log that it mirrors; no backup names it.
  ///
  /// - Parameters:
  ///   - recordsMax: the LSNs that the next opening will void; all records before must be durable.
  ///   - mapsOnly: the extents of its pages are given room, and the pages stay as they are.
  /// - Throws: as `commit`.
  package mutating func commitInGap(
    _ mtr: borrowing MiniTransaction, recordsMax: Int, mapsOnly: Bool, now: Instant, into e: inout VolumeEffects
  ) throws(VolumeError) -> LSN {
    guard outstanding.isEmpty else { throw block("commit", detail: "earlier records are still in flight") }
    let records = try admit(mtr, gap: 0)
    guard records <= recordsMax else {
      unplan()
      throw VolumeError(
        .tooLarge, operation: "commit",
        detail: "\(records) records exceed the limit of \(recordsMax) for one gap in the replicated log")
    }
    if records > 0 { issue(mtr, mapsOnly: mapsOnly, isAwaited: true, timestamp: 0, now: now, into: &e) }
    return lastRecord
  }
  func checkIsNotMirroring(_ operation: StaticString) throws(VolumeError) {
    guard isMirroring else { return }
    throw VolumeError(
      .invalidArgument, operation: operation, detail: "the volume replicates another Region and is read-only")
  }

  // MARK: The primary's side

  /// Has the next record of each extent come after a gap, as the first one of an opening does.
  package mutating func leaveGapsAnew() { catalog.forgetRecords() }
  /// The LSNs to be left out before the mini-transaction that was planned last.
  ///
  /// Where it is the first to write to an extent, a secondary may have to give that room. Once a second it notes the
  /// time.
  func gap(before mtr: borrowing MiniTransaction, isNewSecond: Bool) -> UInt64 {
    guard configuration.gap > 0 else { return 0 }
    var (extents, last): (UInt64, Int32) = (0, -1)
    for i in planned.indices where planned[i] != last && !mtr.entries[i].isDiscard {
      last = planned[i]
      if !catalog.entries[Int(last)].hasRecords { extents += 1 }
    }
    return extents > 0 ? configuration.gap + 2 * extents : isNewSecond ? 1 : 0
  }
}
