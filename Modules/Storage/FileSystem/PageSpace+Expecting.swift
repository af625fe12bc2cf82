import BorealisCore
import BorealisSystem
import BorealisVolumeHost

/// A page space that reads consecutive pages faster if they are announced together.
protocol ExpectingPageSpace: PageSpace {
  /// Announces that these pages of one object are about to be read; it does not wait for storage.
  func expect(_ pages: Range<PageID>)
}

extension Volume: ExpectingPageSpace {}
extension VolumeReaderHost: ExpectingPageSpace {}

extension OverlaySpace: ExpectingPageSpace {
  func expect(_ pages: Range<PageID>) {
    let (first, count): (PageID, UInt64) = (pages.lowerBound, pages.upperBound.index - pages.lowerBound.index)
    let below: (page: PageID, space: any PageSpace)? = state.withLock { state in
      state.objects[first.object]?.pages[first.index] == nil ? state.below(first).map { ($0, state.base) } : nil
    }
    guard let (page, space) = below else { return }
    (space as? any ExpectingPageSpace)?.expect(page..<PageID(object: page.object, index: page.index + count))
  }
}

extension VolumeFileSystem {
  /// Announces the pages of a short read; those of a longer one are prefetched as a sequential scan.
  func expectPages(of file: FileAttributes, at offset: UInt64, count: Int) {
    guard count > pageSize, count <= 4 * pageSize, file.object != 0, file.shadow == nil else { return }
    let (object, size): (ObjectID, UInt64) = (ObjectID(file.object), UInt64(pageSize))
    let end: PageID = PageID(object: object, index: (offset + UInt64(count) + size - 1) / size)
    (space as? any ExpectingPageSpace)?.expect(PageID(object: object, index: offset / size)..<end)
  }
}
