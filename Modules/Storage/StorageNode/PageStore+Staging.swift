import BorealisCore
import BorealisStorageBackend

extension PageStore {
  /// Whether any version or removal is staged for the next page job.
  var hasStaged: Bool { !staged.isEmpty || !stagedFrees.isEmpty }

  /// Stages a page version, and the removal of the older versions that no pinned read point in `pins` needs.
  ///
  /// If `record` is given, the version is that record in the log file, and `image` is nil. If both are nil, the version
  /// is a tombstone.
  ///
  /// - Returns: False if the caller must retry after the current or next page job has ended.
  mutating func stage(
    _ group: ProtectionGroupID, _ page: PageID, lsn: LSN, image: UnsafeRawBufferPointer?,
    record: RecordPlace? = nil, pins: [LSN]
  ) -> Bool {
    // Nothing is staged while a page job is in progress (`flight`). Staging chooses which installed versions to free,
    // and those are not known until the job has succeeded or failed.
    guard flight == nil, stagedBytes < limits.stagedBytesMax else { return false }
    let key = Key(group: group, page: page)
    let place = stagedPlaces[key]
    if let place {
      let earlier = staged[place].installed.lsn
      if lsn < earlier { return true }
      // A staged version is replaced in place only if both it and the new version go to the page file. If either is a
      // record in the log file, the new version must wait for the next job.
      guard record == nil, staged[place].installed.record == nil else { return false }
      // A pinned read point between the two versions needs the earlier one, which must be installed first.
      for pin in pins where earlier <= pin && pin < lsn { return false }
      for slot in staged[place].freed { freeing.remove(slot) }
    }
    // Walk the installed versions from the newest, skipping those that this job already frees, to find the ones that
    // the new version supersedes.
    var newer: LSN?
    var freed: [UInt32] = []
    var above = lsn
    var at = table.head(group, page)
    while let slot = at {
      at = table.older(slot)
      if freeing.contains(slot) { continue }
      let version = table.lsn(slot)
      if version > lsn {
        newer = version
      } else if version == lsn || !Self.isPinned(version, below: above, pins) {
        freed.append(slot)
      } else {
        above = version
      }
    }
    if let newer, !Self.isPinned(lsn, below: newer, pins) {
      // A version with a higher LSN is installed, and no pin needs a version at `lsn`, so nothing is staged. Any
      // previously staged version stays.
      if let place { freeing.formUnion(staged[place].freed) }
      return true
    }
    for slot in freed { freeing.insert(slot) }
    if let place {
      staged[place].installed.lsn = lsn
      staged[place].bytes = encoded(group, page, lsn, image)
      staged[place].freed = freed
      return true
    }
    stagedPlaces[key] = staged.count
    let slot = table.allocate(isHollow: record != nil)
    staged.append(
      Staged(
        installed: InstalledPage(group: group, page: page, lsn: lsn, slot: slot, record: record),
        bytes: record == nil ? encoded(group, page, lsn, image) : [], freed: freed))
    if record == nil { stagedBytes += slotSize }
    return true
  }
  /// Stages a *placeholder*, which is a version whose LSN is known and whose contents are not.
  ///
  /// Its slot is filled with zeros, so every release treats it as a corrupt version: it is never served, and it is
  /// repaired. No read point may be pinned. Returns false as `stage` does.
  mutating func stagePlaceholder(_ group: ProtectionGroupID, _ page: PageID, lsn: LSN) -> Bool {
    let key = Key(group: group, page: page)
    guard stagedPlaces[key] == nil, stage(group, page, lsn: lsn, image: nil, pins: []) else { return false }
    if let place = stagedPlaces[key] { staged[place].bytes = [UInt8](repeating: 0, count: slotSize) }
    return true
  }
  private func encoded(_ group: ProtectionGroupID, _ page: PageID, _ lsn: LSN, _ image: UnsafeRawBufferPointer?)
    -> [UInt8]
  {
    PageSlot(group: group, page: page, lsn: lsn, isAbsent: image == nil).encoded(
      image ?? UnsafeRawBufferPointer(start: nil, count: 0), pageSize: pageSize, identity: identity)
  }
  /// Returns whether a pinned read point needs the version at `lsn`, given that the next version is at `above`.
  private static func isPinned(_ lsn: LSN, below above: LSN, _ pins: [LSN]) -> Bool {
    for pin in pins where lsn <= pin && pin < above { return true }
    return false
  }

  /// Stages the removal of every version of a page, even pinned ones; `NodeStore.stageDrop` says when that is safe.
  ///
  /// - Returns: False if the caller must retry after the current or next page job has ended.
  mutating func stageDrop(_ group: ProtectionGroupID, _ page: PageID) -> Bool {
    guard flight == nil, stagedPlaces[Key(group: group, page: page)] == nil else { return false }
    var at = table.head(group, page)
    while let slot = at {
      if freeing.insert(slot).inserted { stagedFrees.append(slot) }
      at = table.older(slot)
    }
    return true
  }

  /// Stages the removal of old versions that `pins` no longer need, checking `limit` slots from `cursor`.
  ///
  /// The cursor wraps to 0 at the end. A version ahead of read points is kept only if `gcPoints` lists its group and
  /// the version is above that GC point. Up to the GC point, coalescing has already produced ordinary versions.
  package mutating func stagePrune(
    pins: [LSN], ahead gcPoints: [(group: ProtectionGroupID, lsn: LSN)] = [], cursor: inout Int, limit: Int
  ) {
    guard flight == nil else { return }
    let end = min(table.slotCount, cursor + limit)
    while cursor < end {
      let slot = UInt32(cursor)
      cursor += 1
      if let page = table.contents(slot), page.group.isAhead {
        let isNeeded = gcPoints.contains { $0.group == page.group && $0.lsn < page.lsn }
        if !isNeeded, freeing.insert(slot).inserted { stagedFrees.append(slot) }
        continue
      }
      // A page's versions are linked from newest to oldest. Start only at the newest, so that each is visited once.
      guard let page = table.contents(slot), table.head(page.group, page.page) == slot,
        stagedPlaces[Key(group: page.group, page: page.page)] == nil
      else { continue }
      var above = page.lsn
      var at = table.older(slot)
      while let old = at {
        let version = table.lsn(old)
        if Self.isPinned(version, below: above, pins) {
          above = version
        } else if freeing.insert(old).inserted {
          stagedFrees.append(old)
        }
        at = table.older(old)
      }
    }
    if cursor >= table.slotCount { cursor = 0 }
  }

  // MARK: Jobs

  /// Returns the operations that make the staged versions durable, and the journal entries to append after them.
  mutating func beginJob() -> (operations: [StorageOperation], entries: [JournalEntry]) {
    ensure(flight == nil, "two jobs write pages at once")
    var operations = writes()
    var frees = stagedFrees
    var installs: [InstalledPage] = []
    for version in staged {
      ensure(table.contents(version.installed.slot) == nil, "a page version would overwrite an installed one")
      installs.append(version.installed)
      frees += version.freed
    }
    if !operations.isEmpty { operations.append(.sync(.pages)) }
    staged.removeAll(keepingCapacity: true)
    stagedBytes = 0
    stagedPlaces.removeAll(keepingCapacity: true)
    stagedFrees.removeAll(keepingCapacity: true)
    freeing.removeAll(keepingCapacity: true)
    flight = (installs, frees)
    var entries: [JournalEntry] = []
    // When the journal is replayed, a slot must be freed before it is reused. The freed slots are listed first, and
    // only a later job, which has its own frame, can reuse them.
    if !frees.isEmpty { entries.append(.slotsFreed(frees)) }
    if !installs.isEmpty { entries.append(.pagesInstalled(installs)) }
    return (operations, entries)
  }
  /// Returns the writes of the staged versions in file order, merging adjacent slots into one write.
  private func writes() -> [StorageOperation] {
    let order = staged.indices.filter { staged[$0].installed.record == nil }
      .sorted { staged[$0].installed.slot < staged[$1].installed.slot }
    var (operations, first): ([StorageOperation], Int) = ([], 0)
    while first < order.count {
      let slot = staged[order[first]].installed.slot
      var end = first + 1
      while end < order.count, staged[order[end]].installed.slot == slot + UInt32(end - first) { end += 1 }
      var bytes = staged[order[first]].bytes
      if end > first + 1 { bytes.reserveCapacity((end - first) * slotSize) }
      for k in order[(first + 1)..<end] { bytes += staged[k].bytes }
      operations.append(.write(.pages, at: position(slot), bytes))
      first = end
    }
    return operations
  }
  /// Updates the page table after a job, and returns the number of versions installed and freed.
  mutating func endJob(succeeded: Bool) -> Int {
    guard let (installs, frees) = flight else { return 0 }
    flight = nil
    if succeeded {
      for page in installs { if let place = page.record { kept.add(page.slot, at: place) } }
      // `table.allocate` reuses the lowest free slot first, so that the next job can write adjacent slots together.
      for slot in frees.sorted(by: >) {
        ensure(table.contents(slot) != nil, "a page version was freed twice")
        let place = table.record(slot)
        if let place { kept.remove(at: place) }
        table.remove(slot)
        table.giveBack(slot, isHollow: place != nil)
      }
      for page in installs { table.install(page) }
      return installs.count + frees.count
    }
    for page in installs { table.giveBack(page.slot, isHollow: page.record != nil) }
    return 0
  }

  // MARK: Releasing disk space

  /// Whether a search for disk space to release is in progress, or enough slots have been freed to start one.
  var wantsRelease: Bool {
    if table.isReleasing { return true }
    let bytes = table.freedSlots * slotSize
    return bytes >= limits.freedBytesMin && bytes >= table.slotCount * slotSize / 16
  }
  /// Returns the operations that truncate the file after its last used slot and release long runs of free slots.
  ///
  /// On a nearly full disk, every free slot is released, because the freed slots may be too scattered to form such
  /// runs.
  mutating func beginRelease() -> [StorageOperation] {
    let least = isDiskNearlyFull ? 1 : (limits.releasedRunBytes + slotSize - 1) / slotSize
    var operations: [StorageOperation] = []
    if table.trim(least: least) {
      operations.append(.truncate(.pages, to: UInt64(table.slotCount) * UInt64(slotSize)))
    }
    for run in table.takeFreeRuns(least: least, limit: limits.releasedRunsMax) {
      operations.append(.release(.pages, from: position(UInt32(run.lowerBound)), length: UInt64(run.count * slotSize)))
    }
    return operations
  }
}
