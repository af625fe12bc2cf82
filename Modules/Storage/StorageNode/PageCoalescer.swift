import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Applies the records of a single page to its stored version, and stages the result (protocol §11).
struct PageCoalescer: Sendable {
  /// The result of coalescing a page.
  enum CoalescingOutcome {
    /// The page's version is staged, or needs no change.
    case done
    /// Like `done`, but only a journal entry is needed, and no page data is read or written.
    case journalOnly
    case jobFull, failed
  }

  /// The groups with staged removals of pages, until the job that performs the removals has ended.
  ///
  /// That job also journals the PGMRPL of these groups, so that even after a restart, a read of a removed page at an
  /// older read point is rejected instead of returning zeros.
  private(set) var discarding: [ProtectionGroupID] = []
  // Counters for `StorageNodeStatistics`.
  private(set) var pagesCoalesced: UInt64 = 0
  private(set) var pagesKept: UInt64 = 0

  mutating func jobEnded() { discarding.removeAll(keepingCapacity: true) }

  /// Stages the version of a page as of `through`, and the earlier versions that pinned read points need.
  ///
  /// If the method needs data that has not been read from the disk yet, it notes the reads for a read job, stages
  /// nothing, and reports success. The caller detects this by `reader.isLacking`, and calls the method again after the
  /// job.
  ///
  /// `i` is the index of the segment. `chunk` is the sequence number of the chunk that is being coalesced, or
  /// `CoalescingPass.noChunk`. If `mayBeWhole` is true, the method first looks for a record that replaces the whole
  /// page, because the stored version then need not be read.
  mutating func coalescePage(
    _ i: Int, _ id: PageID, through: LSN, chunk: UInt64, mayBeWhole: Bool, _ state: ProtocolState,
    _ store: inout NodeStore, _ reader: inout PageReader
  ) -> CoalescingOutcome {
    if state.configuration.plantedBug == .collectIgnoringReadPoint, through > state.segments[i].minReadPoint {
      return .done
    }
    if mayBeWhole || reader.damages.isOverdue(id, group: state.segments[i].group),
      let outcome = coalesceReplacedPage(i, id, through: through, chunk: chunk, state, &store, &reader)
    {
      return outcome
    }
    let group = state.segments[i].group
    let pins = state.retention.pins
    let key = PageStore.Key(group: group, page: id)
    guard let base = readBaseVersion(i, id, through: through, state, &store, &reader) else { return .failed }
    var (lsn, isAbsent) = (base.page.lsn, base.page.isAbsent)
    var isChanged = base.isAhead
    let wasRemoved = isAbsent && lsn > .zero && !isChanged
    let from = max(lsn, state.segments[i].gcPoint)
    reader.entries.removeAll(keepingCapacity: true)
    if from < through {
      do throws(StorageBackendError) {
        try store.log.records(
          of: group, page: id, after: from, through: through, into: &reader.entries, from: &reader.reads.fetched)
      } catch {
        return .failed
      }
    }
    if pins.isEmpty {
      var pageState = isAbsent ? PageState.absent : .present(lsn: lsn)
      guard reader.applyEntries(&pageState, state, &store) else { return skipToDiscard(key, &store, reader) }
      if let last = reader.entries.last { (lsn, isAbsent, isChanged) = (last.lsn, last.kind == .discard, true) }
    } else {
      for k in reader.entries.indices {
        let entry = reader.entries[k]
        guard state.isVisibleToReads(entry) else { continue }
        if isChanged, !reader.isLacking, pins.contains(where: { lsn <= $0 && $0 < entry.lsn }) {
          guard stageVersion(group, id, lsn, isAbsent: isAbsent, pins, &store, reader) else { return .jobFull }
        }
        guard reader.apply(entry, state, &store) else { return .failed }
        (lsn, isAbsent, isChanged) = (entry.lsn, entry.kind == .discard, true)
      }
    }
    guard isChanged || wasRemoved, !reader.isLacking else { return .done }
    // A tombstone above `through` must stay, because it hides the records in between.
    if isAbsent, pins.isEmpty, lsn <= through, let outcome = drop(key, through: through, chunk: chunk, &store, &reader)
    {
      return outcome
    }
    guard isChanged else { return .done }
    guard stageVersion(group, id, lsn, isAbsent: isAbsent, pins, &store, reader) else { return .jobFull }
    store.pages.stageAheadDrop(key, .zero...lsn)
    return .done
  }

  /// Coalesces a page without reading its stored version, or returns nil if this shortcut does not apply.
  ///
  /// Among other conditions, a record must replace the whole page, and no read point may be pinned.
  private mutating func coalesceReplacedPage(
    _ i: Int, _ id: PageID, through: LSN, chunk: UInt64, _ state: ProtocolState, _ store: inout NodeStore,
    _ reader: inout PageReader
  ) -> CoalescingOutcome? {
    let key = PageStore.Key(group: state.segments[i].group, page: id)
    let from = max(store.pages.version(key.group, id) ?? .zero, state.segments[i].gcPoint)
    // If a version ahead of read points exists, starting from it is cheaper than listing all of the page's records.
    guard state.retention.pins.isEmpty, from < through,
      store.pages.aheadVersion(key.group, id, after: from, atOrBelow: through) == nil
    else { return nil }
    reader.entries.removeAll(keepingCapacity: true)
    do throws(StorageBackendError) {
      try store.log.records(
        of: key.group, page: id, after: from, through: through, into: &reader.entries, from: &reader.reads.fetched)
    } catch { return .failed }
    guard reader.entries.allSatisfy({ state.isVisibleToReads($0) }),
      reader.entries.contains(where: { reader.replacesPage($0) }), let last = reader.entries.last
    else { return nil }
    // If the last record is a suitable full-page image, it stays in the log file and serves as the page's version.
    if let place = store.log.placeToKeep(last) {
      guard !reader.isLacking else { return .journalOnly }
      guard store.pages.stage(key.group, id, lsn: last.lsn, image: nil, record: place, pins: []) else {
        return .jobFull
      }
      pagesCoalesced += 1
      pagesKept += 1
      store.pages.stageAheadDrop(key, .zero...last.lsn)
      return .journalOnly
    }
    if last.kind == .image, reader.replacesPage(last), store.preparePack() {
      // The record is copied as it is, without decompressing it.
      guard reader.readRecord(last, &store) else { return .failed }
      guard !reader.isLacking else { return .done }
      guard store.stagePacked(reader.record, key.group, id, lsn: last.lsn) else { return .jobFull }
      pagesCoalesced += 1
      store.pages.stageAheadDrop(key, .zero...last.lsn)
      return .done
    }
    let isAbsent = last.kind == .discard
    if isAbsent, let outcome = drop(key, through: through, chunk: chunk, &store, &reader) { return outcome }
    var pageState = PageState.absent
    guard reader.applyEntries(&pageState, state, &store) else { return skipToDiscard(key, &store, reader) }
    guard !reader.isLacking else { return .done }
    guard stageVersion(key.group, id, last.lsn, isAbsent: isAbsent, [], &store, reader) else { return .jobFull }
    store.pages.stageAheadDrop(key, .zero...last.lsn)
    return .done
  }

  /// Stages a tombstone for a page whose records could not be applied, or fails unless a discard supersedes them.
  ///
  /// The tombstone has the discard's LSN, so that earlier read points are refused, also by a peer that copies the page.
  private mutating func skipToDiscard(_ key: PageStore.Key, _ store: inout NodeStore, _ reader: PageReader)
    -> CoalescingOutcome
  {
    guard let lsn = reader.supersedingDiscard else { return .failed }
    guard stageVersion(key.group, key.page, lsn, isAbsent: true, [], &store, reader) else { return .jobFull }
    store.pages.stageAheadDrop(key, .zero...lsn)
    return .done
  }

  /// Stages the removal of a discarded page, or returns nil if the page needs a tombstone instead.
  ///
  /// A tombstone is needed while chunks other than `chunk` have records of the page up to `through`. Without the
  /// tombstone, applying those records would make the page reappear.
  private mutating func drop(
    _ key: PageStore.Key, through: LSN, chunk: UInt64, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> CoalescingOutcome? {
    let (group, id) = (key.group, key.page)
    do throws(StorageBackendError) {
      let others = try store.log.hasRecords(
        of: group, page: id, after: .zero, through: through, excluding: chunk, from: &reader.reads.fetched)
      if others { return nil }
    } catch { return .failed }
    guard !reader.isLacking else { return .journalOnly }
    if !discarding.contains(group) { discarding.append(group) }
    // Stop fetching a replacement from a peer, if the page was found damaged. A discarded page needs no replacement,
    // and a late reply from the peer would make the page reappear.
    reader.damages.repaired {
      ($0.kind == .page || $0.backupRequest != 0) && $0.group == group && $0.page == id && !$0.isStaged
    }
    guard store.stageDrop(group, id) else { return .jobFull }
    store.pages.stageAheadDrop(key, .zero...through)
    return .journalOnly
  }

  /// Reads the version from which coalescing starts into `reader.page`, or returns nil if it cannot be read.
  ///
  /// It prefers a version ahead of read points (`AheadVersionWriter`) at or below `through`. If read points are pinned,
  /// it starts from the ordinary version instead, because a pin may need the page at an LSN between the two versions.
  private func readBaseVersion(
    _ i: Int, _ id: PageID, through: LSN, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> (page: StoredPage, isAhead: Bool)? {
    let group = state.segments[i].group
    let newest = store.pages.version(group, id) ?? .zero
    if state.retention.pins.isEmpty,
      let ahead = reader.readVersionAhead(i, id, after: newest, atOrBelow: through, state, &store)
    {
      return (ahead, true)
    }
    do throws(StoreReadError) {
      let base = try reader.readVersion(group, id, atOrBelow: .max, store)
      return (base ?? StoredPage(lsn: .zero, isAbsent: true), false)
    } catch {
      if case .damaged = error { reader.damages.foundDamage(page: id, lsn: newest, group: group, store) }
      return nil
    }
  }

  private mutating func stageVersion(
    _ group: ProtectionGroupID, _ id: PageID, _ lsn: LSN, isAbsent: Bool, _ pins: [LSN], _ store: inout NodeStore,
    _ reader: PageReader
  ) -> Bool {
    let isStaged = reader.page.withUnsafeBytes {
      store.stagePage(group, id, lsn: lsn, image: isAbsent ? nil : $0, pins: pins)
    }
    if isStaged { pagesCoalesced += 1 }
    return isStaged
  }
}
