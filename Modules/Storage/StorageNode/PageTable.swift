import BorealisCore

/// The in-memory index from page versions to slots, which takes 32 bytes per slot and 5 to 6 bytes per page.
///
/// A *space* holds the pages of one object in one group. The versions of a page form a list from the newest to the
/// oldest, which nearly always has one element. Except for the replay of the journal at startup and `checkInvariants`,
/// no operation visits all slots or pages, because the node's lock is held meanwhile.
struct PageTable: Sendable {
  /// The highest slot number, which allows 2 TiB of 1 KiB pages; a journal with a higher one is malformed.
  static let slotMax: UInt32 = 1 << 31

  private struct Slot: Sendable {
    var lsn = LSN.zero
    /// The page's index in its object.
    var index: UInt64 = 0
    /// The index of the page's space in `spaces`; a slot without a version has the marker `free` or `taken` instead.
    var space: UInt32 = PageTable.free
    /// The slot of the next older version.
    var older: UInt32 = PageTable.none
    /// The `RecordPlace.packed` of a version in the log file, or 0 if the version is in this slot of the page file.
    var record: UInt64 = 0
  }
  /// An array of slots in fixed-size blocks, which avoids the copying and unused capacity of an array that doubles.
  private struct SlotList: Sendable {
    private static let bits = 12
    private var pieces: [[Slot]] = []
    private(set) var count = 0

    var last: Slot? { count == 0 ? nil : self[count - 1] }
    subscript(_ i: Int) -> Slot {
      get { pieces[i >> Self.bits][i & (1 << Self.bits - 1)] }
      _modify { yield &pieces[i >> Self.bits][i & (1 << Self.bits - 1)] }
    }
    mutating func append(_ slot: Slot) {
      if count & (1 << Self.bits - 1) == 0 {
        var piece: [Slot] = []
        piece.reserveCapacity(1 << Self.bits)
        pieces.append(piece)
      }
      pieces[pieces.count - 1].append(slot)
      count += 1
    }
    mutating func removeLast() {
      pieces[pieces.count - 1].removeLast()
      if pieces[pieces.count - 1].isEmpty { pieces.removeLast() }
      count -= 1
    }
  }
  private struct SpaceKey: Hashable, Sendable {
    var group: ProtectionGroupID
    var object: ObjectID
  }
  /// The pages of one object in one group.
  private struct Space: Sendable {
    let key: SpaceKey
    /// The position of its group in `totals`.
    let total: Int
    var slots = 0
    var heads = PageHeads()
  }
  private struct GroupTotal: Sendable {
    var group: ProtectionGroupID
    var pages = 0
    var slots = 0
    /// The objects that have slots, in ascending order, with their numbers in `spaces`.
    var objects: [(object: ObjectID, space: UInt32)] = []

    /// The position of the first object that is not below `object`.
    func position(of object: ObjectID) -> Int {
      var (low, high) = (0, objects.count)
      while low < high {
        let middle = (low + high) / 2
        if objects[middle].object < object { low = middle + 1 } else { high = middle }
      }
      return low
    }
  }

  static let none = UInt32.max
  private static let free = UInt32.max
  /// Marks a slot that is allocated but holds no installed version.
  private static let taken = UInt32.max - 1
  /// The most slots that one call of `installed`, `trim` or `takeFreeRuns` visits, which takes a few milliseconds.
  let slotsPerStep: Int

  private var slots = SlotList()
  /// The spaces by number.
  ///
  /// The entries of empty spaces are reused, because the array would otherwise grow with every database file that is
  /// ever created.
  private var spaces: [Space] = []
  private var freeSpaces: [UInt32] = []
  /// The number of each space.
  ///
  /// The dictionary is never iterated, because its random order would make simulation runs irreproducible.
  private var spaceNumbers: [SpaceKey: UInt32] = [:]
  private var totals: [GroupTotal] = []
  /// The position of each group in `totals`; like `spaceNumbers`, it is never iterated.
  private var totalPlaces: [ProtectionGroupID: Int] = [:]
  /// The free slots that may still take disk space in the page file.
  ///
  /// `takeFreeRuns` and `trim` search for such slots, so that the node can *release* their disk space to the file
  /// system.
  private var freeSlots = SlotSet()
  /// The free slots that take no disk space in the page file.
  ///
  /// A version that is stored in the log file needs only an entry in this table, so it gets one of these slots.
  private var hollowSlots = SlotSet()
  private(set) var pageCount = 0
  /// The number of slots that hold versions ahead of read points (see `PageStore+Ahead`), over all groups.
  private(set) var aheadSlots = 0
  /// The number of slots that were added to `freeSlots` since the last search for disk space to release began.
  private(set) var freedSlots = 0
  /// The slot at which the search for disk space to release continues, or 0 if no search is in progress.
  private var releaseCursor = 0
  /// Whether the last `trim` has stopped after `slotsPerStep` slots, so that more free slots may remain at the end.
  private var isTrimming = false
  /// Whether a search for disk space to release is in progress.
  var isReleasing: Bool { releaseCursor > 0 || isTrimming }

  init(slotsPerStep: Int = StorageNodeLimits().slotsPerStep) { self.slotsPerStep = slotsPerStep }

  var slotCount: Int { slots.count }
  /// The approximate memory that the table takes.
  var memoryBytes: Int { slots.count * MemoryLayout<Slot>.stride + pageCount * 6 + spaces.count * 256 }

  // MARK: Lookups

  /// Returns the slot of the page's newest version.
  func head(_ group: ProtectionGroupID, _ page: PageID) -> UInt32? {
    spaceNumbers[SpaceKey(group: group, object: page.object)].flatMap { spaces[Int($0)].heads.slot(of: page.index) }
  }
  func lsn(_ slot: UInt32) -> LSN { slots[Int(slot)].lsn }
  /// Returns the location of a slot's version in the log file, or nil if it is in the page file.
  func record(_ slot: UInt32) -> RecordPlace? { RecordPlace(packed: slots[Int(slot)].record) }
  /// Returns the slot of the next older version.
  func older(_ slot: UInt32) -> UInt32? {
    let next = slots[Int(slot)].older
    return next == Self.none ? nil : next
  }
  /// Returns the version that is installed in a slot, if any.
  func contents(_ slot: UInt32) -> InstalledPage? {
    guard Int(slot) < slots.count else { return nil }
    let entry = slots[Int(slot)]
    guard entry.space < Self.taken else { return nil }
    let space = spaces[Int(entry.space)].key
    return InstalledPage(
      group: space.group, page: PageID(object: space.object, index: entry.index), lsn: entry.lsn, slot: slot,
      record: RecordPlace(packed: entry.record))
  }
  /// Returns at most `limit` installed versions starting at `slot`, and the slot at which to continue.
  func installed(from slot: Int, limit: Int) -> ([InstalledPage], Int) {
    var pages: [InstalledPage] = []
    var at = slot
    while at < min(slots.count, slot + slotsPerStep), pages.count < limit {
      if let page = contents(UInt32(at)) { pages.append(page) }
      at += 1
    }
    return (pages, at)
  }
  /// Appends at most `limit` pages of a group above `cursor`, in ascending order.
  func pages(of group: ProtectionGroupID, after cursor: PageID?, limit: Int, into pages: inout [PageID]) {
    guard limit > 0, let place = totalPlaces[group] else { return }
    var left = limit
    for (object, space) in totals[place].objects[(cursor.map { totals[place].position(of: $0.object) } ?? 0)...] {
      let after = cursor?.object == object ? cursor?.index : nil
      let hasEnded = spaces[Int(space)].heads.forEach(from: after ?? 0) { index in
        guard index != after else { return true }
        pages.append(PageID(object: object, index: index))
        left -= 1
        return left > 0
      }
      guard hasEnded else { return }
    }
  }
  /// Groups with at least one slot.
  var groups: [ProtectionGroupID] { totals.filter { $0.slots > 0 }.map(\.group) }
  /// Number of pages and of slots of a group.
  func total(of group: ProtectionGroupID) -> (pages: Int, slots: Int) {
    totalPlaces[group].map { (totals[$0].pages, totals[$0].slots) } ?? (0, 0)
  }

  // MARK: Changes

  /// Allocates a free slot or a new one.
  ///
  /// - Parameter isHollow: Whether the version is stored in the log file, so that the slot needs no disk space.
  mutating func allocate(isHollow: Bool = false) -> UInt32 {
    if let slot = (isHollow ? nil : freeSlots.popLowest()) ?? hollowSlots.popLowest() {
      ensure(slots[slot].space == Self.free, "a page slot that is in use was on the free list")
      slots[slot] = Slot(space: Self.taken)
      return UInt32(slot)
    }
    slots.append(Slot(space: Self.taken))
    return UInt32(slots.count - 1)
  }
  /// Frees a slot that is allocated but holds no version; `isHollow` means that nothing was written to it.
  mutating func giveBack(_ slot: UInt32, isHollow: Bool = false) {
    ensure(
      slots[Int(slot)].space == Self.taken, "a page slot that is free or holds a version would be put on the free list")
    slots[Int(slot)] = Slot()
    guard !isHollow else { return hollowSlots.insert(Int(slot)) }
    freeSlots.insert(Int(slot))
    freedSlots += 1
  }

  private mutating func spaceNumber(_ key: SpaceKey) -> UInt32 {
    if let number = spaceNumbers[key] { return number }
    let place = totalPlaces[key.group] ?? totals.count
    if place == totals.count {
      totalPlaces[key.group] = place
      totals.append(GroupTotal(group: key.group))
    }
    let (number, space) = (freeSpaces.popLast() ?? UInt32(spaces.count), Space(key: key, total: place))
    if number == spaces.count { spaces.append(space) } else { spaces[Int(number)] = space }
    spaceNumbers[key] = number
    let position = totals[place].position(of: key.object)
    totals[place].objects.insert((key.object, number), at: position)
    return number
  }
  /// The highest number of spaces that have existed at once, which determines their memory use.
  var spacesMax: Int { spaces.count }
  /// Updates the counts of a space and of its group, and frees the space if it has become empty.
  private mutating func count(_ space: Int, pages: Int, slots: Int) {
    let (key, place) = (spaces[space].key, spaces[space].total)
    if key.group.isAhead { aheadSlots += slots }
    pageCount += pages
    totals[place].pages += pages
    totals[place].slots += slots
    spaces[space].slots += slots
    guard spaces[space].slots == 0 else { return }
    let position = totals[place].position(of: key.object)
    totals[place].objects.remove(at: position)
    spaceNumbers[key] = nil
    spaces[space].heads = PageHeads()
    freeSpaces.append(UInt32(space))
  }

  /// Installs a version in its slot, which must have been allocated except during replay.
  mutating func install(_ page: InstalledPage) {
    let number = Int(page.slot)
    if slots.count <= number {
      // This happens only during replay, after which `finishReplay` collects the free slots.
      while slots.count <= number { slots.append(Slot()) }
    }
    if contents(page.slot) == page { return }
    remove(page.slot)
    let space = spaceNumber(SpaceKey(group: page.group, object: page.page.object))
    slots[number] = Slot(lsn: page.lsn, index: page.page.index, space: space, record: page.record?.packed ?? 0)
    let head = spaces[Int(space)].heads.slot(of: page.page.index)
    if var at = head, slots[Int(at)].lsn > page.lsn {
      while let next = older(at), slots[Int(next)].lsn > page.lsn { at = next }
      slots[number].older = slots[Int(at)].older
      slots[Int(at)].older = page.slot
    } else {
      slots[number].older = head ?? Self.none
      spaces[Int(space)].heads.set(page.slot, for: page.page.index)
    }
    count(Int(space), pages: head == nil ? 1 : 0, slots: 1)
  }

  /// Removes a slot's version, if any; the slot stays allocated until `giveBack`.
  mutating func remove(_ slot: UInt32) {
    guard Int(slot) < slots.count else { return }
    let entry = slots[Int(slot)]
    guard entry.space < Self.taken else { return }
    let space = Int(entry.space)
    var at = spaces[space].heads.slot(of: entry.index) ?? Self.none
    let isGone = at == slot && entry.older == Self.none
    if isGone {
      spaces[space].heads.remove(entry.index)
    } else if at == slot {
      spaces[space].heads.set(entry.older, for: entry.index)
    } else {
      while slots[Int(at)].older != slot { at = slots[Int(at)].older }
      slots[Int(at)].older = entry.older
    }
    count(space, pages: isGone ? -1 : 0, slots: -1)
    slots[Int(slot)] = Slot(space: Self.taken)
  }

  /// Ends the replay of the journal by freeing every slot that holds no version.
  mutating func finishReplay() {
    while let last = slots.last, last.space >= Self.taken { slots.removeLast() }
    for i in 0..<slots.count where slots[i].space >= Self.taken {
      slots[i] = Slot()
      freeSlots.insert(i)
    }
    freedSlots = freeSlots.count
  }

  /// Removes up to `slotsPerStep` trailing free slots if there are at least `least`, and returns whether it did.
  mutating func trim(least: Int) -> Bool {
    var end = slots.count
    while end > max(0, slots.count - slotsPerStep), slots[end - 1].space == Self.free { end -= 1 }
    isTrimming = slots.count - end == slotsPerStep
    guard isTrimming || slots.count - end >= max(1, least) else { return false }
    while slots.count > end {
      slots.removeLast()
      if !freeSlots.remove(slots.count) { hollowSlots.remove(slots.count) }
    }
    return true
  }
  /// Counts all free slots as newly freed, so that they are searched again for disk space to release.
  ///
  /// Earlier searches have skipped short ranges of free slots, which become worth releasing on a nearly full disk.
  mutating func rescanFreeSlots() { freedSlots = freeSlots.count }
  /// Returns runs of at least `least` free slots of which some still take disk space, and moves them to `hollowSlots`.
  ///
  /// A run is a range of consecutive slots, whose disk space the caller must release. A run can include the slots of
  /// versions that are stored in the log file, because those slots have no data in the page file. The search stops
  /// after `limit` runs or `slotsPerStep` slots, and the next call continues from there.
  mutating func takeFreeRuns(least: Int, limit: Int) -> [Range<Int>] {
    if releaseCursor == 0 { freedSlots = 0 }
    var runs: [Range<Int>] = []
    var start = releaseCursor
    let stop = min(slots.count, start + slotsPerStep)
    while start < stop, runs.count < limit {
      var (end, takesSpace) = (start, false)
      while end < stop, slots[end].space == Self.free || slots[end].record != 0 {
        takesSpace = takesSpace || freeSlots.contains(end)
        end += 1
      }
      if takesSpace, end - start >= least {
        for i in start..<end where freeSlots.remove(i) { hollowSlots.insert(i) }
        runs.append(start..<end)
      }
      start = max(end, start + 1)
    }
    releaseCursor = start < slots.count && freeSlots.count > 0 ? start : 0
    return runs
  }

  /// Returns a description of each violated invariant.
  func checkInvariants() -> [String] {
    var wrong: [String] = []
    var (linked, heads) = (0, 0)
    for (number, space) in spaces.enumerated() {
      _ = space.heads.forEach(from: 0) { index in
        heads += 1
        var (at, above) = (space.heads.slot(of: index), LSN.max)
        while let slot = at, linked <= slots.count {
          let entry = slots[Int(slot)]
          if entry.lsn > above { wrong.append("pages: versions out of order at slot \(slot)") }
          if entry.space != number || entry.index != index { wrong.append("pages: slot \(slot) is another page's") }
          (linked, above, at) = (linked + 1, entry.lsn, older(slot))
        }
        return true
      }
    }
    var (used, free) = (0, 0)
    for i in 0..<slots.count {
      let slot = slots[i]
      if slot.space == Self.free { free += 1 } else if slot.space != Self.taken { used += 1 }
    }
    if heads != pageCount { wrong.append("pages: \(heads) heads of \(pageCount)") }
    if linked != used { wrong.append("pages: \(linked) versions linked of \(used)") }
    let listed = freeSlots.count + hollowSlots.count
    if free != listed { wrong.append("pages: \(free) free slots, \(listed) listed") }
    return wrong
  }
}
