import BorealisCore
import BorealisVolume

/// Tracks which pages a cloned, restored or backtracked volume owns, and which it still inherits from a backup.
///
/// The state is stored in ordinary pages, so the volume protocol needs no special case for it. A header page identifies
/// the origin, which is the backup and commit from which pages are inherited. Each object has an ownership bitmap
/// (`map`) with one bit per page, which is set by the mini-transaction that first changes the page. The header page and
/// each bitmap page store a number, the *generation*. A bitmap page whose generation differs from the header's counts
/// as all zeros, so a single commit that writes a header with a new generation makes a volume inherit every page.
/// Modules/Storage/Formats-Archive.md specifies the format.
package struct Inheritance: Sendable {
  /// Reads a page from the nodes without regard to inheritance, and returns the LSN of its last change.
  package typealias RawRead = (PageID, UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN

  /// Objects from this number on are never inherited; they hold the header, the bitmaps and the archiver's state.
  package static let firstReserved = ObjectID(1 << 63)
  package static let headerPage = PageID(object: firstReserved, index: 0)
  /// The page that records the progress of copying the inherited pages to the storage nodes.
  package static let cursorPage = PageID(object: firstReserved, index: 1)
  private static let magic: UInt64 = 0x5449_5245_484E_4942
  /// The size in bytes of a bitmap page's header: the generation, and whether the whole object was discarded.
  static let mapHeaderSize = 16

  package let generation: UInt64
  /// The encoded origin of the inherited pages, which is opaque to this type.
  package let origin: [UInt8]
  package let pageSize: Int
  package var plantedBug: PlantedBug?

  package init(generation: UInt64, origin: [UInt8], pageSize: Int) {
    (self.generation, self.origin, self.pageSize) = (generation, origin, pageSize)
  }
  /// Decodes the header page, and returns nil if the volume inherits nothing.
  package init?(header page: [UInt8]) throws(VolumeError) {
    let fields: (version: UInt32, generation: UInt64, origin: [UInt8])? = page.withUnsafeBytes { raw in
      var r = ByteReader(raw, structure: "inheritance")
      guard (try? r.u64()) == Self.magic else { return nil }
      return (try? (r.u32(), r.u64(), r.array(r.count(itemSize: 1)))) ?? (0, 0, [])
    }
    guard let fields else { return nil }
    guard fields.version == 1 else {
      throw VolumeError(
        .damaged, operation: "open",
        detail: "the volume's inheritance record was written by a later version of Borealis; upgrade to open it")
    }
    self.init(generation: fields.generation, origin: fields.origin, pageSize: page.count)
  }
  package var header: [UInt8] {
    var b: [UInt8] = []
    b.appendInteger(Self.magic)
    b.appendInteger(UInt32(1))
    b.appendInteger(generation)
    b.appendInteger(UInt32(origin.count))
    return b + origin
  }

  /// Returns the location of a page's ownership bit.
  package func bit(of page: PageID) -> (map: PageID, byte: Int, mask: UInt8) {
    let (number, bit) = page.index.quotientAndRemainder(dividingBy: UInt64(pageSize - Self.mapHeaderSize) * 8)
    return (Self.map(of: page.object, number), Self.mapHeaderSize + Int(bit / 8), 1 << UInt8(bit % 8))
  }
  package static func map(of object: ObjectID, _ number: UInt64) -> PageID {
    PageID(object: ObjectID(object.value | firstReserved.value), index: number)
  }
  func isCurrent(_ map: UnsafeRawBufferPointer) -> Bool {
    UInt64(littleEndian: map.loadUnaligned(as: UInt64.self)) == generation || plantedBug == .rewindKeepsMaps
  }

  /// Whether the volume has its own version of a page.
  ///
  /// `scratch` must have the size of a page.
  package func isOwn(_ page: PageID, scratch: UnsafeMutableRawBufferPointer, _ read: RawRead) throws(VolumeError)
    -> Bool
  {
    guard page.object < Self.firstReserved else { return true }
    let (map, byte, mask) = bit(of: page)
    _ = try read(map, scratch)
    if isCurrent(UnsafeRawBufferPointer(scratch)), scratch[byte] & mask != 0 { return true }
    // Byte 8 of an object's first bitmap page is set if the whole object was discarded, after which none of its pages
    // is inherited.
    if map.index > 0 { _ = try read(Self.map(of: page.object, 0), scratch) }
    return isCurrent(UnsafeRawBufferPointer(scratch)) && scratch[8] != 0
  }

  /// Returns the pages whose bits are set in the `new` version of a bitmap page and not in the `old` one.
  package func pagesOwned(in map: PageID, old: [UInt8], new: [UInt8]) -> [PageID] {
    guard map.object > Self.firstReserved, new.withUnsafeBytes(isCurrent) else { return [] }
    let (object, wasCurrent) = (ObjectID(map.object.value - Self.firstReserved.value), old.withUnsafeBytes(isCurrent))
    let first = map.index * UInt64(pageSize - Self.mapHeaderSize) * 8
    var pages: [PageID] = []
    for byte in Self.mapHeaderSize..<pageSize {
      var bits = new[byte] & ~(wasCurrent ? old[byte] : 0)
      while bits != 0 {
        pages.append(
          PageID(object: object, index: first + UInt64((byte - Self.mapHeaderSize) * 8 + bits.trailingZeroBitCount)))
        bits &= bits - 1
      }
    }
    return pages
  }

  /// Where a page is to be read from.
  package enum Source: Sendable {
    case own
    case inherited
    /// The inheritance ended at this LSN, so the page is read from the nodes.
    case ended(LSN)
  }
  /// Returns where to read a page from; `since` is the header page's LSN at the time when the caller decoded the
  /// header.
  package func source(of page: PageID, since: LSN, scratch: UnsafeMutableRawBufferPointer, _ read: RawRead)
    throws(VolumeError) -> Source
  {
    if try isOwn(page, scratch: scratch, read) { return .own }
    // The inheritance ends with a change of the header page when all pages have been copied, and later writes set no
    // bits. A clear bit therefore proves that the page is inherited only if the header, which is read after the bit, is
    // still unchanged.
    let lsn = try read(Self.headerPage, scratch)
    return lsn == since ? .inherited : .ended(lsn)
  }
  /// Whether pages may be inherited at a read point, or in the latest state if `readPoint` is nil.
  ///
  /// - Parameter end: The LSN at which the inheritance ended, or nil if it has not ended.
  package func isActive(at readPoint: LSN?, end: LSN?) -> Bool {
    guard let end, readPoint != nil || plantedBug != .writeAtEndOfCopyUndoesChanges else { return true }
    return plantedBug != .hydratedForOldReadPoint && readPoint.map { $0 < end } ?? false
  }
  /// Reads a page into a new array.
  package static func whole(_ page: PageID, size: Int, _ read: RawRead) throws(VolumeError) -> (
    bytes: [UInt8], lsn: LSN
  ) {
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 16)
    defer { buffer.deallocate() }
    let lsn = try read(page, buffer)
    return (Array(buffer), lsn)
  }
}
