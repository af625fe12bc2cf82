import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// The state of a page at a read point; the page's contents are in `PageReader.page`.
enum PageState: Sendable, Equatable {
  /// All visible changes up to `lsn` are in `PageReader.page`.
  case present(lsn: LSN)
  /// The page was never written, or has been discarded.
  case absent
  /// The page has been coalesced beyond the read point, and the read point is not pinned.
  case tooOld
  /// Required data is corrupt or currently unreadable.
  case damaged
}

/// Reads records and page versions from a node's store, and builds a page by applying records to a version.
///
/// Results are left in buffers that are reused, so they are valid only until the next call. Corrupt data is added to
/// `damages`. If a read job has yet to fetch some data, `isLacking` becomes true and the results must not be used.
///
/// A record is *visible* if it is neither void nor outside `Retention.visible`, the LSN ranges whose records reads may
/// apply. The parameter `i` is the index of a segment in `ProtocolState.segments`.
struct PageReader: Sendable {
  var reads: ReadQueue
  var damages: DamageList
  var checkedPages: CheckedPages = CheckedPages()
  /// The result of the last lookup in the log's index.
  var entries: [RecordEntry] = []
  /// The page that is being built.
  private(set) var page: [UInt8]
  /// The encoded records that were read last.
  private(set) var record: [UInt8] = []
  /// The number of times that a read has found a version ahead of read points to be corrupt.
  private(set) var damagedVersionsRead: Int = 0
  /// If `applyEntries` has failed for a wrong base, the LSN of a later discard to which the page may be coalesced.
  private(set) var supersedingDiscard: LSN?
  // Counters for `StorageNodeStatistics`.
  private(set) var recordsApplied: UInt64 = 0
  private(set) var malformedPayloads: UInt64 = 0
  private let entriesKept: Int

  init(pageSize: Int, limits: StorageNodeLimits, now: Instant) {
    reads = ReadQueue(limits: limits)
    damages = DamageList(capacity: limits.damagesMax, now: now)
    entriesKept = limits.entriesKept
    page = [UInt8](repeating: 0, count: pageSize)
  }

  /// Whether the current operation needs data that has not been fetched, and will therefore be run again.
  var isLacking: Bool { reads.fetched.isLacking }

  /// Runs an operation with the data fetched for it, and queues a read job if it needs more; see `ReadQueue`.
  ///
  /// `horizon` is the highest LSN that the operation considers, so that a repeated run does not need ever newer
  /// records.
  mutating func attempt(
    _ purpose: ReadJob.Purpose, horizon: LSN = .max, _ store: inout NodeStore,
    _ operation: (inout NodeStore, inout PageReader) -> Void
  ) {
    guard var read = reads.begin(purpose, horizon: horizon) else { return }
    repeat { operation(&store, &self) } while reads.endRun(&read, &store)
  }

  /// Builds the page as of `readPoint` in `page`, by applying the visible records to a stored version.
  mutating func makePage(
    _ i: Int, _ id: PageID, at readPoint: LSN, _ state: ProtocolState, _ store: inout NodeStore
  ) -> PageState {
    let group = state.segments[i].group
    let newest = store.pages.version(group, id)
    var from = state.segments[i].gcPoint
    if let newest, newest > readPoint, state.configuration.plantedBug != .coalesceAboveMinReadPoint {
      // The page was coalesced beyond the read point, so an older version may lack changes whose records are gone. Only
      // a pinned read point is certain to have a version with all of its changes.
      guard state.retention.pins.contains(readPoint) else { return .tooOld }
      from = readPoint
    }
    var pageState = PageState.absent
    let coalesced = newest.map { min($0, readPoint) } ?? .zero
    if let ahead = readVersionAhead(i, id, after: max(from, coalesced), atOrBelow: readPoint, state, &store) {
      from = ahead.lsn
      if !ahead.isAbsent { pageState = .present(lsn: ahead.lsn) }
      return applyRecords(i, id, pageState, from: from, to: readPoint, state, &store)
    }
    do throws(StoreReadError) {
      let bound = state.configuration.plantedBug == .coalesceAboveMinReadPoint ? LSN.max : readPoint
      if let base = try readVersion(group, id, atOrBelow: bound, store) {
        from = max(from, base.lsn)
        if !base.isAbsent { pageState = .present(lsn: base.lsn) }
      }
    } catch {
      if case .damaged = error, let version = store.pages.version(group, id, atOrBelow: readPoint) {
        damages.foundDamage(page: id, lsn: version, group: group, store)
        // A page that cannot be repaired becomes readable again when it is overwritten or discarded.
        if damages.isOverdue(id, group: group), max(from, version) < readPoint {
          return applyRecords(i, id, .damaged, from: max(from, version), to: readPoint, state, &store)
        }
      }
      return .damaged
    }
    return applyRecords(i, id, pageState, from: from, to: readPoint, state, &store)
  }

  /// Reads the newest stored version at or below `bound` into `page`; without one, it zeroes `page` and returns nil.
  mutating func readVersion(
    _ group: ProtectionGroupID, _ id: PageID, atOrBelow bound: LSN, _ store: borrowing NodeStore
  ) throws(StoreReadError) -> StoredPage? {
    try page.withUnsafeMutableBytesTyped { raw throws(StoreReadError) in
      let stored = try store.pages.read(group, id, atOrBelow: bound, into: raw, from: &reads.fetched)
      if stored == nil { raw.initializeMemory(as: UInt8.self, repeating: 0) }
      return stored
    }
  }

  /// Reads the image record of a version that is stored in the log file into `record`.
  mutating func readImageRecord(of version: InstalledPage, _ store: borrowing NodeStore) throws(StoreReadError) {
    try store.pages.readRecord(of: version, into: &record, from: &reads.fetched)
  }

  /// Applies the page's records in `(from, readPoint]` to `page`.
  private mutating func applyRecords(
    _ i: Int, _ id: PageID, _ before: PageState, from: LSN, to readPoint: LSN, _ state: ProtocolState,
    _ store: inout NodeStore
  ) -> PageState {
    if case .present(let lsn) = before, state.configuration.plantedBug == nil {
      ensure(lsn <= readPoint, "a page version from after the read point would be served")
    }
    guard from < readPoint else { return before }
    entries.removeAll(keepingCapacity: true)
    do throws(StorageBackendError) {
      try store.log.records(
        of: state.segments[i].group, page: id, after: from, through: readPoint, into: &entries, from: &reads.fetched)
    } catch {
      return .damaged
    }
    ensure(entries.last?.lsn ?? .zero <= readPoint, "a record from after the read point would be served")
    if before == .damaged, !entries.contains(where: { state.isVisibleToReads($0) && replacesPage($0) }) {
      return .damaged
    }
    var pageState = before
    guard applyEntries(&pageState, state, &store) else { return .damaged }
    if entries.count > 2 * state.configuration.changesPerVersion, let last = entries.last {
      stageVersionAhead(i, id, pageState, lsn: last.lsn, state, &store)
      releaseEntries()
    }
    return pageState
  }

  /// Applies the visible records in `entries` to `page` and updates `pageState`; returns false if one fails.
  mutating func applyEntries(_ pageState: inout PageState, _ state: ProtocolState, _ store: inout NodeStore) -> Bool {
    supersedingDiscard = nil
    if entries.contains(where: { !state.isVisibleToReads($0) }) {
      entries = entries.filter { state.isVisibleToReads($0) }
    }
    guard let last = entries.last else { return true }
    var next = firstNeeded
    ensure(
      (next + 1..<entries.count).allSatisfy { entries[$0 - 1].lsn < entries[$0].lsn },
      "the records of a page would be applied twice or out of order")
    while next < entries.count {
      let end = endOfRead(from: next, store)
      if end == next + 1 {
        guard apply(entries[next], state, &store) else { return false }
        next = end
      } else {
        guard let count = applyTogether(entries[next..<end], state, &store) else { return false }
        next += count
      }
    }
    pageState = last.kind == .discard ? .absent : .present(lsn: last.lsn)
    return true
  }

  /// The index of the first entry to apply; the records before the last full-page image or discard have no effect.
  private var firstNeeded: Int { entries.lastIndex { replacesPage($0) } ?? 0 }

  /// Returns whether a record replaces the entire contents of its page.
  ///
  /// A full-page image or a discard does so, unless its payload is too long. Such a malformed record is skipped.
  func replacesPage(_ entry: RecordEntry) -> Bool {
    entry.kind != .delta && Int(entry.length) <= RecordHeader.encodedSize + (entry.kind == .image ? page.count : 0)
  }

  /// Returns the index after the last entry that is read in the same disk read as the entry at `first`.
  ///
  /// Records are normally fetched by read jobs. Only when the operation has used up its memory budget for fetched data
  /// are neighboring records read together, synchronously.
  private func endOfRead(from first: Int, _ store: borrowing NodeStore) -> Int {
    guard reads.fetched.isFull, !isLacking, entries.count - first > store.configuration.limits.recordsTogether else {
      return first + 1
    }
    return store.log.neighbours(
      entries[first...], gap: store.configuration.limits.gapTogether, limit: store.configuration.limits.bytesTogether
    ).end
  }

  /// Reads several records synchronously and applies them; returns their number, or nil if that fails.
  private mutating func applyTogether(_ some: ArraySlice<RecordEntry>, _ state: ProtocolState, _ store: inout NodeStore)
    -> Int?
  {
    record.removeAll(keepingCapacity: true)
    let count: Int
    let gap: UInt64 = store.configuration.limits.gapTogether
    do throws(StoreReadError) {
      count = try store.log.read(some, limit: .max, gap: gap, into: &record)
    } catch {
      if case .damaged = error, let first = some.first { damages.foundDamage(record: first, store) }
      return nil
    }
    var at = 0
    for entry in some.prefix(count) {
      guard applyPayload(entry, at: at) else {
        handleWrongBase(of: entry, state, &store)
        return nil
      }
      at += Int(entry.length)
    }
    return count
  }

  /// Applies one record to `page`, or returns false if it cannot be read or does not find its base.
  mutating func apply(_ entry: RecordEntry, _ state: ProtocolState, _ store: inout NodeStore) -> Bool {
    guard readRecord(entry, &store) else { return false }
    if isLacking || applyPayload(entry, at: 0) { return true }
    handleWrongBase(of: entry, state, &store)
    return false
  }

  /// Reads a record into `record` unless it has yet to be fetched; returns false if it is corrupt or unreadable.
  mutating func readRecord(_ entry: RecordEntry, _ store: inout NodeStore) -> Bool {
    record.removeAll(keepingCapacity: true)
    do throws(StoreReadError) { try store.log.read(entry, into: &record, from: &reads.fetched) } catch {
      if case .damaged = error { damages.foundDamage(record: entry, store) }
      return false
    }
    return true
  }

  /// Applies the record at `offset` of the buffer `record` to `page`; returns false for a copy delta that fails.
  private mutating func applyPayload(_ entry: RecordEntry, at offset: Int) -> Bool {
    recordsApplied += 1
    var isCopyDelta = false
    let isApplied = page.withUnsafeMutableBytes { target in
      record.withUnsafeBytes { raw in
        let payload = UnsafeRawBufferPointer(
          rebasing: raw[(offset + RecordHeader.encodedSize)..<(offset + Int(entry.length))])
        isCopyDelta = CopyDelta.isOne(kind: entry.kind, payload: payload)
        do throws(DecodeError) {
          try RecordPayload.apply(kind: entry.isCompressed ? .delta : entry.kind, payload: payload, to: target)
          return true
        } catch { return false }
      }
    }
    if isCopyDelta { return isApplied }
    // The checksum is valid, so the writer produced this malformed payload. Every copy skips it in the same way.
    if !isApplied { malformedPayloads += 1 }
    return true
  }

  /// Handles a copy delta that does not apply to `page`, whose contents must then be neither served nor stored.
  ///
  /// Normally the stored version or the record is wrong, and a peer or the writer supplies a later version.
  /// However, a discarded page is removed before its last records leave the log, and a page copy passes that state on.
  /// Those records have no base, and coalescing passes them with a tombstone once PGMRPL has reached the discard.
  private mutating func handleWrongBase(of entry: RecordEntry, _ state: ProtocolState, _ store: inout NodeStore) {
    guard let segment = state.index(of: entry.group).map({ state.segments[$0] }) else { return }
    var later: [RecordEntry] = []
    do throws(StorageBackendError) {
      try store.log.records(
        of: entry.group, page: entry.page, after: entry.lsn, through: .max, into: &later, from: &reads.fetched)
    } catch { return }
    guard !isLacking else { return }
    if state.retention.pins.isEmpty,
      let discard = later.first(where: { $0.kind == .discard && state.isVisibleToReads($0) })
    {
      if discard.lsn <= min(segment.minReadPoint, state.retention.floor),
        state.isCurrent(segment.readPointEpoch, segment)
      {
        supersedingDiscard = discard.lsn
      }
      return
    }
    let stored = store.pages.version(entry.group, entry.page)
    // A segment that is catching up may have yet to receive the discard.
    if stored == nil, segment.peers.contains(where: { $0.scl > segment.scl }) { return }
    store.pages.stageAheadDrop(PageStore.Key(group: entry.group, page: entry.page), .zero...LSN.max)
    damages.foundWrongBase(of: entry)
    if let image = later.first(where: { replacesPage($0) && state.isVisibleToReads($0) }) {
      damages.noteReplacement(image)
    }
  }

  /// Frees the lookup buffer if an unusually large result has grown it.
  mutating func releaseEntries() {
    if entries.capacity > entriesKept { entries = [] }
  }

  // MARK: Versions ahead of read points

  /// Returns the LSN of the newest usable version ahead of read points in `(after, bound]`, if any.
  ///
  /// A version at or below the GC point is unusable, because the records between it and the GC point, such as one that
  /// discarded the page, may no longer be in the log. No version is usable while `Retention.visible` hides a part of
  /// the log, because the version may contain hidden changes.
  func aheadVersion(
    _ i: Int, _ id: PageID, after: LSN, atOrBelow bound: LSN, _ state: ProtocolState, _ store: borrowing NodeStore
  ) -> LSN? {
    var bound = bound
    while let lsn = store.pages.aheadVersion(
      state.segments[i].group, id, after: max(after, state.segments[i].gcPoint), atOrBelow: bound),
      state.showsAllOfHistory
    {
      // A version is void if the node stored it on the basis of the VDL of a recovery attempt, and a later attempt
      // chose a lower VDL. An older version may still be valid.
      guard state.truncation.isVoid(lsn) else { return lsn }
      bound = LSN(lsn.value - 1)
    }
    return nil
  }

  /// Puts the newest intact version ahead of read points into `page`; nil if there is none or it cannot be read now.
  mutating func readVersionAhead(
    _ i: Int, _ id: PageID, after: LSN, atOrBelow bound: LSN, _ state: ProtocolState, _ store: inout NodeStore
  ) -> StoredPage? {
    let group = state.segments[i].group
    var bound = bound
    while let lsn = aheadVersion(i, id, after: after, atOrBelow: bound, state, store) {
      do throws(StoreReadError) { return try readVersion(group.ahead, id, atOrBelow: lsn, store) } catch {
        guard case .damaged = error else { return nil }
        damagedVersionsRead += 1
        replaceVersionAhead(PageStore.Key(group: group, page: id), lsn: lsn, &store)
        bound = LSN(lsn.value - 1)
      }
    }
    return nil
  }

  /// Drops a corrupt version ahead of read points, and queues a check of whether the page needs a new version.
  func replaceVersionAhead(_ key: PageStore.Key, lsn: LSN, _ store: inout NodeStore) {
    store.pages.stageAheadDrop(key, lsn...lsn)
    store.log.noteBusy(key)
  }

  /// Returns the highest LSN at which a segment may store a version ahead of read points, or zero if it may store none.
  ///
  /// The segment has all records up to this LSN, and they are at or below a VDL that the node has received.
  func settled(_ i: Int, _ state: ProtocolState) -> LSN {
    guard state.segments[i].kind == .full, !state.segments[i].isHydrating, !state.segments[i].needsRebuild,
      state.showsAllOfHistory, state.isCurrent(state.volumeEpoch, state.segments[i]),
      state.configuration.plantedBug != .keepNoVersionsAhead
    else { return .zero }
    return min(state.settledVDL, state.segments[i].scl, reads.horizon)
  }

  /// Stages the contents of `page` as a version, after a read had to apply many records to build it.
  private func stageVersionAhead(
    _ i: Int, _ id: PageID, _ pageState: PageState, lsn: LSN, _ state: ProtocolState, _ store: inout NodeStore
  ) {
    guard lsn <= settled(i, state), !isLacking else { return }
    let key = PageStore.Key(group: state.segments[i].group, page: id)
    // If the version cannot be staged now, a later read tries again.
    _ = page.withUnsafeBytes { store.pages.stageAhead(key, lsn: lsn, image: pageState == .absent ? nil : $0) }
  }
}

/// Returns the length of the data without its trailing zeros.
func significantBytes(_ raw: UnsafeRawBufferPointer) -> Int {
  var count = raw.count
  while count >= 8, raw.loadUnaligned(fromByteOffset: count - 8, as: UInt64.self) == 0 { count -= 8 }
  while count > 0, raw[count - 1] == 0 { count -= 1 }
  return count
}

extension Array where Element == UInt8 {
  /// `withUnsafeMutableBytes` with a typed error.
  mutating func withUnsafeMutableBytesTyped<R, E: Error>(
    _ body: (UnsafeMutableRawBufferPointer) throws(E) -> R
  ) throws(E) -> R {
    let result: Result<R, E> = withUnsafeMutableBytes { raw in
      do throws(E) { return .success(try body(raw)) } catch { return .failure(error) }
    }
    return try result.get()
  }
}
