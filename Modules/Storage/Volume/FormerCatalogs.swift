import BorealisCore

/// Catalogs that a reader had before it lost its stream and attached anew.
///
/// The catalog that it reads then is that of now: extents that the writer has given back in the meantime are not in it,
/// while read points of before can still be open, and storage still has their pages. So each of those goes on with the
/// catalog that was there when it was opened.
struct FormerCatalogs: Sendable {
  private struct Former: Sendable {
    let catalog: VolumeCatalog
    /// Up to where it was applied.
    let end: LSN
  }
  /// The oldest first.
  private var formers: [Former] = []

  /// Keeps a catalog that was complete up to `end`.
  ///
  /// Also where no read point needs it yet: until the reader has another one, read points are opened at `end`.
  mutating func keep(_ catalog: VolumeCatalog, upTo end: LSN) {
    formers.append(Former(catalog: catalog, end: end))
  }
  /// Forgets those that no read point in use needs; only once the reader has a catalog again.
  mutating func purge(_ points: borrowing ReadPoints) {
    var (at, start) = (0, LSN.zero)
    while at < formers.count {
      let end = formers[at].end.advanced(by: 1)
      if points.hasPoint(from: start, below: end) { at += 1 } else { formers.remove(at: at) }
      start = end
    }
  }
  /// The one that was there at a read point; nil: that of now was.
  func catalog(at readPoint: LSN) -> VolumeCatalog? { formers.first { readPoint <= $0.end }?.catalog }

  /// The first pages of `object` from `index` on that may hold data in one of them.
  func pagesInUse(of object: ObjectID, from index: UInt64) -> Range<UInt64>? {
    formers.compactMap { $0.catalog.pagesInUse(of: object, from: index) }.min { $0.lowerBound < $1.lowerBound }
  }
}
