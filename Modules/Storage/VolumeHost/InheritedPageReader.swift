import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// Reads the pages of a cloned, restored or backtracked volume, which inherits some pages from a backup (see
/// `Inheritance`).
///
/// A page of the volume, the *inheritance header*, names the backup. The volume *owns* each page that it has changed
/// since that header was written, and records that with an ownership bit. The inheritance ends when all other pages
/// have been copied.
package final class InheritedPageReader: Sendable {
  package let inheritance: Inheritance
  package let pages: any InheritedPages
  /// The LSN of the inheritance header, which is reported as the page LSN of every inherited page.
  private let since: LSN
  /// The LSN from which nothing is inherited any more, or `Int64.max` until that LSN is known.
  ///
  /// It is signed because `Atomic.min` of Swift 6.3 compares unsigned numbers as signed ones.
  private let endedAt = Atomic<Int64>(.max)
  /// The lock that serializes commits, so that the ownership bits that a commit has read cannot change before that
  /// commit is issued.
  let commitLock = Guarded(())

  init(_ inheritance: Inheritance, pages: any InheritedPages, since: LSN) {
    (self.inheritance, self.pages, self.since) = (inheritance, pages, since)
  }
  /// Reads a volume's inheritance header and opens its source backup, or returns nil if nothing is inherited.
  static func find(on access: VolumeAccess, _ read: Inheritance.RawRead) throws(VolumeError) -> InheritedPageReader? {
    let (page, lsn) = try Inheritance.whole(Inheritance.headerPage, size: access.limits.pageSize, read)
    guard let inheritance = try Inheritance(header: page) else { return nil }
    guard let open = access.openInherited else {
      throw VolumeError(
        .invalidArgument, operation: "open", detail: "the volume still depends on pages in its source backup",
        advice: "start it as a cluster; it can be opened as a standalone volume after all pages have been copied")
    }
    return InheritedPageReader(inheritance, pages: try open(inheritance.origin), since: lsn)
  }

  /// Whether pages may be inherited at a read point, or in the latest state if `readPoint` is nil.
  func isActive(at readPoint: LSN? = nil) -> Bool {
    let end = endedAt.load(ordering: .acquiring)
    return inheritance.isActive(at: readPoint, end: end == .max ? nil : LSN(UInt64(end)))
  }
  func end(at lsn: LSN) { endedAt.min(Int64(clamping: lsn.value), ordering: .releasing) }

  /// Reads a page from the volume if the volume owns it, and otherwise from the backup.
  func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer, _ read: Inheritance.RawRead) throws(VolumeError)
    -> LSN
  {
    switch try inheritance.source(of: page, since: since, scratch: buffer, read) {
    case .inherited: break
    case .own: return try read(page, buffer)
    case .ended(let lsn):
      end(at: lsn)
      return try read(page, buffer)
    }
    if pages.isOnNodes(page) {
      let lsn = try read(page, buffer)
      return lsn == .zero ? lsn : max(lsn, since)
    }
    guard let bytes = try pages.page(page) else {
      buffer.initializeMemory(as: UInt8.self, repeating: 0)
      return .zero
    }
    buffer.copyBytes(from: bytes)
    return since
  }
  /// Returns `transaction` with the writes that make the volume own its pages, or nil if it owns them already.
  func owning(_ transaction: borrowing MiniTransaction, _ read: @escaping Inheritance.RawRead) throws(VolumeError)
    -> MiniTransaction?
  {
    try inheritance.owning(transaction, read) { page throws(VolumeError) in
      guard pages.isOnNodes(page) else { return try pages.page(page) }
      let stored = try Inheritance.whole(page, size: inheritance.pageSize, read)
      return stored.lsn == .zero ? nil : stored.bytes
    }
  }
  /// Reads a page for an async caller, on a separate thread because a read from the backup blocks.
  func image(
    _ page: PageID, _ read: @escaping @Sendable (PageID, UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN
  ) async throws(VolumeError) -> PageImage {
    try await onThread(throwing: { [self] () throws(VolumeError) in
      let (bytes, lsn) = try Inheritance.whole(page, size: inheritance.pageSize) { page, buffer throws(VolumeError) in
        try self.read(page, into: buffer, read)
      }
      return PageImage(lsn: lsn, bytes: bytes)
    })
  }
  /// Returns the first range of pages from `index` on that may hold data, whether inherited or on the storage nodes.
  ///
  /// `own` is the first such range on the storage nodes.
  func pagesInUse(of object: ObjectID, from index: UInt64, own: Range<UInt64>?) throws(VolumeError) -> Range<UInt64>? {
    guard own?.lowerBound != index, let inherited = try pages.pagesInUse(of: object, from: index) else { return own }
    return own.map { $0.lowerBound <= inherited.lowerBound ? $0 : inherited } ?? inherited
  }
}

/// Holds a driver's optional `InheritedPageReader`.
///
/// On a volume that has no such reader, a lookup costs one atomic load and takes no lock.
final class InheritedReaderSlot: Sendable {
  private let isSet = Atomic(false)
  private let base = Guarded<InheritedPageReader?>(nil)

  /// Sets the reader, which must happen before any concurrent read or write.
  func set(_ new: InheritedPageReader?) {
    base.withLock { $0 = new }
    isSet.store(new != nil, ordering: .releasing)
  }
  /// The reader even if the inheritance has ended, because older read points still see inherited pages.
  var any: InheritedPageReader? { isSet.load(ordering: .acquiring) ? base.withLock { $0 } : nil }
  /// Returns the reader if pages may be inherited at a read point, or in the latest state if `readPoint` is nil.
  func active(at readPoint: LSN? = nil) -> InheritedPageReader? {
    any.flatMap { $0.isActive(at: readPoint) ? $0 : nil }
  }
}
