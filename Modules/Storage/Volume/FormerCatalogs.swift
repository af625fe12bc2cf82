import BorealisCore

/// The catalogs that a reader used before it lost its stream and attached again.
///
/// After attaching, the reader loads the current catalog, which lacks the extents that the writer has freed in the
/// meantime. Older read points can still be open, and storage still has the pages of those extents for them. Each read
/// point therefore keeps using the catalog that was current when it was opened.
struct FormerCatalogs: Sendable {
  private struct Former: Sendable {
    let catalog: VolumeCatalog
    /// The applied VDL at which the reader lost the stream and stopped updating this catalog.
    let end: LSN
  }
  /// The catalogs, oldest first.
  private var formers: [Former] = []

  /// Retains a catalog that is complete up to `end`.
  ///
  /// It is retained even if no read point needs it yet. The applied VDL stays at `end` until the reader has loaded a
  /// new catalog, so the read points that are opened in the meantime need this one.
  mutating func keep(_ catalog: VolumeCatalog, upTo end: LSN) {
    formers.append(Former(catalog: catalog, end: end))
  }
  /// Removes the catalogs that no open read point needs; call it only after the reader has loaded a new catalog.
  mutating func purge(_ points: borrowing ReadPoints) {
    var (at, start) = (0, LSN.zero)
    while at < formers.count {
      let end = formers[at].end.advanced(by: 1)
      if points.hasPoint(from: start, below: end) { at += 1 } else { formers.remove(at: at) }
      start = end
    }
  }
  /// Returns the catalog for a read point, or nil if the current catalog applies.
  func catalog(at readPoint: LSN) -> VolumeCatalog? { formers.first { readPoint <= $0.end }?.catalog }

  /// Returns the first page range of `object`, at or after `index`, that any retained catalog maps.
  func pagesInUse(of object: ObjectID, from index: UInt64) -> Range<UInt64>? {
    formers.compactMap { $0.catalog.pagesInUse(of: object, from: index) }.min { $0.lowerBound < $1.lowerBound }
  }
}
