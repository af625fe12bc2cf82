import BorealisCore
import BorealisWire

/// The in-memory copy of the catalog (object 0), which maps the extents of all objects to protection groups.
///
/// Page 0 is a header, the superblock, and the following pages hold entries of 32 bytes. The writer logs an entry in
/// the mini-transaction that first writes to the extent, and readers apply the records of object 0. When an extent is
/// discarded, its entry enters the state `dying`, and is freed once no read point can need it.
struct VolumeCatalog: Sendable {
  /// The size of an entry in bytes.
  ///
  /// Layout: object u64 | extent u64 | group u32 | state u32 (0 never used, 1 live, 2 free) | zero u64. The stored
  /// state differs from `State`: `planned` is stored as live, and `dying` as free.
  static let entrySize = 32
  private static let magic: UInt64 = 0x474F_4C54_4143_5242
  /// The supported format versions, of which version 2 adds the size of an object's first extent.
  ///
  /// In version 1, all extents have the same size. In version 2, an object begins with smaller extents, so that a small
  /// file takes little of a group's capacity.
  private static let versions: ClosedRange<UInt32> = 1...2
  /// The size of the superblock in bytes.
  ///
  /// Layout: magic u64 | version u32 | page size u32 | extent pages u64 | group pages u64 | entries u64 | (version 2)
  /// pages of the first extent u64.
  static let superblockSize = 48

  /// The state of an entry, which is `planned` from the call of `plan` until the writer logs the entry.
  enum State: UInt8, Sendable {
    case free, planned, live, dying
  }
  struct Entry: Sendable {
    var object: UInt64 = 0
    var extent: UInt64 = 0
    /// The LSN at which the entry became `live` or `dying`; for a loaded entry, that of its page's last change.
    ///
    /// The extent has been in no other group since then.
    var changedAt = LSN.zero
    var group: UInt32 = 0
    /// The offset within the extent, in pages, at and after which no page has ever been written.
    var touched: UInt32 = 0
    /// The number of the object's next entry plus 1, or 0 at the end of the list.
    var nextOfObject: UInt32 = 0
    var state = State.free
    /// Whether this writer has written to the extent since `markDying` or `forgetRecords` last cleared this flag.
    ///
    /// A secondary Region adds an extent to its own catalog when it receives a write to it. While this flag is clear,
    /// it may not have done so, and the next write must follow an LSN gap in which it can log the entry.
    var hasRecords = false
    /// The value of `currentChecksum` after the last change.
    var checksum: UInt16 = 0

    /// A parity of the fields that decide where a page is stored and whether it has data.
    fileprivate var currentChecksum: UInt16 {
      var x: UInt64 = object ^ extent ^ changedAt.value ^ UInt64(group) << 32 ^ UInt64(touched) ^ UInt64(state.rawValue)
      x ^= x >> 32
      return UInt16(truncatingIfNeeded: x ^ x >> 16)
    }
    /// Ends the process if the entry was damaged in memory; the next writer or reader loads the catalog from storage.
    fileprivate func verify() {
      guard checksum != currentChecksum else { return }
      fatalError(
        "Borealis stopped to protect its data, because the volume's catalog was damaged in memory. Test the memory of this machine."
      )
    }
    fileprivate mutating func change(_ body: (inout Entry) -> Void) {
      verify()
      body(&self)
      checksum = currentChecksum
    }
  }
  let pageSize: Int
  private(set) var layout: ExtentLayout
  private(set) var groupPages: UInt64
  private(set) var entries: [Entry] = []
  /// An open-addressing hash table from (object, extent) to the entry number plus 1, in which 0 marks an empty slot.
  private var slots = [UInt32](repeating: 0, count: 64)
  private(set) var mappedCount = 0
  /// The number of each object's first entry, plus 1.
  private var heads: [UInt64: UInt32] = [:]
  private var freeEntries: [UInt32] = []
  private var dying = Ring(filler: UInt32.max)
  /// The number of pages in the mapped extents of each group.
  private(set) var used: [Int] = []
  /// The lowest group that may have free space.
  private var allocationHint = 0

  init(pageSize: Int, extentPages: UInt64, groupPages: UInt64, firstExtentPages: UInt64 = 0) {
    self.pageSize = pageSize
    layout = ExtentLayout(pages: extentPages, firstPages: firstExtentPages)
    self.groupPages = max(layout.pages, groupPages)
  }

  // MARK: Lookup

  /// The highest valid page index, chosen so that the end of its extent cannot overflow with any extent size.
  static let lastPage = UInt64.max / 2

  /// The offset of a page within its extent.
  private func place(of page: PageID, _ entry: Int) -> UInt64 { page.index - firstPage(ofEntry: entry) }
  /// The first page of an entry's extent.
  func firstPage(ofEntry entry: Int) -> UInt64 { layout.start(of: entries[entry].extent) }
  /// The entry of the extent that holds a page.
  func entry(of page: PageID) -> Int? { find(object: page.object.value, extent: layout.extent(of: page.index)) }
  /// The group that holds a page, or nil if its extent is not mapped.
  func group(of page: PageID) -> ProtectionGroupID? {
    if page.object == .catalog { return ProtectionGroupID(0) }
    guard let entry = entry(of: page) else { return nil }
    return ProtectionGroupID(entries[entry].group)
  }
  /// Whether a page was certainly never written.
  ///
  /// This is known only for extents that this writer has mapped with `plan`, because `touched` is not stored.
  func isUntouched(_ page: PageID, entry: Int) -> Bool {
    place(of: page, entry) >= UInt64(entries[entry].touched)
  }
  mutating func touch(_ page: PageID, entry: Int) {
    let place = UInt32(truncatingIfNeeded: place(of: page, entry))
    if place >= entries[entry].touched { entries[entry].change { $0.touched = place + 1 } }
    entries[entry].hasRecords = true
  }
  mutating func forgetRecords() { for number in entries.indices { entries[number].hasRecords = false } }
  /// The objects that have extents, in ascending order.
  var objects: [ObjectID] { heads.keys.sorted().map { ObjectID($0) } }
  /// Returns the head of the list of an object's entries, which are linked by `nextOfObject`.
  func firstEntry(of object: ObjectID) -> Int? { heads[object.value].map { Int($0) - 1 } }

  /// Returns the first page range of `object`, at or after `index`, whose extent is mapped or needed by a read point.
  func pagesInUse(of object: ObjectID, from index: UInt64) -> Range<UInt64>? {
    guard object != .catalog, heads[object.value] != nil else { return nil }
    // Probe the next few extents first, because a dense object has adjacent extents and a long list of entries.
    let first = layout.extent(of: index)
    var found: UInt64?
    for extent in first..<(first + 16) where find(object: object.value, extent: extent) != nil {
      found = extent
      break
    }
    if found == nil {
      var next = firstEntry(of: object)
      while let number = next {
        let extent = entries[number].extent
        if extent >= first, extent < found ?? .max { found = extent }
        next = entries[number].nextOfObject == 0 ? nil : Int(entries[number].nextOfObject) - 1
      }
    }
    guard let found else { return nil }
    let start = layout.start(of: found)
    return max(index, start)..<(start + layout.size(of: found))
  }

  private func slot(object: UInt64, extent: UInt64) -> Int {
    var x = object &* 0x9E37_79B9_7F4A_7C15 ^ extent &* 0xC2B2_AE3D_27D4_EB4F
    x ^= x >> 29
    x = x &* 0x94D0_49BB_1331_11EB
    x ^= x >> 32
    return Int(truncatingIfNeeded: x) & (slots.count - 1)
  }
  private func find(object: UInt64, extent: UInt64) -> Int? {
    var at = slot(object: object, extent: extent)
    while slots[at] != 0 {
      let entry = Int(slots[at] - 1)
      entries[entry].verify()
      if entries[entry].object == object, entries[entry].extent == extent { return entry }
      at = (at + 1) & (slots.count - 1)
    }
    return nil
  }

  // MARK: Allocation

  /// Returns the number of pages available for extents, which excludes a reserve for the catalog in group 0.
  func capacity(of group: Int) -> Int {
    let extents = max(1, Int(groupPages / layout.pages))
    return (group == 0 ? max(1, extents - max(1, extents / 20)) : extents) * Int(layout.pages)
  }
  /// Whether at most an eighth of the last group is free, so that the next group should be created.
  func needsGrowth(groupCount: Int) -> Bool {
    guard groupCount > 0 else { return false }
    let last = groupCount - 1
    let free = capacity(of: last) - (last < used.count ? used[last] : 0)
    return free * 8 <= capacity(of: last)
  }
  /// Tentatively maps the extent of a page and returns its entry, or returns nil if no group has enough free space.
  mutating func plan(_ page: PageID, groupCount: Int) -> Int? {
    while used.count < groupCount { used.append(0) }
    while allocationHint < groupCount, used[allocationHint] >= capacity(of: allocationHint) { allocationHint += 1 }
    let extent = layout.extent(of: page.index)
    let size = Int(layout.size(of: extent))
    var group = allocationHint
    while group < groupCount, used[group] + size > capacity(of: group) { group += 1 }
    guard group < groupCount else { return nil }
    let number: Int
    if let free = freeEntries.popLast() {
      number = Int(free)
    } else {
      number = entries.count
      entries.append(Entry())
    }
    entries[number].change {
      $0 = Entry(object: page.object.value, extent: extent, group: UInt32(group), state: .planned)
    }
    link(number)
    return number
  }
  /// Undoes `plan`.
  mutating func unplan(_ number: Int) {
    precondition(entries[number].state == .planned)
    release(number)
  }
  mutating func makeLive(_ number: Int, at lsn: LSN) {
    entries[number].change { ($0.state, $0.changedAt) = (.live, lsn) }
  }
  /// Marks an entry as discarded by the record at `lsn`.
  mutating func markDying(_ number: Int, at lsn: LSN) {
    precondition(entries[number].state == .live)
    entries[number].change { ($0.state, $0.changedAt, $0.hasRecords) = (.dying, lsn, false) }
    dying.append(UInt32(number))
  }
  /// Frees the entries that were discarded at or below `readPoint`, which must be the lowest open read point.
  mutating func purge(upTo readPoint: LSN) {
    while let number = dying.first {
      let entry = entries[Int(number)]
      if entry.state == .dying {
        guard entry.changedAt <= readPoint else { return }
        release(Int(number))
      }
      dying.popFirst()
    }
  }

  private mutating func link(_ number: Int) {
    let entry = entries[number]
    let group = Int(entry.group)
    while used.count <= group { used.append(0) }
    used[group] += Int(layout.size(of: entry.extent))
    mappedCount += 1
    if mappedCount * 2 > slots.count { rehash() } else { place(number) }
    entries[number].nextOfObject = heads[entry.object] ?? 0
    heads[entry.object] = UInt32(number + 1)
  }
  private mutating func place(_ number: Int) {
    var at = slot(object: entries[number].object, extent: entries[number].extent)
    while slots[at] != 0 { at = (at + 1) & (slots.count - 1) }
    slots[at] = UInt32(number + 1)
  }
  private mutating func rehash() {
    slots = [UInt32](repeating: 0, count: slots.count * 2)
    for number in entries.indices {
      entries[number].verify()
      if entries[number].state != .free { place(number) }
    }
  }
  private mutating func release(_ number: Int) {
    let entry = entries[number]
    entry.verify()
    let mask = slots.count - 1
    var hole = slot(object: entry.object, extent: entry.extent)
    while slots[hole] != UInt32(number + 1) { hole = (hole + 1) & mask }
    var next = (hole + 1) & mask
    while slots[next] != 0 {
      let other = entries[Int(slots[next] - 1)]
      let home = slot(object: other.object, extent: other.extent)
      if (next &- home) & mask >= (next &- hole) & mask {
        slots[hole] = slots[next]
        hole = next
      }
      next = (next + 1) & mask
    }
    slots[hole] = 0
    // Unlink the entry from its object's list.
    if heads[entry.object] == UInt32(number + 1) {
      heads[entry.object] = entry.nextOfObject == 0 ? nil : entry.nextOfObject
    } else if var at = heads[entry.object] {
      while entries[Int(at - 1)].nextOfObject != UInt32(number + 1) { at = entries[Int(at - 1)].nextOfObject }
      entries[Int(at - 1)].nextOfObject = entry.nextOfObject
    }
    used[Int(entry.group)] -= Int(layout.size(of: entry.extent))
    allocationHint = min(allocationHint, Int(entry.group))
    mappedCount -= 1
    entries[number] = Entry()
    freeEntries.append(UInt32(number))
  }

  // MARK: Encoding

  var entriesPerPage: Int { pageSize / VolumeCatalog.entrySize }
  /// The catalog page of an entry.
  func page(ofEntry number: Int) -> PageID {
    PageID(object: .catalog, index: 1 + UInt64(number / entriesPerPage))
  }
  /// The byte offset of an entry within its page.
  func offset(ofEntry number: Int) -> Int { number % entriesPerPage * VolumeCatalog.entrySize }
  /// Appends the bytes of an entry.
  func encodeEntry(_ number: Int, into b: inout [UInt8]) {
    let entry = number < entries.count ? entries[number] : Entry()
    entry.verify()
    let isMapped = entry.state == .live || entry.state == .planned
    b.appendInteger(isMapped ? entry.object : 0)
    b.appendInteger(isMapped ? entry.extent : 0)
    b.appendInteger(isMapped ? entry.group : 0)
    b.appendInteger(UInt32(isMapped ? 1 : number < entries.count ? 2 : 0))
    b.appendInteger(UInt64(0))
  }
  /// Returns the current contents of a page of the catalog, which may omit trailing zeros.
  func image(ofPage index: UInt64) -> [UInt8] {
    var image: [UInt8] = []
    if index == 0 {
      encodeSuperblock(into: &image)
    } else if index <= page(ofEntry: entries.count).index {
      for number in Int(index - 1) * entriesPerPage..<Int(index) * entriesPerPage { encodeEntry(number, into: &image) }
    }
    return image
  }
  /// Appends the superblock.
  func encodeSuperblock(into b: inout [UInt8]) {
    b.appendInteger(VolumeCatalog.magic)
    b.appendInteger(layout.firstPages == 0 ? VolumeCatalog.versions.lowerBound : VolumeCatalog.versions.upperBound)
    b.appendInteger(UInt32(pageSize))
    b.appendInteger(layout.pages)
    b.appendInteger(groupPages)
    b.appendInteger(UInt64(entries.count))
    if layout.firstPages != 0 { b.appendInteger(layout.firstPages) }
  }
  /// Decodes a superblock, adopts its extent and group sizes, and returns the number of entry pages.
  mutating func load(superblock: UnsafeRawBufferPointer) throws(DecodeError) -> Int {
    var r = ByteReader(superblock, structure: "catalog.superblock")
    guard try r.u64() == VolumeCatalog.magic else { throw DecodeError(.badMagic, "catalog.superblock") }
    let version = try r.u32()
    guard VolumeCatalog.versions.contains(version) else {
      throw DecodeError(.unsupportedVersion, "catalog.superblock", offset: 8)
    }
    guard Int(try r.u32()) == pageSize else { throw DecodeError(.invalidField, "catalog.pageSize", offset: 12) }
    let (extent, group, count) = (try r.u64(), try r.u64(), try r.u64())
    let first = version > 1 ? try r.u64() : 0
    guard extent >= 1, extent <= 1 << 31, group >= extent, count <= UInt64(UInt32.max),
      version > 1 ? (1..<extent).contains(first) : first == 0
    else { throw DecodeError(.invalidField, "catalog.superblock", offset: 16) }
    layout = ExtentLayout(pages: extent, firstPages: first)
    groupPages = group
    return (Int(count) + entriesPerPage - 1) / entriesPerPage
  }
  /// Decodes and applies consecutive entries, starting with entry number `first`.
  mutating func apply(entries bytes: UnsafeRawBufferPointer, from first: Int, lsn: LSN) throws(DecodeError) {
    guard bytes.count % VolumeCatalog.entrySize == 0 else { throw DecodeError(.invalidField, "catalog.entries") }
    var r = ByteReader(bytes, structure: "catalog.entry")
    var number = first
    while r.remaining > 0 {
      let at = r.offset
      let (object, extent, group, state) = (try r.u64(), try r.u64(), try r.u32(), try r.u32())
      guard try r.u64() == 0, state <= 2, state == 1 || (object == 0 && extent == 0 && group == 0) else {
        throw DecodeError(.invalidField, "catalog.entry", offset: at)
      }
      guard state != 1 || (object != 0 && group < 1 << 24 && extent <= .max / layout.pages) else {
        throw DecodeError(.invalidField, "catalog.entry", offset: at)
      }
      if state != 0 { try apply(number, object: object, extent: extent, group: group, isLive: state == 1, lsn: lsn) }
      number += 1
    }
  }
  private mutating func apply(
    _ number: Int, object: UInt64, extent: UInt64, group: UInt32, isLive: Bool, lsn: LSN
  ) throws(DecodeError) {
    while entries.count <= number {
      freeEntries.append(UInt32(entries.count))
      entries.append(Entry())
    }
    let old = entries[number]
    if !isLive {
      if old.state == .live { markDying(number, at: lsn) }
      return
    }
    // If a discarded extent is written again before its entry is freed, the entry only becomes live again. If any field
    // differs, the writer has freed and reused the entry, so the old mapping is replaced below.
    if old.state != .free, old.object == object, old.extent == extent, old.group == group {
      return makeLive(number, at: lsn)
    }
    if old.state != .free { release(number) }
    if find(object: object, extent: extent) != nil { throw DecodeError(.invalidField, "catalog.entry") }
    if let at = freeEntries.lastIndex(of: UInt32(number)) { freeEntries.remove(at: at) }
    // Earlier writes to the extent are unknown, so every page counts as written.
    let touched = UInt32(truncatingIfNeeded: layout.size(of: extent))
    entries[number].change {
      $0 = Entry(object: object, extent: extent, changedAt: lsn, group: group, touched: touched, state: .live)
    }
    link(number)
  }
  /// Applies a log record of object 0, which keeps a reader's catalog in sync with the writer's.
  mutating func apply(_ record: RecordHeader, payload: UnsafeRawBufferPointer) throws(DecodeError) {
    if record.page.index == 0 {
      let bytes = Array(payload) + [UInt8](repeating: 0, count: max(0, VolumeCatalog.superblockSize - payload.count))
      _ = try bytes.withUnsafeBytesTyped { raw throws(DecodeError) in try load(superblock: raw) }
      return
    }
    let first = Int(record.page.index - 1) * entriesPerPage
    switch record.kind {
    case .discard: throw DecodeError(.invalidField, "catalog.record")
    case .image:
      // An image omits trailing zeros, so pad it to a whole number of entries.
      var bytes = Array(payload)
      while bytes.count % VolumeCatalog.entrySize != 0 { bytes.append(0) }
      try bytes.withUnsafeBytesTyped { raw throws(DecodeError) in try apply(entries: raw, from: first, lsn: record.lsn)
      }
    case .delta:
      try RecordPayload.validate(kind: .delta, payload: payload, pageSize: pageSize)
      var r = ByteReader(payload, structure: "catalog.record")
      while r.remaining > 0 {
        let (offset, count) = (Int(try r.u32()), Int(try r.u32()))
        guard offset % VolumeCatalog.entrySize == 0 else { throw DecodeError(.invalidField, "catalog.record") }
        try apply(entries: try r.raw(count), from: first + offset / VolumeCatalog.entrySize, lsn: record.lsn)
      }
    }
  }

  /// Returns a description of each violated invariant.
  func checkInvariants() -> [String] {
    var problems: [String] = []
    var counted = [Int](repeating: 0, count: used.count)
    var mapped = 0
    for number in entries.indices where entries[number].state != .free {
      mapped += 1
      counted[Int(entries[number].group)] += Int(layout.size(of: entries[number].extent))
      if find(object: entries[number].object, extent: entries[number].extent) != number {
        problems.append("catalog: entry \(number) cannot be found")
      }
    }
    if mapped != mappedCount || counted != used { problems.append("catalog: extents do not add up") }
    return problems
  }
}
