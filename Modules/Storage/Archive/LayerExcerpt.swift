import BorealisCore

/// Consecutive entries of a layer, whose changes one range read returns.
package struct LayerExcerpt: Sendable {
  /// The byte range in the backup object.
  package let stored: Range<Int>
  private let index: LayerIndex
  private let places: Range<Int>
  private let frames: [LayerFrame]

  /// Selects the entries of a range of pages, or returns nil if the layer has none.
  package init?(_ index: LayerIndex, pages: ClosedRange<PageID>) {
    self.index = index
    places = index.place(of: pages.lowerBound)..<partitionPoint(index.count) { index[$0].page > pages.upperBound }
    guard let first = places.first, let last = places.last else { return nil }
    let contents: Range<Int> = index[first].range.lowerBound..<index[last].range.upperBound
    frames = index.frames.filter { $0.contents.overlaps(contents) }
    stored = (frames.first?.stored ?? contents).lowerBound..<(frames.last?.stored ?? contents).upperBound
  }

  /// Verifies and decodes the bytes of `stored`, and returns the changes of each page, the oldest first.
  package func changes(in bytes: [UInt8]) throws(DecodeError) -> [(page: PageID, changes: [PageChange])] {
    guard bytes.count == stored.count else { throw DecodeError(.truncated, "layer.changes") }
    var contents: [UInt8] = frames.isEmpty ? bytes : []
    for frame in frames {
      contents += try frame.decompress(
        bytes[(frame.stored.lowerBound - stored.lowerBound)...].prefix(frame.stored.count))
    }
    let start: Int = (frames.first?.contents ?? stored).lowerBound
    return try places.map { place throws(DecodeError) in
      let entry: LayerIndex.Entry = index[place]
      return (
        entry.page, try entry.changes(in: contents[(entry.range.lowerBound - start)...].prefix(entry.range.count))
      )
    }
  }
}
