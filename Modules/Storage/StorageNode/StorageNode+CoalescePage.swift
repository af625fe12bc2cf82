import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Coalescing of a single page (protocol §11).

extension StorageNode {
  /// The result of coalescing a page.
  enum CoalescingOutcome {
    /// Its version is staged, or needs no change.
    case done
    /// Like `done`, but only a journal entry is needed, and no page data is read or written.
    case noted
    case noRoom, failed
  }

  /// Stages the version of a page as of `through`, and the earlier versions that pinned read points need.
  ///
  /// If data has yet to be fetched, it stages nothing, and returns `done` after collecting the reads. `mayBeWhole`
  /// indicates that a record may replace the whole page, in which case the stored version need not be read.
  mutating func coalescePage(
    _ i: Int, _ id: PageID, through: LSN, chunk: UInt64, mayBeWhole: Bool
  ) -> CoalescingOutcome {
    if configuration.plantedBug == .collectIgnoringReadPoint, through > segments[i].minReadPoint { return .done }
    if mayBeWhole, let outcome = coalesceReplacedPage(i, id, through: through, chunk: chunk) { return outcome }
    let group = segments[i].group
    let pins = retention.pins
    let key = PageStore.Key(group: group, page: id)
    guard let base = readBaseVersion(i, id, through: through) else { return .failed }
    var (lsn, isAbsent) = (base.page.lsn, base.page.isAbsent)
    var isChanged = base.isAhead
    let wasRemoved = isAbsent && lsn > .zero && !isChanged
    let from = max(lsn, segments[i].gcPoint)
    entries.removeAll(keepingCapacity: true)
    if from < through {
      do throws(StorageBackendError) {
        try store.log.records(of: group, page: id, after: from, through: through, into: &entries, from: &fetched)
      } catch {
        return .failed
      }
    }
    if pins.isEmpty {
      var state = isAbsent ? PageState.absent : .present(lsn: lsn)
      guard applyEntries(&state) else { return .failed }
      if let last = entries.last { (lsn, isAbsent, isChanged) = (last.lsn, last.kind == .discard, true) }
    } else {
      for k in entries.indices {
        let entry = entries[k]
        guard isVisibleToReads(entry) else { continue }
        if isChanged, !fetched.isLacking, pins.contains(where: { lsn <= $0 && $0 < entry.lsn }) {
          guard stageVersion(group, id, lsn, isAbsent: isAbsent, pins) else { return .noRoom }
        }
        guard apply(entry) else { return .failed }
        (lsn, isAbsent, isChanged) = (entry.lsn, entry.kind == .discard, true)
      }
    }
    guard isChanged || wasRemoved, !fetched.isLacking else { return .done }
    if isAbsent, pins.isEmpty, let outcome = drop(key, through: through, chunk: chunk) { return outcome }
    guard isChanged else { return .done }
    guard stageVersion(group, id, lsn, isAbsent: isAbsent, pins) else { return .noRoom }
    store.pages.stageAheadDrop(key, .zero...lsn)
    return .done
  }

  /// Coalesces a page without reading its stored version, or returns nil unless a record replaces the whole page.
  private mutating func coalesceReplacedPage(
    _ i: Int, _ id: PageID, through: LSN, chunk: UInt64
  ) -> CoalescingOutcome? {
    let key = PageStore.Key(group: segments[i].group, page: id)
    let from = max(store.pages.version(key.group, id) ?? .zero, segments[i].gcPoint)
    // A page with versions ahead of read points may have any number of records.
    guard retention.pins.isEmpty, from < through,
      store.pages.aheadVersion(key.group, id, after: from, atOrBelow: through) == nil
    else { return nil }
    entries.removeAll(keepingCapacity: true)
    do throws(StorageBackendError) {
      try store.log.records(of: key.group, page: id, after: from, through: through, into: &entries, from: &fetched)
    } catch { return .failed }
    guard entries.allSatisfy({ isVisibleToReads($0) }), entries.contains(where: { replacesPage($0) }),
      let last = entries.last
    else { return nil }
    if let place = store.log.placeToKeep(last) {
      guard !fetched.isLacking else { return .noted }
      guard store.pages.stage(key.group, id, lsn: last.lsn, image: nil, record: place, pins: []) else { return .noRoom }
      counters.pagesCoalesced += 1
      counters.pagesKept += 1
      store.pages.stageAheadDrop(key, .zero...last.lsn)
      return .noted
    }
    if last.kind == .image, replacesPage(last), store.preparePack() {
      // The record is copied as it is, without decompressing it.
      guard readRecord(last) else { return .failed }
      guard !fetched.isLacking else { return .done }
      guard store.stagePacked(record, key.group, id, lsn: last.lsn) else { return .noRoom }
      counters.pagesCoalesced += 1
      store.pages.stageAheadDrop(key, .zero...last.lsn)
      return .done
    }
    let isAbsent = last.kind == .discard
    if isAbsent, let outcome = drop(key, through: through, chunk: chunk) { return outcome }
    var state = PageState.absent
    guard applyEntries(&state) else { return .failed }
    guard !fetched.isLacking else { return .done }
    guard stageVersion(key.group, id, last.lsn, isAbsent: isAbsent, []) else { return .noRoom }
    store.pages.stageAheadDrop(key, .zero...last.lsn)
    return .done
  }

  /// Stages the removal of a discarded page, or returns nil if a tombstone must hide its records in other chunks.
  private mutating func drop(_ key: PageStore.Key, through: LSN, chunk: UInt64) -> CoalescingOutcome? {
    let (group, id) = (key.group, key.page)
    do throws(StorageBackendError) {
      let others = try store.log.hasRecords(
        of: group, page: id, after: .zero, through: through, excluding: chunk, from: &fetched)
      if others { return nil }
    } catch { return .failed }
    guard !fetched.isLacking else { return .noted }
    if !discarding.contains(group) { discarding.append(group) }
    // The page's state is known, so it needs no repair, and a late reply from a peer would restore the dropped page.
    damages.repaired { $0.kind == .page && $0.group == group && $0.page == id && !$0.isStaged }
    guard store.stageDrop(group, id) else { return .noRoom }
    store.pages.stageAheadDrop(key, .zero...through)
    return .noted
  }

  /// Reads the version from which coalescing starts into `page`, or returns nil if it cannot be read.
  ///
  /// It prefers a version ahead of read points (`StorageNode+Ahead`) at or below `through`, unless there are pinned
  /// read points, which may need the versions in between.
  private mutating func readBaseVersion(
    _ i: Int, _ id: PageID, through: LSN
  ) -> (page: StoredPage, isAhead: Bool)? {
    let group = segments[i].group
    let newest = store.pages.version(group, id) ?? .zero
    if retention.pins.isEmpty, let ahead = readAhead(i, id, after: newest, atOrBelow: through) { return (ahead, true) }
    do throws(StoreReadError) {
      let base = try readVersion(group, id, atOrBelow: .max)
      return (base ?? StoredPage(lsn: .zero, isAbsent: true), false)
    } catch {
      if case .damaged = error { foundDamage(page: id, lsn: newest, group: group) }
      return nil
    }
  }

  private mutating func stageVersion(
    _ group: ProtectionGroupID, _ id: PageID, _ lsn: LSN, isAbsent: Bool, _ pins: [LSN]
  ) -> Bool {
    let isStaged = page.withUnsafeBytes {
      store.stagePage(group, id, lsn: lsn, image: isAbsent ? nil : $0, pins: pins)
    }
    if isStaged { counters.pagesCoalesced += 1 }
    return isStaged
  }
}
