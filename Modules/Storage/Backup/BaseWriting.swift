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

/// The pages of an archived position up to `last`, which are merged from the backup many at a time.
final class MergedPages: PageSource {
  private typealias Batch = (pages: [PageID], images: [PageID: [UInt8]], next: PageID?)
  private static let batchBytes = 32 << 20
  private let past: PastPages
  private let last: PageID
  private let batch = Guarded<Batch?>(nil)

  init(_ past: PastPages, through last: PageID) { (self.past, self.last) = (past, last) }

  var pageSize: Int { past.pageSize }
  /// The pages must be asked for in ascending order.
  func span(from page: PageID) throws(BackupError) -> PageSpan? {
    var current = batch.withLock { $0.take() } ?? ([], [:], page)
    while current.pages.last.map({ $0 < page }) ?? true {
      guard let first = current.next else { break }
      current = ([], [:], nil)
      let (images, next) = try past.images(from: first, through: last, count: Self.batchBytes / pageSize)
      current = (images.keys.sorted(), images, next)
    }
    batch.withLock { [current] in $0 = current }
    let at = firstPlace(current.pages.count) { current.pages[$0] >= page }
    return at < current.pages.count ? PageSpan(first: current.pages[at], count: 1) : nil
  }
  func read(_ page: PageID) -> [UInt8]? { batch.withLock { $0?.images[page] } }
}

extension PageID {
  /// The pages that a base backup contains.
  static var backedUp: ClosedRange<PageID> {
    PageID(object: ObjectID(1), index: 0)...PageID(object: ObjectID(.max), index: .max)
  }
}

extension BackupHistory {
  /// Writes an image of every page of a range as further parts of a base; the caller writes the result last.
  func writeParts(
    of base: ArchiveBase, from source: some PageSource, in range: ClosedRange<PageID> = PageID.backedUp,
    after earlier: consuming BaseList = BaseList(), compresses: Bool, progress: (UInt64) -> Void = { _ in }
  ) async throws(BackupError) -> BaseList {
    var (list, bytes, next): (BaseList, UInt64, PageID?) = (earlier, 0, range.lowerBound)
    while let first = next {
      guard !Task.isCancelled else { throw BackupError(.cluster, "the base backup was cancelled") }
      let part = try await onThread(throwing: { () throws(BackupError) in
        try source.part(from: first, through: range.upperBound, compresses)
      })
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
      let part = try await onThread(throwing: { () throws(BackupError) in
        try self.part(from: first, through: PageID.backedUp.upperBound, compresses)
      })
      (bytes, next) = (bytes + UInt64(part.bytes.count), part.next)
    }
    return bytes
  }
  /// The pages from `first` on, until a part is full; its last page, and where the next one begins.
  fileprivate func part(from first: PageID, through end: PageID, _ compresses: Bool) throws(BackupError) -> (
    bytes: [UInt8], last: PageID?, next: PageID?
  ) {
    var writer = LayerWriter(pageSize: pageSize, compresses: compresses)
    var (last, next, looked): (PageID?, PageID?, Int) = (nil, first, 0)
    // Whoever waits for this thread can be cancelled between two parts, also where all pages are absent.
    while let from = next, writer.size < LogArchiver.layerBytes / 2, looked < 1 << 16 {
      let span = try span(from: from)
      next = span.flatMap { $0.end <= end ? $0.end : nil }
      for page in span?.pages ?? [] where page <= end {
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
