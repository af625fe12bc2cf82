import BorealisCore
import BorealisStorageBackend
import BorealisWire

// Versions ahead of read points.
//
// Folding stops at the oldest read point (PGMRPL), and a page that is changed all the time has any number of records
// above it. Whoever reads such a page would apply them all, each time. So one more version is kept for every
// `changesPerVersion` records of a page: a read begins at the newest one at or below its read point, also after a
// restart, and so does folding when the read point has gone. The log's records stay; the versions go with them. A
// version stands for records that take far more room than it does.

extension StorageNode {
  /// The version ahead of read points at which a read begins; nil where there is none above `after`.
  ///
  /// Not at or below gcPoint: the page may have been discarded since, and the record of that be gone.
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

  /// Whether no part of history was rewound: what is visible does not change then.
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

  /// Drops a damaged version ahead of read points, and checks whether the page needs a new one.
  mutating func replaceVersionAhead(_ key: PageStore.Key, lsn: LSN) {
    store.pages.stageAheadDrop(key, lsn...lsn)
    store.log.noteBusy(key)
  }

  /// Up to where a segment's records are settled: none of them can become void any more.
  private func settled(_ i: Int) -> LSN {
    guard segments[i].kind == .full, !segments[i].isHydrating, !segments[i].needsRebuild, showsAllOfHistory,
      isCurrent(volumeEpoch, segments[i]), configuration.plantedBug != .keepNoVersionsAhead
    else { return .zero }
    return min(settledVDL, segments[i].scl, horizon)
  }

  /// Keeps what `page` holds, which took long to make.
  mutating func keepAhead(_ i: Int, _ id: PageID, _ state: PageState, lsn: LSN) {
    guard lsn <= settled(i), !fetched.isLacking else { return }
    let key = PageStore.Key(group: segments[i].group, page: id)
    // Where a job is under way the next reader does it.
    _ = page.withUnsafeBytes { store.pages.stageAhead(key, lsn: lsn, image: state == .absent ? nil : $0) }
  }

  /// Whether pages wait to be looked at.
  var hasBusyPages: Bool { !store.log.busyPages.isEmpty || store.log.recount.isRunning }
  /// Whether the node still has pages to check for missing versions, now or on a later tick.
  package var hasPendingVersions: Bool { hasBusyPages || !unsettledPages.isEmpty || !store.log.recount.chunks.isEmpty }

  /// Starts counting the changes in sealed chunks, unless coalescing is retiring them or commits have priority.
  mutating func startRecountIfNeeded() {
    guard !store.log.recount.chunks.isEmpty, !store.log.isBeingFolded, !letsCommitsGoFirst else { return }
    store.log.recount.isRunning = true
  }

  /// Has the pages looked at again that had records which were not settled, or more than one version takes.
  mutating func lookAgainAtPages() {
    for key in unsettledPages { store.log.noteBusy(key) }
    unsettledPages.removeAll(keepingCapacity: true)
  }

  /// Where the next version of a page should be, if it has been changed often since its newest one; `entries` are the
  /// records up to there.
  private mutating func versionDue(_ i: Int, _ id: PageID) throws(StorageBackendError) -> LSN? {
    let (group, newest) = (segments[i].group, settled(i))
    let from = newestVersion(i, id, atOrBelow: newest)
    entries.removeAll(keepingCapacity: true)
    guard newest > from else { return nil }
    try store.log.records(of: group, page: id, after: from, through: newest, into: &entries, from: &fetched)
    guard entries.count >= configuration.changesPerVersion else { return nil }
    // What is left above is looked at again when this version is installed.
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
    // Pages with more records than one version takes: the next job goes on with them, as a copy that has just been
    // fetched may have any number.
    var unfinished: [PageStore.Key] = []
    // Pages that wait for a read job. They go back as they stood, so that the next run takes the same ones.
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

  /// Whether a page has enough records, of which some are not settled; after `versionDue`.
  private mutating func willBeDue(_ i: Int, _ id: PageID) -> Bool {
    let newest = settled(i)
    guard newest > .zero else { return true }
    do throws(StorageBackendError) {
      try store.log.records(
        of: segments[i].group, page: id, after: newest, through: .max, into: &entries, from: &fetched)
    } catch { return true }
    return entries.count >= configuration.changesPerVersion
  }

  /// Applies `entries` to the newest version before them, and stages what comes out; whether it did.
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

  /// The newest version of a page at or below `bound` that reads can begin at, or gcPoint.
  private func newestVersion(_ i: Int, _ id: PageID, atOrBelow bound: LSN) -> LSN {
    let folded = max(segments[i].gcPoint, store.pages.version(segments[i].group, id) ?? .zero)
    return aheadVersion(i, id, after: folded, atOrBelow: bound) ?? folded
  }
}
