import BorealisCore
import BorealisWire

// Log mirroring, in which the writer of a secondary Region issues the primary's records with their original LSNs.
extension VolumeWriter {
  /// The maximum size of the records of one mini-transaction.
  package var transactionBytesMax: Int { max(configuration.bytesInFlightMax, configuration.transactionBytesMax) }
  /// Whether the page's extent is assigned to a group, which is required before its records can be mirrored.
  package func isMapped(_ page: PageID) -> Bool { liveEntry(of: page) != nil }
  private func liveEntry(of page: PageID) -> Int? {
    catalog.entry(of: page).flatMap { catalog.entries[$0].state == .live ? $0 : nil }
  }

  /// Issues a mini-transaction from the primary's log, after which local writes are possible only in LSN gaps.
  ///
  /// Apart from their epoch, the records depend only on the mini-transaction and the preceding log. It is therefore
  /// safe to reissue a record that some nodes already have. That happens after a crash, because the recovery of a
  /// secondary leaves the primary's LSNs usable instead of voiding them. The records are not durable on return.
  ///
  /// - Returns: False, with nothing applied, if an LSN is already used, an extent is not mapped, or the
  ///   mini-transaction is too large.
  /// - Throws: `.wouldBlock`, `.fenced` or `.closed`.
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
    do throws(VolumeError) {
      // The primary has checked the limit on a mini-transaction's records per group, but the check is repeated, because
      // pages that the primary stores in different groups may share one group here.
      if planned.count > configuration.limits.recordsPerGroup { try checkRecordsPerGroup() }
      try checkLimits(records: Int(clamping: next.value - nextLSN.value), bytes: bytes)
    } catch {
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
    // A record without a kind frees the page's extent, whose pages earlier records have discarded.
    guard let kind = record.kind else {
      catalog.markDying(entry, at: record.lsn)
      return emitEntryAlone(entry, now: now, into: &e)
    }
    let group = Int(catalog.entries[entry].group)
    let start = beginRecord(record.page, group: group, kind: kind, previous: .zero, now: now, into: &e)
    groups[group].open.append(contentsOf: payload)
    catalog.touch(record.page, entry: entry)
    guard let frame = pages.intactFrame(of: record.page, head: vdl) else {
      return noteBlind(record.page, group: group, kind: kind, start: start)
    }
    // This fails only for a malformed payload, and `PageChanges.forEach` has validated those from the primary.
    try? RecordPayload.apply(kind: kind, payload: payload, to: pages.cache.bytes(frame))
    pages.cache.noteChanged(frame, at: record.lsn)
  }

  /// Issues a local mini-transaction in an LSN gap of the mirrored log.
  ///
  /// All earlier records must be durable. The commit has no timestamp, so it is not a restore point.
  ///
  /// - Parameters:
  ///   - recordsMax: The maximum number of records, which must not exceed the number of LSNs that recovery would void
  ///     after a crash in this gap (see `MirrorMark`). Otherwise, different local records could get the same LSN.
  ///   - mapsOnly: Whether to map the extents of the pages without changing the pages.
  /// - Throws: The same errors as `commit`.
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

  /// Makes an LSN gap precede the next write to each extent, in case a secondary Region has not mapped that extent.
  package mutating func resetGaps() { catalog.forgetRecords() }
  /// Returns the number of LSNs to skip before the mini-transaction that was last passed to `admit`.
  ///
  /// A secondary Region has its own catalog, so it may need LSNs to log an entry for each extent that is written for
  /// the first time, or for the first time since `resetGaps`; see `VolumeWriterConfiguration.gap`. It also needs one
  /// LSN per second for a record of its own that stores the primary's commit time.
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
