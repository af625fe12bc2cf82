import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// Shows a writer or a reader the pages of a volume that inherits some (`Inheritance`).
///
/// Invariant I21: a page is the volume's own or the inherited one. A discard is never undone, and copying never covers
/// a later write.
package final class Heir: Sendable {
  package let inheritance: Inheritance
  package let pages: any InheritedPages
  /// The LSN of the header, which inherited pages give as that of their last change.
  private let since: LSN
  /// The LSN from which nothing is inherited any more, once that is known.
  ///
  /// It is signed because `Atomic.min` of Swift 6.3 compares unsigned numbers as signed ones.
  private let endedAt = Atomic<Int64>(.max)
  /// Held by whoever commits, so that no bit changes between the look at it and the commit.
  let turn = Guarded(())

  init(_ inheritance: Inheritance, pages: any InheritedPages, since: LSN) {
    (self.inheritance, self.pages, self.since) = (inheritance, pages, since)
  }
  /// Reads a volume's header, and opens what it names; nil where nothing is inherited.
  static func find(on access: VolumeAccess, _ read: Inheritance.RawRead) throws(VolumeError) -> Heir? {
    let (page, lsn) = try whole(Inheritance.headerPage, size: access.limits.pageSize, read)
    guard let inheritance = try Inheritance(header: page) else { return nil }
    guard let open = access.openInherited else {
      throw VolumeError(
        .invalidArgument, operation: "open", detail: "the volume still has pages in the backup that it was made from",
        advice: "start it as a cluster; by itself it can be opened once all pages have been copied")
    }
    return Heir(inheritance, pages: try open(inheritance.origin), since: lsn)
  }
  static func whole(_ page: PageID, size: Int, _ read: Inheritance.RawRead) throws(VolumeError) -> (
    bytes: [UInt8], lsn: LSN
  ) {
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 16)
    defer { buffer.deallocate() }
    let lsn = try read(page, buffer)
    return (Array(buffer), lsn)
  }

  /// Whether pages may be inherited at a read point, or at the head where that is nil.
  func isActive(at readPoint: LSN? = nil) -> Bool {
    let end = endedAt.load(ordering: .acquiring)
    return end == .max || readPoint.map { $0.value < end } ?? false
  }
  func end(at lsn: LSN) { endedAt.min(Int64(clamping: lsn.value), ordering: .releasing) }

  /// Reads a page, the volume's own or the inherited one.
  func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer, _ read: Inheritance.RawRead) throws(VolumeError)
    -> LSN
  {
    if try inheritance.isOwn(page, scratch: buffer, read) { return try read(page, buffer) }
    // The header is read after the map: maps are no longer kept once everything is copied.
    let lsn = try read(Inheritance.headerPage, buffer)
    guard lsn == since else {
      end(at: lsn)
      return try read(page, buffer)
    }
    guard let bytes = try pages.page(page) else {
      buffer.initializeMemory(as: UInt8.self, repeating: 0)
      return .zero
    }
    buffer.copyBytes(from: bytes)
    return since
  }
  /// The same for a task: inherited pages are waited for on a thread of their own.
  func image(
    _ page: PageID, _ read: @escaping @Sendable (PageID, UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN
  ) async throws(VolumeError) -> PageImage {
    try await onThread(throwing: { [self] () throws(VolumeError) in
      let (bytes, lsn) = try Heir.whole(page, size: inheritance.pageSize) { page, buffer throws(VolumeError) in
        try self.read(page, into: buffer, read)
      }
      return PageImage(lsn: lsn, bytes: bytes)
    })
  }
  /// The first of the volume's own pages in use and the inherited ones.
  func pagesInUse(of object: ObjectID, from index: UInt64, own: Range<UInt64>?) throws(VolumeError) -> Range<UInt64>? {
    guard own?.lowerBound != index, let inherited = try pages.pagesInUse(of: object, from: index) else { return own }
    return own.map { $0.lowerBound <= inherited.lowerBound ? $0 : inherited } ?? inherited
  }

  /// The mini-transaction that also makes its pages the volume's own; nil where they all are.
  ///
  /// The caller holds `turn`.
  func owning(_ transaction: borrowing MiniTransaction, _ read: Inheritance.RawRead) throws(VolumeError)
    -> MiniTransaction?
  {
    var maps = ChangedMaps(inheritance)
    var whole = MiniTransaction(pageSize: inheritance.pageSize)
    try transaction.forEach { page, _, bytes throws(VolumeError) in
      guard try maps.own(page, read), let bytes else { return }
      // Whatever the nodes have of the page goes first. So its LSN rises also where the bytes happen to be the same.
      whole.discard(page)
      if bytes.count < inheritance.pageSize, let inherited = try pages.page(page) {
        whole.write(page, at: 0, inherited)
      }
    }
    guard maps.write(into: &whole) else { return nil }
    transaction.forEach { page, offset, bytes in
      if let bytes { whole.write(page, at: offset, bytes) } else { whole.discard(page) }
    }
    return whole
  }
}

/// The pages of maps that one mini-transaction looks at and changes.
struct ChangedMaps {
  private let inheritance: Inheritance
  private var maps: [PageID: [UInt8]] = [:]
  private var changed: Set<PageID> = []

  init(_ inheritance: Inheritance) { self.inheritance = inheritance }

  private mutating func load(_ map: PageID, _ read: Inheritance.RawRead) throws(VolumeError) {
    guard maps[map] == nil else { return }
    var bytes = try Heir.whole(map, size: inheritance.pageSize, read).bytes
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
  /// Sets a page's bit; whether the page was inherited until now.
  mutating func own(_ page: PageID, _ read: Inheritance.RawRead) throws(VolumeError) -> Bool {
    guard try !isOwn(page, read) else { return false }
    let (map, byte, mask) = inheritance.bit(of: page)
    maps[map]?[byte] |= mask
    changed.insert(map)
    return true
  }
  /// Makes all pages of an object the volume's own.
  mutating func ownAll(of object: ObjectID, _ read: Inheritance.RawRead) throws(VolumeError) {
    let first = Inheritance.map(of: object, 0)
    try load(first, read)
    maps[first]?[8] = 1
    changed.insert(first)
  }
  /// Adds the pages that have changed to a mini-transaction; whether there are any.
  func write(into transaction: inout MiniTransaction) -> Bool {
    for map in changed.sorted() { transaction.write(map, at: 0, maps[map] ?? []) }
    return !changed.isEmpty
  }
}

/// Where a host keeps its `Heir`, so that a volume without one pays a load of a flag and no lock.
final class HeirSlot: Sendable {
  private let isSet = Atomic(false)
  private let heir = Guarded<Heir?>(nil)

  /// Sets the heir, before anybody reads or writes.
  func set(_ new: Heir?) {
    heir.withLock { $0 = new }
    isSet.store(new != nil, ordering: .releasing)
  }
  /// The heir, also where it has ended: older read points still show inherited pages.
  var any: Heir? { isSet.load(ordering: .acquiring) ? heir.withLock { $0 } : nil }
  /// The heir where pages may be inherited at a read point, or at the head where that is nil.
  func active(at readPoint: LSN? = nil) -> Heir? { any.flatMap { $0.isActive(at: readPoint) ? $0 : nil } }
}
