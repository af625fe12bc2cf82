import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

/// A set of pages that can be scanned in ascending order.
///
/// Its methods block.
package protocol PageSource: Sendable {
  var pageSize: Int { get }
  /// The size before compression at which a part of a base backup ends.
  var partBytes: Int { get }
  /// Returns the first span of pages at or after `page` that may contain data.
  func span(from page: PageID) throws(BackupError) -> PageSpan?
  /// Returns a page, or nil if it is absent.
  func read(_ page: PageID) throws(BackupError) -> [UInt8]?
  /// Returns a page with the LSN of its last change, which may be zero if the pages never change.
  func version(of page: PageID) throws(BackupError) -> (bytes: [UInt8], lsn: LSN)?
}

extension PastVolume: PageSource {}

/// The pages of a running volume on its storage nodes, each in the version that is current when it is read.
struct LivePages: CurrentPages {
  let volume: Volume
  /// The objects that existed at the start of the scan.
  ///
  /// The scan may omit objects that are created later, because a restore gets all their pages from the archived log.
  let objects: [ObjectID]
  /// A reader with its own small cache, so that the scan does not evict pages from the writer's cache.
  ///
  /// It may be nil if only `span` is used.
  var reader: VolumeReaderHost?

  var pageSize: Int { volume.pageSize }
  func span(from page: PageID) -> PageSpan? {
    for object in objects[partitionPoint(objects.count) { objects[$0] >= page.object }...] {
      guard let range = volume.rawPagesInUse(of: object, from: object == page.object ? page.index : 0) else { continue }
      return PageSpan(first: PageID(object: object, index: range.lowerBound), count: min(256, range.count))
    }
    return nil
  }
  func read(_ page: PageID) throws(BackupError) -> [UInt8]? { try version(of: page)?.bytes }
  func version(of page: PageID) throws(BackupError) -> (bytes: [UInt8], lsn: LSN)? {
    guard let reader else { return nil }
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: pageSize, alignment: 16)
    defer { buffer.deallocate() }
    do {
      let lsn = try reader.read(page, into: buffer)
      return lsn == .zero ? nil : (Array(buffer), lsn)
    } catch { throw BackupError(error) }
  }
}

extension PageID {
  /// The pages that a base backup covers, which are those of all objects except the catalog (object 0).
  package static var backedUp: ClosedRange<PageID> {
    PageID(object: ObjectID(1), index: 0)...PageID(object: ObjectID(.max), index: .max)
  }
}

extension BackupHistory {
  /// Writes the pages in `range` as further parts of a base backup, and returns `earlier` with those parts added.
  ///
  /// The caller must store that part list after the last part. `progress` is called after each part, and may pause.
  package func writeParts(
    of base: ArchiveBase, from source: some PageSource, in range: ClosedRange<PageID> = PageID.backedUp,
    after earlier: consuming BaseList = BaseList(), compresses: Bool, progress: (UInt64) async -> Void = { _ in }
  ) async throws(BackupError) -> BaseList {
    var (list, bytes, next): (BaseList, UInt64, PageID?) = (earlier, 0, range.lowerBound)
    while let first = next {
      guard !Task.isCancelled else { throw BackupError(.cluster, "the base backup was cancelled") }
      let part = try await onThread(throwing: { () throws(BackupError) in
        try source.part(from: first, through: range.upperBound, begin: base.begin, compresses)
      })
      next = part.next
      guard let last = part.last else { continue }
      try await write(base.partName(list.parts.count), part.bytes)
      // Each part is forwarded from the spool to the destination immediately, because a spool is sized for the log and
      // not for the whole volume.
      try await place.forward()
      list.parts.append(BaseList.Part(last: last, size: part.bytes.count))
      bytes += UInt64(part.bytes.count)
      await progress(bytes)
    }
    return list
  }
}

extension PageSource {
  package var partBytes: Int { LogArchiver.layerBytes / 2 }
  package func version(of page: PageID) throws(BackupError) -> (bytes: [UInt8], lsn: LSN)? {
    try read(page).map { ($0, .zero) }
  }

  /// Reads all pages, and returns the size in bytes that a base backup of them would have.
  func bytesOfBase(compresses: Bool) async throws(BackupError) -> UInt64 {
    var (bytes, next): (UInt64, PageID?) = (0, PageID(object: ObjectID(1), index: 0))
    while let first = next {
      guard !Task.isCancelled else { throw BackupError(.cluster, "the size estimate of the base backup was cancelled") }
      let part = try await onThread(throwing: { () throws(BackupError) in
        try self.part(from: first, through: PageID.backedUp.upperBound, begin: .max, compresses)
      })
      (bytes, next) = (bytes + UInt64(part.bytes.count), part.next)
    }
    return bytes
  }
  /// Encodes one part from `first` on, and returns it with its last page and the page at which to continue.
  fileprivate func part(from first: PageID, through end: PageID, begin: LSN, _ compresses: Bool) throws(BackupError)
    -> (
      bytes: [UInt8], last: PageID?, next: PageID?
    )
  {
    var writer = LayerWriter(pageSize: pageSize, compresses: compresses)
    var (last, next, looked): (PageID?, PageID?, Int) = (nil, first, 0)
    // Cancellation is checked only between parts, so a part must not take long. Absent pages add nothing to its size,
    // so the number of examined pages is limited too.
    while let from = next, writer.size < partBytes, looked < 1 << 16 {
      let span = try span(from: from)
      // The pages with internal state change at every start. In a part of their own, they do not prevent the repair of
      // unchanged data.
      if let span, let last, last.object < Inheritance.firstReserved, span.first.object >= Inheritance.firstReserved {
        break
      }
      next = span.flatMap { $0.end <= end ? $0.end : nil }
      for page in span?.pages ?? [] where page <= end {
        looked += 1
        guard let (bytes, lsn) = try version(of: page) else { continue }
        writer.add(page, image: bytes, lsn: lsn > begin ? lsn : .zero)
        last = page
      }
    }
    return (writer.finish(commits: []), last, next)
  }
}
