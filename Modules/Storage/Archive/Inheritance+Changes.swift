import BorealisCore
import BorealisVolume

// Builds the mini-transactions of a volume that inherits pages from a backup. The caller must commit each result before
// any other mini-transaction, because the result depends on which pages the volume currently owns. A page is owned once
// the volume has changed it, and is then read from the storage nodes. Each object has an ownership bitmap with one bit
// per page. A background copy writes the other pages to the nodes, and stores its position in a cursor page.
//
// The cursor page and each bitmap page begin with the `generation`, a number that identifies the clone, restore or
// backtrack. A page with another number counts as empty. In an object's first bitmap page, a nonzero byte at offset 8
// marks all pages of the object as owned.
//
// Invariant I21: a read returns either the volume's own version of a page or the inherited one. A page that was
// discarded (freed) never shows its inherited contents again, and the background copy never overwrites a later write.
extension Inheritance {
  /// Returns `transaction` with added writes that mark its pages as owned, or nil if all are already owned.
  ///
  /// - Parameter inherited: Returns an inherited page, or nil if the page is absent.
  package func owning(
    _ transaction: borrowing MiniTransaction, _ read: RawRead, inherited: (PageID) throws(VolumeError) -> [UInt8]?
  ) throws(VolumeError) -> MiniTransaction? {
    var maps = ChangedMaps(self)
    var whole = MiniTransaction(pageSize: pageSize)
    try transaction.forEach { page, _, bytes throws(VolumeError) in
      if plantedBug == .discardFallsThrough, bytes == nil { return }
      guard try maps.own(page, read), let bytes, plantedBug != .deltaOnInheritedPage else { return }
      // The nodes may have a version of the page that reads have ignored so far, for example from before a backtrack. A
      // write that leaves that version unchanged might produce no log record, although it changes what reads return.
      // Discarding the page first ensures that it gets a record and a new LSN.
      whole.discard(page)
      if bytes.count < pageSize, let image = try inherited(page) { whole.write(page, at: 0, image) }
    }
    guard maps.write(into: &whole) else { return nil }
    transaction.forEach { page, offset, bytes in
      if let bytes { whole.write(page, at: offset, bytes) } else { whole.discard(page) }
    }
    return whole
  }
  /// Marks all pages of an object as owned, so that pages that are absent on the nodes are no longer inherited.
  package func ownAll(of object: ObjectID, into transaction: inout MiniTransaction, _ read: RawRead) throws(VolumeError)
  {
    var maps = ChangedMaps(self)
    try maps.ownAll(of: object, read)
    _ = maps.write(into: &transaction)
  }

  /// Returns the page at which the background copy resumes.
  package func cursor(_ read: RawRead) throws(VolumeError) -> PageID {
    try Self.whole(Self.cursorPage, size: pageSize, read).bytes.withUnsafeBytes { raw in
      let n = (0..<3).map { UInt64(littleEndian: raw.loadUnaligned(fromByteOffset: 8 * $0, as: UInt64.self)) }
      return n[0] == generation ? PageID(object: ObjectID(n[1]), index: n[2]) : PageID(object: ObjectID(1), index: 0)
    }
  }
  /// Returns whether the cursor of the background copy has been stored.
  ///
  /// A clone copies its inherited pages only at a user's request, and records that request by storing the cursor.
  package func hasCursor(_ read: RawRead) throws(VolumeError) -> Bool {
    try Self.whole(Self.cursorPage, size: pageSize, read).bytes.withUnsafeBytes {
      UInt64(littleEndian: $0.loadUnaligned(as: UInt64.self)) == generation
    }
  }
  /// Writes inherited pages to the nodes, except those that the volume has changed, and advances the cursor to `next`.
  ///
  /// Nil bytes denote an absent page. No ownership bit is set, so the copies are not read until the inheritance ends.
  package func copy(
    _ pages: [(page: PageID, bytes: [UInt8]?)], resumingAt next: PageID, into transaction: inout MiniTransaction,
    _ read: RawRead
  ) throws(VolumeError) {
    var maps = ChangedMaps(self)
    transaction.reserve(pages: pages.count + 1)
    // A restore of lost commits applies these records to the inherited pages, and not to the nodes' hidden versions.
    transaction.allowsCopyDeltas = false
    for (page, bytes) in pages where try !maps.isOwn(page, read) || plantedBug == .hydrateOverNewer {
      if let bytes {
        transaction.write(page, at: 0, bytes)
      } else if plantedBug != .ghostShows {
        transaction.discard(page)
      }
    }
    var cursor: [UInt8] = []
    for number in [generation, next.object.value, next.index] { cursor.appendInteger(number) }
    transaction.write(Self.cursorPage, at: 0, cursor)
  }
  /// Ends the inheritance, after the background copy has made the nodes' version of every inherited page equal to the
  /// backup's.
  package func end(into transaction: inout MiniTransaction) {
    transaction.write(Self.headerPage, at: 0, [UInt8](repeating: 0, count: pageSize))
  }
}

/// The pages of ownership bitmaps that one mini-transaction reads and changes.
private struct ChangedMaps {
  private let inheritance: Inheritance
  private var maps: [PageID: [UInt8]] = [:]
  private var changed: Set<PageID> = []

  init(_ inheritance: Inheritance) { self.inheritance = inheritance }

  private mutating func load(_ map: PageID, _ read: Inheritance.RawRead) throws(VolumeError) {
    guard maps[map] == nil else { return }
    var bytes = try Inheritance.whole(map, size: inheritance.pageSize, read).bytes
    if !bytes.withUnsafeBytes(inheritance.isCurrent) {
      bytes = [UInt8](repeating: 0, count: inheritance.pageSize)
      bytes.storeInteger(inheritance.generation, at: 0)
    }
    maps[map] = bytes
  }
  mutating func isOwn(_ page: PageID, _ read: Inheritance.RawRead) throws(VolumeError) -> Bool {
    guard page.object < Inheritance.firstReserved else { return true }
    let ((map, byte, mask), first) = (inheritance.bit(of: page), Inheritance.map(of: page.object, 0))
    try load(first, read)
    try load(map, read)
    return maps[first]?[8] != 0 || (maps[map]?[byte] ?? 0) & mask != 0
  }
  /// Sets a page's bit, and returns whether the page was inherited until now.
  mutating func own(_ page: PageID, _ read: Inheritance.RawRead) throws(VolumeError) -> Bool {
    guard try !isOwn(page, read) else { return false }
    let (map, byte, mask) = inheritance.bit(of: page)
    maps[map]?[byte] |= mask
    changed.insert(map)
    return true
  }
  mutating func ownAll(of object: ObjectID, _ read: Inheritance.RawRead) throws(VolumeError) {
    let first = Inheritance.map(of: object, 0)
    try load(first, read)
    maps[first]?[8] = 1
    changed.insert(first)
  }
  /// Adds the changed bitmap pages to a mini-transaction, and returns whether there were any.
  func write(into transaction: inout MiniTransaction) -> Bool {
    for map in changed.sorted() { transaction.write(map, at: 0, maps[map] ?? []) }
    return !changed.isEmpty
  }
}
