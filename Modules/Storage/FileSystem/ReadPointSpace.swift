import BorealisCore
import BorealisVolume
import BorealisVolumeHost

/// A read-only page space that shows a volume at one LSN.
///
/// It stays readable for the lifetime of this object, or until later records amount to half of a storage node's log
/// capacity (`logLimit`), after which reads can fail with `.readPointTooOld`.
///
/// The storage nodes retain and serve the old versions of pages that change in the meantime. A long-lived read point
/// therefore costs disk space and cache misses.
package final class ReadPointSpace: PageSpace {
  private enum Source: Sendable {
    case volume(Volume)
    case reader(VolumeReaderHost)
  }
  /// The LSN at which the volume is shown.
  package let readPoint: LSN
  /// The page size in bytes.
  package let pageSize: Int
  private let source: Source

  /// Opens a read point at the volume's current VDL.
  package init(_ volume: Volume) {
    source = .volume(volume)
    pageSize = volume.pageSize
    readPoint = volume.openReadPoint()
  }
  /// Opens a read point at the VDL that a reader instance has applied.
  package init(_ reader: VolumeReaderHost) {
    source = .reader(reader)
    pageSize = reader.pageSize
    readPoint = reader.openReadPoint()
  }
  deinit {
    switch source {
    case .volume(let volume): volume.closeReadPoint(readPoint)
    case .reader(let reader): reader.closeReadPoint(readPoint)
    }
  }

  /// Reads a page as it was at the read point.
  ///
  /// - Throws: `.readPointTooOld` if storage no longer keeps page versions for the read point, or any error of
  ///   `Volume.read`.
  package func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) throws(VolumeError) -> LSN {
    switch source {
    case .volume(let volume): try volume.read(page, at: readPoint, into: buffer)
    case .reader(let reader): try reader.read(page, at: readPoint, into: buffer)
    }
  }
  /// Returns the first range of pages of `object`, from `index` on, that may contain data, or nil if there is none.
  ///
  /// Both the pages that are in use now and those that have been freed since the read point count.
  package func pagesInUse(of object: ObjectID, from index: UInt64) throws(VolumeError) -> Range<UInt64>? {
    switch source {
    case .volume(let volume): try volume.pagesInUse(of: object, from: index)
    case .reader(let reader): try reader.pagesInUse(of: object, from: index)
    }
  }
}

extension ReadPointSpace: ExpectingPageSpace {
  /// A reader tries the latest version of a page first, whereas a writer fetches the version at the read point.
  func expect(_ pages: Range<PageID>) { if case .reader(let reader) = source { reader.expect(pages) } }
}
