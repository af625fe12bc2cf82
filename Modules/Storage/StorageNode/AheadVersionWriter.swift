import BorealisCore
import BorealisStorageBackend
import BorealisWire

/// Stores versions ahead of read points, which bound the cost of reading a frequently changed page.
///
/// Coalescing stops at the oldest read point (PGMRPL), so such a page can have any number of records above PGMRPL, and
/// every read of its latest state would have to apply all those records. The node therefore stores an additional
/// version for every `changesPerVersion` records of a page. A read starts from the newest version at or below its read
/// point, even after a restart, and so does coalescing once PGMRPL has advanced. The records that such a version
/// includes stay in the log until they are coalesced, and the version is then removed. A version takes far less space
/// than the records that it covers.
///
/// The log counts the changes of each page as records arrive, and queues the frequently changed (*busy*) pages. The
/// counts are kept only in memory, so after a restart the log *recounts* the records in its chunks. A version includes
/// only *settled* records, which are at or below the VDL and can no longer become void.
struct AheadVersionWriter: Sendable {
  /// The pages to check again at the next tick.
  ///
  /// These are the pages whose records are not settled yet or could not be looked up in the log, and those for which
  /// the node has just tried to stage a version.
  private var unsettledPages: [PageStore.Key] = []

  /// Whether pages are waiting to be checked for new versions.
  func hasBusyPages(_ store: borrowing NodeStore) -> Bool {
    !store.log.busyPages.isEmpty || store.log.recount.isRunning
  }
  /// Whether the node still has pages to check for missing versions, now or on a later tick.
  func hasPendingPages(_ store: borrowing NodeStore) -> Bool {
    hasBusyPages(store) || !unsettledPages.isEmpty || !store.log.recount.chunks.isEmpty
  }

  /// Queues `unsettledPages` as busy pages, so that they are checked again.
  mutating func requeueUnsettledPages(_ store: inout NodeStore) {
    guard !unsettledPages.isEmpty else { return }
    for key in unsettledPages { store.log.noteBusy(key) }
    unsettledPages.removeAll(keepingCapacity: true)
  }

  /// Returns the LSN for a page's next version, or nil if too few settled records follow the page's newest version.
  ///
  /// On return, `reader.entries` holds the records up to that LSN.
  private func versionDue(
    _ i: Int, _ id: PageID, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) throws(StorageBackendError) -> LSN? {
    let (group, newest) = (state.segments[i].group, reader.settled(i, state))
    let from = newestVersion(i, id, atOrBelow: newest, state, store, reader)
    reader.entries.removeAll(keepingCapacity: true)
    guard newest > from else { return nil }
    try store.log.records(
      of: group, page: id, after: from, through: newest, into: &reader.entries, from: &reader.reads.fetched)
    guard reader.entries.count >= state.configuration.changesPerVersion else { return nil }
    // One version covers at most four times `changesPerVersion` records. The rest are considered after this version has
    // been installed.
    reader.entries.removeLast(max(0, reader.entries.count - 4 * state.configuration.changesPerVersion))
    return reader.entries.last?.lsn
  }

  /// Stages a version of each page that has been changed often since its newest version.
  mutating func stageBusyPages(_ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader) {
    guard hasBusyPages(store) else { return }
    reader.attempt(.versionsAhead, horizon: state.settledVDL, &store) { store, reader in
      stageVersionsAhead(state, &store, &reader)
      guard store.log.recount.isRunning, store.log.busyPages.isEmpty, !reader.isLacking else { return }
      store.log.continueRecount(using: &reader.entries, from: &reader.reads.fetched)
    }
  }

  private mutating func stageVersionsAhead(
    _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) {
    var budget = 4 * state.configuration.changesPerVersion
    // These pages have more records than one version covers, and the next job continues with them. A segment that has
    // just caught up can have any number of records for a page.
    var unfinished: [PageStore.Key] = []
    // These pages wait for a read job. They are requeued in their original order, so that the call after that job
    // selects the same pages, whose data has then been fetched.
    var lacking: [PageStore.Key] = []
    while budget > 0, let key = store.log.busyPages.popLast() {
      guard let i = state.index(of: key.group), state.segments[i].kind == .full else { continue }
      let due: LSN?
      do throws(StorageBackendError) { due = try versionDue(i, key.page, state, &store, &reader) } catch {
        // The index of a log chunk has not been fetched yet (`isLacking`) or cannot be read. The page is checked again
        // later.
        if reader.isLacking { lacking.append(key) } else { unsettledPages.append(key) }
        continue
      }
      if due != nil {
        budget -= reader.entries.count
        let hasMore = reader.entries.count >= 4 * state.configuration.changesPerVersion
        let isStaged = stageVersionAhead(i, key, state, &store, &reader)
        if reader.isLacking {
          lacking.append(key)
        } else if isStaged, hasMore {
          unfinished.append(key)
        } else {
          unsettledPages.append(key)
        }
      } else if willBeDue(i, key.page, state, &store, &reader) || reader.isLacking {
        if reader.isLacking { lacking.append(key) } else { unsettledPages.append(key) }
      }
    }
    for key in unfinished + lacking.reversed() { store.log.noteBusy(key) }
  }

  /// Returns whether a page will need a version once its records are settled.
  ///
  /// `versionDue` must be called first, because this method adds the unsettled records to the settled ones that
  /// `versionDue` has left in `reader.entries`.
  private func willBeDue(
    _ i: Int, _ id: PageID, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> Bool {
    let newest = reader.settled(i, state)
    guard newest > .zero else { return true }
    do throws(StorageBackendError) {
      try store.log.records(
        of: state.segments[i].group, page: id, after: newest, through: .max, into: &reader.entries,
        from: &reader.reads.fetched)
    } catch { return true }
    return reader.entries.count >= state.configuration.changesPerVersion
  }

  /// Applies `reader.entries` to the version that precedes them, and returns whether the result was staged.
  private func stageVersionAhead(
    _ i: Int, _ key: PageStore.Key, _ state: ProtocolState, _ store: inout NodeStore, _ reader: inout PageReader
  ) -> Bool {
    let from = newestVersion(i, key.page, atOrBelow: reader.settled(i, state), state, store, reader)
    if reader.aheadVersion(i, key.page, after: .zero, atOrBelow: from, state, store) == from {
      // `reader.entries` holds only the records after `from`, so exactly that version must be read. Starting from an
      // older version would omit the changes in between.
      guard reader.readVersionAhead(i, key.page, after: LSN(from.value - 1), atOrBelow: from, state, &store) != nil
      else {
        return false
      }
    } else {
      do throws(StoreReadError) { _ = try reader.readVersion(key.group, key.page, atOrBelow: from, store) } catch {
        return false
      }
    }
    var pageState = PageState.absent
    guard let last = reader.entries.last, reader.applyEntries(&pageState, state, &store), !reader.isLacking else {
      return false
    }
    return reader.page.withUnsafeBytes {
      store.pages.stageAhead(key, lsn: last.lsn, image: pageState == .absent ? nil : $0)
    }
  }

  /// Returns the LSN of the newest version from which a read at `bound` can start, but at least the GC point.
  private func newestVersion(
    _ i: Int, _ id: PageID, atOrBelow bound: LSN, _ state: ProtocolState, _ store: borrowing NodeStore,
    _ reader: PageReader
  ) -> LSN {
    let coalesced = max(state.segments[i].gcPoint, store.pages.version(state.segments[i].group, id) ?? .zero)
    return reader.aheadVersion(i, id, after: coalesced, atOrBelow: bound, state, store) ?? coalesced
  }
}
