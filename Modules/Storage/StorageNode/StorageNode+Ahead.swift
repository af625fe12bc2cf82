import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Versions ahead of read points, which bound the cost of reading a frequently changed page.
//
// Coalescing stops at the oldest read point (PGMRPL), so such a page can have any number of records above it, and every
// read would have to apply them all. The node therefore stores an additional version for every `changesPerVersion`
// records of a page. A read starts from the newest version at or below its read point, even after a restart, and so
// does coalescing once PGMRPL has advanced. The records stay in the log, and the versions are removed with them. A
// version takes far less space than the records that it covers.

extension StorageNode {
  /// Returns the LSN of the newest usable version ahead of read points in `(after, bound]`, if any.
  ///
  /// A version at or below the GC point is unusable, because a later record that discarded the page may be gone.
  private func aheadVersion(_ i: Int, _ id: PageID, after: LSN, atOrBelow bound: LSN) -> LSN? {
    var bound = bound
    while let lsn = store.pages.aheadVersion(
      segments[i].group, id, after: max(after, segments[i].gcPoint), atOrBelow: bound), showsAllOfHistory
    {
      // A void version was stored for a recovery attempt that was superseded. The older versions are still valid.
      guard truncation.isVoid(lsn) else { return lsn }
      bound = LSN(lsn.value - 1)
    }
    return nil
  }

  /// Whether the retention settings hide no part of the log, so that the set of visible records is stable.
  private var showsAllOfHistory: Bool {
    retention.visible.count == 1 && retention.visible[0] == LSNRange(after: .zero, through: .max)
  }

  /// Puts the newest intact version ahead of read points into `page`; nil if there is none or it cannot be read now.
  mutating func readAhead(_ i: Int, _ id: PageID, after: LSN, atOrBelow bound: LSN) -> StoredPage? {
    let group = segments[i].group
    var bound = bound
    while let lsn = aheadVersion(i, id, after: after, atOrBelow: bound) {
      do throws(StoreReadError) { return try readVersion(group.ahead, id, atOrBelow: lsn) } catch {
        guard case .damaged = error else { return nil }
        damagedVersionsRead += 1
        replaceVersionAhead(PageStore.Key(group: group, page: id), lsn: lsn)
        bound = LSN(lsn.value - 1)
      }
    }
    return nil
  }

  /// Drops a corrupt version ahead of read points, and queues the page to be checked for a new one.
  mutating func replaceVersionAhead(_ key: PageStore.Key, lsn: LSN) {
    store.pages.stageAheadDrop(key, lsn...lsn)
    store.log.noteBusy(key)
  }

  /// Returns the LSN up to which a segment's records are *settled*, which means that they can no longer become void.
  private func settled(_ i: Int) -> LSN {
    guard segments[i].kind == .full, !segments[i].isHydrating, !segments[i].needsRebuild, showsAllOfHistory,
      isCurrent(volumeEpoch, segments[i]), configuration.plantedBug != .keepNoVersionsAhead
    else { return .zero }
    return min(settledVDL, segments[i].scl, horizon)
  }

  /// Stages the contents of `page` as a version, after a read had to apply many records to build it.
  mutating func keepAhead(_ i: Int, _ id: PageID, _ state: PageState, lsn: LSN) {
    guard lsn <= settled(i), !fetched.isLacking else { return }
    let key = PageStore.Key(group: segments[i].group, page: id)
    // If the version cannot be staged now, a later read tries again.
    _ = page.withUnsafeBytes { store.pages.stageAhead(key, lsn: lsn, image: state == .absent ? nil : $0) }
  }

  /// Whether pages are waiting to be checked for new versions.
  var hasBusyPages: Bool { !store.log.busyPages.isEmpty || store.log.recount.isRunning }
  /// Whether the node still has pages to check for missing versions, now or on a later tick.
  package var hasPendingVersions: Bool { hasBusyPages || !unsettledPages.isEmpty || !store.log.recount.chunks.isEmpty }

  /// Starts counting the changes in sealed chunks, unless coalescing is retiring them or commits have priority.
  mutating func startRecountIfNeeded() {
    guard !store.log.recount.chunks.isEmpty, !store.log.isBeingCoalesced, !defersCoalescing else { return }
    store.log.recount.isRunning = true
  }

  /// Requeues the pages that had unsettled records, or more records than one version covers.
  mutating func requeueUnsettledPages() {
    for key in unsettledPages { store.log.noteBusy(key) }
    unsettledPages.removeAll(keepingCapacity: true)
  }

  /// Returns the LSN for a page's next version, or nil if it has too few changes since its newest one.
  ///
  /// On return, `entries` holds the records up to that LSN.
  private mutating func versionDue(_ i: Int, _ id: PageID) throws(StorageBackendError) -> LSN? {
    let (group, newest) = (segments[i].group, settled(i))
    let from = newestVersion(i, id, atOrBelow: newest)
    entries.removeAll(keepingCapacity: true)
    guard newest > from else { return nil }
    try store.log.records(of: group, page: id, after: from, through: newest, into: &entries, from: &fetched)
    guard entries.count >= configuration.changesPerVersion else { return nil }
    // The remaining records are considered after this version has been installed.
    entries.removeLast(max(0, entries.count - 4 * configuration.changesPerVersion))
    return entries.last?.lsn
  }

  /// Stages a version of each page that has been changed often since its newest one.
  mutating func stageBusyPages() {
    guard hasBusyPages else { return }
    attempt(.versionsAhead, horizon: settledVDL) { node in
      node.stageVersionsAhead()
      guard node.store.log.recount.isRunning, node.store.log.busyPages.isEmpty, !node.fetched.isLacking else { return }
      node.store.log.continueRecount(using: &node.entries, from: &node.fetched)
    }
  }

  private mutating func stageVersionsAhead() {
    var budget = 4 * configuration.changesPerVersion
    // These pages have more records than one version covers, and the next job continues with them. A segment that has
    // just caught up can have any number of records for a page.
    var unfinished: [PageStore.Key] = []
    // These pages wait for a read job. They are requeued in their original order, so that the next run selects them.
    var lacking: [PageStore.Key] = []
    while budget > 0, let key = store.log.busyPages.popLast() {
      guard let i = index(of: key.group), segments[i].kind == .full else { continue }
      let due: LSN?
      do throws(StorageBackendError) { due = try versionDue(i, key.page) } catch {
        // An index cannot be read now. The page is checked again later.
        if fetched.isLacking { lacking.append(key) } else { unsettledPages.append(key) }
        continue
      }
      if due != nil {
        budget -= entries.count
        let hasMore = entries.count >= 4 * configuration.changesPerVersion
        let isStaged = stageVersionAhead(i, key)
        if fetched.isLacking {
          lacking.append(key)
        } else if isStaged, hasMore {
          unfinished.append(key)
        } else {
          unsettledPages.append(key)
        }
      } else if willBeDue(i, key.page) || fetched.isLacking {
        if fetched.isLacking { lacking.append(key) } else { unsettledPages.append(key) }
      }
    }
    for key in unfinished + lacking.reversed() { store.log.noteBusy(key) }
  }

  /// Returns whether a page will need a version once its records are settled; `versionDue` must be called first.
  private mutating func willBeDue(_ i: Int, _ id: PageID) -> Bool {
    let newest = settled(i)
    guard newest > .zero else { return true }
    do throws(StorageBackendError) {
      try store.log.records(
        of: segments[i].group, page: id, after: newest, through: .max, into: &entries, from: &fetched)
    } catch { return true }
    return entries.count >= configuration.changesPerVersion
  }

  /// Applies `entries` to the version that precedes them, and returns whether the result was staged.
  private mutating func stageVersionAhead(_ i: Int, _ key: PageStore.Key) -> Bool {
    let from = newestVersion(i, key.page, atOrBelow: settled(i))
    if aheadVersion(i, key.page, after: .zero, atOrBelow: from) == from {
      // `entries` follow exactly this version, so an older one cannot replace it.
      guard readAhead(i, key.page, after: LSN(from.value - 1), atOrBelow: from) != nil else { return false }
    } else {
      do throws(StoreReadError) { _ = try readVersion(key.group, key.page, atOrBelow: from) } catch { return false }
    }
    var state = PageState.absent
    guard let last = entries.last, applyEntries(&state), !fetched.isLacking else { return false }
    return page.withUnsafeBytes {
      store.pages.stageAhead(key, lsn: last.lsn, image: state == .absent ? nil : $0)
    }
  }

  /// Returns the LSN of the newest version from which a read at `bound` can start, but at least the GC point.
  private func newestVersion(_ i: Int, _ id: PageID, atOrBelow bound: LSN) -> LSN {
    let coalesced = max(segments[i].gcPoint, store.pages.version(segments[i].group, id) ?? .zero)
    return aheadVersion(i, id, after: coalesced, atOrBelow: bound) ?? coalesced
  }
}
