import BorealisCore
import BorealisStorageBackend

// Versions ahead of read points: pages as they were at some record that may not be folded yet.
//
// They stand beside the versions that folding makes, under a group number of their own: whatever deals with those need
// not know them, and a program that does not know them drops them as pages of a group that it has no segment of. They
// only save work. Any of them may go at any time.

extension ProtectionGroupID {
  private static let aheadBit: UInt32 = 1 << 31
  /// The number under which this group's versions ahead of read points are stored.
  var ahead: ProtectionGroupID { ProtectionGroupID(value | Self.aheadBit) }
  /// Whether this is such a number, and no group's.
  var isAhead: Bool { value & Self.aheadBit != 0 }
  /// The group that such a number belongs to.
  var ofAhead: ProtectionGroupID { ProtectionGroupID(value & ~Self.aheadBit) }
}

extension PageStore {
  /// LSN of the newest version ahead of read points in `(after, bound]`; nil where there is none.
  func aheadVersion(_ group: ProtectionGroupID, _ page: PageID, after: LSN, atOrBelow bound: LSN) -> LSN? {
    guard table.aheadSlots > 0, let slot = slot(group.ahead, page, atOrBelow: bound) else { return nil }
    let lsn = table.lsn(slot)
    return lsn > after ? lsn : nil
  }

  /// Stages one more version ahead of read points, and leaves those that there are; false where that must wait.
  ///
  /// - Parameter image: nil where the page is absent as of `lsn`.
  mutating func stageAhead(_ key: Key, lsn: LSN, image: UnsafeRawBufferPointer?) -> Bool {
    let group = key.group.ahead
    let place = Key(group: group, page: key.page)
    guard flight == nil, stagedBytes < Self.stagedBytesMax, stagedPlaces[place] == nil else { return false }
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

  /// Stages the release of a page's versions ahead of read points in `range`; not while a job is under way.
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
