import BorealisCore
import BorealisWire

// A commit has two stages. *Planning* (`admit`) tentatively maps new extents in the catalog and checks all limits; it
// can fail and be undone. *Issuing* cannot fail. It appends records to each group's *open batch*, the one that is still
// being filled. A record is a full-page *image*, a *delta* with the changed bytes, or a *discard*, which deletes the
// page so that it reads as zeros. A record is *sealed* by filling in its size and checksum.
extension VolumeWriter {
  /// Assigns consecutive LSNs to a mini-transaction, applies it to the cache, and sends its records.
  ///
  /// Readers and recovery see all of it or none of it. It is not durable on return; use `wait(for:)` for that.
  ///
  /// - Parameters:
  ///   - timestamp: The wall-clock time in nanoseconds since 1970, which is stored in the consistency point.
  ///   - isAwaited: If false, sending is deferred until a caller waits for this LSN or a later one, or for about 25 ms
  ///     at most.
  /// - Returns: The LSN of the consistency point. If the mini-transaction only discards pages of unmapped extents, it
  ///   needs no record, and the result is the last LSN issued.
  /// - Throws: `.wouldBlock`, in which case nothing was applied and the caller can retry after a step has set
  ///   `VolumeEffects.hasSpace`; `.tooLarge`; `.unavailable` if the volume is full; `.fenced`; `.closed`; or
  ///   `.invalidArgument` for an empty mini-transaction, a different page size, a page index that is too high, or a
  ///   page of the catalog (object 0).
  @usableFromInline package mutating func commit(
    _ mtr: borrowing MiniTransaction, isAwaited: Bool = true, timestamp: UInt64, now: Instant,
    into e: inout VolumeEffects
  ) throws(VolumeError) -> LSN {
    try commit(mtr, afterGap: 0, isAwaited: isAwaited, timestamp: timestamp, now: now, into: &e)
  }
  /// Commits a mini-transaction after an LSN gap of at least `wanted`.
  ///
  /// The gap and the records must fit in the LAL together, so callers leave half of the LAL for the records.
  package mutating func commit(
    _ mtr: borrowing MiniTransaction, afterGap wanted: UInt64, isAwaited: Bool, timestamp: UInt64, now: Instant,
    into e: inout VolumeEffects
  ) throws(VolumeError) -> LSN {
    try checkIsNotMirroring("commit")
    guard try admit(mtr, gap: wanted) > 0 else { return lastRecord }
    nextLSN = nextLSN.advanced(by: max(wanted, gap(before: mtr, isNewSecond: timestamp / 1_000_000_000 != lastSecond)))
    lastSecond = timestamp / 1_000_000_000
    issue(mtr, mapsOnly: false, isAwaited: isAwaited, timestamp: timestamp, now: now, into: &e)
    return lastRecord
  }
  /// Generates the records of the mini-transaction that was last passed to `admit`.
  mutating func issue(
    _ mtr: borrowing MiniTransaction, mapsOnly: Bool, isAwaited: Bool, timestamp: UInt64, now: Instant,
    into e: inout VolumeEffects
  ) {
    emitCatalog(now: now, into: &e)
    if !mapsOnly {
      let before = nextLSN
      emit(mtr, now: now, into: &e)
      if nextLSN == before, newEntries.isEmpty { emitMinimal(mtr, now: now, into: &e) }
    }
    newEntries.removeAll(keepingCapacity: true)
    finishTransaction(isAwaited: isAwaited, timestamp: timestamp, now: now, into: &e)
    completeOverwrittenReads(now: now, into: &e)
    counters.commits += 1
    considerGrowth(now: now, into: &e)
  }

  // MARK: Planning, which `unplan` can undo

  /// Throws what `commit` would throw now, such as `.wouldBlock`; applies nothing.
  @usableFromInline package mutating func checkSpace(for mtr: borrowing MiniTransaction) throws(VolumeError) {
    _ = try admit(mtr, gap: 0)
    unplan()
  }
  /// Plans a mini-transaction, checks that it may be issued now, and returns an upper bound on its number of records.
  mutating func admit(_ mtr: borrowing MiniTransaction, gap wanted: UInt64) throws(VolumeError) -> Int {
    try checkUsable("commit")
    guard mtr.pageSize == configuration.pageSize, !mtr.isEmpty else {
      throw VolumeError(
        .invalidArgument, operation: "commit", detail: "the mini-transaction is empty or has a different page size")
    }
    let bound = try plan(mtr)
    do throws(VolumeError) {
      if bound.records > configuration.limits.recordsPerGroup { try checkRecordsPerGroup() }
      try checkLimits(
        records: bound.records + Int(max(wanted, gap(before: mtr, isNewSecond: true))), bytes: bound.bytes)
    } catch {
      unplan()
      throw error
    }
    return bound.records
  }
  private mutating func plan(_ mtr: borrowing MiniTransaction) throws(VolumeError) -> (records: Int, bytes: Int) {
    planned.removeAll(keepingCapacity: true)
    newEntries.removeAll(keepingCapacity: true)
    var records = 0
    var bytes = 0
    for i in mtr.entries.indices {
      let entry = mtr.entries[i]
      guard entry.page.object != .catalog else {
        unplan()
        throw VolumeError(
          .invalidArgument, operation: "commit", page: entry.page, detail: "object 0 is reserved for the volume catalog"
        )
      }
      guard entry.page.index <= VolumeCatalog.lastPage else {
        unplan()
        throw VolumeError(
          .invalidArgument, operation: "commit", page: entry.page,
          detail: "the highest valid page is \(VolumeCatalog.lastPage)")
      }
      guard let number = catalog.entry(of: entry.page) else {
        if entry.isDiscard {
          planned.append(-1)
          continue
        }
        guard let number = catalog.plan(entry.page, groupCount: groups.count) else {
          unplan()
          growth.isNeeded = true
          if growth.isStalled {
            throw VolumeError(
              .unavailable, operation: "commit", isFull: true, detail: "the volume is full and cannot grow")
          }
          throw block("commit", detail: "no protection group has free space yet")
        }
        planned.append(Int32(number))
        newEntries.append(number)
        records += 1
        bytes += RecordHeader.encodedSize + entry.payloadBound(wholePages, mtr.pageSize)
        continue
      }
      planned.append(Int32(number))
      // A `dying` extent has been discarded, but its space has not been reused yet. A write maps it again.
      if !entry.isDiscard, catalog.entries[number].state == .dying, !newEntries.contains(number) {
        newEntries.append(number)
      }
      records += 1
      bytes += RecordHeader.encodedSize + entry.payloadBound(wholePages, mtr.pageSize)
    }
    if !newEntries.isEmpty {
      let payload = wholePages ? mtr.pageSize : VolumeCatalog.entrySize + RecordPayload.rangeOverhead
      records += newEntries.count + 1
      bytes +=
        newEntries.count * (RecordHeader.encodedSize + payload) + RecordHeader.encodedSize
        + VolumeCatalog.superblockSize
    }
    return (records, bytes)
  }
  mutating func unplan() {
    for number in newEntries.reversed() where catalog.entries[number].state == .planned { catalog.unplan(number) }
    newEntries.removeAll(keepingCapacity: true)
  }
  mutating func block(_ operation: StaticString, detail: String) -> VolumeError {
    isBlocked = true
    counters.commitsBlocked += 1
    return VolumeError(.wouldBlock, operation: operation, detail: detail)
  }
  func checkRecordsPerGroup() throws(VolumeError) {
    var counts = [Int](repeating: 0, count: groups.count)
    for number in planned where number >= 0 { counts[Int(catalog.entries[Int(number)].group)] += 1 }
    let limit: Int = configuration.limits.recordsPerGroup
    guard let most = counts.max(), most > limit else { return }
    throw VolumeError(
      .tooLarge, operation: "commit",
      detail: "\(most) records in one protection group exceed the limit of \(limit) per mini-transaction")
  }
  /// Throws if the records would exceed the LAL (I5), the maximum size of a mini-transaction or the limit on bytes in
  /// flight.
  mutating func checkLimits(records: Int, bytes: Int) throws(VolumeError) {
    guard UInt64(records) <= configuration.allocationLimit else {
      throw VolumeError(
        .tooLarge, operation: "commit",
        detail: "\(records) records exceed the LSN allocation limit of \(configuration.allocationLimit)")
    }
    guard bytes <= transactionBytesMax else {
      throw VolumeError(
        .tooLarge, operation: "commit",
        detail: "\(bytes) bytes exceed the limit of \(configuration.transactionBytesMax) per mini-transaction")
    }
    let last = nextLSN.advanced(by: UInt64(records)).value - 1
    if configuration.plantedBug != .ignoreAllocationLimit, last > allocationBound.value {
      throw block("commit", detail: "LAL")
    }
    // The size of a mini-transaction that exceeds `bytesInFlightMax` by itself is ignored here, because it could
    // otherwise never be admitted. Its bytes then count as in flight, which blocks further commits until it is durable.
    let ahead = bytes > configuration.bytesInFlightMax ? 0 : bytes
    if bytesInFlight + ahead > configuration.bytesInFlightMax {
      throw block("commit", detail: "too many bytes are in flight")
    }
  }
  /// The highest LSN that may be issued now.
  var allocationBound: LSN {
    LSN(max(vdl.value, firstLSN.value - 1)).advanced(by: configuration.allocationLimit)
  }

  // MARK: Records of the catalog

  /// Logs the entries of the extents that this mini-transaction maps, and the catalog's header page (the superblock)
  /// with the new entry count.
  private mutating func emitCatalog(now: Instant, into e: inout VolumeEffects) {
    guard !newEntries.isEmpty else { return }
    for i in newEntries.indices {
      let number = newEntries[i]
      catalog.makeLive(number, at: nextLSN)
      emitEntry(number, now: now, into: &e)
    }
    emitSuperblock(now: now, into: &e)
  }
  mutating func emitEntry(_ number: Int, now: Instant, into e: inout VolumeEffects) {
    guard wholePages else { return emitEntryAlone(number, now: now, into: &e) }
    let start = beginRecord(catalog.page(ofEntry: number), group: 0, kind: .image, previous: .zero, now: now, into: &e)
    let first = number - number % catalog.entriesPerPage
    for n in first..<(first + catalog.entriesPerPage) { catalog.encodeEntry(n, into: &groups[0].open) }
    trimPayload(from: start)
  }
  mutating func emitEntryAlone(_ number: Int, now: Instant, into e: inout VolumeEffects) {
    _ = beginRecord(catalog.page(ofEntry: number), group: 0, kind: .delta, previous: .zero, now: now, into: &e)
    groups[0].open.appendInteger(UInt32(catalog.offset(ofEntry: number)))
    groups[0].open.appendInteger(UInt32(VolumeCatalog.entrySize))
    catalog.encodeEntry(number, into: &groups[0].open)
  }
  mutating func emitSuperblock(now: Instant, into e: inout VolumeEffects) {
    let page = PageID(object: .catalog, index: 0)
    let start = beginRecord(page, group: 0, kind: .image, previous: .zero, now: now, into: &e)
    catalog.encodeSuperblock(into: &groups[0].open)
    trimPayload(from: start)
  }
  private mutating func trimPayload(from start: Int) {
    while groups[0].open.count > start + RecordHeader.encodedSize, groups[0].open.last == 0 {
      groups[0].open.removeLast()
    }
  }

  // MARK: Records of pages

  private mutating func emit(_ mtr: borrowing MiniTransaction, now: Instant, into e: inout VolumeEffects) {
    let suspended = mtr.allowsCopyDeltas ? nil : copies.take()
    defer { if let suspended { copies = suspended } }
    // At most one delta becomes an image, so the records exceed their planned size by less than a page.
    var deltasMax: UInt8 = configuration.logsCopyDeltas && mtr.allowsCopyDeltas ? configuration.deltasPerImage : 0
    for i in mtr.entries.indices where planned[i] >= 0 {
      let entry = mtr.entries[i]
      if entry.isDiscard {
        emitDiscard(entry.page, entry: Int(planned[i]), now: now, into: &e)
      } else {
        mtr.contents.withUnsafeBytes { raw in
          let bytes = UnsafeRawBufferPointer(rebasing: raw[entry.start..<(entry.start + Int(entry.count))])
          emitWrite(
            entry.page, at: Int(entry.offset), bytes, entry: Int(planned[i]), asImage: wholePages || mtr.logsImages,
            &deltasMax, now: now, into: &e)
        }
      }
    }
  }
  /// Logs a one-byte delta for a mini-transaction that changed nothing, because its consistency point needs a record.
  private mutating func emitMinimal(_ mtr: borrowing MiniTransaction, now: Instant, into e: inout VolumeEffects) {
    for i in mtr.entries.indices where planned[i] >= 0 && !mtr.entries[i].isDiscard {
      let entry = mtr.entries[i]
      // The page was cached when `emitWrite` found it unchanged, but may have been evicted since.
      let frame = pages.intactFrame(of: entry.page, head: vdl)
      delta.set(offset: Int(entry.offset), count: 1)
      mtr.contents.withUnsafeBytes { raw in
        let bytes = UnsafeRawBufferPointer(rebasing: raw[entry.start..<(entry.start + 1)])
        emitDelta(entry.page, at: Int(entry.offset), bytes, entry: Int(planned[i]), frame: frame, now: now, into: &e)
      }
      return
    }
  }

  mutating func emitDiscard(_ page: PageID, entry: Int, now: Instant, into e: inout VolumeEffects) {
    if catalog.isUntouched(page, entry: entry) { return }
    let group = Int(catalog.entries[entry].group)
    let frame = pages.cache.find(page)
    let previous = frame.map { pages.cache.lsn($0) } ?? .zero
    let start = beginRecord(page, group: group, kind: .discard, previous: previous, now: now, into: &e)
    if let frame, pages.cache.memory == nil {
      pages.cache.bytes(frame).initializeMemory(as: UInt8.self, repeating: 0)
      pages.cache.noteChanged(frame, at: lastRecord)
    } else {
      // A shared cache may grow into free memory, which the pages of deleted files must not fill.
      if frame != nil { pages.cache.remove(page) }
      noteBlind(page, group: group, kind: .discard, start: start)
    }
  }

  /// Caches an uncached page that was never written, and so needs no read; returns nil if it cannot be cached now.
  mutating func cacheZeros(for page: PageID) -> Int? {
    guard !pages.pending.contains(page), let frame = pages.insert(page, lsn: .zero, head: vdl) else { return nil }
    pages.cache.bytes(frame).initializeMemory(as: UInt8.self, repeating: 0)
    pages.cache.noteChanged(frame, at: .zero)
    return frame
  }

  /// Logs a write, as an image if the page has had `deltasMax` deltas, which is then set to 0 for no limit.
  private mutating func emitWrite(
    _ page: PageID, at offset: Int, _ bytes: UnsafeRawBufferPointer, entry: Int, asImage: Bool,
    _ deltasMax: inout UInt8, now: Instant, into e: inout VolumeEffects
  ) {
    let isWhole = bytes.count == configuration.pageSize
    // The records for an uncached page do not depend on its previous version, so they also serve for a damaged frame.
    let cached = pages.intactFrame(of: page, head: vdl)
    guard let frame = cached ?? (catalog.isUntouched(page, entry: entry) ? cacheZeros(for: page) : nil) else {
      if isWhole {
        if !wholePages { pages.ahead.noteOverwrite(page, .uncached) }
        emitImage(page, bytes, entry: entry, frame: nil, now: now, into: &e)
      } else {
        delta.set(offset: offset, count: bytes.count)
        emitDelta(page, at: offset, bytes, entry: entry, frame: nil, now: now, into: &e)
      }
      return
    }
    guard let old = pages.cache.bytes(frame).baseAddress, let new = bytes.baseAddress else { return }
    if asImage || (deltasMax > 0 && pages.cache.deltas(frame) >= deltasMax) {
      deltasMax = 0
      if configuration.plantedBug != .periodicImageOmitsChange {
        (old + offset).copyMemory(from: new, byteCount: bytes.count)
      }
      emitImage(page, UnsafeRawBufferPointer(pages.cache.bytes(frame)), entry: entry, frame: frame, now: now, into: &e)
      return
    }
    if isWhole, DeltaEncoder.areUnlike(old, new, count: bytes.count) {
      delta.set(offset: 0, count: bytes.count)
      if emitCopyDelta(page, at: 0, bytes, entry: entry, frame: frame, now: now, into: &e) { return }
      pages.ahead.noteOverwrite(page, .unlike)
      return emitImage(page, bytes, entry: entry, frame: frame, now: now, into: &e)
    }
    delta.compare(old: old + offset, new: new, count: bytes.count, at: offset)
    if delta.spans.isEmpty {
      counters.identicalWrites += 1
      // The write changes nothing, so it normally needs no record. The exception is an extent of a global database for
      // which this writer has logged no record yet. Each write to that extent is preceded by an LSN gap, in which a
      // secondary Region can map the extent. Logging one byte keeps further writes from causing more gaps.
      guard configuration.gap > 0, !catalog.entries[entry].hasRecords else { return }
      delta.set(offset: offset, count: 1)
    }
    if emitCopyDelta(page, at: offset, bytes, entry: entry, frame: frame, now: now, into: &e) { return }
    // Prefer an image that is up to a third larger than the delta, because nodes need no earlier version to apply it.
    let isImage = isWhole && 4 * delta.payloadSize >= 3 * DeltaEncoder.trimmedCount(bytes)
    if isWhole { pages.ahead.noteOverwrite(page, isImage ? .unlike : .similar) }
    if isImage {
      emitImage(page, bytes, entry: entry, frame: frame, now: now, into: &e)
    } else {
      emitDelta(page, at: offset, bytes, entry: entry, frame: frame, now: now, into: &e)
    }
  }

  /// Logs the change of the ranges in `delta` as a copy delta, or returns false if that would save too little.
  private mutating func emitCopyDelta(
    _ page: PageID, at offset: Int, _ bytes: UnsafeRawBufferPointer, entry: Int, frame: Int, now: Instant,
    into e: inout VolumeEffects
  ) -> Bool {
    let (pageSize, size) = (configuration.pageSize, delta.payloadSize)
    guard configuration.logsCopyDeltas, size >= min(256, pageSize / 8), let first = delta.spans.first,
      let last = delta.spans.last
    else { return false }
    let (target, changed) = (pages.cache.bytes(frame), Int(first.offset)..<Int(last.offset + last.count))
    let new = UnsafeRawBufferPointer(rebasing: bytes[(changed.lowerBound - offset)..<(changed.upperBound - offset)])
    let isWhole = bytes.count == pageSize
    // The limit of a quarter of a page bounds the time of an attempt that fails.
    let limit = min(min(size, isWhole ? DeltaEncoder.trimmedCount(bytes) : size) * 3 / 4, pageSize / 4)
    let ranges = delta
    let isEncoded = copies?.encode(new, at: changed.lowerBound, base: .init(target), limit: limit) {
      ranges.sample($0, of: $1)
    }
    guard isEncoded == true, let payload = copies?.payload else { return false }
    let group = Int(catalog.entries[entry].group)
    let previous = pages.cache.lsn(frame)
    _ = beginRecord(page, group: group, kind: .delta, isCopyDelta: true, previous: previous, now: now, into: &e)
    groups[group].open.append(contentsOf: payload)
    catalog.touch(page, entry: entry)
    if configuration.plantedBug != .copyDeltaKeepsOldBase {
      UnsafeMutableRawBufferPointer(rebasing: target[changed]).copyMemory(from: new)
    }
    pages.cache.noteLogged(frame, at: lastRecord, isDelta: true)
    if isWhole { pages.ahead.noteOverwrite(page, .similar) }
    return true
  }

  /// Logs a delta record with the ranges in `delta`; `bytes` is the new content at `offset` in the page.
  private mutating func emitDelta(
    _ page: PageID, at offset: Int, _ bytes: UnsafeRawBufferPointer, entry: Int, frame: Int?, now: Instant,
    into e: inout VolumeEffects
  ) {
    let group = Int(catalog.entries[entry].group)
    let previous = frame.map { pages.cache.lsn($0) } ?? .zero
    let start = beginRecord(page, group: group, kind: .delta, previous: previous, now: now, into: &e)
    for i in delta.spans.indices {
      let span = delta.spans[i]
      let from = Int(span.offset) - offset
      RecordPayload.appendRange(
        offset: Int(span.offset), bytes: UnsafeRawBufferPointer(rebasing: bytes[from..<(from + Int(span.count))]),
        to: &groups[group].open)
    }
    catalog.touch(page, entry: entry)
    if let frame {
      let target = UnsafeMutableRawBufferPointer(rebasing: pages.cache.bytes(frame)[offset..<(offset + bytes.count)])
      target.copyMemory(from: bytes)
      pages.cache.noteLogged(frame, at: lastRecord, isDelta: true)
    } else {
      noteBlind(page, group: group, kind: .delta, start: start)
    }
  }

  /// Logs a full-page image, and caches the page unless the cache cannot provide a buffer (frame) for it.
  private mutating func emitImage(
    _ page: PageID, _ bytes: UnsafeRawBufferPointer, entry: Int, frame: Int?, now: Instant, into e: inout VolumeEffects
  ) {
    let group = Int(catalog.entries[entry].group)
    let previous = frame.map { pages.cache.lsn($0) } ?? .zero
    let image = UnsafeRawBufferPointer(rebasing: bytes[..<DeltaEncoder.trimmedCount(bytes)])
    // An image of less than half a page is not compressed. It is typical of a small commit, for which the time matters
    // more than the bytes saved.
    let isCompressed = image.count >= bytes.count / 2 && images?.compress(image) == true
    // The record format stores a compressed image as a `delta` with the flag `isCompressed`.
    let kind: RecordKind = isCompressed ? .delta : .image
    let start = beginRecord(
      page, group: group, kind: kind, isCompressed: isCompressed, previous: previous, now: now, into: &e)
    if isCompressed, let payload = images?.payload {
      groups[group].open.append(contentsOf: payload)
    } else {
      groups[group].open.append(contentsOf: image)
    }
    catalog.touch(page, entry: entry)
    guard let frame = frame ?? pages.insert(page, lsn: lastRecord, head: vdl) else {
      noteBlind(page, group: group, kind: kind, start: start)
      return
    }
    let target = pages.cache.bytes(frame)
    if target.baseAddress != bytes.baseAddress.map({ UnsafeMutableRawPointer(mutating: $0) }) {
      target.copyMemory(from: bytes)
    }
    pages.cache.noteLogged(frame, at: lastRecord, isDelta: false)
    pages.forgetBlindWrites(of: page)
    // Reads that were waiting for this page can now use the cache, but only after the whole mini-transaction is
    // applied.
    if let waiting = pages.pending.take(page) { overwrittenPending.append(waiting) }
  }

  /// Records a blind write, which is a change to an uncached page.
  ///
  /// Pages are fetched from storage as of the VDL, so a later fetch of this page must wait until the VDL reaches the
  /// change. A fetch that is already in progress must apply the change to the page that it receives.
  mutating func noteBlind(_ page: PageID, group: Int, kind: RecordKind, start: Int) {
    counters.blindWrites += 1
    if pages.pending.contains(page) {
      let payload = Array(groups[group].open[(start + RecordHeader.encodedSize)...])
      payload.withUnsafeBytes { pages.pending.queue(page, lsn: lastRecord, kind: kind, payload: $0) }
    }
    pages.noteBlindWrite(page, lsn: lastRecord)
  }

  // MARK: Linking and sealing records

  /// Starts a record with the next LSN in the group's open batch, and returns its offset in the batch.
  mutating func beginRecord(
    _ page: PageID, group: Int, kind: RecordKind, isCompressed: Bool = false, isCopyDelta: Bool = false,
    previous: LSN, now: Instant, into e: inout VolumeEffects
  ) -> Int {
    seal()
    if configuration.plantedBug != .keepStaleLocalPage || kind != .delta { pages.local.remove(page) }
    if groups[group].open.count >= configuration.batchBytesMax { sendBatch(group, now: now, into: &e) }
    if groups[group].open.isEmpty { openBatch(group) }
    let lsn = nextLSN
    ensure(lsn > lastRecord, "an LSN would be issued twice")
    ensure(groups[group].lastIssued <= lastRecord, "the log of a protection group is ahead of the log of the volume")
    // A page that was discarded and is written again may have changed its group. If `previous` is above this group's
    // last record, it belongs to the former group, so the link is omitted.
    let previousOfPage = previous <= groups[group].lastIssued ? previous : .zero
    var header = RecordHeader(
      lsn: lsn, previousInVolume: lastRecord, previousInGroup: groups[group].lastIssued, previousOfPage: previousOfPage,
      page: page, group: ProtectionGroupID(UInt32(group)), epoch: epoch, kind: kind, isConsistencyPoint: false,
      payloadSize: 0)
    (header.isCompressed, header.isCopyDelta) = (isCompressed, isCopyDelta)
    let start = header.beginEncoding(into: &groups[group].open)
    groups[group].lastIssued = lsn
    lastRecord = lsn
    if page.object == .catalog { lastCatalogRecord = lsn }
    nextLSN = lsn.advanced(by: 1)
    unsealed = Unsealed(group: group, start: start, lsn: lsn)
    if !touched.contains(group) { touched.append(group) }
    return start
  }
  /// Finishes the encoding of the current record, if there is one.
  private mutating func seal() {
    guard let record = unsealed else { return }
    unsealed = nil
    RecordHeader.seal(at: record.start, in: &groups[record.group].open)
    append(record, isConsistencyPoint: false)
  }
  private mutating func append(_ record: Unsealed, isConsistencyPoint: Bool) {
    let size = groups[record.group].open.count - record.start
    bytesInFlight += size
    counters.records += 1
    counters.recordBytes += UInt64(size)
    logBytes += UInt64(size) + Self.logBytesOfRecord
    outstanding.append(
      Outstanding(
        lsn: record.lsn, group: UInt32(record.group), sizeAndFlag: UInt32(size) | (isConsistencyPoint ? 1 << 31 : 0)))
  }
  /// Seals the current record as the consistency point, and sends the batches that are due.
  mutating func finishTransaction(
    isAwaited: Bool = true, timestamp: UInt64, now: Instant, into e: inout VolumeEffects
  ) {
    if let record = unsealed {
      unsealed = nil
      RecordHeader.sealAsConsistencyPoint(at: record.start, timestamp: timestamp, in: &groups[record.group].open)
      append(record, isConsistencyPoint: true)
    }
    ensure(
      lastRecord <= max(allocationBound, firstLSN) || configuration.plantedBug != nil,
      "an LSN was issued above the allocation limit, where a recovery would not void it")
    if isAwaited {
      awaited = lastRecord
      for i in touched.indices { sendIfDue(touched[i], now: now, into: &e) }
    } else {
      hasUnsent = true
    }
    touched.removeAll(keepingCapacity: true)
  }
}

extension MiniTransaction.Entry {
  /// Returns an upper bound on the payload size of this entry's record.
  fileprivate func payloadBound(_ wholePages: Bool, _ pageSize: Int) -> Int {
    if isDiscard { return 0 }
    return wholePages ? pageSize : Int(count) + RecordPayload.rangeOverhead
  }
}
