import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolume
import Synchronization

/// Shows a writer or a reader the pages of a volume that inherits some (`Inheritance`).
package final class InheritedPageReader: Sendable {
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

  /// Whether pages may be inherited at a read point, or at the head where that is nil.
  func isActive(at readPoint: LSN? = nil) -> Bool {
    let end = endedAt.load(ordering: .acquiring)
    return inheritance.isActive(at: readPoint, end: end == .max ? nil : LSN(UInt64(end)))
  }
  func end(at lsn: LSN) { endedAt.min(Int64(clamping: lsn.value), ordering: .releasing) }

  /// Reads a page, the volume's own or the inherited one.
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
      let (bytes, lsn) = try Inheritance.whole(page, size: inheritance.pageSize) { page, buffer throws(VolumeError) in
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
}

/// Where a host keeps its `InheritedPageReader`, so that a volume without one pays a load of a flag and no lock.
final class HeirSlot: Sendable {
  private let isSet = Atomic(false)
  private let heir = Guarded<InheritedPageReader?>(nil)

  /// Sets the heir, before anybody reads or writes.
  func set(_ new: InheritedPageReader?) {
    heir.withLock { $0 = new }
    isSet.store(new != nil, ordering: .releasing)
  }
  /// The heir, also where it has ended: older read points still show inherited pages.
  var any: InheritedPageReader? { isSet.load(ordering: .acquiring) ? heir.withLock { $0 } : nil }
  /// The heir where pages may be inherited at a read point, or at the head where that is nil.
  func active(at readPoint: LSN? = nil) -> InheritedPageReader? {
    any.flatMap { $0.isActive(at: readPoint) ? $0 : nil }
  }
}
