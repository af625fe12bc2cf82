import BorealisCore
import BorealisStorageBackend

// The storage of versions ahead of read points, which are additional page images as of an LSN that may be above PGMRPL
// (see `AheadVersionWriter`). Unlike coalesced versions, they do not replace any log records.
//
// Versions ahead of read points are stored beside the coalesced versions, under the group's ID with the highest bit
// set. Code that handles coalesced versions can therefore ignore them, and a release that does not know them drops them
// as pages of an unknown group. They are only an optimization, and any of them may be dropped at any time.

extension ProtectionGroupID {
  private static let aheadBit: UInt32 = 1 << 31
  /// The ID under which this group's versions ahead of read points are stored.
  var ahead: ProtectionGroupID { ProtectionGroupID(value | Self.aheadBit) }
  /// Whether this ID is a result of `ahead` rather than the ID of a real group.
  var isAhead: Bool { value & Self.aheadBit != 0 }
  /// The ID of the real group from which `ahead` has derived this ID.
  var ofAhead: ProtectionGroupID { ProtectionGroupID(value & ~Self.aheadBit) }
}

extension PageStore {
  /// Returns the LSN of the newest version ahead of read points in `(after, bound]`, if any.
  func aheadVersion(_ group: ProtectionGroupID, _ page: PageID, after: LSN, atOrBelow bound: LSN) -> LSN? {
    guard table.aheadSlots > 0, let slot = slot(group.ahead, page, atOrBelow: bound) else { return nil }
    let lsn = table.lsn(slot)
    return lsn > after ? lsn : nil
  }

  /// Stages an additional version ahead of read points, or returns false if that has to wait for a later job.
  ///
  /// `image` is nil if the page is absent as of `lsn`.
  mutating func stageAhead(_ key: Key, lsn: LSN, image: UnsafeRawBufferPointer?) -> Bool {
    let group = key.group.ahead
    let place = Key(group: group, page: key.page)
    guard flight == nil, stagedBytes < limits.stagedBytesMax, stagedPlaces[place] == nil else { return false }
    if version(group, key.page, atOrBelow: lsn) == lsn { return true }
    let bytes = PageSlot(group: group, page: key.page, lsn: lsn, isAbsent: image == nil).encoded(
      image ?? UnsafeRawBufferPointer(start: nil, count: 0), pageSize: pageSize, identity: identity)
    stagedPlaces[place] = staged.count
    stagedBytes += slotSize
    staged.append(
      Staged(
        installed: InstalledPage(group: group, page: key.page, lsn: lsn, slot: table.allocate()), bytes: bytes,
        freed: []))
    return true
  }

  /// Stages the removal of a page's versions ahead of read points in `range`, unless a page job is in progress.
  mutating func stageAheadDrop(_ key: Key, _ range: ClosedRange<LSN>) {
    guard table.aheadSlots > 0, flight == nil else { return }
    var at = table.head(key.group.ahead, key.page)
    while let slot = at {
      let lsn = table.lsn(slot)
      if lsn < range.lowerBound { return }
      if lsn <= range.upperBound, freeing.insert(slot).inserted { stagedFrees.append(slot) }
      at = table.older(slot)
    }
  }
}
