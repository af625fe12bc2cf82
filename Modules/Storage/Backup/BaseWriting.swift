import BorealisArchive
import BorealisCore
import BorealisSystem
import BorealisVolume
import BorealisVolumeHost
import BorealisWire

/// Pages that can be gone through in order.
///
/// Its calls block.
protocol PageSource: Sendable {
  var pageSize: Int { get }
  /// The first pages from `page` on that may hold something.
  func span(from page: PageID) throws(BackupError) -> PageSpan?
  /// A whole page; nil where it is absent.
  func read(_ page: PageID) throws(BackupError) -> [UInt8]?
}

extension PastVolume: PageSource {}

/// The pages that the nodes have of a running volume, each as it is when it is read.
struct LivePages: PageSource {
  let volume: Volume
  /// Objects that are made later have all their pages in the log.
  let objects: [ObjectID]
  /// A reader with a small cache of its own, so that the writer's stays as it is; nil where only spans are wanted.
  var reader: VolumeReaderHost?

  var pageSize: Int { volume.pageSize }
  func span(from page: PageID) -> PageSpan? {
    for object in objects[firstPlace(objects.count) { objects[$0] >= page.object }...] {
      guard let range = volume.rawPagesInUse(of: object, from: object == page.object ? page.index : 0) else { continue }
      return PageSpan(first: PageID(object: object, index: range.lowerBound), count: min(256, range.count))
    }
    return nil
  }
  func read(_ page: PageID) throws(BackupError) -> [UInt8]? {
    guard let reader else { return nil }
    let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: pageSize, alignment: 16)
    defer { buffer.deallocate() }
    do { return try reader.read(page, into: buffer) == .zero ? nil : Array(buffer) } catch { throw BackupError(error) }
  }
}

extension BackupHistory {
  /// Writes an image of every page as the parts of a base; gives their list, which the caller writes last.
  func writeParts(
    of base: ArchiveBase, from source: some PageSource, compresses: Bool, progress: (UInt64) -> Void = { _ in }
  ) async throws(BackupError) -> BaseList {
    var (list, bytes, next): (BaseList, UInt64, PageID?) = (BaseList(), 0, PageID(object: ObjectID(1), index: 0))
    while let first = next {
      guard !Task.isCancelled else { throw BackupError(.cluster, "the base backup was cancelled") }
      let part = try await onThread(throwing: { () throws(BackupError) in try source.part(from: first, compresses) })
      next = part.next
      guard let last = part.last else { continue }
      try await write(base.partName(list.parts.count), part.bytes)
      // A spool has room for log, and not for the whole volume.
      try await place.forward()
      list.parts.append(BaseList.Part(last: last, size: part.bytes.count))
      bytes += UInt64(part.bytes.count)
      progress(bytes)
    }
    return list
  }
}

extension PageSource {
  /// The bytes that a base of these pages would take; it reads them all.
  func bytesOfBase(compresses: Bool) async throws(BackupError) -> UInt64 {
    var (bytes, next): (UInt64, PageID?) = (0, PageID(object: ObjectID(1), index: 0))
    while let first = next {
      guard !Task.isCancelled else { throw BackupError(.cluster, "the size estimate of the base backup was cancelled") }
      let part = try await onThread(throwing: { () throws(BackupError) in try self.part(from: first, compresses) })
      (bytes, next) = (bytes + UInt64(part.bytes.count), part.next)
    }
    return bytes
  }
  /// The pages from `first` on, until a part is full; its last page, and where the next one begins.
  fileprivate func part(from first: PageID, _ compresses: Bool) throws(BackupError) -> (
    bytes: [UInt8], last: PageID?, next: PageID?
  ) {
    var writer = LayerWriter(pageSize: pageSize, compresses: compresses)
    var (last, next, looked): (PageID?, PageID?, Int) = (nil, first, 0)
    // Whoever waits for this thread can be cancelled between two parts, also where all pages are absent.
    while let from = next, writer.size < LogArchiver.layerBytes / 2, looked < 1 << 16 {
      let span = try span(from: from)
      next = span?.end
      for page in span?.pages ?? [] {
        looked += 1
        guard let bytes = try read(page) else { continue }
        let count = bytes.lastIndex { $0 != 0 }.map { $0 + 1 } ?? 0
        bytes[..<count].withUnsafeBytes { writer.add(page, lsn: .zero, kind: .image, payload: $0) }
        last = page
      }
    }
    return (writer.finish(commits: []), last, next)
  }
}
